//! `await_members`: waits for members that may come up by themselves, and for no others.

use crate::tasks::{ControllerTask, Decision, ObservedIn};
use hosts::fleet::TaskError;
use model::cluster::health::{HealthIssue, MemberHealth, quorum};
use model::cluster::{Cluster, Needs};
use model::host::HostFacts;

/// Wait until some members serve, or until it is clear that they will not. The next diagnosis tells which.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwaitMembers {
    pub awaited_hosts: Vec<String>,
    /// The hosts whose members are known not to come by themselves, such as dead ones.
    pub absent_hosts: Vec<String>,
}

impl ControllerTask for AwaitMembers {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let Some(health) = &cluster.members else { return Ok(Decision::Nothing) };
        let mut absent_hosts = self.absent_hosts.clone();
        absent_hosts.extend(list_hosts_that_stay_down(cluster));
        if !is_quorum_possible_without(cluster, &absent_hosts) {
            return Ok(Decision::Nothing);
        }
        let coming_hosts = self.awaited_hosts.iter().filter(|host| !absent_hosts.contains(host));
        let coming_members = coming_hosts.filter_map(|host| health.member(host));
        let reasons: Vec<String> =
            coming_members.filter(|member| has_passing_issue(member)).map(MemberHealth::line).collect();
        if reasons.is_empty() {
            return Ok(Decision::Nothing);
        }
        // Only the hosts show a crash.
        Ok(Decision::unhealthy(reasons.join("\n    "), ObservedIn::Host))
    }
}

/// Whether the member has an issue that can end without help, unlike an alarm or wrong data.
fn has_passing_issue(member: &MemberHealth) -> bool {
    matches!(member.issue, Some(HealthIssue::Unreachable(_) | HealthIssue::NoLeader | HealthIssue::Call(_)))
}

/// Returns the observed hosts whose member is suspended or stopped, or has failed at its last start.
pub(crate) fn list_hosts_that_stay_down(cluster: &Cluster<'_>) -> Vec<String> {
    let stays_down =
        |facts: &HostFacts| facts.runtime.suspension.is_some() || (facts.unit.is_down() && !facts.unit.comes_up());
    cluster.observed().filter(|(_, facts)| stays_down(facts)).map(|(host, _)| host.name.clone()).collect()
}

/// Whether enough voters remain for a quorum if the members on `absent_hosts` do not come. True if the members are unknown.
pub(crate) fn is_quorum_possible_without(cluster: &Cluster<'_>, absent_hosts: &[String]) -> bool {
    let Some(health) = &cluster.members else { return true };
    let absent_members = health.members.iter().filter(|member| absent_hosts.contains(&member.probe.host));
    let absent_voters = absent_members.filter(|member| health.votes(member)).count();
    health.proves_quorum() || health.voters().saturating_sub(absent_voters) >= quorum(health.voters())
}
