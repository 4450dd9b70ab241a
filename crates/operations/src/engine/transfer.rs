//! Follows the snapshots that members receive from the leader. Over a slow link, one can take hours.

use super::step::Steps;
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

impl<W: World> Steps<'_, W> {
    /// Shows the progress bar of a snapshot in the line of `host`. Its size is about that of the leader's database.
    pub fn show_transfer(&self, host: &str, task: &str, message: &str, received: u64, cluster: &Cluster<'_>) {
        let leader = cluster.members.as_deref().and_then(|members| {
            members.reports().find(|(_, report)| report.status.leader == Some(report.status.member))
        });
        let total = leader.map(|(_, report)| report.status.db_size.max(received));
        (self.engine.report)(Event::progress(host, task, message, Some(received), total));
    }

    /// Shows a snapshot that any member receives, or else `message`, in the line of `host`.
    pub fn show_wait(&self, host: &str, task: &str, message: &str, cluster: &Cluster<'_>) {
        match cluster.observed().find_map(|(receiver, facts)| Some((receiver, facts.service.incoming_snapshot?))) {
            Some((receiver, received)) => {
                let message = format!("{} is receiving the leader's snapshot", receiver.name);
                self.show_transfer(host, task, &message, received, cluster);
            }
            None => self.record.progress(host, task, message),
        }
    }

    /// Whether the snapshot of any member has advanced. Has only the hosts that receive one observed again.
    pub async fn any_transfer_advances(&self, transfers: &mut Transfers, cluster: &Cluster<'_>) -> bool {
        let is_due = transfers.observed_at.is_none_or(|at| at.elapsed() > INTERVAL);
        let mut advances = false;
        for (host, facts) in cluster.observed() {
            advances |=
                transfers.by_host.entry(host.name.clone()).or_default().advances(facts.service.incoming_snapshot);
            if is_due && facts.service.incoming_snapshot.is_some() {
                self.engine.world.forget(host, false).await;
                transfers.observed_at = Some(Instant::now());
            }
        }
        advances
    }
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
