//! The paths between the hosts' peer ports, and the raft timing that suits them.

use crate::probes::{Latency, Port, PortProbe, PortState};
use etcd::options::{DEFAULT_ELECTION_MS, DEFAULT_HEARTBEAT_MS};
use model::inventory::Host;

/// The longest election timeout that etcd accepts, in milliseconds (etcd's tuning guide).
const MAX_ELECTION_MS: u64 = 50_000;

/// The path from one host to the peer port of another.
#[derive(Debug, Clone, PartialEq)]
pub struct PeerPath {
    pub from: String,
    pub to: String,
    /// `None` if it could not be probed.
    pub reached: Option<bool>,
    /// In seconds.
    pub round_trip: Option<f64>,
}

/// The values of `heartbeat-interval` and `election-timeout` that suit the longest path and the slowest disk.
#[derive(Debug, Clone, PartialEq)]
pub struct Timing {
    pub heartbeat_interval_ms: u64,
    pub election_timeout_ms: u64,
    pub longest: PeerPath,
    /// The host with the slowest disk, and the 99th percentile of its synced writes in seconds.
    pub disk: Option<(String, f64)>,
}

/// The paths between all pairs of `hosts`.
pub fn paths(hosts: &[&Host], probes: &[PortProbe], latencies: &[Latency]) -> Vec<PeerPath> {
    let pairs = (0..hosts.len()).flat_map(|from| (0..hosts.len()).map(move |to| (from, to)));
    let path = |(from, to): (usize, usize)| {
        let probe = probes.iter().find(|probe| (probe.from, probe.to, probe.port) == (from, to, Port::Peer));
        let reached = probe.and_then(|probe| match probe.state {
            PortState::Open => Some(true),
            PortState::Closed(_) | PortState::Narrow => Some(false),
            PortState::Restarting | PortState::Unknown(_) => None,
        });
        let round_trip = latencies.iter().find(|one| (one.from, one.to) == (from, to)).map(|one| one.seconds);
        PeerPath { from: hosts[from].name.clone(), to: hosts[to].name.clone(), reached, round_trip }
    };
    pairs.filter(|(from, to)| from != to).map(path).collect()
}

/// By etcd's tuning guide, the heartbeat interval is about the longest round trip, and the election timeout is at least ten of
/// them. A follower also syncs a write before it answers. etcd's defaults are the minimum, and etcd needs five heartbeats per
/// election timeout. `None` if no round trip was measured.
pub fn timing(paths: &[PeerPath], disk: Option<(String, f64)>) -> Option<Timing> {
    let measured = paths.iter().filter_map(|path| Some((path.round_trip?, path)));
    let (round_trip, longest) = measured.max_by(|a, b| a.0.total_cmp(&b.0))?;
    let delay = round_trip + disk.as_ref().map_or(0.0, |(_, p99)| *p99);
    // Rounds up to 10 ms. The cast saturates.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let milliseconds = |seconds: f64| ((seconds * 100.0 - 1e-9).ceil() as u64).saturating_mul(10);
    let heartbeat_interval_ms = milliseconds(delay).clamp(DEFAULT_HEARTBEAT_MS, MAX_ELECTION_MS / 5);
    let election_timeout_ms =
        milliseconds(delay * 10.0).max(5 * heartbeat_interval_ms).clamp(DEFAULT_ELECTION_MS, MAX_ELECTION_MS);
    Some(Timing { heartbeat_interval_ms, election_timeout_ms, longest: longest.clone(), disk })
}

#[cfg(test)]
mod tests {
    use super::{PeerPath, timing};

    #[test]
    fn timing_follows_the_longest_delay() {
        let path = |round_trip| PeerPath { from: "a".into(), to: "b".into(), reached: Some(true), round_trip };
        assert_eq!(timing(&[path(None)], None), None);
        for (round_trip, disk, expected) in [
            (0.001, None, (100, 1000)),
            (0.130, None, (130, 1300)),
            (0.130, Some(0.021), (160, 1510)),
            (20.0, None, (10_000, 50_000)),
        ] {
            let paths = [path(Some(0.0005)), path(Some(round_trip)), path(None)];
            let timing = timing(&paths, disk.map(|p99| ("c".to_owned(), p99))).unwrap();
            assert_eq!((timing.heartbeat_interval_ms, timing.election_timeout_ms), expected, "{round_trip}");
        }
    }
}
