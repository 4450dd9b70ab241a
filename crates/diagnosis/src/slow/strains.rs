//! What the counters show: between the two samples, and since each process or connection began.

use super::cause::SlownessCause;
use super::counters::{Counter, Link, Sample};
use super::evidence::Evidence;
use crate::slow::evidence::Span;
use common::text::{human_seconds, human_span};
use etcd::metrics::SLOW_SYNC;

/// The default, in seconds.
const HEARTBEAT: f64 = 0.1;
/// About so many threads of etcd wait at once if it gets no CPU.
const THREADS: f64 = 4.0;

/// A resource that is or was short, and the numbers that show it.
#[derive(Debug, Clone)]
pub(super) struct Strain {
    pub cause: SlownessCause,
    pub reason: String,
    /// Whether it has marked the whole life of the process. Over months, any counter collects some seconds.
    pub is_dominant: bool,
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share.min(1.0) * 100.0)
}

/// The strains between the samples. A busy machine often waits for a CPU, so that counts only if the log has symptoms.
pub(super) fn present(evidence: &Evidence, has_symptoms: bool) -> Vec<Strain> {
    let growth: Vec<Sample> = evidence.hosts.iter().map(|host| host.samples[1].since(&host.samples[0])).collect();
    // A lack of memory also makes syncs slow, and so does a lack of CPU.
    let of_host = |(host, grown): (usize, &Sample)| {
        let share = |counter: Counter| grown.ratio(counter, Counter::Uptime);
        let memory =
            share(Counter::MemoryPressure).max(if has_symptoms { share(Counter::HostMemoryPressure) } else { 0.0 });
        let stolen = grown.ratio(Counter::Stolen, Counter::HostCpu);
        let (sync, write) =
            (grown.ratio(Counter::SyncTime, Counter::Syncs), grown.ratio(Counter::DiskWriteTime, Counter::DiskWrites));
        let waits = share(Counter::Waiting) >= 1.0 && grown.get(Counter::Waiting) >= 10.0 * grown.get(Counter::Running);
        let (cause, reason) = if memory >= 0.2 {
            (SlownessCause::Memory(host), format!("processes wait for memory {} of the time", percent(memory)))
        } else if share(Counter::Throttled) >= 0.5 {
            (
                SlownessCause::Cpu(host),
                format!("the CPU limit stops etcd {} of the time", percent(share(Counter::Throttled))),
            )
        } else if has_symptoms && stolen >= 0.3 {
            (SlownessCause::Cpu(host), format!("the hypervisor takes away {} of the CPU time", percent(stolen)))
        } else if has_symptoms && waits {
            let pressure = percent(share(Counter::HostCpuPressure));
            (
                SlownessCause::Cpu(host),
                format!(
                    "{:.1} threads of etcd wait for a CPU; the host's CPU pressure is {pressure}",
                    share(Counter::Waiting)
                ),
            )
        } else if sync >= SLOW_SYNC && (has_symptoms || grown.get(Counter::Syncs) >= 3.0) && !waits {
            let pressure = percent(share(Counter::HostIoPressure));
            (
                SlownessCause::Disk(host),
                format!(
                    "a sync takes {}, and should take under 10 ms; the host's I/O pressure is {pressure}",
                    human_span(sync)
                ),
            )
        } else if has_symptoms && write >= 2.0 * SLOW_SYNC && grown.get(Counter::Syncs) == 0.0 {
            (SlownessCause::Disk(host), format!("a write to the disk takes {}", human_span(write)))
        } else {
            return None;
        };
        Some(Strain { cause, reason, is_dominant: true })
    };
    let is_bad = |link: &Link| is_far(evidence, link) || (link.resent >= 10.0 && loss(link) >= 0.05);
    let bad = of_links(links(&growth).into_iter().filter(|(_, link)| is_bad(link)).collect());
    let strains = growth.iter().enumerate().filter_map(of_host).chain(bad).filter(|_| evidence.ends_now);
    strains.map(|strain| Strain { reason: format!("right now, {}", strain.reason), ..strain }).collect()
}

