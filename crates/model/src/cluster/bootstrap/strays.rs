//! Decides which cluster is the live one if the hosts have several, and which members stray from it.
//!
//! The majority decides unless the expected cluster ID contradicts it; see [`super::split`]. The order of the inventory never
//! matters. Hosts that a restore left out have no say.

use super::found::Found;
use super::split::{Signs, Split, weigh_signs};
use crate::cluster::health::{ClusterHealth, MemberProbe, quorum};
use etcd::api::{CallError, Report};
use etcd::identity::ClusterId;
use std::collections::BTreeMap;

/// Whether a restore has replaced the host's cluster without the host.
pub(super) fn is_left_out(host: &Found, all: &[Found]) -> bool {
    all.iter().any(|other| {
        let is_later = other.restored > host.restored || other.left_out.contains(&host.address);
        if !is_later {
            return false;
        }
        // A member that is not taken over has none of our files, so its CA is unknown.
        let is_adopted_sibling = host.adopted.is_some() && other.cluster_name() == host.cluster_name();
        let has_same_owner = other.has_owner_of(host) || is_adopted_sibling;
        other.is_as_recorded() && other.recorded() != host.recorded() && has_same_owner
    })
}

/// The cluster to which most hosts belong or, in a tie, for which all of them were set up. `None` if only the user can tell.
#[must_use]
pub fn live_cluster(found: &[Found]) -> Option<ClusterId> {
    match weigh_signs(found) {
        Signs::DecidedByRestore(cluster) => return Some(cluster),
        Signs::Undecided(split) => return break_tie_by_running_member(&split, found),
        Signs::NoConflict => {}
    }
    let voters = || found.iter().filter(|host| !is_left_out(host, found));
    let votes: Vec<ClusterId> = voters().filter_map(Found::cluster).collect();
    let has_majority =
        |cluster: &&ClusterId| votes.iter().filter(|vote| vote == cluster).count() >= quorum(votes.len());
    let is_recorded = |cluster: &&ClusterId| voters().filter_map(Found::recorded).all(|recorded| recorded == **cluster);
    let is_ours = voters().any(|host| host.recorded().is_some());
    let live = votes.iter().find(has_majority).or_else(|| votes.iter().find(is_recorded).filter(|_| is_ours))?;
    // Data that is left may be the only good copy.
    found.iter().any(|host| host.wal.is_some_and(|wal| wal.cluster == *live)).then_some(*live)
}

/// Counts the members that serve from deleted files for the expected cluster, and returns that cluster if it then has the majority.
/// Such members have no log that would name their cluster.
fn break_tie_by_running_member(split: &Split, found: &[Found]) -> Option<ClusterId> {
    let expected_side = split.sides.iter().find(|side| side.has_expected_id)?;
    let members_without_wal = found.iter().filter(|host| host.serves_without_wal).count();
    let has_majority = expected_side.hosts.len() + members_without_wal >= quorum(found.len());
    if has_majority { Some(expected_side.cluster) } else { None }
}

/// The hosts that were set up for this cluster, and have data of another one now, with its ID.
#[must_use]
pub fn strays(found: &[Found]) -> BTreeMap<String, ClusterId> {
    let Some(live) = live_cluster(found) else { return BTreeMap::new() };
    let members = || found.iter().filter(|host| host.cluster() == Some(live) && !host.first_start);
    let stray = |host: &Found| {
        let (cluster, recorded) = (host.wal?.cluster, host.recorded()?);
        let is_ours = members().any(|member| member.recorded() == Some(recorded)) || is_left_out(host, found);
        (cluster != live && is_ours).then(|| (host.host.clone(), cluster))
    };
    found.iter().filter_map(stray).collect()
}

/// Discards the answers of strays, so that no decision rests on their member list.
///
/// This includes a member that was started with `--force-new-cluster`. It keeps its IDs, and leads a cluster of its own for
/// as long as the others cannot reach it.
#[must_use]
pub fn set_apart(mut probes: Vec<MemberProbe>, strays: &BTreeMap<String, ClusterId>) -> Vec<MemberProbe> {
    let serving = || probes.iter().filter_map(|probe| probe.report.as_ref().ok()).filter(|report| report.read.is_ok());
    let has_split_off = |own: &&Report| {
        let is_apart = |other: &&Report| {
            other.status.cluster == own.status.cluster
                && own.members.as_ref().is_ok_and(|list| list.len() == 1 && other.status.leader != Some(list[0].id))
                && other.members.as_ref().is_ok_and(|list| list.len() > 1)
        };
        own.status.leader == Some(own.status.member) && serving().filter(is_apart).count() >= quorum(probes.len())
    };
    let split_off = |probe: &MemberProbe| Some(probe.report.as_ref().ok().filter(has_split_off)?.status.cluster);
    let clusters: Vec<_> =
        probes.iter().map(|probe| strays.get(&probe.host).copied().or_else(|| split_off(probe))).collect();
    for (probe, cluster) in probes.iter_mut().zip(clusters) {
        if let Some(cluster) = cluster {
            probe.report = Err(CallError::Stray(cluster));
        }
    }
    probes
}

