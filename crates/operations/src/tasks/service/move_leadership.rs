//! `move_leadership`: moves leadership to another member before the leader is stopped, so clients do not wait for an election.

use crate::tasks::{Decision, HostTask, TaskContext};
use etcd::identity::MemberId;
use hosts::fleet::TaskError;
use model::cluster::{Change, HostNode};

/// Move leadership to another member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveLeadership;

/// The successor, if the member is the leader and there is one.
fn next_leader(node: &HostNode<'_>) -> Option<(String, MemberId)> {
    let status = &node.member()?.probe.report.as_ref().ok()?.status;
    if status.leader != Some(status.member) {
        return None;
    }
    node.cluster.members.as_deref()?.successor(&node.host.name)
}

impl HostTask for MoveLeadership {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(match next_leader(node) {
            Some((host, _)) => Decision::one(Change::MoveLeadership, format!("move leadership to `{host}`")),
            None => Decision::Nothing,
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let Some((_, id)) = next_leader(node) else { return Ok(()) };
        context.fleet.change_member(node.host, async |member| member.move_leader(id).await).await
    }
}
