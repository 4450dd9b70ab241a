//! `promote_member`: gives a learner a vote once it has the cluster's data.
//!
//! etcd would also promote a learner that has just died.

use super::hold_clients;
use crate::tasks::service::wait_healthy::readiness;
use crate::tasks::{Decision, HostTask, ObservedIn, TaskContext};
use hosts::fleet::{TaskError, call_leader};
use hosts::host::Script;
use model::cluster::{Change, HostNode, MemberState};
use serde::Deserialize;

/// The number of raft entries that a learner may lack when it gets its vote.
const MAX_LAG: u64 = 10;

/// Give a member a vote once it has all data.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PromoteMember {}

impl HostTask for PromoteMember {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let MemberState::Learner(_) = node.member_state() else { return Ok(Decision::Nothing) };
        if node.turn.is_none() {
            return Ok(Decision::Nothing);
        }
        let readiness = readiness(node)?;
        if !matches!(readiness, Decision::Nothing) {
            return Ok(readiness);
        }
        let applied = node.member().and_then(|member| member.probe.report.as_ref().ok());
        let applied = applied.map_or(0, |report| report.status.applied_index);
        let front = node.cluster.members.as_deref().map_or(0, |members| members.front());
        let lag = front.saturating_sub(applied);
        if lag > MAX_LAG {
            return Ok(Decision::unhealthy(format!("catching up: {lag} raft entries behind"), ObservedIn::Cluster));
        }
        Ok(Decision::one(Change::Promote, "give its member a vote"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let MemberState::Learner(id) = node.member_state() else { return Ok(()) };
        call_leader(context.fleet, async |leader| leader.promote(id).await).await?;
        context.run(Script::new("let clients in", &hold_clients::release(node))).await
    }
}
