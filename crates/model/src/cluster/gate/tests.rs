//! The gate's answers, as tables and properties.

use super::*;
use crate::cluster::testing::State::{self, *};
use crate::cluster::testing::{cluster, id, name, probes};
use etcd::options::DEFAULT_QUOTA_BYTES;
use proptest::prelude::*;

/// The gate's answer for the member at this position (from 1), as text.
fn answer(states: &[State], place: usize) -> String {
    words(&ask(&cluster(states), &name(place)))
}

/// A restart with etcd's default quota, which has room for the members' 25 kB.
const QUOTA: Option<u64> = Some(DEFAULT_QUOTA_BYTES);

/// The gate's answer without facts about processes.
fn ask(health: &ClusterHealth, host: &str) -> Gate {
    gate(
        &GateInput { change: Change::Restart, health, processes: &BTreeMap::new(), quota: QUOTA, has_successor: false },
        host,
    )
}

fn process(active: &str, sub: &str, main_pid: u32) -> Process {
    let unit = UnitState { active: active.to_owned(), sub: sub.to_owned(), main_pid, ..UnitState::default() };
    Process { unit, stuck: false }
}

fn words(gate: &Gate) -> String {
    match gate {
        Gate::Go(margin) => format!("go: {margin}"),
        Gate::Wait(reason) => format!("wait: {reason}"),
        Gate::Refuse { reason, fix: None } => format!("refuse: {reason}"),
        Gate::Refuse { reason, fix: Some(fix) } => format!("refuse: {reason}; fix: {fix:?}"),
    }
}

