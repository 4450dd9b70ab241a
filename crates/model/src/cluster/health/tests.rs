//! The assessment of members and clusters.

#[test]
fn who_runs_a_version() {
    use crate::cluster::testing::{State::*, cluster};
    let version = |text: &str| text.parse().unwrap();
    for (states, at, want) in [
        ([Leads, Follows, Follows], "3.5.16", true),
        ([Leads, Follows, Follows], "3.5.17", false),
        ([Leads, Follows, Down], "3.5.16", false),
        ([Leads, Follows, Stuck], "3.5.16", false),
    ] {
        assert_eq!(cluster(&states).all_run(&version(at), &[]), want, "{states:?} {at}");
    }
    let ailing = cluster(&[Leads, Down, Follows]);
    for (hosts, want) in [(&["node01"][..], true), (&["node03", "node01"], true), (&["node01", "node02"], false)] {
        let hosts: Vec<String> = hosts.iter().map(|&host| host.to_owned()).collect();
        assert_eq!(ailing.all_run(&Version::new(3, 5, 16), &hosts), want, "{hosts:?}");
        assert!(!ailing.all_run(&Version::new(3, 5, 17), &hosts), "{hosts:?}");
    }
}

use super::*;
use crate::cluster::problem::Problem;
use crate::cluster::testing::State::{self, *};
use crate::cluster::testing::{cluster, id, probes};
use proptest::prelude::*;
use semver::Version;

/// The lines that `health` prints.
fn printed(states: &[State]) -> Vec<String> {
    let health = cluster(states);
    health.members.iter().map(MemberHealth::line).chain([health.summary()]).collect()
}

#[test]
fn lines() {
    let fine = |n: u32| format!("member a{n} is healthy: got healthy result from https://10.19.0.{}:2379", 54 + n);
    let ill = |n: u32, why: &str| {
        format!("member a{n} is unhealthy: got unhealthy result from https://10.19.0.{}:2379: {why}", 54 + n)
    };
    let unknown = |n: u32, id: &str| {
        let address = format!("10.19.0.{}:2379", 54 + n);
        format!("member {id} is unreachable: no result from https://{address}: tcp: `{address}` refused the connection")
    };
    for (states, want) in [
        (&[Leads, Follows, Follows][..], vec![fine(1), fine(2), fine(3), "cluster is healthy".to_owned()]),
        (&[Leads], vec![fine(1), "cluster is healthy".into()]),
        (
            &[Down, Leads, Follows],
            vec![unknown(1, "a1"), fine(2), fine(3), "cluster is degraded: 2 of 3 members healthy, quorum is 2".into()],
        ),
        (
            &[Leads, Alarm("NOSPACE"), Follows],
            vec![
                fine(1),
                ill(2, "alarm NOSPACE"),
                fine(3),
                "cluster is degraded: 2 of 3 members healthy, quorum is 2".into(),
            ],
        ),
        (
            &[NoLeader, Down, Down],
            vec![
                ill(1, "no leader"),
                unknown(2, "a2"),
                unknown(3, "a3"),
                "cluster is unhealthy: 0 of 3 members healthy, quorum is 2".into(),
            ],
        ),
        // No member answers, so the IDs are unknown.
        (
            &[Down, Down],
            vec![
                unknown(1, "of node01"),
                unknown(2, "of node02"),
                "cluster is unhealthy: 0 of 2 members healthy, quorum is 2".into(),
            ],
        ),
        (
            &[Leads, Stuck, Learner],
            vec![
                fine(1),
                ill(2, "no answer to `linearizable read` within 5 s"),
                ill(3, "learner, which has no vote yet"),
                "cluster is degraded: 1 of 3 members healthy, quorum is 2".into(),
            ],
        ),
        (
            &[Leads, FollowsOther(3), Follows],
            vec![
                fine(1),
                fine(2),
                fine(3),
                "cluster is degraded: 3 of 3 members healthy, quorum is 2; the members follow different leaders".into(),
            ],
        ),
    ] {
        assert_eq!(printed(states), want, "{states:?}");
    }
}

#[test]
fn two_clusters_are_never_called_a_cluster() {
    let health = cluster(&[Leads, Follows, Elsewhere]);
    assert_eq!(health.verdict, Verdict::Unhealthy);
    assert_eq!(
        health.summary(),
        "cluster is unhealthy: 3 of 3 members healthy, quorum is 2; the members do not agree on who is a member; \
         the members belong to different clusters (c1 and bad); the members follow different leaders"
    );
}

#[test]
fn voters_that_are_not_in_the_inventory_count_for_the_quorum() {
    let mut probes = probes(&[Leads, Follows, Follows, Follows, Follows]);
    probes.truncate(2);
    let health = ClusterHealth::assess(probes);
    assert_eq!((health.voters(), health.verdict), (5, Verdict::Degraded));
    let first = "cluster is degraded: 2 of 2 members healthy, quorum is 3; \
                 member a3 (node03) is not in the inventory, and does not serve: its state is unknown; member a4";
    assert!(health.summary().starts_with(first), "{}", health.summary());
    // They serve.
    let health = health.with_unknown(&[3, 4, 5].map(|member| (id(member), None)).into());
    assert_eq!((health.serving(), health.verdict), (5, Verdict::Healthy));
    let hosts: Vec<String> = health.unknown_hosts().iter().map(ToString::to_string).collect();
    assert_eq!(hosts, ["node03=10.19.0.57", "node04=10.19.0.58", "node05=10.19.0.59"]);
    let health =
        health.with_unknown(&[(id(4), Some("no answer".to_owned())), (id(5), Some("no leader".to_owned()))].into());
    assert_eq!((health.serving(), health.verdict), (3, Verdict::Degraded));
}

#[test]
fn member_lists_complete_each_other() {
    let mut probes = probes(&[Leads, Follows, Follows]);
    let list = probes[0].report.as_mut().unwrap().members.as_mut().unwrap();
    (list[1].name, list[1].client_urls) = (String::new(), Vec::new());
    assert_eq!(ClusterHealth::assess(probes), cluster(&[Leads, Follows, Follows]));
}

#[test]
fn a_host_that_is_no_member_is_named() {
    let mut probes = probes(&[Leads, Follows, Down]);
    for probe in &mut probes[..2] {
        probe.report.as_mut().unwrap().members.as_mut().unwrap().pop();
    }
    let health = ClusterHealth::assess(probes);
    assert_eq!(health.problems, [Problem::NoMember { host: "node03".into() }]);
    assert_eq!(health.verdict, Verdict::Degraded);
}

#[test]
fn the_leader_is_known_only_if_all_agree() {
    use crate::cluster::testing::id;
    assert_eq!(cluster(&[Follows, Leads, Down]).leader(), Some(id(2)));
    assert_eq!(cluster(&[Leads, FollowsOther(3), Follows]).leader(), None);
    assert_eq!(cluster(&[NoLeader, NoLeader]).leader(), None);
}

#[test]
fn quorums() {
    let quorums: Vec<usize> = (1..=7).map(quorum).collect();
    assert_eq!(quorums, [1, 2, 2, 3, 3, 4, 4]);
}

proptest! {
    #[test]
    fn members_come_sorted_by_id_whatever_the_order_of_hosts(order in Just(vec![0usize, 1, 2, 3, 4]).prop_shuffle()) {
        let probes = probes(&[Leads, Follows, Down, Follows, Follows]);
        let shuffled = order.iter().map(|index| probes[*index].clone()).collect();
        prop_assert_eq!(ClusterHealth::assess(shuffled), ClusterHealth::assess(probes));
    }
}
