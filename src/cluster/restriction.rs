//! The changes that a cluster allows as long as something else manages its members.

use super::change::Change;
use crate::host::HostFacts;
use common::error::{ExitStatus, Explain};

/// Why most changes are refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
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
    /// Whether the change may be made on a host with these facts or, without facts, from the controller.
    #[must_use]
    pub fn allows(&self, change: Change, facts: Option<&HostFacts>) -> bool {
        match change {
            Change::Fetch | Change::Compact | Change::Defragment | Change::MoveLeadership | Change::AllowWrites => true,
            _ if *self == Self::ReadOnly => false,
            Change::Confirm | Change::WriteKeys | Change::StartDependents => true,
            _ if matches!(self, Self::Rewritten { .. }) => false,
            Change::Start | Change::RollBack => true,
            // It completes a rollback.
            Change::Restart => facts.is_some_and(|facts| facts.config.active.is_some() && !facts.runs_active()),
            _ => false,
        }
    }
}

impl Explain for Restriction {
    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::ReadOnly => {
                "`status`, `explain`, `etcdctl`, `backup`, `usage` and `maintain` work; change the members with what set them up"
                    .to_owned()
            }
            Self::Rewritten { file, .. } => {
                format!("turn off the tool that set the members up; `etcd-ha repair -i {file}` puts etcd-ha's unit back")
            }
            Self::NotTakenOver { file, .. } => format!(
                "`etcd-ha deploy -i {file} --take-over` does that, with one restart each; `--dry-run` shows what changes"
            ),
        })
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Refused
    }
}
