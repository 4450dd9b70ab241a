//! Starting, restarting and waiting.

use super::{Case, case, changes, fails, not_yet, nothing, refusal, said, task};
use crate::tasks::{Decision, ObservedIn, TaskKind, Waiting, was_turned_away};
use common::error::ExitStatus;
use model::cluster::gate::MAX_LAG;
use model::cluster::scene::{Scene, crash, run, starting, stop};
use model::cluster::testing::FRONT;
use model::cluster::testing::State::*;
use model::host::{Generation, HostFacts, Release, StartBlock};

/// A host whose process was started with other files than the active ones.
fn outdated() -> Scene {
    Scene::deployed().facts(|facts| run(facts, Some("older")))
}

/// The member is being set up: it has no data yet.
fn new(facts: &mut HostFacts) {
    facts.data = None;
}

/// A host that had this version and other settings before its last change.
pub(super) fn kept(version: &str) -> Scene {
    let desired =
        |scene: &Scene| -> Generation { scene.desired().as_generation(&format!("/opt/etcd/releases/{version}")) };
    let scene = Scene::deployed();
    let before = desired(&scene);
    scene.facts(|facts| {
        facts.config.generations.insert("older-1".into(), before);
        facts.config.previous = Some("older-1".into());
        facts.releases.insert(version.into(), Release { archive_sha256: "4".repeat(64), whole: true });
    })
}

/// The last change is not confirmed.
fn unconfirmed(facts: &mut HostFacts) {
    facts.config.generations.insert("older-1".into(), Generation::default());
    facts.config.fallback = Some("older-1".into());
}

fn blocked(facts: &mut HostFacts) {
    facts.service.start_blocks.insert(StartBlock::Stop);
}

/// The probe of `stop` has found a unit that would start the member.
fn wanted(scene: Scene) -> Scene {
    Scene { probe: Some(0), ..scene }
}

const BLOCK: &str = "block its start, since another unit would start it again";
const BLOCK_IN_DOUBT: &str = "block its start, since systemd does not say whether another unit would start it again";
const LIFT: &str = "lift the block of its next start";
const OUTDATED: &str = "restart etcd: the binary, unit or CA was changed";
const CRASHED: &str = "etcd does not stay up: activating (auto-restart), last result exit-code with status 1, \
    restarted 3 times by systemd; last message: discovery failed: listen tcp 10.19.0.55:2380: bind: address already in use; \
    cause: another program listens on that port";

const NEW: &str = r#"{"start": {"new": true}}"#;
const ALWAYS: &str = r#"{"restart": {"always": true}}"#;

