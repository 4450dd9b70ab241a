//! `health`: checks that all members are healthy and have the same data.

use super::compare_members::{compared, require_sound};
use crate::tasks::{ControllerTask, Decision, ObservedIn};
use common::error::ExitStatus;
use diagnosis::cause::Obstacle;
use etcd::api::CallError;
use hosts::fleet::{Depth, Fleet, TaskError};
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth, Verdict};
use model::cluster::problem::Problem;
use model::cluster::{Cluster, Needs};
use serde::Deserialize;

/// Check that all members are healthy.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Health {}

impl ControllerTask for Health {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let Some(members) = &cluster.members else { return Ok(Decision::Nothing) };
        if members.verdict == Verdict::Healthy {
            return Ok(Decision::Probe);
        }
        if cluster.leaving().is_some() && has_only_hosts_to_retire(members) {
            return Ok(Decision::Nothing);
        }
        require_working(members)?;
        let unhealthy: Vec<_> = members.members.iter().filter(|member| member.issue.is_some()).collect();
        let is_learner = |member: &&MemberHealth| member.issue == Some(HealthIssue::Learner);
        if !unhealthy.is_empty() && members.problems.is_empty() && unhealthy.iter().all(is_learner) {
            let hosts = unhealthy.iter().map(|member| member.probe.host.clone()).collect();
            return Err(Obstacle::OnlyLearners { hosts }.into());
        }
        let mut lines: Vec<String> = unhealthy.iter().map(|member| member.line()).chain([members.summary()]).collect();
        if unhealthy.iter().any(|member| matches!(member.probe.report, Err(CallError::Ssh(_)))) {
            lines.push(
                "a member whose host has no SSH may still serve; `etcd-ha health` asks through the other hosts"
                    .to_owned(),
            );
        }
        Ok(Decision::unhealthy(lines.join("\n    "), ObservedIn::Cluster))
    }

    /// Hashes a large database only if this run has changed a host, since each member reads all of its data for it.
    async fn apply(&self, _cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let depth = if fleet.has_changed() { Depth::Hashes } else { Depth::Quick };
        require_working(&*compared(fleet, depth).await?)
    }
}

/// Whether all problems are hosts of another cluster. They are removed one by one, and the last line of each run names the rest.
fn has_only_hosts_to_retire(members: &ClusterHealth) -> bool {
    let is_outside = |member: &MemberHealth| member.id.is_none() && matches!(member.issue, Some(HealthIssue::Stray(_)));
    members.members.iter().all(|member| member.issue.is_none() || is_outside(member))
        && members.problems.iter().all(|problem| matches!(problem, Problem::Rival(..) | Problem::NoMember { .. }))
}

/// Fails for problems that do not end by waiting.
fn require_working(members: &ClusterHealth) -> Result<(), TaskError> {
    require_sound(members)?;
    let Some(alarm) = members.refuses_writes() else { return Ok(()) };
    let problem = format!("the cluster refuses writes ({alarm})");
    Err(TaskError::problem(ExitStatus::Unhealthy, problem, "`etcd-ha explain` says what to do"))
}
