//! The changes that a cluster allows as long as something else manages its members.

use crate::cluster::changes::change::Change;
use crate::host::{HostFacts, Installation};

/// Why most changes are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "adoption.")]
pub enum Restriction {
    #[error("the cluster is adopted for reading only")]
    ReadOnly,
    /// `file` is the inventory's path, quoted for a shell.
    #[error("etcd-ha has not taken over the members on {}", hosts.join(", "))]
    NotTakenOver { hosts: Vec<String>, file: String },
    /// The next start there could run an older program, or use other options.
    #[error("something has replaced the unit of etcd-ha on {}", hosts.join(", "))]
    Rewritten { hosts: Vec<String>, file: String },
}

impl Restriction {
    /// Whether the tasks `stop` and `restart` may run on a host with these facts. They change no file of another tool's installation,
    /// unlike the other tasks that take a member down.
    #[must_use]
    pub fn allows_stop_and_restart(&self, facts: &HostFacts) -> bool {
        let has_member_of_this_cluster = facts.installation() != Installation::None;
        matches!(self, Self::NotTakenOver { .. }) && has_member_of_this_cluster
    }

    /// Whether the change may be made on a host with these facts or, without facts, from the controller.
    #[must_use]
    pub fn allows(&self, change: Change, facts: Option<&HostFacts>) -> bool {
        match change {
            Change::Fetch | Change::Compact | Change::Defragment | Change::MoveLeadership | Change::AllowWrites => true,
            _ if *self == Self::ReadOnly => false,
            Change::Confirm | Change::WriteKeys | Change::Users | Change::StartDependents => true,
            Change::MarkConnections | Change::CloseConnections => true,
            _ if matches!(self, Self::Rewritten { .. }) => false,
            Change::Start | Change::RollBack => true,
            // It completes a rollback.
            Change::Restart => facts.is_some_and(|facts| facts.config.active.is_some() && !facts.runs_active()),
            _ => false,
        }
    }
}