fn start() -> Vec<Case> {
    let stopped = || Scene::deployed().facts(stop);
    vec![
        case("start", "a fresh host", Scene::fresh(), fails("no member is set up on it")),
        case("start", "it serves", Scene::deployed(), nothing()),
        case("start", "it serves with an older configuration", outdated(), nothing()),
        case("start", "it was stopped", stopped(), changes(["start etcd"])),
        case("start", "it was stopped and blocked", stopped().facts(blocked), changes(["start etcd"])),
        case("start", "a stop was interrupted", Scene::deployed().facts(blocked), changes([LIFT])),
        case(NEW, "a stop was interrupted", Scene::deployed().facts(blocked), changes([LIFT])),
        case(NEW, "its turn lifts the block", stopped().facts(blocked), nothing()),
        case("stop", "a unit would start it", wanted(Scene::deployed()), changes(["stop etcd", BLOCK])),
        case("stop", "a unit is about to start it", wanted(stopped()), changes([BLOCK])),
        case("stop", "the probe fails", Scene { probe: Some(2), ..stopped() }, changes([BLOCK_IN_DOUBT])),
        case("stop", "it is blocked", wanted(stopped()).facts(blocked), nothing()),
        case("start", "it crashes", Scene::deployed().facts(crash), changes(["start etcd"])),
        case(
            "start",
            "it was stopped, and the inventory has another setting",
            stopped().wanting_another_setting(),
            changes(["start etcd"]),
        ),
        case(
            "start",
            "there is data, and no unit",
            stopped().facts(|facts| (facts.service.unit_text, facts.unit.enabled) = (None, String::new())),
            fails("no member is set up on it"),
        ),
        case(
            "start",
            "someone disabled it",
            Scene::deployed().facts(|facts| facts.unit.enabled = "disabled".into()),
            changes(["enable etcd.service, so that a reboot starts it"]),
        ),
        case(NEW, "a new member", stopped().facts(new), changes(["start etcd"])),
        case(NEW, "a new member that crashes", Scene::deployed().facts(crash).facts(new), changes(["start etcd"])),
        case(NEW, "an old member that was stopped", stopped(), nothing()),
        case(NEW, "an old member that crashes", Scene::deployed().facts(crash), nothing()),
        case(
            NEW,
            "an old member that has to run before it gets the next minor version",
            stopped().members(&[Down, Leads, Follows]).wanting_version("3.6.14"),
            changes(["start etcd"]),
        ),
        case(
            NEW,
            "an old member that someone disabled",
            Scene::deployed().facts(|facts| facts.unit.enabled = "disabled".into()),
            changes(["enable etcd.service, so that a reboot starts it"]),
        ),
        case(
            NEW,
            "a new member that is starting",
            Scene::deployed().facts(|facts| {
                let digest = facts.running_generation().map(str::to_owned);
                starting(facts, digest.as_deref());
                new(facts);
            }),
            nothing(),
        ),
        case(
            NEW,
            "a new member that is starting with an older configuration",
            Scene::deployed().facts(|facts| starting(facts, Some("older"))).facts(new),
            changes(["restart etcd, which is still starting with an older configuration"]),
        ),
    ]
}

fn restart() -> Vec<Case> {
    let killed = |facts: &mut HostFacts| {
        crash(facts);
        (facts.unit.started_at, facts.unit.ready_at) = (5, 6);
    };
    let debug = |facts: &mut HostFacts| {
        facts.process.as_mut().unwrap().variables.insert("ETCD_LOG_LEVEL=debug".into());
    };
    vec![
        case("restart", "it runs with the active files", Scene::deployed(), nothing()),
        case("restart", "it is down", Scene::deployed().facts(stop), changes(["start etcd, which is down"])),
        case("restart", "it crashes", Scene::deployed().facts(crash), changes(["start etcd, which is down"])),
        case("restart", "it was killed, and systemd is about to start it", Scene::deployed().facts(killed), nothing()),
        case("restart", "it runs with older files", outdated(), changes([OUTDATED])),
        case(
            "restart",
            "it was started by hand",
            Scene::deployed().facts(|facts| run(facts, None)),
            changes(["restart etcd: its process was not started by etcd-ha's unit"]),
        ),
        case(
            "restart",
            "someone changed an option on the host",
            Scene::deployed().facts(debug),
            changes(["restart etcd: the member runs with options that were changed on the host"]),
        ),
        case(
            "restart",
            "a drop-in of the unit adds an option",
            Scene::deployed().facts(|facts| {
                facts.unit.drop_ins = "/etc/systemd/system/etcd.service.d/debug.conf".into();
                debug(facts);
            }),
            nothing(),
        ),
        case(
            "restart",
            "systemd has not read its unit file",
            Scene::deployed().facts(|facts| facts.unit.needs_reload = true),
            changes(["restart etcd: systemd has not read its unit file since it was changed"]),
        ),
        case(ALWAYS, "always", Scene::deployed(), changes(["restart etcd"])),
        case(ALWAYS, "always, and outdated", outdated(), changes(["restart etcd"])),
        case(ALWAYS, "always, and it is down", Scene::deployed().facts(stop), changes(["start etcd, which is down"])),
        case(ALWAYS, "always, on a fresh host", Scene::fresh(), fails("no member is set up on it")),
        case("crash", "it runs", Scene::deployed(), changes(["kill etcd, and start it again 5 seconds later"])),
        case("crash", "it is down", Scene::deployed().facts(stop), nothing()),
        case("stop", "it runs", Scene::deployed(), changes(["stop etcd"])),
        case("stop", "it crashes", Scene::deployed().facts(crash), changes(["stop etcd"])),
        case("stop", "it is down", Scene::deployed().facts(stop), nothing()),
    ]
}

