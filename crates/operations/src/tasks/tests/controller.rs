//! The decisions of tasks on the controller.

use super::{Case, Want, case, changes, fails, not_yet, nothing, probe, refusal};
use crate::tasks::ControllerTask as _;
use crate::tasks::backup::snapshot::{Occasion, Snapshot};
use crate::tasks::check::compare_members::CompareMembers;
use crate::tasks::install::certificates::Certificates;
use common::error::ExitStatus;
use etcd::api::Status;
use etcd::identity::read_wal_head;
use model::cluster::SnapshotPlace;
use model::cluster::health::ClusterHealth;
use model::cluster::scene::{Scene, WAL, crash, starting, stop};
use model::cluster::testing::State::*;
use model::cluster::testing::{FRONT, probes};
use model::host::{DataDir, HostFacts};
use release::Arch;
use semver::Version;
use std::sync::Arc;

/// All databases have reached the default quota.
fn full() -> Scene {
    let mut probes = probes(&[Alarm("NOSPACE"), Alarm("NOSPACE"), Alarm("NOSPACE")]);
    for probe in &mut probes {
        probe.report.as_mut().unwrap().status.db_size = 2 << 30;
    }
    Scene { members: Some(Arc::new(ClusterHealth::assess(probes))), ..Scene::deployed() }
}

const SNAPSHOT: &str = r#"{"snapshot": {"before": "upgrade"}}"#;

pub(super) fn cases() -> Vec<Case> {
    let missing = |archs: &[Arch]| Scene { missing_releases: archs.to_vec(), ..Scene::fresh() };
    let mut cases = compare_members();
    cases.extend(snapshot());
    cases.extend(unanswered());
    cases.extend(downgrade());
    cases.extend(raft_snapshots());
    cases.extend([
        case("fetch_release", "it is on the controller", Scene::fresh(), nothing()),
        case(
            "fetch_release",
            "two architectures",
            missing(&[Arch::Amd64, Arch::Arm64]),
            changes(["fetch etcd 3.5.16 for amd64", "fetch etcd 3.5.16 for arm64"]),
        ),
        case("certificates", "all are there", Scene::fresh(), nothing()),
        case(
            "certificates",
            "one is to be renewed",
            Scene { issue: vec!["issue server certificate of node01: it expires".into()], ..Scene::fresh() },
            changes(["issue server certificate of node01: it expires"]),
        ),
        case(
            "certificates",
            "another CA beside members that trust this one",
            Scene { ca: "-----BEGIN CERTIFICATE-----\n".into(), ..Scene::deployed() },
            fails("the member on `node01` trusts another CA than the one in the PKI folder"),
        ),
        case(
            "certificates",
            "another CA while no host has data",
            Scene { ca: "-----BEGIN CERTIFICATE-----\n".into(), ..Scene::fresh() },
            nothing(),
        ),
        case("check_peers", "always", Scene::fresh(), probe()),
        case("health", "all are healthy", Scene::deployed(), probe()),
        case("health", "no member was called", Scene::fresh(), nothing()),
        case("disarm_alarm", "there is none", Scene::deployed(), nothing()),
        case(
            "disarm_alarm",
            "there is room again",
            Scene::deployed().members(&[Leads, Alarm("NOSPACE"), Alarm("NOSPACE")]),
            changes(["disarm the alarm NOSPACE, so that the cluster accepts writes again"]),
        ),
        case(
            "disarm_alarm",
            "there is no room",
            full(),
            fails("the database is full: it has 2048 MiB of a quota of 2048 MiB, and the cluster refuses writes"),
        ),
        case(
            "health",
            "one is down",
            Scene::deployed().members(&[Leads, Down, Follows]),
            not_yet(
                "member a2 is unreachable: no result from https://10.19.0.56:2379: \
                 tcp: `10.19.0.56:2379` refused the connection\n    \
                 cluster is degraded: 2 of 3 members healthy, quorum is 2",
            ),
        ),
        case(
            "health",
            "all are healthy, but do not belong together",
            Scene::deployed().members(&[Leads, FollowsOther(3), Follows]),
            not_yet("cluster is degraded: 3 of 3 members healthy, quorum is 2; the members follow different leaders"),
        ),
    ]);
    cases
}

