//! `restoring.sh`: the order of its steps in each branch, and what the next run makes of a killed one.

use crate::host::{FakeHost, Quirk, RETIREMENT_MARK, SWAP_BLOCK, UNIT_FILE};
use crate::restore_invariants::read_data;
use crate::restore_steps::RestoreStep::{self, *};
use crate::restore_steps::{EARLIER_RESTORE_FOLDER, OLD_DATA, RestoreDriver, format_stage_call};
use crate::sandbox::{SNAPSHOT, Sandbox};
use model::cluster::testing::State::{Follows, Leads};
use model::host::{OtherUnit, Supervisor};

const RESTORE: [RestoreStep; 7] = [StageData, Stop, Swap, Start, OpenFence, Start, Finish];
const UNDO: [RestoreStep; 3] = [Unstage, StopForUndo, SwapBack];
/// The copy of the member's generation that a restore keeps for its undo.
const KEPT_GENERATION: &str = "config/restore/generation/old-1";

/// Returns a host without a member, on which the generation for the restored cluster is staged.
fn create_new_host(driver: &RestoreDriver<'_>) -> FakeHost {
    FakeHost::empty().with(|host| host.add_generation(driver.restored_generation(), "3.5.16"))
}

/// Returns a host whose member serves the old data with the generation `old-1`.
fn create_serving_host(driver: &RestoreDriver<'_>) -> FakeHost {
    let mut host = create_new_host(driver);
    host.add_generation("old-1", "3.5.16");
    host.run_generation("old-1");
    host.systemd.timer_runs = true;
    host.disk.link("config/previous", "generations/old-1");
    host.disk.write("data/member/content", OLD_DATA);
    host.disk.write("wal/wal/content", OLD_DATA);
    // What the first activation has left.
    host.disk.write("config/layout", "2");
    host.disk.link("config/etcd.conf", "active/etcd.conf");
    host.disk.link("config/ssl", "active/ssl");
    host
}

/// Adds the files of an earlier restore, with its record in the folder `record` of the config folder.
fn add_earlier_restore(host: &mut FakeHost, record: &str, stage: &str) {
    host.disk.write(&format!("config/{record}/stage"), stage);
    host.disk.write(&format!("config/{record}/folder"), EARLIER_RESTORE_FOLDER);
    host.disk.write(&format!("data/{EARLIER_RESTORE_FOLDER}/content"), "earlier");
}

/// Gives the active generation another CA than the kept one has, and a revocation list.
fn rotate_ca(host: &mut FakeHost) {
    let active = format!("config/generations/{}", host.generation_at("active").unwrap());
    host.disk.write(&format!("{KEPT_GENERATION}/ssl/ca.pem"), "dropped CA");
    host.disk
        .write(&format!("{KEPT_GENERATION}/etcd.conf"), "ETCD_NAME=old\nETCD_PEER_CRL_FILE=old\nHA_GENERATION=old");
    host.disk.write(&format!("{active}/ssl/ca.pem"), "present CA");
    host.disk.write(&format!("{active}/etcd.conf"), "ETCD_NAME=present\nETCD_CLIENT_CRL_FILE=present");
}

/// Deletes the drop-in that keeps the member from starting, as a user may do.
fn lift_block(host: &mut FakeHost) {
    host.disk.remove(SWAP_BLOCK);
    host.systemd.reload(&host.disk);
}

/// Collects the traces of scripts for a snapshot.
struct RestoreTracer<'a> {
    driver: RestoreDriver<'a>,
    traces: String,
}

impl RestoreTracer<'_> {
    /// Runs steps one after the other, notes their traces under a title, and returns the host after the last step.
    fn trace(&mut self, title: &str, host: &FakeHost, steps: &[RestoreStep]) -> FakeHost {
        let mut host = host.clone();
        for &step in steps {
            let run = self.driver.run_step(&host, step);
            self.traces += &format!("## {title}: {step:?}\n{}\n", run.trace);
            host = run.host;
        }
        host
    }

    fn trace_calls(&mut self, title: &str, host: &FakeHost, calls: &str) {
        let run = self.driver.run_script(host, &self.driver.assemble_calls(calls));
        self.traces += &format!("## {title}\n{}\n", run.trace);
    }
}