fn move_leadership() -> Vec<Case> {
    let led_by_itself =
        |others: &[model::cluster::testing::State]| Scene::deployed().members(&[&[Leads], others].concat());
    let to = |host: &str| changes([&format!("move leadership to `{host}`")]);
    vec![
        case("move_leadership", "it follows", Scene::deployed(), nothing()),
        case("move_leadership", "it leads", led_by_itself(&[Follows, Follows]), to("node02")),
        case("move_leadership", "the next one is behind", led_by_itself(&[Behind(1), Follows]), to("node03")),
        case("move_leadership", "the next one is unhealthy", led_by_itself(&[Alarm("CORRUPT"), Follows]), to("node03")),
        case("move_leadership", "no member can lead", led_by_itself(&[Learner, Down]), nothing()),
        case("move_leadership", "it is alone", led_by_itself(&[]), nothing()),
    ]
}

#[test]
fn a_refused_rollback_advises_a_restore_only_if_etcd_cannot_downgrade() {
    for (before, now, want) in [
        ("3.6.14", "3.7.0", "`etcd-ha upgrade 3.6.14 --allow-downgrade`"),
        ("3.5.30", "3.6.0", "`etcd-ha upgrade 3.5.30 --allow-downgrade`"),
        ("3.4.23", "3.5.0", "only a restore"),
    ] {
        let case = case("activate_previous", before, kept(before).agreed(now), nothing());
        let hint = refusal(&case, &case.scene.cluster()).1.unwrap();
        assert!(hint.contains(want), "{hint}");
    }
}

fn rollback() -> Vec<Case> {
    let return_to =
        |versions: &str| changes([&format!("return to the files from before the last change ({versions})")]);
    vec![
        case("activate_previous", "it was never changed", Scene::deployed(), nothing()),
        case(
            "activate_previous",
            "those files are gone",
            Scene::deployed().facts(|facts| facts.config.previous = Some("gone".into())),
            fails("its files from before the last change are gone"),
        ),
        case("activate_previous", "it had other settings", kept("3.5.16"), return_to("etcd 3.5.16 as now")),
        case("activate_previous", "it had another version", kept("3.4.23"), return_to("etcd 3.4.23 instead of 3.5.16")),
        case(
            "activate_previous",
            "it had another minor version, and the cluster has left it behind",
            kept("3.4.23").agreed("3.5.0"),
            fails("the cluster version is 3.5.0, and etcd 3.4.23 refuses to start with it"),
        ),
        case(
            "activate_previous",
            "it had another minor version, and a member still runs it",
            kept("3.4.23").agreed("3.4.0"),
            return_to("etcd 3.4.23 instead of 3.5.16"),
        ),
        case(
            "activate_previous",
            "the release is gone",
            kept("3.4.23").facts(|facts| facts.releases.clear()),
            fails("its previous release 3.4.23 is no longer on the host"),
        ),
        case(
            "activate_previous",
            "its last change is not confirmed",
            kept("3.4.23").facts(unconfirmed),
            changes(["roll back the last change, which is not confirmed yet"]),
        ),
        case("confirm", "all is confirmed", Scene::deployed(), nothing()),
        case(
            "confirm",
            "its last change is not confirmed",
            Scene::deployed().facts(unconfirmed),
            changes(["confirm the change: stop the rollback timer"]),
        ),
        case(
            "confirm",
            "its process was never restarted for the last change",
            outdated().facts(unconfirmed),
            nothing(),
        ),
        case(
            "confirm",
            "the host rolled its last change back, and the member is ready",
            Scene::deployed().facts(|facts| facts.config.rolled_back = Some("1763953537 0123abcd failed".into())),
            changes(["forget the change that the host rolled back by itself"]),
        ),
    ]
}

