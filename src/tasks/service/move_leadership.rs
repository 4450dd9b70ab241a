//! `move_leadership`: moves leadership to another member before the leader is stopped, so clients do not wait for an election.

use crate::cluster::health::ClusterHealth;
use crate::cluster::{Change, HostNode};
use crate::fleet::TaskError;
use crate::tasks::{Decision, HostTask, TaskContext};
use etcd::identity::MemberId;

/// Move leadership to another member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveLeadership;

/// The healthy voter, other than the one on `host`, that has applied most. A full database does not matter. Of equals,
/// the one with the lowest ID.
#[must_use]
pub fn successor(cluster: &ClusterHealth, host: &str) -> Option<(String, MemberId)> {
    let others = cluster.members.iter().filter(|member| member.probe.host != host && member.serves());
    let reports = others.filter_map(|member| Some((&member.probe.host, &member.probe.report.as_ref().ok()?.status)));
    let best = reports.max_by_key(|(_, status)| (status.applied_index, std::cmp::Reverse(status.member)));
    best.map(|(host, status)| (host.clone(), status.member))
}

/// The successor, if the member is the leader and there is one.
fn next_leader(node: &HostNode<'_>) -> Option<(String, MemberId)> {
    let status = &node.member()?.probe.report.as_ref().ok()?.status;
    if status.leader != Some(status.member) {
        return None;
    }
    successor(node.cluster.members.as_deref()?, &node.host.name)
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
