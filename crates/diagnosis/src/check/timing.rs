//! Whether raft's timing suits the round trips between the hosts.

use super::{CheckResult, Source, Verdict};
use crate::probes::Latency;
use etcd::options::{DEFAULT_ELECTION_MS, DEFAULT_HEARTBEAT_MS};
use model::inventory::Host;

/// The longest election timeout that etcd accepts, in milliseconds.
const MAX_ELECTION_MS: u64 = 50_000;

/// Judges the longest round trip from `host` to another one. `latencies` has indexes into `probed_hosts`. `None` if none was measured.
#[must_use]
pub fn judge(host: &Host, probed_hosts: &[&Host], latencies: &[Latency]) -> Option<CheckResult> {
    let own_latencies = latencies.iter().filter(|latency| probed_hosts[latency.from].name == host.name);
    let longest = own_latencies.max_by(|a, b| a.seconds.total_cmp(&b.seconds))?;
    let round_trip_ms = longest.seconds * 1e3;
    let (heartbeat_ms, election_ms) = suggest_timing(round_trip_ms);

    let read_setting = |name: &str| host.settings.get(name).and_then(|value| value.parse().ok());
    let is_too_tight = read_setting("heartbeat-interval").unwrap_or(DEFAULT_HEARTBEAT_MS) < heartbeat_ms
        || read_setting("election-timeout").unwrap_or(DEFAULT_ELECTION_MS) < election_ms;
    let verdict = if is_too_tight { Verdict::Warning } else { Verdict::Ok };
    let measured = format!("{round_trip_ms:.1} ms to {}", probed_hosts[longest.to].name);
    let finding = CheckResult::new("round trip", verdict, measured)
        .expected("at most the heartbeat-interval, and a tenth of the election-timeout", Source::TUNING)
        .hint(format!(
            "set `heartbeat-interval: {heartbeat_ms}` and `election-timeout: {election_ms}` in `etcd.settings`"
        ));
    Some(finding.number("round_trip_ms", round_trip_ms))
}

/// Returns the heartbeat interval and the election timeout in milliseconds. By etcd's tuning guide, those are one round trip and ten.
/// etcd's defaults are the minimum, and etcd needs five heartbeats per election timeout.
fn suggest_timing(round_trip_ms: f64) -> (u64, u64) {
    // The cast saturates.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let rounded_up_ms = ((round_trip_ms / 10.0).ceil() as u64).saturating_mul(10);
    let heartbeat_ms = rounded_up_ms.clamp(DEFAULT_HEARTBEAT_MS, MAX_ELECTION_MS / 5);
    (heartbeat_ms, (10 * heartbeat_ms).min(MAX_ELECTION_MS))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;

    #[test]
    fn a_long_round_trip_gets_the_timing_that_suits_it() {
        for (seconds, settings, advice) in [
            (0.001, "{}", None),
            (0.125, "{}", Some("`heartbeat-interval: 130` and `election-timeout: 1300`")),
            (0.125, "{ heartbeat-interval: 130 }", Some("`election-timeout: 1300`")),
            (0.125, "{ heartbeat-interval: 130, election-timeout: 1300 }", None),
            (20.0, "{}", Some("`heartbeat-interval: 10000` and `election-timeout: 50000`")),
        ] {
            let text =
                format!("cluster: a\netcd: {{ settings: {settings} }}\nhosts: [192.0.2.1, 192.0.2.2, 192.0.2.3]");
            let inventory = inventory(&text);
            let hosts: Vec<&Host> = inventory.hosts.iter().collect();
            let latencies = [Latency { from: 0, to: 1, seconds: 0.0005 }, Latency { from: 0, to: 2, seconds }];
            assert_eq!(judge(hosts[1], &hosts, &latencies), None);
            let finding = judge(hosts[0], &hosts, &latencies).unwrap();
            assert_eq!(finding.verdict == Verdict::Warning, advice.is_some(), "{finding:?}");
            assert!(finding.hint.unwrap_or_default().contains(advice.unwrap_or_default()), "{seconds} {settings}");
        }
    }
}
