//! Follows the snapshots that members receive from the leader. Over a slow link, one can take hours.

use super::world::World;
use model::cluster::Cluster;
use report::Event;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The number of transfers to one member that count as progress. The leader repeats a failed one without end.
const MAX_ATTEMPTS: u32 = 3;
/// How often a host is observed while its member receives a snapshot.
const INTERVAL: Duration = Duration::from_millis(1500);

/// The snapshot that one member receives during a wait.
#[derive(Debug, Default)]
pub(super) struct Transfer {
    received: Option<u64>,
    attempts: u32,
}

impl Transfer {
    /// Whether the transfer has begun, grown or ended since the last call. After its end, the member needs time to load the data.
    pub fn advances(&mut self, received: Option<u64>) -> bool {
        let before = std::mem::replace(&mut self.received, received);
        if let Some(bytes) = received
            && before.is_none_or(|before| bytes < before)
        {
            self.attempts += 1;
        }
        received != before && self.attempts <= MAX_ATTEMPTS
    }

    /// What is wrong with the transfer, for a wait that has timed out.
    pub fn problem(&self) -> Option<String> {
        if self.attempts > MAX_ATTEMPTS {
            return Some(format!("the leader began to send its snapshot {} times", self.attempts));
        }
        self.received.map(|bytes| format!("the leader's snapshot stopped arriving after {bytes} bytes"))
    }
}

/// The snapshots that any members receive during a wait.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    by_host: BTreeMap<String, Transfer>,
    observed_at: Option<Instant>,
}

impl Transfers {
    /// Notes how much of the leader's snapshot each member of `cluster` has received. Returns whether any transfer has advanced
    /// since the last call, in which case the caller should extend its time limit.
    ///
    /// Once per [`INTERVAL`], it drops the cached facts of the receiving hosts, so that the next call sees new numbers.
    pub async fn track_progress(&mut self, world: &impl World, cluster: &Cluster<'_>) -> bool {
        let facts_are_stale = self.observed_at.is_none_or(|observed_at| observed_at.elapsed() > INTERVAL);
        let mut has_advanced = false;
        for (host, facts) in cluster.observed() {
            let received_bytes = facts.service.incoming_snapshot;
            let transfer = self.by_host.entry(host.name.clone()).or_default();
            if transfer.advances(received_bytes) {
                has_advanced = true;
            }
            if facts_are_stale && received_bytes.is_some() {
                let host_was_changed = false;
                world.forget(host, host_was_changed).await;
                self.observed_at = Some(Instant::now());
            }
        }
        has_advanced
    }
}

/// Estimates the total bytes of a snapshot that the leader is sending, for a progress bar: the size of the leader's database, but
/// at least `received_bytes`. Returns `None` if no leader has answered.
pub(super) fn estimate_snapshot_size(cluster: &Cluster<'_>, received_bytes: u64) -> Option<u64> {
    let members = cluster.members.as_deref()?;
    for (_, report) in members.reports() {
        let is_leader = report.status.leader == Some(report.status.member);
        if is_leader {
            return Some(report.status.db_size.max(received_bytes));
        }
    }
    None
}

/// Reports why `task` waits on `host`. If a member is receiving the leader's snapshot, that is the likely reason, so the progress
/// of the transfer is reported in place of `message`.
pub(super) fn report_wait(report: &dyn Fn(Event), host: &str, task: &str, message: &str, cluster: &Cluster<'_>) {
    for (receiver, facts) in cluster.observed() {
        if let Some(received_bytes) = facts.service.incoming_snapshot {
            let transfer_message = format!("{} is receiving the leader's snapshot", receiver.name);
            let total_bytes = estimate_snapshot_size(cluster, received_bytes);
            report(Event::progress(host, task, &transfer_message, Some(received_bytes), total_bytes));
            return;
        }
    }
    report(Event::progress(host, task, message, None, None));
}

#[cfg(test)]
mod tests {
    use super::Transfer;

    #[test]
    fn a_transfer_advances_until_it_stalls_or_is_repeated_too_often() {
        let mut transfer = Transfer::default();
        for (what, received, want) in [
            ("no transfer", None, false),
            ("it begins", Some(0), true),
            ("it grows", Some(90), true),
            ("it stalls", Some(90), false),
            ("a second attempt", Some(10), true),
            ("it ends", None, true),
            ("it has ended", None, false),
            ("a third attempt", Some(50), true),
            ("a fourth attempt", Some(10), false),
            ("the fourth grows", Some(20), false),
        ] {
            assert_eq!(transfer.advances(received), want, "{what}");
        }
        assert_eq!(transfer.problem().unwrap(), "the leader began to send its snapshot 4 times");
    }
}
