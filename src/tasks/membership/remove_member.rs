//! `remove_member`: removes a member from the cluster whose data is gone or damaged.
//!
//! A member with usable data is never removed: starting it is faster, and brings back the writes that only it has.

use super::leave_cluster::remove;
use crate::cluster::bootstrap::Found;
use crate::cluster::health::HealthIssue;
use crate::cluster::{Change, HostNode, MemberState, Needs};
use crate::fleet::{TaskError, crash_cause};
use crate::tasks::service::stop::stop;
use crate::tasks::{Decision, HostTask, TaskContext};
use etcd::api::CORRUPT;
use etcd::identity::MemberId;
use serde::Deserialize;

/// Remove a member from the cluster whose data is gone or damaged.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveMember {}

/// The member that only a new one can replace, and why.
pub(crate) fn member_with_unusable_data(node: &HostNode<'_>) -> Option<(MemberId, String)> {
    let id = match node.member_state() {
        MemberState::Lost { id, .. } => return Some((id, "has lost its data".to_owned())),
        MemberState::Voter(id) | MemberState::Learner(id) => id,
        _ => return None,
    };
    let members = node.cluster.members.as_deref()?;
    // etcd's alarm may name a member whose data is right, so it counts only if our comparison names none.
    let mut wrong: Vec<MemberId> = members.with_wrong_data().filter_map(|member| member.id).collect();
    if wrong.is_empty() {
        wrong.extend(members.alarms().filter(|alarm| alarm.kind == CORRUPT).map(|alarm| alarm.member));
    }
    if wrong.contains(&id) {
        return Some((id, "has other data than the others".to_owned()));
    }
    if Found::runs_without_files(node.host, node.facts) {
        return Some((id, "has lost its data files".to_owned()));
    }
    let cause = crash_cause(node.facts).filter(|cause| cause.needs_new_member)?;
    Some((id, format!("cannot start: {}", cause.cause)))
}

impl HostTask for RemoveMember {
    fn needs(&self) -> Needs {
        Needs { hashes: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let unusable = member_with_unusable_data(node).filter(|_| node.turn.is_some());
        Ok(unusable.map_or(Decision::Nothing, |(_, why)| {
            Decision::one(Change::RemoveMember, format!("remove its member from the cluster, which {why}"))
        }))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let Some((id, _)) = member_with_unusable_data(node) else { return Ok(()) };
        // Only a member that runs shows that its data differs, so the next run needs it if this one is interrupted.
        let answers =
            node.member().is_some_and(|member| !matches!(member.probe.issue(), Some(HealthIssue::Unreachable(_))));
        if !answers && !node.facts.unit.stopped() {
            stop(node, context).await?;
        }
        remove(node.cluster, context.fleet, node.host, id).await
    }
}
