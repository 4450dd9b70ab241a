//! `remove_member`: removes a member from the cluster whose data is gone or damaged.
//!
//! A member with usable data is never removed: starting it is faster, and brings back the writes that only it has.

use super::stop::stop;
use super::wait_healthy::crash_cause;
use super::{Decision, HostTask, TaskContext};
use crate::cluster::health::HealthIssue;
use crate::cluster::{Change, MemberState, Node};
use crate::fleet::TaskError;
use etcd::identity::MemberId;
use serde::Deserialize;

/// Remove a member from the cluster whose data is gone or damaged.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveMember {}

/// The member that only a new one can replace, and why.
pub(super) fn unusable(node: &Node<'_>) -> Option<(MemberId, String)> {
    let id = match node.member_state() {
        MemberState::Lost { id, .. } => return Some((id, "has lost its data".to_owned())),
        MemberState::Voter(id) | MemberState::Learner(id) => id,
        _ => return None,
    };
    let issue = node.member().and_then(|member| member.issue.as_ref());
    if matches!(issue, Some(HealthIssue::Alarm(_))) && !issue.is_some_and(HealthIssue::is_full) {
        return Some((id, "has other data than the others".to_owned()));
    }
    let cause = crash_cause(node.facts).filter(|cause| cause.needs_new_member)?;
    Some((id, format!("cannot start: {}", cause.cause)))
}

impl HostTask for RemoveMember {
    fn check(&self, node: &Node<'_>) -> Result<Decision, TaskError> {
        let unusable = unusable(node).filter(|_| node.turn.is_some());
        Ok(unusable.map_or(Decision::Nothing, |(_, why)| {
            Decision::one(Change::RemoveMember, format!("remove its member from the cluster, which {why}"))
        }))
    }

    async fn apply(&self, node: &Node<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let Some((id, _)) = unusable(node) else { return Ok(()) };
        // A member that still runs would raise its alarm again.
        if !node.facts.unit.stopped() {
            stop(node, context).await?;
        }
        context.change_list(async |leader| leader.remove_member(id).await).await
    }
}