#[test]
fn answers() {
    let lost = "is already down, and the quorum would be lost";
    for (what, states, place, want) in [
        (
            "all are healthy",
            &[Leads, Follows, Follows][..],
            2,
            "go: 3 voters, 3 healthy, 2 needed: 1 to spare".to_owned(),
        ),
        ("the leader", &[Leads, Follows, Follows], 1, "go: 3 voters, 3 healthy, 2 needed: 1 to spare".into()),
        (
            "another one is down",
            &[Leads, Down, Follows],
            3,
            format!("refuse: `node02` {lost} (3 voters, 2 healthy, 2 needed: 0 to spare)"),
        ),
        ("the one that is down", &[Leads, Down, Follows], 2, "go: 3 voters, 2 healthy, 2 needed: 0 to spare".into()),
        (
            "two are down, and one of them is changed",
            &[NoLeader, Down, Down],
            2,
            "wait: member `node01`: no leader".into(),
        ),
        (
            "two are down, and the last one is changed",
            &[NoLeader, Down, Down],
            1,
            "refuse: `node02` is already down, and there is no quorum (3 voters, 0 healthy, 2 needed: 0 to spare)"
                .into(),
        ),
        (
            "another one has an alarm",
            &[Leads, Follows, Alarm("CORRUPT")],
            2,
            "refuse: member `node03`: alarm CORRUPT (3 voters, 2 healthy, 2 needed: 0 to spare)".into(),
        ),
        (
            "the one with the alarm",
            &[Leads, Follows, Alarm("CORRUPT")],
            3,
            "go: 3 voters, 2 healthy, 2 needed: 0 to spare".into(),
        ),
        (
            "another one is a learner",
            &[Leads, Follows, Follows, Learner],
            2,
            "go: 3 voters, 3 healthy, 2 needed: 1 to spare".into(),
        ),
        (
            "the learner itself",
            &[Leads, Follows, Follows, Learner],
            4,
            "go: 3 voters, 3 healthy, 2 needed: 1 to spare".into(),
        ),
        ("no leader", &[NoLeader, NoLeader, NoLeader], 1, "wait: member `node02`: no leader".into()),
        ("another one has no leader", &[Leads, Follows, NoLeader], 2, "wait: member `node03`: no leader".into()),
        ("two leaders", &[Leads, FollowsOther(3), Follows], 2, "wait: the members follow different leaders".into()),
        (
            "another one's read fails",
            &[Leads, Follows, Stuck],
            1,
            "wait: member `node03`: no answer to `linearizable read` within 5 s".into(),
        ),
        (
            "another one lags",
            &[Leads, Follows, Behind(MAX_LAG + 1)],
            2,
            "wait: member `node03` catches up: 1001 raft entries behind".into(),
        ),
        (
            "another one lags a little",
            &[Leads, Follows, Behind(MAX_LAG)],
            2,
            "go: 3 voters, 3 healthy, 2 needed: 1 to spare".into(),
        ),
        (
            "it lags itself",
            &[Leads, Follows, Behind(MAX_LAG + 1)],
            3,
            "go: 3 voters, 3 healthy, 2 needed: 1 to spare".into(),
        ),
        (
            "another one belongs to another cluster, and its member list comes first",
            &[Elsewhere, Leads, Follows],
            2,
            "refuse: the members belong to different clusters (c1 and bad)".into(),
        ),
        ("the only one", &[Leads], 1, "go: 1 voter, 1 healthy, 1 needed: 0 to spare".into()),
        ("the only one, down", &[Down], 1, "go: 1 voter, 0 healthy, 1 needed: 0 to spare".into()),
        (
            "one of two",
            &[Leads, Follows],
            2,
            "refuse: two members cannot spare one, three can (2 voters, 2 healthy, 2 needed: 0 to spare); fix: StopBoth"
                .into(),
        ),
        ("the one of two that is down", &[NoLeader, Down], 2, "wait: member `node01`: no leader".into()),
        ("one of four", &[Leads, Follows, Follows, Follows], 2, "go: 4 voters, 4 healthy, 3 needed: 1 to spare".into()),
        (
            "one of five with one down",
            &[Leads, Follows, Down, Follows, Follows],
            2,
            "refuse: `node03` is already down, and is to be repaired first (5 voters, 4 healthy, 3 needed: 1 to spare)"
                .into(),
        ),
        (
            "one of two of five that are down",
            &[Leads, Down, Down, Follows, Follows],
            2,
            "go: 5 voters, 3 healthy, 3 needed: 0 to spare".into(),
        ),
        (
            "one of five that does not answer, but may still run, while another has an alarm",
            &[Leads, Down, Alarm("CORRUPT"), Follows, Follows],
            2,
            "refuse: member `node03`: alarm CORRUPT (5 voters, 3 healthy, 3 needed: 0 to spare)".into(),
        ),
        (
            "one of five that serves, while another has an alarm",
            &[Leads, Follows, Alarm("CORRUPT"), Follows, Follows],
            2,
            "refuse: member `node03`: alarm CORRUPT (5 voters, 4 healthy, 3 needed: 1 to spare)".into(),
        ),
    ] {
        assert_eq!(answer(states, place), want, "{what}");
    }
}

#[test]
fn a_full_database_allows_restarts_with_a_higher_quota() {
    // The databases have 25,000 bytes.
    let (enough, too_little) = (Some(40_000), Some(30_000));
    let full = Alarm("NOSPACE");
    let go = "go: 3 voters, 3 healthy, 2 needed: 1 to spare";
    let refuse = "refuse: the database is full: it has 0 MiB of a quota of 0 MiB; fix: RaiseQuota(NoRoom { size: 25000, quota: 30000 })";
    let down = "refuse: `node03` is already down, and the quorum would be lost \
                (3 voters, 2 healthy, 2 needed: 0 to spare)";
    let corrupt = "refuse: member `node03`: alarm CORRUPT (3 voters, 2 healthy, 2 needed: 0 to spare)";
    for (what, states, quota, want) in [
        ("another one is full", [Leads, Follows, full.clone()], enough, go),
        ("all are full", [full.clone(), full.clone(), full.clone()], enough, go),
        ("the quota is not higher", [full.clone(), full.clone(), full.clone()], too_little, refuse),
        ("it alone is full", [Leads, full.clone(), Follows], too_little, refuse),
        ("a rollback", [full.clone(), full.clone(), full.clone()], None, go),
        (
            "one that is down is repaired",
            [full.clone(), Down, full.clone()],
            too_little,
            "go: 3 voters, 2 healthy, 2 needed: 0 to spare",
        ),
        ("another one is down", [full.clone(), full.clone(), Down], enough, down),
        ("another one's data is damaged", [full.clone(), full, Alarm("CORRUPT")], enough, corrupt),
        ("nothing is full", [Leads, Follows, Follows], too_little, go),
    ] {
        let health = cluster(&states);
        let scene = GateInput {
            change: Change::Restart,
            health: &health,
            processes: &BTreeMap::new(),
            quota,
            has_successor: false,
        };
        assert_eq!(words(&gate(&scene, "node02")), want, "{what}");
    }
}

