//! What a change on a host makes outdated. The rest need not be observed again.

use crate::cluster::Change;
use crate::host::{FileState, HostFacts};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outdated {
    /// The facts about the host.
    pub facts: bool,
    /// The answers of all members.
    pub answers: bool,
    /// The connection to the host's member. An open one would hide a wrong certificate.
    pub connection: bool,
}

impl Outdated {
    pub const ALL: Self = Self { facts: true, answers: true, connection: true };

    /// After a change that succeeded. `after` are the facts that its last script returned.
    #[must_use]
    pub fn by(change: Change, before: &HostFacts, after: Option<&HostFacts>) -> Self {
        let is_same = after.is_some_and(|after| is_same_server(before, after));
        match change {
            // These are calls to etcd.
            Change::MoveLeadership | Change::AddMember => Self { facts: false, answers: true, connection: false },
            Change::MoveMember | Change::Defragment => Self { connection: false, ..Self::ALL },
            // A running member notices nothing of these.
            Change::Stage | Change::Activate | Change::Confirm | Change::MarkConnections if is_same => {
                Self { facts: true, answers: false, connection: false }
            }
            Change::Harmless | Change::RollBack | Change::Promote | Change::DiscardOld if is_same => {
                Self { connection: false, ..Self::ALL }
            }
            _ => Self::ALL,
        }
    }
}

/// Whether the same process serves with the same certificates, or none runs.
fn is_same_server(before: &HostFacts, after: &HostFacts) -> bool {
    let process = |facts: &HostFacts| (facts.unit.main_pid, facts.unit.started_at, facts.unit.ready());
    before.system.boot_id == after.system.boot_id
        && process(before) == process(after)
        && before.tls.sources == after.tls.sources
        && tls_files(before).eq(tls_files(after))
}

fn tls_files(facts: &HostFacts) -> impl Iterator<Item = (&String, &FileState)> {
    facts.generation().into_iter().flat_map(|active| &active.files).filter(|(name, _)| name.starts_with("ssl/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNNING: &str = include_str!("../../host/facts/recorded/running.txt");

    #[test]
    fn a_connection_lasts_until_a_restart_or_new_certificates() {
        let before = HostFacts::of(RUNNING.as_bytes());
        let other_options = ("3c7135c8eed23b66-658854c4'\n", "94753cc38aaaf5e8-04f9d500'\n");
        // What the facts show afterwards, and whether answers and connection are outdated.
        for (change, (old, new), expected) in [
            (Change::Stage, ("", ""), (false, false)),
            (Change::Activate, other_options, (false, false)),
            (Change::Activate, ("sha256 bd53", "sha256 0000"), (true, true)),
            (Change::Activate, ("key.pem|regular file|600|etcd", "key.pem|regular file|600|root"), (true, true)),
            (Change::Confirm, ("", ""), (false, false)),
            (Change::Confirm, ("MainPID=2382", "MainPID=2383"), (true, true)),
            (Change::Stage, ("boot-id 9", "boot-id 8"), (true, true)),
            (Change::Harmless, ("", ""), (true, false)),
            (Change::Harmless, ("data present", "source ca.pem 00 "), (true, true)),
            (Change::Promote, ("", ""), (true, false)),
            (Change::Restart, ("", ""), (true, true)),
        ] {
            assert!(RUNNING.contains(old), "{old}");
            let outdated = Outdated::by(change, &before, Some(&HostFacts::of(RUNNING.replace(old, new).as_bytes())));
            assert_eq!((outdated.answers, outdated.connection), expected, "{change:?}: {new}");
            assert_eq!(Outdated::by(change, &before, None), Outdated::ALL, "{change:?}");
        }
    }
}
