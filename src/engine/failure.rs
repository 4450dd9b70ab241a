//! Failures of tasks, and playbooks that do not fit the inventory.

use crate::cluster::restore::Unfinished;
use crate::fleet::TaskError;
use common::error::{ExitStatus, Explain};

/// A task failed on a host.
#[derive(Debug, thiserror::Error)]
#[error("host `{host}`, task `{task}`")]
pub struct Failure {
    /// The host, or `controller`.
    pub host: String,
    /// The task's name in playbooks.
    pub task: String,
    /// The cause.
    #[source]
    pub source: TaskError,
}

impl Explain for Failure {
    fn hint(&self) -> Option<String> {
        self.source.hint()
    }

    fn exit(&self) -> ExitStatus {
        self.source.exit()
    }
}

/// The playbook does not fit the inventory.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// A play names an unknown host.
    #[error("play `{play}` is for host `{host}`, which is not in the inventory")]
    UnknownHost {
        /// The play.
        play: String,
        /// The host.
        host: String,
    },
    /// `--limit` selects some hosts of a cluster that does not exist yet.
    #[error(
        "the cluster does not stand yet, and cannot be set up on some of its hosts only: without a quorum no member becomes ready"
    )]
    LimitedBootstrap,
    /// A play is for the leader.
    #[error("the cluster has no leader")]
    NoLeader,
    #[error(transparent)]
    Restoring(Unfinished),
}

impl Explain for PlanError {
    fn hint(&self) -> Option<String> {
        match self {
            Self::NoLeader => Some("`etcd-ha explain` says why".to_owned()),
            Self::Restoring(restore) => restore.hint(),
            _ => None,
        }
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::NoLeader => ExitStatus::Unhealthy,
            Self::Restoring(restore) => restore.exit(),
            _ => ExitStatus::Usage,
        }
    }
}