/// Three members with 3.6.14 that should run this version. `tell` sets the state of their downgrade.
fn running_3_6(version: &str, agreed: &str, tell: impl Fn(&mut Status)) -> Scene {
    let mut probes = probes(&[Leads, Follows, Follows]);
    for probe in &mut probes {
        let status = &mut probe.report.as_mut().unwrap().status;
        status.version = "3.6.14".into();
        tell(status);
    }
    let members = Some(Arc::new(ClusterHealth::assess(probes)));
    let scene = Scene::deployed().wanting_version(version);
    Scene { members, downgrade: true, version: Some(agreed.parse().unwrap()), ..scene }
}

fn downgrade() -> Vec<Case> {
    let three_six = |status: &mut Status| status.storage = Some(Version::new(3, 6, 0));
    let agreed = |status: &mut Status| status.downgrade = Some(Version::new(3, 5, 0));
    let down = running_3_6("3.5.33", "3.6.0", three_six);
    vec![
        case("downgrade", "no member runs", Scene::fresh().wanting_version("3.5.33"), nothing()),
        case("downgrade", "up", upgrade("3.6.14"), nothing()),
        case("downgrade", "down", down, changes(["have the cluster agree on a downgrade from etcd 3.6 to 3.5"])),
        case(
            "downgrade",
            "down without consent",
            Scene { downgrade: false, ..running_3_6("3.5.33", "3.6.0", three_six) },
            fails("its member runs etcd 3.6.14; going down to 3.5.33 requires a downgrade of the whole cluster"),
        ),
        case(
            "downgrade",
            "the data is on its way",
            running_3_6("3.5.33", "3.5.0", |status| {
                three_six(status);
                agreed(status);
            }),
            not_yet("member `node01` has its data in the format of 3.6, not of 3.5 yet"),
        ),
        case("downgrade", "it was agreed on", running_3_6("3.5.33", "3.5.0", agreed), nothing()),
        case(
            "downgrade",
            "it is not wanted any more",
            running_3_6("3.6.14", "3.5.0", agreed),
            changes(["end the downgrade to etcd 3.5 that the cluster has agreed on"]),
        ),
    ]
}

/// Members that have 1000 raft entries and should run the next minor version, with raft snapshots up to these entries.
fn raft_snapshots() -> Vec<Case> {
    const TASK: &str = "take_raft_snapshots";
    let covered = |entry: u64| {
        let facts = move |facts: &mut HostFacts| facts.data.as_mut().unwrap().raft_snapshot = entry;
        upgrade("3.6.14").facts_of_all(facts)
    };
    let empty = |count: u64| {
        let text = "check that etcd 3.6 understands the write-ahead log, or else force raft snapshots";
        changes([format!("{text} with up to {count} empty log entries").as_str()])
    };
    let frequent = |facts: &mut HostFacts| {
        facts.process.as_mut().unwrap().variables.insert("ETCD_SNAPSHOT_COUNT=9000".to_owned());
    };
    vec![
        case(TASK, "the version stays", Scene::deployed(), nothing()),
        case(TASK, "a later patch release", upgrade("3.5.33"), nothing()),
        case(TASK, "no member runs", Scene::fresh().wanting_version("3.6.14"), nothing()),
        case(TASK, "there is none", covered(0), empty(100_001 - FRONT)),
        case(TASK, "there is an old one", covered(FRONT - 1), empty(100_000)),
        case(TASK, "it covers everything", covered(FRONT), nothing()),
        case(TASK, "the members take them often", covered(0).facts_of_all(frequent), empty(9001 - FRONT)),
        case(
            TASK,
            "one is down",
            upgrade("3.6.14").members(&[Leads, Follows, Down]),
            not_yet("member `node03` has to run etcd 3.5.16 before it gets the next"),
        ),
    ]
}

/// Three members with 3.5.16 that should run this version.
fn upgrade(version: &str) -> Scene {
    Scene::deployed().wanting_version(version)
}

