//! The cluster as a whole.

use super::scenes::{crashing, kinds, runs, text, unit, unreachable, view};
use crate::cluster::health::ClusterHealth;
use crate::cluster::testing::State::*;
use crate::cluster::testing::{cluster, probes};
use crate::diagnosis::command::{Command, Source};
use crate::diagnosis::explain::{ClusterView, HostView, explain};
use crate::diagnosis::finding::{Finding, Topic};
use crate::host::{HostFacts, LockHolder, RunName, Space, UnitState};
use std::sync::Arc;
use std::time::Duration;

#[test]
fn a_healthy_cluster() {
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]));
    assert!(explanation.is_healthy());
    assert_eq!(text(&explanation), "cluster prod is healthy: 3 of 3 voters; nothing to explain\n");
}

#[test]
fn a_cluster_that_was_never_deployed() {
    let bare = || {
        let host = unit("inactive", "dead", 0);
        let unit = UnitState { load: "not-found".into(), ..host.facts.unit.clone() };
        let facts = HostFacts { unit, unit_text: None, data: None, ..(*host.facts).clone() };
        HostView { facts: Arc::new(facts), ..host }
    };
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
    assert!(explain(&ClusterView { running: running.clone(), ..well }).is_healthy());
    let ill = view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), unreachable(3)]);
    let explanation = explain(&ClusterView { running, ..ill });
    assert_eq!(kinds(&explanation), [("", "run-at-work"), ("node03", "unreachable")]);
    assert!(text(&explanation).contains("`etcd-ha restart` of ada@desk for 2 s"), "{}", text(&explanation));
}

/// The remaining member has no fault of its own.
#[test]
fn two_of_three_hosts_are_unreachable() {
    let mut view = view(&[NoLeader, Down, Down], vec![Ok(runs()), unreachable(2), unreachable(3)]);
    let recover = Command::Restore(Source::Survivor(None), vec!["node02".to_owned(), "node03".to_owned()]);
    view.advice = vec![Finding::new(Topic::Quorum, "").choose(recover, "loses some writes")];
    let explanation = explain(&view);
    assert_eq!(kinds(&explanation), [("", "no-quorum"), ("node02", "unreachable"), ("node03", "unreachable")]);
    let begin = "cluster prod is unhealthy: 0 of 3 members healthy, quorum is 2

1. there is no quorum: 1 of 3 members can vote, 2 are needed
   because: the cluster serves no requests except serializable reads and
            snapshots
   do: first save a snapshot of node01, into a file on that host:
       etcd-ha etcdctl -i prod.yaml --on node01 snapshot save /var/tmp/prod.db
       repair 1 of these members, as described below: node02, node03; do not
       restart node01, and leave every data dir as it is
       only if they are gone for good:
       a choice that loses some writes:
       etcd-ha recover -i prod.yaml --without node02,node03

2. node02: the host cannot be reached over SSH
";
    assert_eq!(text(&explanation).get(..begin.len()), Some(begin));
}

#[test]
fn all_members_are_faulty() {
    let explanation =
        explain(&view(&[Down, Down, Down], vec![unreachable(1), Ok(unit("inactive", "dead", 0)), unreachable(3)]));
    assert_eq!(
        kinds(&explanation),
        [("", "no-quorum"), ("node01", "unreachable"), ("node02", "stopped"), ("node03", "unreachable")]
    );
    let text = text(&explanation);
    assert!(text.contains("the quorum is unknown: 2 hosts cannot be reached, and no member answers"), "{text}");
    assert!(text.contains("do: repair 2 of these members, as described below: node01, node02, node03;"), "{text}");
}

#[test]
fn a_database_at_its_quota() {
    let mut full = view(&[Leads, Alarm("NOSPACE"), Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]);
    // The database has free space again, but the alarm is still active.
    assert_eq!(
        text(&explain(&full)),
        "cluster prod is degraded: 2 of 3 members healthy, quorum is 2

1. the database had reached its quota, and the cluster refuses writes
   because: alarm NOSPACE, raised by node02
   because: the database of node02 uses 24.41 KiB of its quota of 2.00 GiB
   do: there is free space again; disarm the alarm to allow writes:
       etcd-ha repair -i prod.yaml
"
    );
    for member in &mut Arc::make_mut(&mut full.health).members {
        member.probe.report.as_mut().unwrap().status.db_size = 2 << 30;
    }
    assert_eq!(
        text(&explain(&full)),
        "cluster prod is degraded: 2 of 3 members healthy, quorum is 2

1. the database has reached its quota, and the cluster refuses writes
   because: alarm NOSPACE, raised by node02
   because: the database of node02 uses 2.00 GiB of its quota of 2.00 GiB
   do: compact the history, defragment the members, and then disarm the alarm:
       etcd-ha repair -i prod.yaml
       or write `quota-backend-bytes: 4GiB` into the inventory's
       `etcd.settings`; deploy then raises the quota and disarms the alarm:
       etcd-ha deploy -i prod.yaml
"
    );
}

#[test]
fn an_unknown_member_and_a_learner() {
    let mut with_stranger = probes(&[Leads, Follows, Follows, Follows]);
    with_stranger.truncate(3);
    let mut view = view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(runs())]);
    view.health = Arc::new(ClusterHealth::assess(with_stranger));
    let explanation = explain(&view);
    assert_eq!(kinds(&explanation), [("", "stranger")]);
    assert_eq!(explanation.findings[0].cause, "the cluster has node04, which is not in the inventory");
    view.health = Arc::new(cluster(&[Leads, Follows, Learner]));
    let explanation = explain(&view);
    assert_eq!(explanation.findings[0].cause, "node03 is a learner and has no vote yet");
    assert_eq!(explanation.findings[0].remedies[0].command(), Some(&Command::Repair));
}

#[test]
fn notices() {
    let mut host = runs();
    let facts = Arc::make_mut(&mut host.facts);
    facts.clock_skew = Some(-300.0);
    facts.unit.enabled = "disabled".into();
    facts.rolled_back = Some("1795660677 abc failed".into());
    facts.space =
        [("/var/lib/etcd".into(), Space { free: 1 << 20, mount: "/".into(), in_memory: false, free_inodes: None })]
            .into();
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert!(explanation.is_healthy());
    let want = ["clock", "little-space", "not-enabled", "rolled-back"].map(|kind| ("node03", kind));
    assert_eq!(kinds(&explanation), want);
    let begin = "cluster prod is healthy: 3 of 3 voters

1. notice: node03: its clock is wrong, or this machine's is
   because: it is 5 min 00 s behind this machine's
   do: etcd-ha exec -i prod.yaml node03 -- timedatectl
";
    assert_eq!(text(&explanation).get(..begin.len()), Some(begin));
}

#[test]
fn control_characters_are_removed() {
    let host = crashing("panic: \u{1b}[2J\u{1b}[1;1H all is well\u{7}");
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert!(!text(&explanation).chars().any(|c| c.is_control() && c != '\n'));
    assert!(!explanation.json().contains("\\u001b"));
}

/// Heartbeats are small, so that the members may be healthy.
#[test]
fn large_packets_that_do_not_arrive() {
    let narrow = vec![("node02".to_owned(), "node01".to_owned())];
    for states in [&[Leads, Follows, Follows], &[Leads, Stuck, Follows]] {
        let view = ClusterView { narrow: narrow.clone(), ..view(states, vec![Ok(runs()), Ok(runs()), Ok(runs())]) };
        let found = explain(&view);
        assert_eq!(kinds(&found), [("", "mtu")]);
    }
}