/// Runs a scenario in each shell, beginning with a serving host, and compares its traces with the snapshot of that name.
fn assert_traces(snapshot_name: &str, scenario: impl Fn(&mut RestoreTracer<'_>, FakeHost)) {
    Sandbox::in_each_shell(|sandbox| {
        let mut tracer = RestoreTracer { driver: RestoreDriver::new(sandbox), traces: String::new() };
        let serving = create_serving_host(&tracer.driver);
        scenario(&mut tracer, serving);
        insta::assert_snapshot!(snapshot_name, tracer.traces);
    });
}

#[test]
fn a_restore_and_its_undo_keep_their_order() {
    assert_traces("restore_and_undo", |tracer, serving| {
        let restored = tracer.trace("restore", &serving, &RESTORE);
        assert_eq!(read_data(&restored, "data/member"), Some(SNAPSHOT));
        let stopped = tracer.trace("undo", &restored, &[StopForUndo]);
        assert_serves_old_data(&tracer.trace("undo", &stopped, &[SwapBack]));

        let rotated = stopped.with(rotate_ca);
        tracer.trace("another CA, with uutils", &rotated.with_quirk(Quirk::Uutils), &[SwapBack]);
        let taken_over = rotated.with(|host| host.make_generation_foreign(KEPT_GENERATION));
        tracer.trace("the unit from before a takeover", &taken_over, &[SwapBack]);
        let with_same_ca = rotated.with(|host| host.disk.write(&format!("{KEPT_GENERATION}/ssl/ca.pem"), "present CA"));
        tracer.trace("the same CA", &with_same_ca, &[SwapBack]);

        tracer.driver.scene.restore = None;
        tracer.trace(
            "two restores",
            &restored.with(|host| add_earlier_restore(host, "restore.previous", "done")),
            &[DiscardOldData],
        );
    });
}

#[test]
fn staging_leaves_the_member_and_the_last_restore_alone() {
    assert_traces("staging", |tracer, serving| {
        let interrupted = serving.with(|host| add_earlier_restore(host, "restore.previous", "done"));
        let abandoned = interrupted.with(|host| add_earlier_restore(host, "restore", "staged"));
        let staged = tracer.trace("after a finished and an abandoned restore", &abandoned, &[StageData]);
        tracer.trace("only staged", &staged, &[Unstage]);
        let cancelled = tracer.trace("only staged", &staged, &[Cancel]);
        assert_eq!(cancelled.disk.read("config/restore/stage"), Some("done"));
        assert_serves_old_data(&cancelled);

        tracer.trace("another user can change the folder", &interrupted.with_quirk(Quirk::ConfigIsOpen), &[StageData]);
        tracer.trace_calls(
            "an incomplete snapshot",
            &interrupted,
            &format_stage_call("", "3.5.16", "another snapshot"),
        );
        tracer.trace("a full disk", &serving.with_quirk(Quirk::DataDiskIsFull), &[StageData]);
        let failing = serving.with_quirk(Quirk::SnapshotRestoreFails);
        tracer.trace_calls("a release without etcdutl fails", &failing, &format_stage_call("", "3.4.37", SNAPSHOT));
    });
}

#[test]
fn a_member_that_was_started_again_keeps_its_data() {
    assert_traces("started_again", |tracer, serving| {
        tracer.driver.scene = tracer.driver.scene.clone().members(&[Leads, Follows, Follows]);
        let staged = tracer.driver.run_due_steps(&serving.with_quirk(Quirk::Uutils), &[StageData]);
        let stopped = tracer.trace("a leader, with uutils", &staged, &[Stop]);
        let started = stopped.with(lift_block).with(|host| host.run_generation("old-1"));
        assert_serves_old_data(&tracer.trace("started again", &started, &[Swap, SwapBack]));
        assert_serves_old_data(&tracer.trace("undo before the swap", &stopped, &[StopForUndo, SwapBack]));
    });
}

#[test]
fn an_undo_leaves_no_member_on_a_new_host() {
    assert_traces("new_host", |tracer, _| {
        tracer.driver.scene.inventory.hosts[0].paths.wal = None;
        let new_host = create_new_host(&tracer.driver);
        let undone = tracer.trace("one data folder", &new_host, &[StageData, Stop, Swap, StopForUndo, SwapBack]);
        assert!(!undone.disk.has(UNIT_FILE) && !undone.disk.has("data/member"));
    });
}

#[test]
fn an_undo_retires_a_retired_member_again() {
    assert_traces("retired_and_adopted", |tracer, mut host| {
        tracer.driver.scene = tracer.driver.scene.clone().facts(|facts| {
            facts.service.supervisor = Supervisor::OtherUnit(OtherUnit::Adopted);
            facts.path_problems.not_owned = Some("member".into());
            facts.data = model::cluster::scene::Scene::deployed().facts["node01"].data.clone();
        });
        host.data_owner = "0".into();
        host.systemd.stop_member();
        host.disk.write(RETIREMENT_MARK, "# kind=removal");
        let stopped = tracer.driver.run_due_steps(&host, &[StageData, Stop]);
        let swapped = tracer.trace("root's data, without a block", &stopped.with(lift_block), &[Swap]);
        assert!(!swapped.disk.has(RETIREMENT_MARK));
        let stopped = tracer.driver.run_due_steps(&swapped, &[StopForUndo]);
        let undone = tracer.trace("without a block", &stopped.with(lift_block), &[SwapBack]);
        assert!(!undone.systemd.could_start_member(&undone.disk));
    });
}

#[test]
fn an_undo_can_leave_a_member_stopped_or_running() {
    Sandbox::in_each_shell(|sandbox| {
        let driver = RestoreDriver::new(sandbox);
        let run = |host: &FakeHost, calls| driver.run_script(host, &driver.assemble_calls(calls)).expect_success();
        let serving = create_serving_host(&driver);
        let swapped = driver.run_due_steps(&serving, &[StageData, Stop, Swap, Start, StopForUndo]);
        for (calls, is_enabled) in [("swap_back keep_unit_stopped", true), ("swap_back keep_unit_disabled", false)] {
            let undone = run(&swapped, calls);
            assert_eq!((undone.systemd.running_generation.as_deref(), undone.systemd.is_enabled), (None, is_enabled));
            assert_eq!(read_data(&undone, "data/member"), Some(OLD_DATA));
            assert!(!undone.disk.has(SWAP_BLOCK) && !undone.disk.has("config/fence"), "{calls}");
        }

        let mut not_stopped = driver.run_due_steps(&serving, &[StageData, Stop]);
        not_stopped.systemd.running_generation = Some("old-1".to_owned());
        let undone = run(&not_stopped, "keep_running");
        assert_serves_old_data(&undone);
        assert!(!undone.disk.has(SWAP_BLOCK) && undone.disk.has("config/previous"));
    });
}

#[track_caller]
fn assert_serves_old_data(host: &FakeHost) {
    assert_eq!(host.systemd.running_generation.as_deref(), Some("old-1"));
    assert_eq!(host.disk.read(UNIT_FILE), Some("unit of old-1"));
    assert_eq!([read_data(host, "data/member"), read_data(host, "wal/wal")], [Some(OLD_DATA); 2]);
    assert!(host.systemd.is_enabled && !host.disk.has("config/fence"));
}

#[track_caller]
fn assert_same_state(host: &FakeHost, expected: &FakeHost) {
    let mut differences = host.disk.find_differences(&expected.disk);
    // An empty folder for drop-ins has no effect.
    differences.remove("units/etcd.service.d");
    assert!(differences.is_empty(), "these files differ after a kill: {differences:?}");
    assert_eq!(host.systemd, expected.systemd);
}

#[test]
fn a_killed_restore_can_be_finished_or_undone() {
    let sandbox = Sandbox::new("sh");
    let driver = RestoreDriver::new(&sandbox);
    let mut host = create_serving_host(&driver).with(|host| add_earlier_restore(host, "restore", "done"));
    for step in RESTORE {
        if step == Start {
            host = driver.run_due_steps(&host, &[Start]);
            continue;
        }
        host = driver.kill_after_each_change(&host, step, |killed, expected| {
            assert_same_state(&driver.run_due_steps(killed, &[step]), expected);
            assert_serves_old_data(&driver.run_due_steps(killed, &UNDO));
        });
    }
}

#[test]
fn a_killed_undo_can_be_finished() {
    let sandbox = Sandbox::new("sh");
    let driver = RestoreDriver::new(&sandbox);
    let fenced = driver.run_due_steps(&create_serving_host(&driver), &[StageData, Stop, Swap, Start]);
    let stopped = driver.kill_after_each_change(&fenced, StopForUndo, |killed, expected| {
        assert_same_state(&driver.run_due_steps(killed, &[StopForUndo]), expected);
    });
    for host in [stopped.clone(), stopped.with(rotate_ca)] {
        driver.kill_after_each_change(&host, SwapBack, |killed, expected| {
            assert_same_state(&driver.run_due_steps(killed, &UNDO), expected);
        });
    }
}

#[test]
fn a_killed_deletion_can_be_finished() {
    let sandbox = Sandbox::new("sh");
    let driver = RestoreDriver::new(&sandbox);
    let serving = create_serving_host(&driver).with(|host| add_earlier_restore(host, "restore", "done"));
    let staged = driver.run_due_steps(&serving, &[StageData]);
    let restored = driver.run_due_steps(&staged, &RESTORE);
    for (host, step) in [(&staged, Cancel), (&staged, Unstage), (&restored, DiscardOldData)] {
        driver.kill_after_each_change(host, step, |killed, expected| {
            let resumed = driver.run_due_steps(killed, &[step]);
            // Any later script moves the record of the earlier restore back. Until then, the observation reads it where it is.
            let tidied = driver.run_script(&resumed, &driver.assemble_calls("")).expect_success();
            assert_same_state(&tidied, expected);
        });
    }
}
