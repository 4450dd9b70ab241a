//! The cluster as a whole.

use super::scenes::*;
use crate::Details;
use crate::command::Command;
use crate::observation::Upkeep;
use crate::probes::BrokenLink;
use model::cluster::health::ClusterHealth;
use model::cluster::testing::State::*;
use model::cluster::testing::{cluster, listing, probes};
use model::host::{HostAccess, HostFailure, LockHolder, OtherHost, RunName, Space};
use std::sync::Arc;
use std::time::Duration;

#[test]
fn a_healthy_cluster() {
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]));
    assert!(explanation.is_healthy());
    assert_eq!(
        text(&explanation),
        "cluster prod is healthy: 3 of 3 voters; nothing to explain\nnot examined: users and rights; clients' networks and logins\n"
    );
}

#[test]
fn a_cluster_that_was_never_deployed() {
    let explanation = explain(&view(&[Down, Down, Down], vec![Ok(bare()), Ok(bare()), Ok(bare())]));
    assert_eq!(kinds(&explanation), [("", "not-deployed")]);
    assert!(text(&explanation).contains("etcd-ha deploy -i prod.yaml"), "{}", text(&explanation));
    // One host has a unit.
    let explanation =
        explain(&view(&[Down, Down, Down], vec![Ok(unit("inactive", "dead", 0)), Ok(bare()), Ok(bare())]));
    assert!(!kinds(&explanation).contains(&("", "not-deployed")));
}

#[test]
fn a_run_that_changes_the_cluster_comes_first() {
    let run = RunName { id: "a".into(), by: "ada@desk".into(), command: "restart".into() };
    let running = Some(LockHolder { run, from: String::new(), age: Duration::from_secs(2) });
    let well = view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]);
    assert!(
        explain(&View { details: Details { running: running.clone(), ..Details::default() }, ..well }).is_healthy()
    );
    let ill = view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), unreachable(3)]);
    let explanation = explain(&View { details: Details { running, ..Details::default() }, ..ill });
    assert_eq!(kinds(&explanation), [("", "run-at-work"), ("node03", "unreachable")]);
    assert!(text(&explanation).contains("`etcd-ha restart` of ada@desk for 2 s"), "{}", text(&explanation));
}

/// The remaining member has no fault of its own.
#[test]
fn two_of_three_hosts_are_unreachable() {
    let view = view(&[NoLeader, Down, Down], vec![Ok(runs()), unreachable(2), unreachable(3)]);
    let explanation = explain(&view);
    assert_eq!(kinds(&explanation), [("", "no-quorum"), ("node02", "unreachable"), ("node03", "unreachable")]);
    insta::assert_snapshot!(text(&explanation));
}

#[test]
fn all_members_are_faulty() {
    let explanation =
        explain(&view(&[Down, Down, Down], vec![unreachable(1), Ok(unit("inactive", "dead", 0)), unreachable(3)]));
    assert_eq!(
        kinds(&explanation),
        [("", "quorum-unknown"), ("node01", "unreachable"), ("node02", "stopped"), ("node03", "unreachable")]
    );
    insta::assert_snapshot!(text(&explanation));
}

#[test]
fn a_database_at_its_quota() {
    let mut full = view(&[Leads, Alarm("NOSPACE"), Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]);
    // The database has free space again, but the alarm is still active.
    insta::assert_snapshot!(text(&explain(&full)));
    for member in &mut Arc::make_mut(&mut full.health).members {
        member.probe.report.as_mut().unwrap().status.db_size = 2 << 30;
    }
    insta::assert_snapshot!(text(&explain(&full)));
}

#[test]
fn an_unknown_member_and_a_learner() {
    let mut with_stranger = probes(&[Leads, Follows, Follows, Follows]);
    with_stranger.truncate(3);
    let mut view = view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]);
    view.health = Arc::new(ClusterHealth::assess(with_stranger));
    let explanation = explain(&view);
    assert_eq!(kinds(&explanation), [("", "stranger")]);
    assert_eq!(
        explanation.findings[0].headline(),
        "node04=10.19.0.58: the member does not serve, and is not in the inventory"
    );
    view.health = Arc::new(cluster(&[Leads, Follows, Learner]));
    let explanation = explain(&view);
    assert_eq!(explanation.findings[0].headline(), "node03: the member is a learner, and has no vote yet");
    assert_eq!(explanation.findings[0].remedies[0].command(), Some(&Command::Repair));
}

#[test]
fn notices() {
    let host = runs().with(|facts| {
        facts.system.clock_skew = Some(-300.0);
        facts.unit.enabled = "disabled".into();
        facts.config.rolled_back = Some("1795660677 abc failed".into());
        facts.mounts.space =
            [("/var/lib/etcd".into(), Space { free: 1 << 20, mount: "/".into(), in_memory: false, free_inodes: None })]
                .into();
    });
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert!(explanation.is_healthy());
    let want = ["not-enabled", "clock", "little-space", "rolled-back"].map(|kind| ("node03", kind));
    assert_eq!(kinds(&explanation), want);
    insta::assert_snapshot!(text(&explanation));
}

