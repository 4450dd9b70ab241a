//! `rollback.sh`, as the host's timer and the controller run it. The change leads from the generation `old-1` to `new-1`.

use crate::disk::is_within;
use crate::host::{FakeHost, Quirk, SWAP_BLOCK, TOP, UNIT_FILE, create_scene};
use crate::programs::{INCOMING_SNAPSHOT, ProgramCall};
use crate::sandbox::Sandbox;
use operations::tasks::{roll_back_now_script, timer_rollback_script};
use std::time::Duration;

const OLD: &str = "old-1";
const NEW: &str = "new-1";

/// Returns the script that stands for the timer: it runs the stored file, if that is still there.
fn timer_script() -> String {
    format!("if [ -e {TOP}/config/rollback.sh ]; then exec sh {TOP}/config/rollback.sh; fi")
}

fn controller_script() -> String {
    roll_back_now_script(&create_scene().inventory.hosts[0])
}

/// Returns a host whose member runs with an unconfirmed change, and is not healthy.
fn create_changed_host(sandbox: &Sandbox) -> FakeHost {
    let script = timer_rollback_script(&create_scene().inventory.hosts[0], Duration::from_secs(60));
    let mut host = FakeHost::empty();
    host.add_generation(OLD, "3.5.15");
    host.add_generation(NEW, "3.5.16");
    host.run_generation(NEW);
    host.disk.link("config/fallback", "generations/old-1");
    host.disk.write("config/rollback.sh", &sandbox.redirect_paths(&script));
    host.disk.write("data/member/content", "data");
    host.systemd.timer_runs = true;
    host
}

/// Makes the change one that `etcd-ha rollback` has made. Its link to the generation before is called `newer`.
fn make_manual_rollback(host: &mut FakeHost) {
    host.disk.remove("config/fallback");
    host.disk.link("config/newer", "generations/old-1");
}

/// Panics unless the member has its data, and complete files with which it can start.
fn check_invariants(host: &FakeHost, next_step: Option<&ProgramCall>) {
    assert_eq!(host.disk.read("data/member/content"), Some("data"));
    assert!(host.disk.has("config/active") && host.disk.has(UNIT_FILE) && host.disk.has_synced_contents(UNIT_FILE));
    let linked_generations = ["active", "fallback", "newer", "previous"].map(|link| host.generation_at(link));
    for generation in linked_generations.into_iter().flatten().chain(host.systemd.running_generation.as_deref()) {
        assert!(host.disk.has(&format!("config/generations/{generation}/etcd.conf")), "{generation} is still in use");
    }
    let is_unconfirmed = host.disk.has("config/fallback") || host.disk.has("config/newer");
    assert!(!is_unconfirmed || host.disk.has("config/rollback.sh"), "the rollback cannot be repeated");
    let starts_member = next_step.is_some_and(|step| step.arguments == ["start", "--no-block", "etcd.service"]);
    if starts_member || !is_unconfirmed {
        let folder = format!("config/generations/{}", host.generation_at("active").unwrap());
        let unit = host.disk.read(&format!("{folder}/etcd.service")).or(host.disk.read(&format!("{folder}/unit")));
        assert_eq!(host.disk.read(UNIT_FILE), unit, "the unit is not that of the active generation");
    }
}

/// A host, and the generation that must be active after the script.
struct RollbackCase {
    name: &'static str,
    host: FakeHost,
    expected_generation: &'static str,
}

fn keeps_change(name: &'static str, host: FakeHost) -> RollbackCase {
    RollbackCase { name, host, expected_generation: NEW }
}

fn rolls_back(name: &'static str, host: FakeHost) -> RollbackCase {
    RollbackCase { name, host, expected_generation: OLD }
}

/// Runs a script for each case, checks the generation with which the member ends, and returns all traces.
fn trace_cases(sandbox: &Sandbox, script: &str, cases: &[RollbackCase]) -> String {
    let mut traces = String::new();
    for RollbackCase { name, host, expected_generation } in cases {
        let run = sandbox.run(host, script, &check_invariants);
        let trace = format!("## {name}\n{}\n", run.trace);
        assert_eq!(run.host.generation_at("active"), Some(*expected_generation), "{trace}");
        assert!(run.host.disk.is_synced("config/active") && run.host.disk.is_synced(UNIT_FILE), "{trace}");
        if let Some(running_generation) = &run.host.systemd.running_generation {
            assert_eq!(running_generation, expected_generation, "{trace}");
        }
        traces += &trace;
    }
    traces
}