#[test]
fn waits_while_member_lists_differ() {
    let mut probes = probes(&[Leads, Follows, Follows]);
    if let Ok(report) = &mut probes[2].report {
        report.members.as_mut().unwrap().pop();
    }
    let health = ClusterHealth::assess(probes);
    let want = "wait: the members do not agree on who is a member";
    assert_eq!(words(&ask(&health, "node01")), want);
}

#[test]
fn waits_for_other_units_that_are_not_ready() {
    let health = cluster(&[Leads, Follows, Follows]);
    let starting = process("activating", "start", 7);
    let processes = BTreeMap::from([("node03".to_owned(), starting.clone())]);
    let scene = GateInput {
        change: Change::Restart,
        health: &health,
        processes: &processes,
        quota: QUOTA,
        has_successor: false,
    };
    let want = "wait: member `node03` answers, but its unit is still activating (start)";
    assert_eq!(words(&gate(&scene, "node02")), want);
    assert_eq!(words(&gate(&scene, "node03")), "go: 3 voters, 3 healthy, 2 needed: 1 to spare");

    let refused = "tcp: `10.19.0.57:2379` refused the connection";
    let down =
        "refuse: `node03` is already down, and the quorum would be lost (3 voters, 2 healthy, 2 needed: 0 to spare)";
    let ended = process("activating", "auto-restart", 0);
    let stopped = process("inactive", "dead", 0);
    let frozen = process("active", "running", 7);
    let health = cluster(&[Leads, Follows, Down]);
    for (process, want) in [
        (starting, format!("wait: member `node03` is starting: {refused}")),
        (stopped, format!("{down}; fix: Start(\"node03\")")),
        (ended, down.to_owned()),
        (frozen, down.to_owned()),
    ] {
        let processes = BTreeMap::from([("node03".to_owned(), process)]);
        assert_eq!(
            words(&gate(
                &GateInput {
                    change: Change::Restart,
                    health: &health,
                    processes: &processes,
                    quota: QUOTA,
                    has_successor: false
                },
                "node02"
            )),
            want
        );
    }
}

#[test]
fn without_a_quorum_a_member_that_is_down_may_be_changed() {
    let ended = process("activating", "auto-restart", 0);
    let starting = process("activating", "start", 7);
    let stuck = Process { stuck: true, ..starting.clone() };
    let serves = Process { stuck: true, ..process("active", "running", 7) };
    let go = |healthy| format!("go: 3 voters, {healthy} healthy, 2 needed: 0 to spare");
    for (what, states, process, want) in [
        ("all are down", &[Down, Down, Down][..], &ended, go(0)),
        ("one runs", &[NoLeader, Down, Down], &ended, go(0)),
        ("it is starting", &[Down, Down, Down], &starting, String::new()),
        ("it did not become ready in time", &[Down, Down, Down], &stuck, go(0)),
        ("it became ready late", &[Down, Down, Down], &serves, String::new()),
        ("the others have a quorum", &[Leads, Down, Follows], &ended, go(2)),
        ("another one has an alarm", &[Leads, Down, Alarm("CORRUPT")], &ended, go(1)),
        (
            "another one has an alarm, and the rest have a quorum",
            &[Leads, Down, Alarm("CORRUPT"), Follows, Follows],
            &ended,
            "go: 5 voters, 3 healthy, 3 needed: 0 to spare".to_owned(),
        ),
        ("another one belongs to another cluster", &[Elsewhere, Down, Leads], &ended, String::new()),
    ] {
        let health = cluster(states);
        let processes = BTreeMap::from([("node02".to_owned(), process.clone())]);
        let answer = words(&gate(
            &GateInput {
                change: Change::Restart,
                health: &health,
                processes: &processes,
                quota: QUOTA,
                has_successor: false,
            },
            "node02",
        ));
        if want.is_empty() {
            assert!(!answer.starts_with("go"), "{what}: {answer}");
        } else {
            assert_eq!(answer, want, "{what}");
        }
    }
}

