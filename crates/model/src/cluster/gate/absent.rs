//! What a cluster can do without the members whose hosts cannot be reached.

use crate::cluster::health::{ClusterHealth, MemberHealth, quorum};
use etcd::api::CallError;
use semver::Version;

/// Whether the member could not be asked because SSH to its host has failed. The member may be down, or may still serve.
#[must_use]
pub fn has_unreachable_host(member: &MemberHealth) -> bool {
    matches!(member.probe.report, Err(CallError::Ssh(_)))
}

/// Whether this release of etcd adds a member while a voter is down, provided that the other voters are a quorum of the larger
/// cluster. Earlier releases require all voters; see `mayAddMember` in etcd's source.
#[must_use]
pub fn adds_members_despite_absent_voters(version: &Version) -> bool {
    let is_late_3_5 = version.minor == 5 && *version >= Version::new(3, 5, 30);
    is_late_3_5 || *version >= Version::new(3, 6, 11)
}

/// Returns a voter that has to serve again, or to leave, before a new member can join. `leaving_host` names a member that leaves
/// before the join, and therefore does not count.
///
/// A voter that is down on a reachable host always blocks the join, because repairing that voter is the smaller step.
#[must_use]
pub fn find_voter_that_blocks_join<'h>(
    health: &'h ClusterHealth,
    leaving_host: Option<&str>,
) -> Option<&'h MemberHealth> {
    let mut staying_voters = health.voters();
    let mut serving_voters = health.serving();
    let mut unreachable_voter = None;
    for voter in health.members.iter().filter(|member| health.votes(member)) {
        if leaving_host == Some(voter.probe.host.as_str()) {
            staying_voters = staying_voters.saturating_sub(1);
            serving_voters -= usize::from(voter.serves());
        } else if has_unreachable_host(voter) {
            unreachable_voter.get_or_insert(voter);
        } else if !voter.serves() {
            return Some(voter);
        }
    }
    let has_quorum_of_larger_cluster = serving_voters >= quorum(staying_voters + 1);
    if has_quorum_of_larger_cluster && do_all_versions_tolerate_absent_voters(health) {
        return None;
    }
    unreachable_voter
}

/// Whether each member that answers runs an etcd that adds members while a voter is down. Any of them may get the request.
fn do_all_versions_tolerate_absent_voters(health: &ClusterHealth) -> bool {
    health.reports().all(|(_, report)| {
        let version = report.status.version.parse::<Version>();
        version.is_ok_and(|version| adds_members_despite_absent_voters(&version))
    })
}

/// Whether the other members may compact and defragment their databases without this one.
///
/// Routine maintenance waits for all members. But a full cluster accepts no writes anyway, so it does not wait for a host that
/// may never return. If that host returns with a full database, its member only raises the alarm again.
#[must_use]
pub fn may_free_space_without(health: &ClusterHealth, member: &MemberHealth) -> bool {
    health.is_full() && health.has_quorum() && has_unreachable_host(member)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::State::{self, *};
    use crate::cluster::testing::probes;
    use etcd::api::NOSPACE;

    /// The health of members with this version, of which the last `dead_hosts` cannot be reached.
    fn assess_with_dead_hosts(states: &[State], dead_hosts: usize, version: &str) -> ClusterHealth {
        let mut probes = probes(states);
        for report in probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok()) {
            report.status.version = version.to_owned();
        }
        for probe in probes.iter_mut().rev().take(dead_hosts) {
            probe.report = Err(CallError::Ssh("no answer".to_owned()));
        }
        ClusterHealth::assess(probes)
    }

    #[test]
    fn a_dead_host_blocks_a_join_only_where_etcd_would_refuse() {
        let five = [Leads, Follows, Follows, Follows, Follows];
        for (states, dead_hosts, version, leaving_host, expected) in [
            (&five[..], 2, "3.6.11", Some("node04"), None),
            (&five, 2, "3.5.30", Some("node04"), None),
            (&five, 2, "3.7.0", Some("node04"), None),
            (&five, 2, "3.6.10", Some("node04"), Some("node05")),
            (&five, 2, "3.5.29", Some("node04"), Some("node05")),
            (&five, 2, "3.4.45", Some("node04"), Some("node05")),
            (&five, 1, "3.4.45", Some("node05"), None),
            (&five, 1, "3.6.11", None, None),
            (&five, 2, "3.6.11", None, Some("node04")),
            (&five, 2, "3.6.11", Some("node02"), Some("node04")),
            (&five[..3], 1, "3.6.11", None, Some("node03")),
            (&[Leads, Down, Follows, Follows, Follows], 1, "3.6.11", Some("node05"), Some("node02")),
        ] {
            let health = assess_with_dead_hosts(states, dead_hosts, version);
            let blocking = find_voter_that_blocks_join(&health, leaving_host).map(|voter| voter.probe.host.as_str());
            assert_eq!(blocking, expected, "{dead_hosts} dead, {version}, {leaving_host:?}");
        }
    }

    #[test]
    fn only_a_full_cluster_with_a_quorum_frees_space_without_a_host() {
        for (states, dead_hosts, expected) in [
            ([Leads, Alarm(NOSPACE), Follows], 1, true),
            ([Leads, Follows, Follows], 1, false),
            ([Alarm(NOSPACE), Follows, Follows], 2, false),
            ([Leads, Alarm(NOSPACE), Down], 0, false),
        ] {
            let health = assess_with_dead_hosts(&states, dead_hosts, "3.6.14");
            assert_eq!(may_free_space_without(&health, health.member("node03").unwrap()), expected);
        }
    }
}
