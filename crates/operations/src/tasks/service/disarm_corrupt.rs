//! `disarm_corrupt`: makes a cluster accept writes again after the member with wrong data has left it.

use crate::tasks::{ControllerTask, Decision};
use diagnosis::cause::Obstacle;
use etcd::api::CORRUPT;
use hosts::fleet::{Depth, Fleet, TaskError, change_member_list};
use model::cluster::gate::FirstStep;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::problem::Problem;
use model::cluster::{Change, Cluster};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DisarmCorrupt {}

/// Why it is not certain that all voters have the same data.
fn doubts(members: &ClusterHealth) -> Vec<String> {
    let silent = members.members.iter().filter(|member| members.votes(member) && !member.serves());
    let matters = |problem: &&Problem| problem.splits_data() || matches!(problem, Problem::UnknownMember { .. });
    let problems = members.problems.iter().filter(matters).map(Problem::to_string);
    problems.chain(silent.map(MemberHealth::line)).chain(members.not_compared.iter().cloned()).collect()
}

impl ControllerTask for DisarmCorrupt {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if cluster.members.as_deref().and_then(ClusterHealth::refuses_writes) != Some(CORRUPT) {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::DisarmCorrupt, "disarm the alarm CORRUPT, once all members have the same data"))
    }

    async fn apply(&self, _cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let members = fleet.verdict(Depth::Hashes).await?;
        if let Some(doubt) = doubts(&members).first() {
            let problem = format!("the alarm CORRUPT stays, and the cluster refuses writes: {doubt}");
            return Err(Obstacle::Unsound { findings: vec![problem], step: FirstStep::for_data(&members) }.into());
        }
        change_member_list(fleet, async |leader| leader.disarm_corrupt().await).await
    }
}