fn wait_healthy() -> Vec<Case> {
    vec![
        case("wait_healthy", "it is healthy", Scene::deployed(), nothing()),
        case("wait_healthy", "it does not run", Scene::deployed().facts(stop), not_yet("etcd does not run")),
        case("wait_healthy", "it crashes", Scene::deployed().facts(crash), fails(CRASHED)),
        case(
            "wait_healthy",
            "its database is full",
            Scene::deployed().members(&[Alarm("NOSPACE"), Leads, Follows]),
            nothing(),
        ),
        case(
            "wait_healthy",
            "its data is damaged",
            Scene::deployed().members(&[Alarm("CORRUPT"), Leads, Follows]),
            not_yet("alarm CORRUPT (active (running))"),
        ),
        case(
            "wait_healthy",
            "it has no leader",
            Scene::deployed().members(&[NoLeader, Down, Down]),
            not_yet("no leader (active (running))"),
        ),
        case("wait_healthy", "it is a learner", Scene::deployed().members(&[Learner, Leads, Follows]), nothing()),
        case(
            "wait_healthy",
            "it does not answer yet",
            Scene::deployed().facts(|facts| starting(facts, None)).members(&[Down, Leads, Follows]),
            not_yet("tcp: `10.19.0.55:2379` refused the connection (activating (start))"),
        ),
        case(
            "wait_healthy",
            "it catches up",
            Scene::deployed().members(&[Behind(MAX_LAG + 1), Leads, Follows]),
            not_yet("catching up: 1001 raft entries behind"),
        ),
        case(
            "wait_healthy",
            "it has nearly caught up",
            Scene::deployed().members(&[Behind(MAX_LAG), Leads, Follows]),
            nothing(),
        ),
        case(
            "wait_healthy",
            "systemd does not know yet that it is ready",
            Scene::deployed().facts(|facts| starting(facts, None)),
            not_yet("etcd serves, but systemd reports activating (start)"),
        ),
        case(
            "wait_healthy",
            "it was restarted, and has not reached what the cluster had then",
            Scene::deployed().disruption(FRONT + 7, 292, 0, 5000),
            not_yet("catching up: 7 raft entries to go"),
        ),
        case(
            "wait_healthy",
            "it was restarted, and is healthy since a moment ago",
            Scene::deployed().disruption(FRONT, 292, 0, 100),
            not_yet("checking that it does not crash"),
        ),
        case(
            "wait_healthy",
            "it was restarted, and is steady",
            Scene::deployed().disruption(FRONT, 292, 0, 200),
            nothing(),
        ),
        case(
            "wait_healthy",
            "it was restarted, and once more by systemd",
            Scene::deployed().facts(|facts| facts.unit.restarts = 1).disruption(FRONT, 292, 0, 5000),
            fails("etcd does not stay up: active (running), restarted once by systemd"),
        ),
        case(
            "wait_healthy",
            "it was restarted, and once more by somebody",
            Scene::deployed().disruption(FRONT, 291, 0, 5000),
            fails("etcd does not stay up: active (running)"),
        ),
        case("wait_healthy", "others are unhealthy", Scene::deployed().members(&[Follows, Leads, Down]), nothing()),
    ]
}

pub(super) fn cases() -> Vec<Case> {
    [start(), restart(), move_leadership(), rollback(), wait_healthy()].concat()
}

/// The decision of a task after an apply.
fn verified(written: &str, scene: &Scene) -> super::Want {
    let cluster = scene.cluster();
    match task(written) {
        TaskKind::Host(task) => said(task.verify(&scene.node(&cluster))),
        TaskKind::Controller(task) => said(task.verify(&cluster)),
    }
}