#[test]
fn a_member_that_is_not_in_the_inventory_counts() {
    for (stranger, want) in [
        ("extra", "refuse: member a4 (extra) is not in the inventory"),
        ("", "refuse: member a4 (without a name) is not in the inventory"),
    ] {
        let mut probes = probes(&[Leads, Follows, Follows]);
        for probe in &mut probes {
            let members = probe.report.as_mut().unwrap().members.as_mut().unwrap();
            let added = etcd::api::Listed { id: id(4), name: stranger.into(), ..members[0].clone() };
            members.push(added);
        }
        let health = ClusterHealth::assess(probes);
        let rest = ", and does not serve: its state is unknown, and the quorum needs it (4 voters, 3 healthy, 3 needed: 0 to spare); fix: Prune";
        assert_eq!(words(&ask(&health, "node01")), format!("{want}{rest}"));
        assert_eq!(
            words(&ask(&health.with_unknown(&[(id(4), None)].into()), "node01")),
            "go: 4 voters, 4 healthy, 3 needed: 1 to spare"
        );
    }
}

/// The third voter is down, and the inventory lacks it.
#[test]
fn no_member_leaves_if_the_quorum_needs_it() {
    let mut probes = probes(&[Leads, Follows, Down]);
    probes.truncate(2);
    let (health, processes) = (ClusterHealth::assess(probes), BTreeMap::new());
    let ask = |change| {
        words(&gate(
            &GateInput { change, health: &health, processes: &processes, quota: None, has_successor: false },
            "node02",
        ))
    };
    let removal = ask(Change::RemoveMember);
    assert!(removal.contains("and the quorum would be lost (3 voters, 2 healthy, 2 needed: 0 to spare)"), "{removal}");
    assert!(ask(Change::AddMember).contains("all voters have to be up to add a member"));
}

#[test]
fn data_is_put_aside_only_if_the_cluster_serves_without_it() {
    let retire = |health: &ClusterHealth| {
        words(&gate(
            &GateInput {
                change: Change::Retire,
                health,
                processes: &BTreeMap::new(),
                quota: QUOTA,
                has_successor: false,
            },
            "node03",
        ))
    };
    let mut strays = probes(&[Leads, Follows, Down]);
    strays[2].report = Err(etcd::api::CallError::Stray(etcd::identity::ClusterId(7)));
    for (health, want) in [
        (ClusterHealth::assess(strays), "go: "),
        (cluster(&[Leads, Follows, Follows]), "refuse: member `node03` is still a voter"),
        (cluster(&[NoLeader, NoLeader, Down]), "wait: there is no quorum"),
        (cluster(&[NoLeader, Down, Down]), "refuse: there is no quorum"),
    ] {
        assert!(retire(&health).starts_with(want), "{}", retire(&health));
    }
}

#[test]
fn deleting_data_and_downgrading_are_gated() {
    let (runs, stopped) = (process("active", "running", 7), process("inactive", "dead", 0));
    for (change, states, want) in [
        (Change::DeleteData, [Leads, Follows, Down], "go: "),
        (Change::DeleteData, [Down, Down, Down], "go: "),
        (Change::DeleteData, [NoLeader, Down, Down], "refuse: there is no quorum"),
        (Change::DeleteData, [Leads, Follows, Follows], "refuse: member `node03` is still a voter"),
        (Change::DiscardOld, [Leads, Down, Follows], "go: "),
        (Change::DiscardOld, [Leads, Follows, Down], "refuse: the member does not serve"),
        (Change::Downgrade, [Leads, Follows, Follows], "go: "),
        (Change::Downgrade, [Leads, Down, Follows], "wait: a downgrade starts only if all members are healthy"),
    ] {
        let of = |(place, state): (usize, &State)| {
            (name(place), if *state == Down { stopped.clone() } else { runs.clone() })
        };
        let (health, processes) = (&cluster(&states), &(1..).zip(&states).map(of).collect());
        let answer =
            words(&gate(&GateInput { change, health, processes, quota: QUOTA, has_successor: false }, "node03"));
        assert!(answer.starts_with(want), "{change:?} in {states:?}: {answer}");
    }
}

