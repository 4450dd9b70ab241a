//! `revive`: `activate` and `restart` for members that are down. All others are left to a later play.

use super::restart::Restart;
use crate::tasks::install::activate::Activate;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::bootstrap::has_member;
use model::cluster::{HostNode, Needs};

const RESTART: Restart = Restart { always: false };

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Revive {
    Activate(Activate),
    Restart,
}

/// Whether the member is to get another minor version. The plays that prepare that come later.
fn changes_minor(node: &HostNode<'_>) -> bool {
    node.facts.active_version().is_some_and(|active| active.minor != node.cluster.inventory.version.minor)
}

impl HostTask for Revive {
    fn needs(&self) -> Needs {
        match self {
            Self::Activate(activate) => activate.needs(),
            Self::Restart => RESTART.needs(),
        }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        match self {
            _ if !has_member(node.facts) || node.facts.unit.ready() => Ok(Decision::Nothing),
            Self::Activate(_) if changes_minor(node) => Ok(Decision::Nothing),
            Self::Activate(activate) => activate.check(node),
            Self::Restart => RESTART.check(node),
        }
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        match self {
            Self::Activate(activate) => activate.verify(node),
            Self::Restart => RESTART.verify(node),
        }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        match self {
            Self::Activate(activate) => activate.apply(node, context).await,
            Self::Restart => RESTART.apply(node, context).await,
        }
    }
}