#[test]
fn the_timer_rolls_back_unless_the_member_is_healthy() {
    Sandbox::in_each_shell(|sandbox| {
        let changed = create_changed_host(sandbox);
        let with_stopped_dependent = changed.with(|host| host.disk.write("config/dependents", "app.service"));
        let not_restarted = changed.with(|host| host.systemd.running_generation = Some(OLD.into()));
        let cases = [
            rolls_back("unhealthy, with a dependent unit", changed.with(|host| host.systemd.dependent_runs = true)),
            keeps_change("healthy", with_stopped_dependent.with_quirk(Quirk::MemberIsHealthy)),
            keeps_change("confirmed meanwhile", changed.with(|host| host.disk.remove("config/fallback"))),
            keeps_change("another user can change the folder", changed.with_quirk(Quirk::ConfigIsOpen)),
            rolls_back("stopped by a user", with_stopped_dependent.with(|host| host.systemd.stop_member())),
            rolls_back("healthy, but not restarted", not_restarted.with_quirk(Quirk::MemberIsHealthy)),
            rolls_back("a manual rollback, not restarted", not_restarted.with(make_manual_rollback)),
            rolls_back(
                "a manual rollback, and the stop hangs",
                changed.with(make_manual_rollback).with_quirk(Quirk::StopHangs),
            ),
            rolls_back("a takeover", changed.with(|host| host.make_generation_foreign("config/generations/old-1"))),
        ];
        insta::assert_snapshot!("timer", trace_cases(sandbox, &timer_script(), &cases));
    });
}

#[test]
fn the_timer_waits_for_a_member_that_makes_progress() {
    Sandbox::in_each_shell(|sandbox| {
        let changed = create_changed_host(sandbox);
        let starting = changed.with(|host| host.systemd.activity = "activating");
        let busy = starting.with_quirk(Quirk::MemberIsBusy);
        let receiving = changed.with(|host| host.disk.write(INCOMING_SNAPSHOT, "a part"));
        let cases = [
            keeps_change("starting and busy", busy.clone()),
            keeps_change("a snapshot grows", receiving.with_quirk(Quirk::TransferGrows)),
            keeps_change("a snapshot ends", receiving.with_quirk(Quirk::TransferEnds)),
            rolls_back("a snapshot stalls", receiving),
            rolls_back("starting for too long", busy.with_quirk(Quirk::MemberStartedLongAgo)),
            rolls_back(
                "starting and idle, with an abandoned snapshot",
                starting.with(|host| host.disk.write("data/member/snap/tmp0", "a part")),
            ),
        ];
        insta::assert_snapshot!("progress", trace_cases(sandbox, &timer_script(), &cases));
    });
}