fn compare_members() -> Vec<Case> {
    let disagreeing = {
        let mut probes = probes(&[Leads, Follows, Follows]);
        if let Ok(report) = &mut probes[2].report {
            report.members.as_mut().unwrap().pop();
        }
        Scene { members: Some(Arc::new(ClusterHealth::assess(probes))), ..upgrade("3.6.14") }
    };
    vec![
        case("compare_members", "no member runs", Scene::fresh().wanting_version("3.6.14"), nothing()),
        case("compare_members", "another version", upgrade("3.6.14"), probe()),
        case(
            "compare_members",
            "one is corrupt",
            upgrade("3.5.30").members(&[Leads, Alarm("CORRUPT"), Follows]),
            fails("member `node02` has the alarm CORRUPT: etcd found that its data differs from the others'"),
        ),
        case(
            "compare_members",
            "one is corrupt, but the version stays",
            Scene::deployed().members(&[Leads, Alarm("CORRUPT"), Follows]),
            nothing(),
        ),
        case(
            "compare_members",
            "one belongs to another cluster",
            upgrade("3.6.14").members(&[Leads, Follows, Elsewhere]),
            fails("the members belong to different clusters (c1 and bad)"),
        ),
        case(
            "compare_members",
            "they list different members",
            disagreeing,
            not_yet("the members do not agree on who is a member"),
        ),
    ]
}

/// The same without answers from the members, after `change` of their units.
fn silent(scene: Scene, change: impl Fn(&mut HostFacts)) -> Scene {
    let mut scene = Scene { members: None, ..scene };
    for facts in scene.facts.values_mut() {
        change(Arc::make_mut(facts));
    }
    scene
}

const NO_MEMBER_RUNS: &str = "no member runs, so their data cannot be compared or saved before ";

/// Decisions about a change of version while no member answers.
fn unanswered() -> Vec<Case> {
    let killed = |facts: &mut HostFacts| {
        crash(facts);
        (facts.unit.started_at, facts.unit.ready_at) = (5, 6);
    };
    // Its first start is not complete, and its WAL has no entry from a leader.
    let bootstrap = |facts: &mut HostFacts| {
        stop(facts);
        facts.config.join = Some(String::new());
        let head = (1..).find(|length| read_wal_head(&WAL[..*length]).is_some()).unwrap();
        facts.data = Some(DataDir { wal: WAL[..head].to_vec(), ..DataDir::default() });
    };
    let unwanted = |scene| Scene { snapshots: SnapshotPlace::Unwanted, ..scene };
    let refused = fails(&format!("{NO_MEMBER_RUNS}etcd goes from 3.5.16 to 3.5.30"));
    let wait =
        not_yet("no member answers, and their data must be compared and saved before etcd goes from 3.5.16 to 3.5.30");
    let mut cases = Vec::new();
    for task in ["compare_members", SNAPSHOT] {
        let case = |what, scene, want| case(task, what, scene, want);
        cases.extend([
            case("all members are stopped", silent(upgrade("3.5.30"), stop), refused.clone()),
            case("all members fail to start", silent(upgrade("3.5.30"), crash), refused.clone()),
            case("all members were killed", silent(upgrade("3.5.30"), killed), wait.clone()),
            case("all members are starting", silent(upgrade("3.5.30"), |facts| starting(facts, None)), wait.clone()),
            case("all members hang", upgrade("3.5.30").members(&[Down, Down, Down]), wait.clone()),
            case("all members are stopped, and the version stays", silent(Scene::deployed(), stop), nothing()),
            case("a bootstrap that had no leader yet", silent(upgrade("3.5.30"), bootstrap), nothing()),
            case(
                "all members are stopped, and the user wants no snapshot",
                unwanted(silent(upgrade("3.5.30"), stop)),
                nothing(),
            ),
        ]);
    }
    let down = unwanted(silent(upgrade("3.4.23"), stop));
    let refused = fails(&format!("{NO_MEMBER_RUNS}etcd goes from 3.5.16 to 3.4.23"));
    cases.push(case("compare_members", "all members are stopped, and are to go down a minor version", down, refused));
    cases
}