#[test]
fn a_member_has_to_stay_up_after_its_start() {
    for written in [NEW, "start", "restart"] {
        assert_eq!(verified(written, &Scene::deployed().facts(crash).facts(new)), fails(CRASHED), "{written}");
        assert_eq!(verified(written, &Scene::deployed()), nothing(), "{written}");
    }
    assert_eq!(verified("restart", &outdated()), changes([OUTDATED]));
    assert_eq!(verified(ALWAYS, &Scene::deployed()), nothing());
    let inherits = Scene::deployed().facts(|facts| {
        facts.process.as_mut().unwrap().variables.insert("ETCD_LOG_LEVEL=debug".to_owned());
    });
    assert_eq!(
        verified("restart", &inherits),
        fails("systemd gives every service on the host `ETCD_LOG_LEVEL`, which changes etcd's options")
    );
    // The task does not wait for an old member, which has its turn later.
    assert_eq!(verified(NEW, &Scene::deployed().facts(crash)), nothing());
}

#[test]
fn a_crash_says_where_the_whole_story_is() {
    let case = case("wait_healthy", "it crashes", Scene::deployed().facts(crash), nothing());
    let (exit, hint) = refusal(&case, &case.scene.cluster());
    assert_eq!(exit, ExitStatus::Failed);
    let story = "`journalctl -u etcd.service -n 50` on that host shows all messages";
    let next = "`ss -ltnp` on that host names it: stop it, or choose other ports";
    assert_eq!(hint, Some(format!("{next}; {story}")));
    // An unknown message has no explanation.
    let case =
        Case { scene: Scene::deployed().facts(crash).facts(|facts| facts.service.journal = "exit\n".into()), ..case };
    assert_eq!(refusal(&case, &case.scene.cluster()).1.as_deref(), Some(story));
}

#[test]
fn a_member_that_exits_since_another_takes_it_for_removed() {
    let removed =
        r#"{"level":"warn","msg":"server error","error":"the member has been permanently removed from the cluster"}"#;
    for (what, change, journal, want) in [
        ("it waits for its next start", crash as fn(&mut HostFacts), removed, true),
        ("it starts again", |facts| (starting(facts, None), facts.unit.restarts = 2).1, removed, true),
        ("it crashes for another reason", crash, r#"{"level":"fatal","msg":"listener failed"}"#, false),
        ("it has joined again", |facts| facts.unit.restarts = 2, removed, false),
    ] {
        let scene = Scene::deployed().facts(change).facts(|facts| facts.service.journal = journal.into());
        assert_eq!(was_turned_away(&scene.facts["node01"]), want, "{what}");
    }
}

#[test]
fn a_wait_looks_where_its_end_can_be_seen() {
    for (scene, want) in [
        (Scene::deployed().facts(stop), ObservedIn::Host),
        (Scene::deployed().facts(|facts| starting(facts, None)), ObservedIn::Host),
        (Scene::deployed().members(&[NoLeader, Down, Down]), ObservedIn::Cluster),
        (Scene::deployed().members(&[Behind(5000), Leads, Follows]), ObservedIn::Cluster),
    ] {
        let TaskKind::Host(task) = task("wait_healthy") else { panic!() };
        let cluster = scene.cluster();
        let Ok(Decision::Wait(Waiting { observed_in, exit, .. })) = task.check(&scene.node(&cluster)) else { panic!() };
        assert_eq!((observed_in, exit), (want, ExitStatus::Unhealthy));
    }
}

#[test]
fn a_start_that_was_under_way_does_not_count_as_the_new_one() {
    let scene = Scene::deployed().facts(|facts| {
        starting(facts, None);
        (facts.unit.sub, facts.unit.main_pid) = ("start-pre".into(), 0);
    });
    assert!(crate::tasks::service::start::script(&scene.node(&scene.cluster()), false).contains("STOP=yes\n"));
}

#[test]
fn a_host_that_got_no_files_is_not_waited_for() {
    assert_eq!(verified(NEW, &Scene::fresh()), nothing());
}

#[test]
fn a_restart_waits_for_a_process_that_systemd_still_prepares() {
    let spawning = Scene::deployed().facts(|facts| {
        starting(facts, None);
        facts.process.as_mut().unwrap().variables.clear();
    });
    assert_eq!(verified("restart", &spawning), not_yet("etcd serves, but systemd reports activating (start)"));
    assert_eq!(verified("restart", &spawning.without_quorum()), not_yet("systemd still prepares etcd's process"));
}
