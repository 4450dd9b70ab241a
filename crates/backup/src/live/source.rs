//! Chooses the member whose data is read.

use common::error::ExitStatus;
use diagnosis::refusal::BackupObstacle;
use etcd::identity::ClusterId;
use hosts::fleet::{TaskError, find_cluster_with_most_answers};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::inventory::Host;

/// Fails if the members deny this machine the access to their data.
pub(crate) fn require_access(members: &ClusterHealth) -> Result<(), TaskError> {
    match members.denial() {
        Some(denial) => Err(TaskError::problem(ExitStatus::Unhealthy, denial.to_string(), denial.remedy())),
        None => Ok(()),
    }
}

/// The status that the member on `host` has reported. `None` if it did not answer.
pub(crate) fn reported_status<'a>(members: &'a ClusterHealth, host: &Host) -> Option<&'a etcd::api::Status> {
    let report = members.member(&host.name)?.probe.report.as_ref().ok()?;
    Some(&report.status)
}

/// Chooses the member to take a backup from: the one on `named_host`, or else a follower in the cluster of most members.
/// The leader is the last choice, since it is busy with all writes.
pub(crate) fn choose_source<'a>(
    members: &'a ClusterHealth,
    named_host: Option<&str>,
    excluded_hosts: &[String],
) -> Result<&'a MemberHealth, TaskError> {
    let majority_cluster = find_cluster_with_most_answers(members);
    let has_answers = members.reports().next().is_some();
    let are_clusters_tied = has_answers && majority_cluster.is_none();
    // Only the user can break a tie, by naming a host.
    if are_clusters_tied && named_host.is_none() {
        return Err(TaskError::refused(BackupObstacle::SeveralClusters { clusters: describe_clusters(members) }));
    }
    let candidates = list_allowed_members(members, named_host, excluded_hosts);
    let mut usable = candidates.clone();
    usable.retain(|member| can_be_source(member, majority_cluster, named_host));
    let follower = usable.iter().find(|member| !is_leader(member));
    if let Some(&member) = follower.or(usable.first()) {
        return Ok(member);
    }
    let states = candidates.into_iter().map(MemberHealth::line).collect();
    Err(TaskError::refused(BackupObstacle::NoSource { states }))
}

/// Lists the member on `named_host`, or all members if no host is named. Those on `excluded_hosts` are always left out.
fn list_allowed_members<'a>(
    members: &'a ClusterHealth,
    named_host: Option<&str>,
    excluded_hosts: &[String],
) -> Vec<&'a MemberHealth> {
    let mut allowed: Vec<&MemberHealth> = members.members.iter().collect();
    if let Some(name) = named_host {
        allowed.retain(|member| member.probe.host == name);
    }
    allowed.retain(|member| !excluded_hosts.contains(&member.probe.host));
    allowed
}

/// Whether a backup may be taken from a member. One outside the majority's cluster qualifies only if the user has named its host.
fn can_be_source(member: &MemberHealth, majority_cluster: Option<ClusterId>, named_host: Option<&str>) -> bool {
    let Ok(report) = &member.probe.report else { return false };
    if Some(report.status.cluster) == majority_cluster {
        return member.serves();
    }
    let is_named = named_host == Some(member.probe.host.as_str());
    let may_lack_writes = report.status.leader.is_none() || report.status.learner;
    is_named && !may_lack_writes
}

/// Whether a member answers, and names itself as the leader.
fn is_leader(member: &MemberHealth) -> bool {
    member.probe.report.as_ref().is_ok_and(|report| report.status.leader == Some(report.status.member))
}

/// Says to which cluster each member belongs: "node01 to ID, node02 to ID".
pub(crate) fn describe_clusters(members: &ClusterHealth) -> String {
    let each = members.reports().map(|(probe, report)| format!("{} to {}", probe.host, report.status.cluster));
    each.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::State::*;
    use model::cluster::testing::cluster;

    #[test]
    fn a_backup_comes_from_a_follower_that_has_a_leader() {
        for (states, named, want) in [
            (&[Leads, Follows, Follows][..], None, Some("node02")),
            (&[Leads, NoLeader, Follows], None, Some("node03")),
            (&[Leads], None, Some("node01")),
            (&[Leads, Follows, Follows], Some("node01"), Some("node01")),
            (&[Leads, NoLeader, Follows], Some("node02"), None),
            (&[Elsewhere, Leads, Follows], None, Some("node03")),
            (&[Elsewhere, Leads, Follows], Some("node01"), Some("node01")),
            (&[Elsewhere, Leads, Down], None, None),
            (&[Elsewhere, NoLeader, NoLeader], None, None),
            (&[NoLeader, Down, Down], None, None),
        ] {
            assert_eq!(choose_source(&cluster(states), named, &[]).ok().map(|member| member.probe.host.as_str()), want);
        }
        let (members, outvoted) = (cluster(&[Leads, Follows, Follows]), ["node02".to_owned()]);
        assert_eq!(choose_source(&members, None, &outvoted).unwrap().probe.host, "node03");
        assert!(choose_source(&members, Some("node02"), &outvoted).is_err());
    }
}