fn snapshot() -> Vec<Case> {
    let of = |host: &str, to: &str| {
        changes([&format!(
            "take a snapshot of member `{host}` before etcd goes from 3.5.16 to {to}: \
             `/state/snapshots/20261124T021500Z-3.5.16-to-{to}.db`"
        )])
    };
    vec![
        case(SNAPSHOT, "no member runs", Scene::fresh().wanting_version("3.6.14"), nothing()),
        case(SNAPSHOT, "the version stays", Scene::deployed().wanting_another_setting(), nothing()),
        case(SNAPSHOT, "the next minor version", upgrade("3.6.14"), of("node01", "3.6.14")),
        case(SNAPSHOT, "the next patch", upgrade("3.5.30"), of("node01", "3.5.30")),
        case(SNAPSHOT, "an older patch", upgrade("3.5.9"), of("node01", "3.5.9")),
        case(
            SNAPSHOT,
            "one follower runs the new version already",
            {
                let mut probes = probes(&[Leads, Follows, Follows]);
                probes[1].report.as_mut().unwrap().status.version = "3.6.14".into();
                Scene { members: Some(Arc::new(ClusterHealth::assess(probes))), ..upgrade("3.6.14") }
            },
            of("node03", "3.6.14"),
        ),
        case(
            SNAPSHOT,
            "the follower that has applied most gives it",
            upgrade("3.6.14").members(&[Leads, Behind(2), Follows]),
            of("node03", "3.6.14"),
        ),
        case(SNAPSHOT, "there is one member alone", upgrade("3.6.14").members(&[Leads]), of("node01", "3.6.14")),
        case(
            SNAPSHOT,
            "the leader alone is healthy",
            upgrade("3.6.14").members(&[Alarm("NOSPACE"), Leads, Down]),
            of("node02", "3.6.14"),
        ),
        case(
            SNAPSHOT,
            "there is no quorum",
            upgrade("3.6.14").members(&[Down, Down, NoLeader]),
            of("node03", "3.6.14"),
        ),
        case(
            SNAPSHOT,
            "only a corrupt member answers",
            upgrade("3.6.14").members(&[Down, Down, Alarm("CORRUPT")]),
            fails("cannot take a snapshot: all members that answer have the alarm CORRUPT"),
        ),
        case(
            SNAPSHOT,
            "it was taken in this run",
            Scene { snapshot: Some("/state/snapshots/x.db".into()), ..upgrade("3.6.14") },
            nothing(),
        ),
        case(
            SNAPSHOT,
            "the user wants none",
            Scene { snapshots: SnapshotPlace::Unwanted, ..upgrade("3.6.14") },
            nothing(),
        ),
        case(
            SNAPSHOT,
            "there is no folder for it",
            Scene { snapshots: SnapshotPlace::Nowhere, ..upgrade("3.6.14") },
            fails("no snapshot can be kept: neither `XDG_STATE_HOME` nor `HOME` is an absolute path"),
        ),
    ]
}

#[test]
fn members_that_differ_end_the_run_and_the_next_step_is_said() {
    let hint = "stop all writes, keep every data directory as it is, and take a snapshot of each member first: one of \
                them has older data, or data of another cluster";
    for case in compare_members().iter().filter(|case| matches!(case.want, Want::Fails(_))) {
        let said = refusal(case, &case.scene.cluster());
        assert_eq!(said, (ExitStatus::Unhealthy, Some(hint.to_owned())), "{}", case.what);
    }
}

#[test]
fn a_change_of_version_without_an_answer_is_refused_and_the_next_step_is_said() {
    for case in unanswered().iter().filter(|case| matches!(case.want, Want::Fails(_))) {
        let (exit, hint) = refusal(case, &case.scene.cluster());
        assert_eq!(exit, ExitStatus::Refused, "{}", case.what);
        assert!(hint.unwrap().contains("`etcd-ha start`"), "{}", case.what);
    }
}

#[test]
fn a_missing_comparison_or_snapshot_is_reported() {
    let unwanted = |scene| Scene { snapshots: SnapshotPlace::Unwanted, ..scene };
    let said = (Snapshot { before: Some(Occasion::Upgrade) }).warnings(&unwanted(upgrade("3.6.14")).cluster());
    assert_eq!(said, ["no snapshot is taken before etcd goes from 3.5.16 to 3.6.14 (`--no-snapshot`)"]);
    assert_eq!(
        (Snapshot { before: Some(Occasion::Upgrade) }).warnings(&unwanted(Scene::deployed()).cluster()),
        [""; 0]
    );
    assert_eq!((Snapshot { before: Some(Occasion::Upgrade) }).warnings(&upgrade("3.6.14").cluster()), [""; 0]);
    let said = (CompareMembers { is_pruning: false }).warnings(&unwanted(silent(upgrade("3.6.14"), stop)).cluster());
    assert_eq!(said, ["no member runs, so their data is not compared before etcd goes from 3.5.16 to 3.6.14"]);
}

#[test]
fn warnings_about_certificates() {
    let scene = Scene { pki_warnings: vec!["the CA expires on 2027-01-01".into()], ..Scene::fresh() };
    assert_eq!((Certificates { admin: false }).warnings(&scene.cluster()), ["the CA expires on 2027-01-01"]);
}