#[test]
fn the_member_list_changes_only_with_all_voters() {
    let margin = "(3 voters, 2 healthy, 2 needed: 0 to spare)";
    let go = |healthy| format!("go: 3 voters, {healthy} healthy, 2 needed: {} to spare", healthy - 2);
    let repair = "fix: RepairOrReplace(\"node03\")";
    for (what, change, states, want) in [
        ("all are healthy", Change::AddMember, &[Leads, Follows, Follows][..], go(3)),
        ("a learner does not matter", Change::AddMember, &[Leads, Follows, Follows, Learner], go(3)),
        ("a full database does not matter", Change::AddMember, &[Leads, Follows, Alarm("NOSPACE")], go(3)),
        (
            "a voter is down",
            Change::AddMember,
            &[Leads, Follows, Down],
            format!("refuse: `node03` is down, and all voters have to be up to add a member {margin}; {repair}"),
        ),
        (
            "a voter has other data",
            Change::AddMember,
            &[Leads, Follows, Alarm("CORRUPT")],
            format!("refuse: member `node03`: alarm CORRUPT {margin}"),
        ),
        (
            "a voter has no leader yet",
            Change::AddMember,
            &[Leads, Follows, NoLeader],
            "wait: member `node03`: no leader".into(),
        ),
        (
            "an election",
            Change::Promote,
            &[Leads, FollowsOther(3), Follows],
            "wait: the members follow different leaders".into(),
        ),
        ("the new voter takes the place of one that is down", Change::Promote, &[Leads, Follows, Down, Learner], go(2)),
        ("the one that is removed is down", Change::RemoveMember, &[Leads, Follows, Down], go(2)),
        (
            "no quorum",
            Change::RemoveMember,
            &[NoLeader, Down, Down],
            "refuse: there is no quorum to decide it (3 voters, 0 healthy, 2 needed: 0 to spare); to be repaired: `node02`, `node03`"
                .into(),
        ),
        (
            "an election after the leader was lost",
            Change::RemoveMember,
            &[Down, NoLeader, NoLeader],
            "wait: there is no quorum to decide it yet (3 voters, 0 healthy, 2 needed: 0 to spare)".into(),
        ),
        (
            "two clusters",
            Change::AddMember,
            &[Leads, Follows, Elsewhere],
            "refuse: the members belong to different clusters (c1 and bad)".into(),
        ),
    ] {
        let health = cluster(states);
        let input = GateInput { change, health: &health, processes: &BTreeMap::new(), quota: QUOTA, has_successor: false };
        assert_eq!(words(&gate(&input, "node04")), want, "{what}");
    }
}

#[test]
fn a_learner_may_leave_the_only_voter() {
    let health = cluster(&[Leads, Learner]);
    let input = GateInput {
        change: Change::RemoveMember,
        health: &health,
        processes: &BTreeMap::new(),
        quota: QUOTA,
        has_successor: false,
    };
    assert_eq!(words(&gate(&input, "node02")), "go: 1 voter, 1 healthy, 1 needed: 0 to spare");
    assert_eq!(words(&gate(&input, "node01")), "refuse: it is the last member");
}

fn state() -> impl Strategy<Value = State> {
    prop_oneof![
        6 => Just(Follows),
        1 => Just(Leads),
        1 => (1usize..8).prop_map(FollowsOther),
        2 => Just(Down),
        1 => Just(NoLeader),
        1 => Just(Alarm("NOSPACE")),
        1 => Just(Learner),
        1 => (0u64..3000).prop_map(Behind),
        1 => Just(Stuck),
        1 => Just(Elsewhere),
    ]
}

