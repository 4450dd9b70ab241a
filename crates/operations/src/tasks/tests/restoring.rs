//! The tasks of backups and restores.

use super::{Case, case, changes, fails, not_yet, nothing, probe};
use model::cluster::restore::{Action, Restore};
use model::cluster::scene::{Scene, stop};
use model::cluster::testing::State::*;
use model::desired::BackupJob;
use model::host::Stage::{Done, Staged, Staging, Stopped, Swapped, Undoing, Undone, Verified};
use model::host::{BackupTimer, Former, HostFacts, HostRestore, OtherHost, RestoreRecord, Stage};
use std::sync::Arc;

fn record() -> RestoreRecord {
    RestoreRecord {
        number: 2,
        begun: time::macros::datetime!(2026-11-24 02:15 UTC),
        source: "a.db".into(),
        recovers: false,
        sha256: String::new(),
        size: 1 << 20,
        version: "3.5.16".parse().unwrap(),
        token: String::new(),
        cluster_id: 0xabc,
        bump: 0,
        revision: 9,
        hash: 0,
        keys: 7,
        members: 3,
        compacted: -1,
        serving: 3,
        former: Former::default(),
        undoes: false,
        raft_index: None,
        users: Default::default(),
        compared_by: Default::default(),
    }
}

/// A restore whose hosts are at these stages. Without a stage, a host knows nothing of it.
fn at(stages: &[Stage]) -> Scene {
    let mut scene = Scene::deployed();
    for (facts, &stage) in scene.facts.values_mut().zip(stages) {
        let facts = Arc::make_mut(facts);
        (facts.restores.last, facts.restores.has_data) = (
            Some(HostRestore {
                record: record(),
                stage,
                has_data: true,
                has_old: false,
                has_failed: false,
                has_low_index: false,
                was_opened: false,
                old_release: String::new(),
                old_environment: String::new(),
            }),
            true,
        );
    }
    Scene { restore: Some(Restore { file: Some("a.db".into()), ..Restore::of(Action::Restore, record()) }), ..scene }
}

fn restricting(scene: Scene) -> Scene {
    asking(scene, |restore| restore.record.users.follow_inventory = true)
}

fn copied_afterwards(scene: Scene) -> Scene {
    let record = RestoreRecord { compared_by: model::host::ComparedBy::KeyCount, ..record() };
    let scene = scene.facts(|facts| facts.restores.last.as_mut().unwrap().record = record.clone());
    asking(scene, |restore| restore.record = record)
}

fn asking(mut scene: Scene, change: impl FnOnce(&mut Restore)) -> Scene {
    change(scene.restore.as_mut().unwrap());
    scene
}

fn undo(stages: &[Stage]) -> Scene {
    asking(at(stages), |restore| restore.action = Action::Undo)
}

fn undo_of_recovery() -> Scene {
    asking(undo(&[Undone]), |restore| (restore.record.recovers, restore.record.serving) = (true, 0))
}

/// `etcd-ha remove` of a host that a restore left out.
fn retiring(reached: bool) -> Scene {
    let mut scene = Scene { leaving: Some("node03".into()), ..Scene::deployed() };
    scene.facts.retain(|name, _| reached || *name != "node03");
    let host = OtherHost::of(&scene.inventory.hosts[2]);
    scene.facts(|facts| facts.restores.left_out = vec![host])
}

fn undo_of(cluster_id: u64) -> Scene {
    asking(undo(&[Done]), |restore| restore.record.cluster_id = cluster_id)
        .facts(|facts| facts.restores.last.iter_mut().for_each(|restore| restore.record.cluster_id = cluster_id))
}

fn unmounted(facts: &mut HostFacts) {
    facts.restores.last.as_mut().unwrap().has_data = false;
}

fn disabled(facts: &mut HostFacts) {
    stop(facts);
    facts.unit.enabled = "disabled".into();
}

