//! `hand_over_leadership`: moves leadership away earlier than the engine does, so that the tasks up to a restart run on a follower.

use super::move_leadership::MoveLeadership;
use super::restart::outdated;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::{HostNode, Needs};
use model::host::digest_of;
use serde::Deserialize;

/// Move leadership to another member if this one is about to be restarted.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HandOverLeadership {
    /// Move it even if no restart is due.
    #[serde(default)]
    pub always: bool,
    /// Compare the process only with the active files, not with the inventory.
    #[serde(default)]
    pub in_force: bool,
}

impl HandOverLeadership {
    fn is_due(&self, node: &HostNode<'_>) -> Result<bool, TaskError> {
        if self.always || outdated(node).is_some() {
            return Ok(true);
        }
        if self.in_force {
            return Ok(false);
        }
        let desired = node.desired()?;
        Ok(node.facts.running_generation() != Some(digest_of(&desired.generation_on(node.host, node.facts))))
    }
}

impl HostTask for HandOverLeadership {
    fn needs(&self) -> Needs {
        Needs { desired: !self.always && !self.in_force, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if self.is_due(node)? { MoveLeadership.check(node) } else { Ok(Decision::Nothing) }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        MoveLeadership.apply(node, context).await
    }
}
