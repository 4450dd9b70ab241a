//! `remove_member`: removes a member from the cluster whose data is gone or damaged.
//!
//! A member with usable data is never removed: starting it is faster, and brings back the writes that only it has.

use super::leave_cluster::remove;
use crate::tasks::service::stop::stop;
use crate::tasks::{Decision, HostTask, TaskContext};
use diagnosis::unusable_data::member_with_unusable_data;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::Found;
use model::cluster::health::HealthIssue;
use model::cluster::{Change, HostNode, Needs};
use serde::Deserialize;

/// Remove a member from the cluster whose data is gone or damaged.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoveMember {}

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
        let blocks_start = true;
        if !answers && !node.facts.unit.stopped() {
            stop(node, context, blocks_start).await?;
        }
        remove(node.cluster, context.fleet, node.host, id).await?;
        // Such a member has no data that `retire_data` would put aside, so nothing else stops its process.
        if answers && Found::runs_without_files(node.host, node.facts) {
            stop(node, context, blocks_start).await?;
        }
        Ok(())
    }
}