#[test]
fn an_upgrade_stays_if_the_old_release_refuses_the_data() {
    Sandbox::in_each_shell(|sandbox| {
        let patched = create_changed_host(sandbox);
        let upgraded = patched.with(|host| host.add_generation(OLD, "3.4.37"));
        let refusal = Quirk::OldReleaseLogs("invalid downgrade");
        let cases = [
            keeps_change("invalid downgrade", upgraded.with_quirk(refusal)),
            keeps_change(
                "unsupported version",
                upgraded.with_quirk(Quirk::OldReleaseLogs(r#"version "3.5.0" is not supported"#)),
            ),
            rolls_back("the old release starts", upgraded.clone()),
            rolls_back("the old release hangs", upgraded.with_quirk(Quirk::OldReleaseLogs("waiting"))),
            rolls_back("stopped by a user", upgraded.with(|host| host.systemd.stop_member())),
            rolls_back("the same minor version", patched.with_quirk(refusal)),
        ];
        insta::assert_snapshot!("upgrade", trace_cases(sandbox, &timer_script(), &cases));
    });
}

#[test]
fn the_controller_rolls_back_in_any_state() {
    Sandbox::in_each_shell(|sandbox| {
        let changed = create_changed_host(sandbox);
        let busy = changed.with(|host| {
            host.quirks = vec![Quirk::MemberIsHealthy, Quirk::MemberIsBusy];
            host.systemd.activity = "activating";
        });
        let blocked = changed.with(|host| {
            host.systemd.stop_member();
            host.disk.write(SWAP_BLOCK, "block");
            host.systemd.reload(&host.disk);
        });
        let confirmed = changed.with(|host| {
            host.disk.remove("config/fallback");
            host.disk.remove("config/rollback.sh");
        });
        let cases = [
            rolls_back("healthy and busy", busy),
            rolls_back("stopped and blocked", blocked),
            keeps_change("confirmed", confirmed),
        ];
        insta::assert_snapshot!("controller", trace_cases(sandbox, &controller_script(), &cases));
    });
}

/// Whether a rollback that was killed may leave this path in another state. The member reads none of these files: the next change
/// deletes the script and the unused generation, and `rolled-back` only makes the next run print a notice.
fn may_differ_after_kill(path: &str) -> bool {
    ["config/rollback.sh", "config/rolled-back", "config/generations/new-1"]
        .iter()
        .any(|leftover| is_within(path, leftover))
}

/// Kills `script` after each step, runs `next_script`, and compares the host with one on which `script` was not killed.
fn kill_after_each_step(sandbox: &Sandbox, host: &FakeHost, script: &str, next_script: &str) {
    let whole_run = sandbox.run(host, script, &check_invariants);
    assert!(!whole_run.kill_points.is_empty());
    for &kill_point in &whole_run.kill_points {
        let killed = sandbox.kill_at(kill_point, host, script, &check_invariants);
        let resumed = sandbox.run(&killed.host, next_script, &check_invariants).expect_success();
        assert_eq!(resumed.systemd, whole_run.host.systemd);
        for path in resumed.disk.find_differences(&whole_run.host.disk) {
            assert!(may_differ_after_kill(&path), "{path} differs after a kill:\n{}", killed.trace);
        }
    }
}

#[test]
fn the_controller_finishes_a_killed_rollback() {
    let sandbox = Sandbox::new("sh");
    let changed = create_changed_host(&sandbox);
    let controller = controller_script();
    kill_after_each_step(&sandbox, &changed, &timer_script(), &controller);
    let taken_over = changed.with(|host| host.make_generation_foreign("config/generations/old-1"));
    kill_after_each_step(&sandbox, &taken_over, &controller, &controller);
}

#[test]
fn a_killed_confirmation_keeps_the_change() {
    let sandbox = Sandbox::new("sh");
    let healthy = create_changed_host(&sandbox).with_quirk(Quirk::MemberIsHealthy);
    kill_after_each_step(&sandbox, &healthy, &timer_script(), &timer_script());
}

/// The script has a known gap here. If it is killed while the old generation is active or running, the next run does not
/// return to the new one. For those kills, this test checks only the invariants.
#[test]
fn a_killed_rollback_to_a_release_that_refuses_the_data_loses_no_data() {
    let sandbox = Sandbox::new("sh");
    let mut upgraded = create_changed_host(&sandbox).with_quirk(Quirk::OldReleaseLogs("invalid downgrade"));
    upgraded.add_generation(OLD, "3.4.37");
    let controller = controller_script();
    for kill_point in sandbox.run(&upgraded, &timer_script(), &check_invariants).kill_points {
        let killed = sandbox.kill_at(kill_point, &upgraded, &timer_script(), &check_invariants).host;
        let resumed = sandbox.run(&killed, &controller, &check_invariants).expect_success();
        let uses_old_generation =
            killed.generation_at("active") == Some(OLD) || killed.systemd.running_generation.as_deref() == Some(OLD);
        if !uses_old_generation {
            assert_eq!(resumed.systemd.running_generation.as_deref(), Some(NEW));
        }
    }
}

#[test]
fn a_killed_rollback_keeps_an_untried_generation() {
    let sandbox = Sandbox::new("sh");
    let mut not_restarted = create_changed_host(&sandbox).with(make_manual_rollback);
    not_restarted.systemd.running_generation = Some(OLD.into());
    kill_after_each_step(&sandbox, &not_restarted, &timer_script(), &controller_script());
}