proptest! {
    /// If the gate allows a change, the other members have a quorum without the changed one.
    #[test]
    fn an_allowed_change_leaves_a_quorum(states in prop::collection::vec(state(), 1..8), place in 0usize..8) {
        let place = place % states.len() + 1;
        let health = cluster(&states);
        if let Gate::Go(_) = ask(&health, &name(place)) {
            let voters = states.iter().filter(|state| **state != Learner).count();
            let healthy = |state: &State| matches!(state, Leads | Follows | FollowsOther(_) | Behind(_) | Alarm("NOSPACE"));
            let others = (1..).zip(&states).filter(|(other, state)| *other != place && healthy(state)).count();
            let alone = health.voters() <= 1;
            prop_assert!(alone || others >= quorum(voters), "{others} healthy others of {voters} voters: {states:?}");
            prop_assert!(alone || !states.contains(&Elsewhere), "two clusters: {states:?}");
        }
    }
}

#[test]
fn space_is_freed_only_while_all_members_serve() {
    let (runs, stopped) = (process("active", "running", 7), process("inactive", "dead", 0));
    let refused = "refuse: all members have to serve; member `node03`: ";
    for (what, states, third, want) in [
        ("all are healthy", &[Leads, Follows, Follows][..], &runs, "go: 3 voters"),
        ("one member", &[Leads], &runs, "go: 1 voter"),
        ("two members", &[Leads, Follows], &runs, "go: 2 voters"),
        ("the database is full", &[Leads, Alarm("NOSPACE"), Alarm("NOSPACE")], &runs, "go: 3 voters"),
        ("one is down, with a quorum to spare", &[Leads, Follows, Down, Follows, Follows], &stopped, refused),
        ("one runs, but is busy", &[Leads, Follows, Down], &runs, "wait: member `node03`: "),
        ("one serves no reads", &[Leads, Follows, Stuck], &runs, "wait: member `node03`: "),
        ("one may get a snapshot", &[Leads, Follows, Behind(1001)], &runs, "wait: member `node03` catches up"),
        ("an election", &[Leads, Follows, FollowsOther(2)], &runs, "wait: the members follow different leaders"),
        ("a learner", &[Leads, Follows, Learner], &runs, refused),
        ("different data", &[Leads, Stuck, Alarm("CORRUPT")], &runs, refused),
    ] {
        let (health, processes) = (cluster(states), BTreeMap::from([(name(3), third.clone())]));
        for (change, place) in
            [(Change::Compact, 1), (Change::Defragment, 1), (Change::Defragment, states.len().min(3))]
        {
            let said = words(&gate(
                &GateInput { change, health: &health, processes: &processes, quota: QUOTA, has_successor: false },
                &name(place),
            ));
            assert!(said.starts_with(want), "{what}, {change:?} of {place}: {said}");
        }
    }
}

#[test]
fn a_leader_pauses_only_if_it_is_alone() {
    for (states, place, may) in [
        (&[Leads, Follows, Follows][..], 1, false),
        (&[Leads, Follows, Follows], 2, true),
        (&[Leads, Follows, FollowsOther(2)], 2, false),
        (&[Leads, Follows], 1, false),
        (&[Leads], 1, true),
    ] {
        assert_eq!(why_not_pause(&cluster(states), &name(place)).is_none(), may, "{states:?}, {place}");
    }
}

#[test]
fn a_member_that_serves_leaves_only_if_its_successor_can_join() {
    let (stopped, starting) = (process("inactive", "dead", 0), process("activating", "start", 7));
    for (second, fifth, process_of_second, has_successor, want) in [
        (Follows, Follows, None, true, "go: "),
        (Down, Follows, None, true, "refuse: `node02` is down, and all voters have to be up to add a member"),
        (Down, Follows, Some(stopped), true, "fix: Start(\"node02\")"),
        (Down, Follows, Some(starting), true, "wait: member `node02` is starting"),
        (Down, Follows, None, false, "go: "),
        (Down, Down, None, true, "go: "),
    ] {
        let health = &cluster(&[Leads, second, Follows, Follows, fifth]);
        let processes = &process_of_second.into_iter().map(|process| (name(2), process)).collect();
        let input = GateInput { change: Change::RemoveMember, health, processes, quota: QUOTA, has_successor };
        let answer = words(&gate(&input, "node05"));
        assert!(answer.contains(want), "{answer}");
    }
}