/// The strains that stand out against the other hosts, and that are enough for so many slow seconds in this span.
pub(super) fn past(evidence: &Evidence, span: Span, slow: f64) -> Vec<Strain> {
    let totals: Vec<Sample> = evidence.hosts.iter().map(|host| host.samples[1].clone()).collect();
    let (needed, mut strains) = ((slow / 4.0).max(1.0), Vec::new());
    for (host, own) in totals.iter().enumerate() {
        if own.get(Counter::Started) - evidence.hosts[host].skew > span.1 {
            continue;
        }
        // How much of `part` exceeds what is usual for the best other member, and whether that is most of it.
        let excess = |part: Counter, whole: Counter, alone: f64| {
            let others = totals.iter().enumerate().filter(|(other, sample)| *other != host && sample.get(whole) > 0.0);
            let usual = others.map(|(_, sample)| sample.ratio(part, whole)).reduce(f64::min).unwrap_or(alone);
            let excess = (own.get(part) - usual * own.get(whole)).max(0.0);
            (excess, 2.0 * excess >= own.get(part))
        };
        let time = |counter: Counter| human_seconds(own.get(counter));
        let mut add = |cause: SlownessCause, seconds: f64, reason: String| {
            let is_dominant = 2.0 * seconds >= own.get(Counter::Running);
            strains.push(Strain { cause, reason: format!("since etcd started, {reason}"), is_dominant });
        };
        let (memory, stands_out) = excess(Counter::MemoryPressure, Counter::Running, 0.1);
        if stands_out && memory >= needed {
            add(
                SlownessCause::Memory(host),
                memory,
                format!("it has waited {} for memory", time(Counter::MemoryPressure)),
            );
        }
        let (waited, stands_out) = excess(Counter::Waiting, Counter::Running, 1.0);
        if own.get(Counter::Throttled) >= needed.max(own.get(Counter::Running) / 10.0) {
            add(
                SlownessCause::Cpu(host),
                own.get(Counter::Throttled),
                format!("the CPU limit has stopped it for {}", time(Counter::Throttled)),
            );
        } else if stands_out && waited / THREADS >= needed {
            add(
                SlownessCause::Cpu(host),
                waited / THREADS,
                format!(
                    "its threads have waited {} for a CPU, and run for {}",
                    time(Counter::Waiting),
                    time(Counter::Running)
                ),
            );
        }
        // All members may share one slow storage.
        let stands_out = excess(Counter::SlowSyncTime, Counter::Syncs, 0.005).1
            || own.ratio(Counter::SyncTime, Counter::Syncs) >= SLOW_SYNC / 2.0;
        if stands_out && own.get(Counter::SlowSyncTime) - waited / THREADS - memory >= needed {
            add(
                SlownessCause::Disk(host),
                own.get(Counter::SlowSyncTime),
                format!("syncs of over {} have taken {}", human_span(SLOW_SYNC), time(Counter::SlowSyncTime)),
            );
        }
    }
    let mut links = links(&totals);
    let usual = links.iter().map(|(_, link)| loss(link)).reduce(f64::min).unwrap_or_default();
    links.retain(|(_, link)| {
        is_far(evidence, link) || (link.resent >= 20.0 && loss(link) >= (4.0 * usual).clamp(0.005, 0.05))
    });
    strains.extend(of_links(links));
    strains
}

/// Members that are meant to be far apart have a longer heartbeat interval.
fn is_far(evidence: &Evidence, link: &Link) -> bool {
    link.round_trip
        >= evidence.heartbeat.map_or(0.8 * HEARTBEAT, |own| if own > HEARTBEAT { 2.0 * own } else { 0.8 * own })
}

fn loss(link: &Link) -> f64 {
    link.resent / link.segments.max(1.0)
}

/// Each pair of hosts with open connections, both directions together.
fn links(samples: &[Sample]) -> Vec<([usize; 2], Link)> {
    let from = |one: usize, other: usize| {
        samples[other].addresses.iter().filter_map(move |address| samples[one].links.get(address))
    };
    let sum = |a: Link, b: Link| Link {
        segments: a.segments + b.segments,
        resent: a.resent + b.resent,
        round_trip: a.round_trip.min(b.round_trip),
    };
    let pairs = (0..samples.len()).flat_map(|other| (0..other).map(move |one| [one, other]));
    pairs
        .filter_map(|[one, other]| Some(([one, other], from(one, other).chain(from(other, one)).copied().reduce(sum)?)))
        .collect()
}

fn of_links(bad: Vec<([usize; 2], Link)>) -> Vec<Strain> {
    let strain = |cause: SlownessCause| {
        let (_, link) = bad.iter().find(|(ends, _)| ends.iter().all(|end| cause.concerns(*end)))?;
        let reason = format!(
            "TCP has resent {} of {} segments; a round trip takes {:.1} ms",
            link.resent,
            link.segments,
            link.round_trip * 1e3
        );
        Some(Strain { cause, reason, is_dominant: true })
    };
    SlownessCause::of_links(bad.iter().map(|(ends, _)| *ends).collect()).into_iter().filter_map(strain).collect()
}