#[rustfmt::skip]
pub(super) fn cases() -> Vec<Case> {
    let stops = || changes(["stop etcd: clients cannot read or write from here on"]);
    let opens = || changes(["open etcd to clients, once all members have the same data as the backup"]);
    let other_run = || fails("another run has worked on a restore in the meantime");
    let last_snapshot = r#"{"snapshot": {"before": "restore"}}"#;
    let file = "`/state/snapshots/20261124T021500Z-3.5.16-to-3.5.16.db`";
    let mut scheduled = Scene { backup_job: Some(BackupJob::default()), ..Scene::deployed() };
    scheduled.inventory.backup.schedule = Some("hourly".into());
    let digest = BackupJob::digest(&BackupJob::default().files(&scheduled.inventory, &scheduled.inventory.hosts[0]));
    let installed = scheduled.clone().facts(|facts| facts.backups.timer = Some(BackupTimer { digest, ..BackupTimer::default() }));
    let remove = r#"{"schedule_backups": {"remove": true}}"#;
    let mut rewinds = Scene::deployed();
    rewinds.inventory.backup.rewind = true;
    let unit = model::desired::marks_unit(&model::host::HostLayout::of(&rewinds.inventory.hosts[0]));
    let marking = |scene: Scene, runs| scene.facts(|facts| (facts.backups.marks_unit, facts.backups.notes_marks) = (Some(unit.clone()), runs));
    vec![
        case("schedule_backups", "no time marks", rewinds.clone(), changes(["note time marks for rewinds"])),
        case("schedule_backups", "their unit runs", marking(rewinds.clone(), true), nothing()),
        case("schedule_backups", "their unit was stopped", marking(rewinds.clone(), false), changes(["note time marks for rewinds"])),
        case("schedule_backups", "they are turned off", marking(Scene::deployed(), true), changes(["stop noting time marks"])),
        case(r#"{"schedule_backups": {"optional": true}}"#, "an old inventory", marking(Scene::deployed(), true), nothing()),
        case(remove, "a host with time marks leaves", marking(rewinds, true), changes(["stop noting time marks"])),
        case("check_backup_job", "all is there", Scene { probe: Some(0), ..scheduled.clone() }, nothing()),
        case("check_backup_job", "a wrong schedule", Scene { probe: Some(1), ..scheduled.clone() },
            fails("`systemd-analyze calendar` does not accept `backup.schedule`")),
        case("schedule_backups", "no schedule", Scene::deployed(), nothing()),
        case("schedule_backups", "no timer", scheduled, changes(["install the backup timer (hourly)"])),
        case("schedule_backups", "it is installed", installed.clone(), nothing()),
        case("schedule_backups", "its trial failed", installed.clone().facts(|facts| facts.backups.timer.as_mut().unwrap().untried = Some("full".into())),
            changes(["try the backup job again"])),
        case("schedule_backups", "authentication was enabled", Scene { probe: Some(0), ..installed.clone() }, changes(["add a user with all rights for the backup job, and try the job again"])),
        case(r#"{"schedule_backups": {"optional": true}}"#, "no credentials", Scene { backup_job: None, ..installed.clone() }, nothing()),
        case(remove, "another host leaves", Scene { leaving: Some("node02".into()), ..installed.clone() }, nothing()),
        case(remove, "all hosts leave", installed, changes(["remove the backup timer and its credentials"])),
        case("snapshot", "in any playbook", Scene::deployed(), changes([&format!("take a snapshot of member `node01`: {file}")])),
        case(last_snapshot, "no member answers", at(&[]).members(&[Down, Down, Down]), nothing()),
        case(last_snapshot, "its host does not answer either", at(&[]).members(&[Down, Down, Down]).unobserved("node03"),
            fails("host `node03` could not be observed")),
        case(last_snapshot, "the first host strays", at(&[]).members(&[Elsewhere, Leads, NoLeader]),
            changes([&format!("take a snapshot of member `node02` before its data is replaced: {file}")])),
        case(last_snapshot, "two equal clusters", at(&[]).members(&[Elsewhere, Leads, Down]),
            fails("cannot take a snapshot: the members belong to several clusters, and none has the most")),
        case(last_snapshot, "an undo saves the restored cluster", undo_of(0xbad).members(&[Elsewhere, Leads, Follows]),
            changes([&format!("take a snapshot of member `node01` before its data is replaced: {file}")])),
        case(last_snapshot, "the data is swapped", at(&[Swapped; 3]), nothing()),
        case("check_restore", "a living cluster", at(&[]), nothing()),
        case("check_restore", "new hosts", Scene { restore: at(&[]).restore, ..Scene::fresh() }, nothing()),
        case("check_restore", "in another playbook", Scene::deployed(), fails("there is nothing to restore")),
        case("check_restore", "an undo has begun", at(&[Swapped, Undoing]), other_run()),
        case("check_restore", "another restore has begun", asking(at(&[Stopped]), |restore| restore.record.number = 3), other_run()),
        case("check_restore", "the quorum is back", asking(at(&[]), |restore| restore.record.recovers = true),
            fails("the cluster has a quorum again, and may have newer data")),
        case("check_restore", "no space", asking(at(&[]), |restore| restore.record.size = 30 << 30),
            fails("60.00 GiB are free on /, and the restore needs 60.50 GiB")),
        case("check_restore", "the disk was lost meanwhile", at(&[Swapped; 3]).facts(unmounted),
            fails("the host does not have the restored data")),
        case("check_restore", "an undo without the disk", undo(&[Swapped; 3]).facts(unmounted),
            fails("the host does not have the data from before the restore")),
        case("check_restore", "a new restore after clients had access", asking(at(&[Verified]), |restore| restore.record.number = 3), nothing()),
        case("check_restore", "the unfinished one is given up",
            asking(at(&[Swapped]), |restore| (restore.record.number, restore.supersedes) = (3, true)), nothing()),
        case("check_restore", "members were stopped before it is cancelled",
            asking(at(&[Staged, Stopped]), |restore| restore.action = Action::Cancel), other_run()),
        case("leave_out", "all hosts take part", at(&[Staged; 3]), nothing()),
        case("leave_out", "one that takes part does not answer", at(&[Staged; 3]).unobserved("node03"), fails("host `node03` could not be observed")),
        case("leave_out", "one is gone", asking(at(&[Staged; 3]), |restore| restore.left_out.extend(OtherHost::new("a", "b", 1))),
            changes(["note the hosts that are left out"])),
        case("forget_left_out", "it was retired", retiring(true), changes(["stop looking for `node03`, which a restore left out"])),
        case("forget_left_out", "it cannot be reached", retiring(false), nothing()),
        case("stage_data", "interrupted", at(&[Staging]), changes(["restore `a.db` (7 keys, 1.00 MiB) beside the current data"])),
        case("stage_data", "complete", at(&[Staged]), nothing()),
        case("stop_for_swap", "the member is down anyway", at(&[Staged]).facts(disabled), stops()),
        case("stop_for_swap", "a reboot would start it", at(&[Stopped]).facts(stop), stops()),
        case("stop_for_swap", "complete", at(&[Stopped]).facts(disabled), nothing()),
        case("stop_for_swap", "it runs the restored data", at(&[Swapped]), nothing()),
        case("stop_for_swap", "undo of a finished restore", undo(&[Done]), stops()),
        case("stop_for_swap", "undo before this host was stopped", undo(&[Staged, Stopped]), nothing()),
        case("stop_for_swap", "this host is back already", undo(&[Undone, Undoing]), nothing()),
        case("swap_data", "stopped", at(&[Stopped]),
            changes(["put the restored data in place; keep the current data in /var/lib/etcd/restore-abc"])),
        case("swap_data", "complete", at(&[Swapped]), nothing()),
        case("start_restored", "down", at(&[Swapped]).facts(stop), changes(["start etcd"])),
        case("start_restored", "running", at(&[Swapped]), nothing()),
        case("verify_restore", "behind the fence", at(&[Swapped; 3]), probe()),
        case("verify_restore", "clients may have written", at(&[Swapped, Verified]), nothing()),
        case("verify_restore", "after an undo", undo(&[Undone]).members(&[Leads, Follows, Down]), not_yet("2 of 3 members serve again")),
        case("verify_restore", "the host of that member does not answer", undo(&[Undone]).members(&[Leads, Follows, Down]).unobserved("node03"),
            not_yet("2 of 3 members serve again")),
        case("verify_restore", "the lost members are back", undo_of_recovery().members(&[Down, Leads, Follows]), not_yet("2 of 3 members serve again")),
        case("verify_restore", "the quorum is still lost", undo_of_recovery().members(&[Down, Down, Down]), nothing()),
        case("restrict_users", "the record asks for nothing", at(&[Swapped]), nothing()),
        case("restrict_users", "behind the fence", restricting(at(&[Swapped])),
            changes(["remove the users and rights that the inventory does not allow, and set its passwords"])),
        case("restrict_users", "`--keep-backup-users`", asking(restricting(at(&[Swapped])), |restore| restore.keeps_backup_users = true), nothing()),
        case("compare_with_copy", "the hash was compared before the opening", at(&[Verified]), nothing()),
        case("compare_with_copy", "the data has not left its host",
            copied_afterwards(at(&[Verified])), probe()),
        case("open_fence", "verified", at(&[Swapped]), opens()),
        case("open_fence", "interrupted", at(&[Verified]).facts(|facts| facts.restores.fenced = true), opens()),
        case("open_fence", "open", at(&[Verified]), nothing()),
        case("finish_restore", "open", at(&[Verified]), changes(["note that the restore is complete"])),
        case("finish_restore", "complete", at(&[Done]), nothing()),
        case("swap_back", "stopped", undo(&[Undoing]),
            changes(["return to the data from before the restore of `a.db` from 2026-11-24 02:15 UTC"])),
        case("swap_back", "complete", undo(&[Undone]), nothing()),
        case("discard_old_data", "there is none", Scene::deployed(), nothing()),
        case("discard_old_data", "the member is down", at(&[Done]).members(&[Down, Leads, Follows]),
            fails("the member does not serve, so the old data may be the only good one")),
    ]
}

#[test]
fn other_commands_wait_from_the_first_stop_until_the_last_host_is_done() {
    for (stages, undoing) in [
        (&[Staging, Staged][..], None),
        (&[Staged, Stopped], Some(false)),
        (&[Done, Verified], Some(false)),
        (&[Done, Done], None),
        (&[Done, Undoing], Some(true)),
        (&[Undone, Stopped], Some(true)),
        (&[Undone, Undone], None),
    ] {
        let unfinished = at(stages).cluster().last_restore().unwrap().unfinished();
        assert_eq!(unfinished.map(|unfinished| unfinished.undoing), undoing, "{stages:?}");
    }
}

#[test]
fn a_host_may_leave_if_the_others_have_completed_the_restore() {
    for (stages, leaving, is_unfinished) in [
        ([Done, Done, Stopped], Some("node03"), false),
        ([Done, Done, Stopped], Some("node01"), true),
        ([Undone, Undone, Swapped], Some("node03"), false),
        ([Done, Done, Stopped], None, true),
        ([Staged, Staged, Stopped], Some("node03"), true),
    ] {
        let scene = at(&stages);
        let mut cluster = scene.cluster();
        cluster.pass.leaving = leaving;
        assert_eq!(cluster.unfinished_restore().is_some(), is_unfinished, "{stages:?} {leaving:?}");
    }
}

pub(super) fn guard_cases() -> Vec<Case> {
    let recovery = |stage| {
        asking(at(&[stage; 3]), |restore| restore.record.recovers = true)
            .facts_of_all(|facts| facts.restores.last.iter_mut().for_each(|restore| restore.record.recovers = true))
    };
    let retired = || Scene::deployed().facts(stop).facts(|facts| facts.retirement.mark = Some("/mark".into()));
    let without = asking(undo(&[Done]), |restore| {
        restore.record.former.left_out.extend(OtherHost::new("gone", "10.19.0.9", 2379))
    });
    let unreached = asking(undo(&[Done]), |restore| {
        restore.stay_retired.extend(OtherHost::new("gone", "10.19.0.9", 2379));
        restore.record.former.left_out.clone_from(&restore.stay_retired);
    });
    vec![
        case("start", "a retired member", retired(), fails("the member was retired")),
        case("restart", "a retired member", retired(), fails("the member was retired")),
        case("preflight", "a retired member", retired(), fails("the member was retired")),
        case("readmit_left_out", "all hosts took part", undo(&[Done]), nothing()),
        case("readmit_left_out", "it cannot be reached", unreached, nothing()),
        case("readmit_left_out", "one was left out", without, changes(["allow etcd on `gone` to start again"])),
        case("check_logs", "a restore", at(&[Stopped; 3]), nothing()),
        case("check_logs", "before the stop", recovery(Staged), probe()),
        case("check_logs", "after the stop", recovery(Stopped), probe()),
        case("check_logs", "after the swap", recovery(Swapped), nothing()),
    ]
}
