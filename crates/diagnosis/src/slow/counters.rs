//! The counters of a host's kernel and of its member at one moment.

use etcd::metrics::Metrics;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Counter {
    Uptime,
    /// The time of all CPUs, and the part that the hypervisor took away.
    HostCpu,
    Stolen,
    /// The time in which processes of the host waited (`/proc/pressure`).
    HostCpuPressure,
    HostIoPressure,
    HostMemoryPressure,
    DiskWrites,
    DiskWriteTime,
    /// When etcd started. The following counters are of that process, or of its control group.
    Started,
    /// The time in which its threads ran, and in which they waited for a CPU.
    Running,
    Waiting,
    Throttled,
    MemoryPressure,
    OomKills,
    Syncs,
    SyncTime,
    SlowSyncTime,
    SentBytes,
}

/// The open connections to a peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Link {
    pub segments: f64,
    pub resent: f64,
    /// That of the fastest connection, since an idle one remembers an old delay.
    pub round_trip: f64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    pub counters: BTreeMap<Counter, f64>,
    /// The host's own addresses.
    pub addresses: BTreeSet<IpAddr>,
    pub links: BTreeMap<IpAddr, Link>,
}

fn number(text: &str) -> f64 {
    text.parse().ok().filter(|number| (0.0..1e20).contains(number)).unwrap_or_default()
}

impl Sample {
    /// Reads the output of `counters.sh`.
    pub fn read(text: &str) -> Self {
        let (mut sample, mut peer) = (Self::default(), None);
        let address = |text: &str| Some(text.parse::<SocketAddr>().ok()?.ip().to_canonical());
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let mut add = |counter: Counter, text: &str, unit: f64| {
                *sample.counters.entry(counter).or_default() += number(text.trim_start_matches("total=")) * unit;
            };
            match words[..] {
                ["uptime", up, ..] => add(Counter::Uptime, up, 1.0),
                ["stat", "cpu", _, _, _, _, _, _, _, stolen, ..] => {
                    words[2..10].iter().for_each(|ticks| add(Counter::HostCpu, ticks, 0.01));
                    add(Counter::Stolen, stolen, 0.01);
                }
                ["host-cpu", "some", .., total] => add(Counter::HostCpuPressure, total, 1e-6),
                ["host-io", "some", .., total] => add(Counter::HostIoPressure, total, 1e-6),
                ["host-memory", "full", .., total] => add(Counter::HostMemoryPressure, total, 1e-6),
                ["memory", "some", .., total] => add(Counter::MemoryPressure, total, 1e-6),
                ["disk", _, _, _, _, writes, _, _, time, ..] => {
                    add(Counter::DiskWrites, writes, 1.0);
                    add(Counter::DiskWriteTime, time, 1e-3);
                }
                ["thread", running, waiting, _] => {
                    add(Counter::Running, running, 1e-9);
                    add(Counter::Waiting, waiting, 1e-9);
                }
                ["group", "throttled_usec", time] => add(Counter::Throttled, time, 1e-6),
                ["group", "throttled_time", time] => add(Counter::Throttled, time, 1e-9),
                ["group", "oom_kill", kills] => add(Counter::OomKills, kills, 1.0),
                ["tcp", _, _, own, other] => {
                    sample.addresses.extend(address(own));
                    peer = address(other);
                }
                ["tcp", ..] => peer.take().into_iter().for_each(|peer| sample.add_connection(peer, &words)),
                _ => {}
            }
        }
        sample
    }

    fn add_connection(&mut self, peer: IpAddr, details: &[&str]) {
        let detail = |name: &str, part: usize| {
            details.iter().find_map(|word| word.strip_prefix(name)?.split('/').nth(part)).map_or(0.0, number)
        };
        let round_trip = detail("rtt:", 0) / 1e3;
        let link = self.links.entry(peer).or_insert(Link { round_trip, ..Link::default() });
        link.segments += detail("data_segs_out:", 0);
        link.resent += detail("retrans:", 1);
        link.round_trip = link.round_trip.min(round_trip);
    }

    pub fn add_metrics(&mut self, metrics: Metrics) {
        self.counters.extend([
            (Counter::Started, metrics.started),
            (Counter::Syncs, metrics.syncs),
            (Counter::SyncTime, metrics.sync_time),
            (Counter::SlowSyncTime, metrics.slow_sync_time),
            (Counter::SentBytes, metrics.sent),
        ]);
    }

    /// 0 if the host does not tell it.
    pub fn get(&self, counter: Counter) -> f64 {
        self.counters.get(&counter).copied().unwrap_or_default()
    }

    /// 0 if there is nothing to divide by.
    pub fn ratio(&self, part: Counter, whole: Counter) -> f64 {
        if self.get(whole) > 0.0 { self.get(part) / self.get(whole) } else { 0.0 }
    }

    /// The growth of the counters that both samples have.
    pub fn since(&self, earlier: &Self) -> Self {
        let counter = |(name, value): (&Counter, &f64)| Some((*name, (value - earlier.counters.get(name)?).max(0.0)));
        let link = |(peer, link): (&IpAddr, &Link)| {
            let before = earlier.links.get(peer)?;
            let (segments, resent) =
                ((link.segments - before.segments).max(0.0), (link.resent - before.resent).max(0.0));
            Some((*peer, Link { segments, resent, round_trip: link.round_trip.min(before.round_trip) }))
        };
        Self {
            counters: self.counters.iter().filter_map(counter).collect(),
            addresses: self.addresses.clone(),
            links: self.links.iter().filter_map(link).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_summed_up_in_seconds() {
        let sample = Sample::read(
            "stat cpu  100 0 0 200 0 0 0 100 7 7\nthread 1000000000 0 1\nthread 1000000000 NaN 1\ngroup throttled_usec 4000000\n\
             memory some avg10=0.00 total=2000000\ndisk 1 1 1 1 4 0 9 2000 0\ntcp Recv-Q Send-Q Local Address:Port Peer Address:Port\n\
             tcp 0 0 [::ffff:192.0.2.1]:2380 [::ffff:192.0.2.2]:4\ntcp \t bbr rtt:500/1 mss:1 segs_out:9 data_segs_out:7 retrans:1/3\n\
             tcp 0 0 192.0.2.1:5 192.0.2.2:2380\ntcp \t bbr rtt:250/1 mss:1 segs_out:9 data_segs_out:7\n",
        );
        let times = [Counter::Running, Counter::Waiting, Counter::Throttled, Counter::MemoryPressure]
            .map(|name| sample.get(name));
        assert_eq!(times, [2.0, 0.0, 4.0, 2.0]);
        assert_eq!(
            (
                sample.ratio(Counter::Stolen, Counter::HostCpu),
                sample.ratio(Counter::DiskWriteTime, Counter::DiskWrites)
            ),
            (0.25, 0.5)
        );
        assert_eq!(
            sample.links,
            [("192.0.2.2".parse().unwrap(), Link { segments: 14.0, resent: 3.0, round_trip: 0.25 })].into()
        );
        assert!(sample.since(&Sample::default()).counters.is_empty(), "a lost sample is no growth");
    }
}
