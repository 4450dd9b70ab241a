//! `health`: checks that all members are healthy and have the same data.

use super::compare_members::{compared, require_sound};
use crate::tasks::{ControllerTask, Decision, ObservedIn};
use common::error::ExitStatus;
use diagnosis::cause::Obstacle;
use etcd::api::NOSPACE;
use hosts::fleet::{Depth, Fleet, TaskError};
use model::cluster::gate::{FirstStep, has_unreachable_host};
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth, Verdict};
use model::cluster::problem::Problem;
use model::cluster::{Cluster, Needs};
use serde::Deserialize;

/// Check that all members are healthy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Health {
    /// The hosts whose members were absent before the run, and that the command is not about. The planner sets them.
    #[serde(skip)]
    pub excused_hosts: Vec<String>,
    /// Whether the database was full before the run, and the command is not about that. The planner sets it.
    #[serde(skip)]
    pub excuses_full_database: bool,
    /// A sentence on the part of the request that the excused faults have prevented, if any. The planner sets it.
    #[serde(skip)]
    pub prevented_work: Option<String>,
}

impl Health {
    /// Whether a quorum serves, and each fault that is left is either excused or on a host that this run cannot reach.
    fn has_nothing_to_wait_for(&self, cluster: &Cluster<'_>, health: &ClusterHealth) -> bool {
        let is_member_settled = |member: &MemberHealth| {
            member.serves() || self.excused_hosts.contains(&member.probe.host) || is_out_of_reach(cluster, member)
        };
        health.proves_quorum()
            && health.members.iter().all(is_member_settled)
            && health.problems.iter().all(|problem| self.excuses_problem(problem))
    }

    /// Whether the run may succeed although the cluster has this problem.
    fn excuses_problem(&self, problem: &Problem) -> bool {
        match problem {
            // The member serves; only the inventory lacks it.
            Problem::UnknownMember { failure: None, .. } => true,
            Problem::UnknownMember { name: host, .. } | Problem::NoMember { host } => self.excused_hosts.contains(host),
            Problem::Alarm(kind) => kind == NOSPACE && self.excuses_full_database,
            Problem::AtQuota(_) => self.excuses_full_database,
            _ => false,
        }
    }

    /// Fails for problems that do not end by waiting: different data, and alarms that are not excused.
    fn require_working(&self, members: &ClusterHealth) -> Result<(), TaskError> {
        require_sound(members)?;
        let Some(alarm) = members.refuses_writes() else { return Ok(()) };
        if alarm == NOSPACE && self.excuses_full_database {
            return Ok(());
        }
        let problem = format!("the cluster refuses writes ({alarm})");
        Err(TaskError::problem(ExitStatus::Unhealthy, problem, "`etcd-ha explain` says what to do"))
    }
}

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
        self.require_working(members)?;
        if self.has_nothing_to_wait_for(cluster, members) {
            return Ok(Decision::Probe);
        }
        let unhealthy: Vec<_> = members.members.iter().filter(|member| member.issue.is_some()).collect();
        let is_learner = |member: &&MemberHealth| member.issue == Some(HealthIssue::Learner);
        if !unhealthy.is_empty() && members.problems.is_empty() && unhealthy.iter().all(is_learner) {
            let hosts = unhealthy.iter().map(|member| member.probe.host.clone()).collect();
            return Err(Obstacle::OnlyLearners { hosts }.into());
        }
        Ok(Decision::unhealthy(describe_faults(members).join("\n    "), ObservedIn::Cluster))
    }

    /// Fails if a part of the request was prevented, or if a member that is not excused cannot be reached. `check` does not fail
    /// for these, since a failed preview would keep the user from doing the rest of the work.
    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if let Some(prevented_work) = &self.prevented_work {
            return Err(Obstacle::Unsound { findings: vec![prevented_work.clone()], step: FirstStep::Explain }.into());
        }
        let Some(health) = &cluster.members else { return Ok(Decision::Nothing) };
        for member in &health.members {
            let host = &member.probe.host;
            if is_out_of_reach(cluster, member) && !self.excused_hosts.contains(host) {
                let step = FirstStep::for_unreachable_host(health, host).unwrap_or(FirstStep::Explain);
                return Err(Obstacle::Unsound { findings: describe_faults(health), step }.into());
            }
        }
        Ok(Decision::Nothing)
    }

    /// Hashes a large database only if this run has changed a host, since each member reads all of its data for it.
    async fn apply(&self, _cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let depth = if fleet.has_changed() { Depth::Hashes } else { Depth::Quick };
        self.require_working(&*compared(fleet, depth).await?)
    }
}

/// Whether all problems are hosts of another cluster. They are removed one by one, and the last line of each run names the rest.
fn has_only_hosts_to_retire(members: &ClusterHealth) -> bool {
    let is_outside = |member: &MemberHealth| member.id.is_none() && matches!(member.issue, Some(HealthIssue::Stray(_)));
    members.members.iter().all(|member| member.issue.is_none() || is_outside(member))
        && members.problems.iter().all(|problem| matches!(problem, Problem::Rival(..) | Problem::NoMember { .. }))
}

/// Whether neither the member nor its host can be reached. A run does not repeat a failed login, so waiting does not help.
fn is_out_of_reach(cluster: &Cluster<'_>, member: &MemberHealth) -> bool {
    has_unreachable_host(member) && cluster.facts.errors.contains_key(member.probe.host.as_str())
}

/// Returns a line for each member that is not healthy, and then the verdict on the cluster.
fn describe_faults(health: &ClusterHealth) -> Vec<String> {
    let unhealthy_members = health.members.iter().filter(|member| member.issue.is_some());
    let mut lines: Vec<String> = unhealthy_members.map(MemberHealth::line).collect();
    lines.push(health.summary());
    if health.members.iter().any(has_unreachable_host) {
        lines.push(
            "a member whose host has no SSH may still serve; `etcd-ha health` asks through the other hosts".to_owned(),
        );
    }
    lines
}