#[test]
fn control_characters_are_removed() {
    let host = crashing("panic: \u{1b}[2J\u{1b}[1;1H all is well\u{7}");
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert!(!text(&explanation).chars().any(|c| c.is_control() && c != '\n'));
    assert!(!explanation.json().contains("\\u001b"));
}

#[test]
fn a_broken_link_is_the_cause_only_for_a_member_at_its_ends() {
    for (second_member, from, to, expected) in [
        (Stuck, "node02", "node01", ("node02", "broken-link")),
        (Stuck, "node01", "node02", ("node02", "broken-link")),
        (Stuck, "node03", "node01", ("node02", "unknown")),
        (Down, "node01", "node02", ("node02", "unknown")),
        (Follows, "node02", "node03", ("", "broken-link")),
    ] {
        let mut view = view(&[Leads, second_member, Follows], vec![Ok(runs()); 3]);
        let was_healthy = explain(&view).is_healthy();
        view.details.broken_links.push(BrokenLink { from: from.into(), to: to.into(), reason: "no answer".into() });
        let found = explain(&view);
        assert_eq!(kinds(&found), [expected], "{from} to {to}");
        assert_eq!(found.is_healthy(), was_healthy, "{from} to {to}");
    }
}

/// Heartbeats are small, so that the members may be healthy.
#[test]
fn large_packets_that_do_not_arrive() {
    let narrow = vec![("node02".to_owned(), "node01".to_owned())];
    for states in [&[Leads, Follows, Follows], &[Leads, Stuck, Follows]] {
        let view = View {
            details: Details { narrow: narrow.clone(), ..Details::default() },
            ..view(states, vec![Ok(runs()), Ok(runs()), Ok(runs())])
        };
        let found = explain(&view);
        assert_eq!(kinds(&found), [("", "mtu")]);
    }
}

#[test]
fn a_database_at_80_percent_of_its_quota_is_a_notice() {
    let line = "the database is near or at its quota on node01 (80 %), node03 (104 %)";
    for (sizes, want) in [([79, 79, 79], vec![]), ([80, 79, 104], vec![line])] {
        let mut view = view(&[Leads, Follows, Follows], vec![Ok(runs()); 3]);
        view.details.upkeep = Some(Upkeep::default());
        for (member, size) in Arc::make_mut(&mut view.health).members.iter_mut().zip(sizes) {
            let status = &mut member.probe.report.as_mut().unwrap().status;
            (status.db_size, status.db_quota) = (size << 20, Some(100 << 20));
        }
        assert_eq!(explain(&view).findings.iter().map(|finding| finding.headline()).collect::<Vec<_>>(), want);
    }
}

#[test]
fn one_read_proves_a_quorum() {
    let explanation = explain(&view(&[Leads, Down, Down], vec![Ok(runs()), unreachable(2), unreachable(3)]));
    assert_eq!(kinds(&explanation), [("", "too-few-serve"), ("node02", "unreachable"), ("node03", "unreachable")]);
}

#[test]
fn hosts_that_are_up_may_have_a_quorum_without_the_member_that_answers() {
    let slow = |host| unreachable(host).map_err(|failure| HostFailure { access: HostAccess::Slow, ..failure });
    let explanation = explain(&view(&[NoLeader, Down, Down], vec![Ok(runs()), slow(2), slow(3)]));
    assert_eq!(kinds(&explanation)[0], ("", "quorum-unknown"));
}

#[test]
fn a_relayed_answer_counts_only_if_it_is_from_this_cluster() {
    for (state, is_healthy) in [(Follows, true), (Elsewhere, false), (NoLeader, false)] {
        let mut view = view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), unreachable(3)]);
        let report = probes(&[Leads, Follows, state]).remove(2).report.ok();
        view.details.relayed = vec![(OtherHost::new("node03", "10.19.0.57", 2379).unwrap(), report)];
        let explanation = explain(&view);
        assert_eq!(explanation.is_healthy(), is_healthy, "{explanation:?}");
        assert!(!text(&explanation).contains("replace"), "{explanation:?}");
    }
}

#[test]
fn a_host_that_is_not_deployed_yet_harms_no_cluster() {
    let mut view = view(&[], vec![Ok(runs()), Ok(runs()), Ok(bare())]);
    view.health = Arc::new(listing(probes(&[Leads, Follows, Down]), |list| list.truncate(2)));
    assert!(explain(&view).is_healthy());
    insta::assert_snapshot!(text(&explain(&view)));
}

#[test]
fn an_old_inventory_costs_the_new_member_nothing() {
    for third in [unreachable(3), Ok(bare())] {
        let mut view = view(&[], vec![Ok(runs()), Ok(runs()), third]);
        let health = listing(probes(&[Leads, Follows, Down, Follows])[..3].to_vec(), |list| drop(list.remove(2)));
        view.health = Arc::new(health.with_unknown(&[(model::cluster::testing::id(4), None)].into()));
        let explanation = explain(&view);
        assert_eq!(kinds(&explanation)[0], ("", "old-inventory"));
        assert!(
            explanation.findings.iter().flat_map(|finding| &finding.remedies).all(|remedy| remedy.command().is_none())
        );
    }
}