/// The host of a single member that turns away most hosts with data as removed ones, which is the effect of `--force-new-cluster`.
#[must_use]
pub fn forced_by(found: &[Found], members: &ClusterHealth) -> Option<String> {
    let [only] = members.list() else { return None };
    let host = members.hosts_by_id().remove(&only.id)?;
    let removed = found.iter().filter(|host| host.wal.is_some_and(|wal| wal.member != only.id)).count();
    (removed >= quorum(found.len())).then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::gate::FirstStep;
    use crate::cluster::health::{ClusterHealth, Verdict};
    use crate::cluster::testing::State::*;
    use crate::cluster::testing::{name, probes};
    use etcd::identity::{MemberId, WalHead};

    /// One word per host: the cluster of its data or `-`, the recorded cluster, then `r` after a restore, `l` if that left out all
    /// others, `o` for another CA, and `a` if it is adopted.
    fn hosts(text: &str) -> Vec<Found> {
        let host = |(place, word): (usize, &str)| Found {
            host: name(place),
            address: name(place),
            wal: word[..1].parse().ok().map(|cluster| WalHead { member: MemberId(1), cluster, had_leader: true }),
            environment: Some(format!("HA_CLUSTER_ID={}\n", &word[1..2])),
            restored: word.contains('r').then_some(1),
            left_out: (1..=5).filter(|_| word.contains('l')).map(name).collect(),
            ca: (!word.contains('a')).then(|| word.contains('o').to_string()),
            adopted: word.contains('a').then(|| word[1..2].parse().unwrap()),
            ..Found::default()
        };
        (1..).zip(text.split(' ')).map(host).collect()
    }

    #[test]
    fn the_majority_decides_whatever_the_order_of_hosts() {
        for (what, text, live, want) in [
            ("the first host was restored by hand", "21 11 11", Some(1), "node01"),
            ("each differently", "21 31 11", Some(1), "node01 node02"),
            ("a tie", "21 11", Some(1), "node01"),
            ("the others lost their data", "21 -1 -1", None, ""),
            ("a host of another cluster", "22 11 11", Some(1), ""),
            ("two clusters", "22 11", None, ""),
            ("most were left out by a recovery", "11 11 22r", Some(2), "node01 node02"),
            ("the same after its old data was discarded", "11 11 22l", Some(2), "node01 node02"),
            ("they joined again before it strayed", "22 22 32l", Some(2), "node03"),
            ("a restored host of another cluster", "11 11 22ro", Some(1), ""),
        ] {
            let mut found = hosts(text);
            for _ in 0..found.len() {
                let strays = strays(&found).into_keys().collect::<Vec<_>>().join(" ");
                assert_eq!((live_cluster(&found), strays.as_str()), (live.map(ClusterId), want), "{what}");
                found.rotate_left(1);
            }
        }
    }

    #[test]
    fn one_sign_alone_is_no_proof() {
        for (what, text, live) in [
            ("an empty cluster outvotes the adopted one", "11a 21a 21a", None),
            ("the same with a host down", "11a 21a", None),
            ("a host without data is no second sign", "11a 21a -1a", None),
            ("each has founded its own", "11a 21a 31a", None),
            ("no host has the adopted ID", "21a 31a 31a", None),
            ("the pods of the majority are down", "11a 2- 2-", None),
            ("in the middle of a takeover", "11 21a 21a", None),
            ("most were restored by hand", "11 21 21", None),
            ("three of five", "11 11 21 21 21", None),
            ("both signs agree", "11a 11a 21a", Some(1)),
            ("the user has entered the majority's ID", "12a 22a 22a", Some(2)),
            ("a restore against the majority", "22r 32 32", Some(2)),
            ("a restore against the expected ID", "11 21r 21r", Some(2)),
            ("a rescue against both signs", "22r 11a 11a", Some(2)),
        ] {
            let mut found = hosts(text);
            for _ in 0..found.len() {
                assert_eq!(live_cluster(&found), live.map(ClusterId), "{what}");
                assert_eq!(Split::among(&found).is_some(), live.is_none(), "{what}");
                assert_eq!(strays(&found).is_empty(), live.is_none(), "{what}");
                found.rotate_left(1);
            }
        }
    }

    #[test]
    fn a_member_that_serves_from_deleted_files_breaks_a_tie() {
        for (text, live) in [
            ("-1a 21a 11a", Some(1)),
            ("-1a 21a 31a", None),
            ("-1a 11a 11a 21a 21a", Some(1)),
            ("-1a 11a 21a 21a 21a", None),
        ] {
            let mut found = hosts(text);
            found[0].serves_without_wal = true;
            assert_eq!(live_cluster(&found), live.map(ClusterId), "{text}");
            assert!(Split::among(&found).is_some(), "{text}: only the member's answer ends the split");
        }
    }

    #[test]
    fn a_forced_new_cluster_strays_although_it_has_the_same_id() {
        let mut probes = probes(&[Elsewhere, Leads, Follows]);
        probes[0].report.as_mut().unwrap().status.cluster = ClusterId(0xc1);
        let health = ClusterHealth::assess(set_apart(probes, &BTreeMap::new()));
        assert_eq!((health.verdict, health.list().len(), health.serving()), (Verdict::Unhealthy, 3, 2));
        assert_eq!(FirstStep::for_data(&health), FirstStep::ReplaceData(name(1)));
    }
}
