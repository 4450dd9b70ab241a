//! Each command on pods, killed before each step of its scripts, with and without a reboot of all hosts.

use super::{API_SERVERS, RETURN_AFTER, has_displaced_manifest, turn_into_pods};
use crate::command::Command;
use crate::fault::{Fault, Trigger};
use crate::invariants::Violation;
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use common::error::ExitStatus;
use std::cell::Cell;

const SETTLING_TIME: u64 = 10_000;

/// A command, and the state in which it runs.
struct Case {
    command: &'static str,
    hosts_without_data: &'static [usize],
    earlier_command: Option<&'static str>,
}

async fn set_up(sequence: &Sequence<'_>, case: &Case) {
    let hosts = sequence.hosts();
    sequence.adopt();
    turn_into_pods(&mut sequence.site.borrow_mut(), &hosts);
    sequence.pause(SETTLING_TIME).await;
    take_backup(&mut sequence.site.borrow_mut(), &hosts);
    for &place in case.hosts_without_data {
        sequence.site.borrow_mut().lose_disk(place);
    }
    if let Some(command) = case.earlier_command {
        sequence.run(&Command::read(command), true).await;
    }
    sequence.pause(SETTLING_TIME).await;
}

/// Kills the command before this step, and has the cluster brought back. Returns whether the command got as far as that step.
async fn kill_and_finish(sequence: &Sequence<'_>, case: &Case, step: usize, reboots: bool) -> bool {
    let command = Command::read(case.command);
    sequence.site.borrow_mut().faults.push((Trigger::Step(step), Fault::Killed));
    let mut exit = sequence.run(&command, true).await;
    let was_killed = exit.is_none();
    if reboots {
        for place in sequence.hosts() {
            sequence.site.borrow_mut().start_fault(Fault::Reboot(place));
        }
    }
    sequence.pause(SETTLING_TIME).await;
    if case.command == "restart -i prod.yaml" {
        // The hosts need no controller.
        sequence.pause(RETURN_AFTER).await;
    } else if was_killed && !is_restore_complete(sequence, case) {
        exit = sequence.run(&command, true).await;
    }
    let hosts = sequence.hosts();
    let mut site = sequence.site.borrow_mut();
    let is_back = |place: &usize| {
        site.is_healthy(*place) && site.votes(*place) && !has_displaced_manifest(&site.machines[*place])
    };
    if exit.is_some_and(|exit| exit != ExitStatus::Done) || !hosts.iter().all(is_back) {
        site.invariants.report(API_SERVERS, format!("the command ends with {exit:?}, or not all pods are back"));
    }
    was_killed
}

/// Whether the hosts have finished the last script of a restore without the controller. The same command is then refused as done.
fn is_restore_complete(sequence: &Sequence<'_>, case: &Case) -> bool {
    let hosts = sequence.hosts();
    let site = sequence.site.borrow();
    let mut notes = hosts.iter().map(|place| site.machines[*place].disk.restores.last.as_ref());
    case.earlier_command.is_none() && notes.all(|note| note.is_some_and(|note| note.stage == model::host::Stage::Done))
}

/// Returns the first violation, with its trace.
fn find_violation(runner: &Runner, case: &Case) -> Option<(Violation, String)> {
    // A restore has about a hundred steps. Only the full tier has the time for each.
    let is_full_tier = std::env::var("ETCD_HA_SIM_STATES").is_ok_and(|states| states == "full");
    let is_short = case.command.starts_with("remove") || case.command.starts_with("repair");
    let stride = if is_full_tier || is_short { 1 } else { 7 };
    for reboots in [false, true] {
        let was_killed = Cell::new(true);
        let mut step = if reboots { stride / 2 } else { 0 };
        while was_killed.get() {
            step += stride;
            let (violation, trace) = runner.on_cluster(3, step as u64, true, async |sequence| {
                set_up(sequence, case).await;
                was_killed.set(kill_and_finish(sequence, case, step, reboots).await);
            });
            if let Some(violation) = violation {
                return Some((violation, format!("{trace}\n`{}`, step {step}, reboot {reboots}", case.command)));
            }
        }
        assert!(step > stride + 3, "`{}` has hardly any steps", case.command);
    }
    None
}

fn kill_at_each_step(case: &Case) {
    if let Some((violation, trace)) = find_violation(&Runner::new(), case) {
        panic!("{trace}: {violation:?}");
    }
}

/// For the mutants: kills the replacement of a pod that has lost its data.
pub fn find_violation_in_replacement(runner: &Runner) -> Option<(Violation, String)> {
    let command = "replace -i prod.yaml node02";
    find_violation(runner, &Case { command, hosts_without_data: &[1], earlier_command: None })
}

#[test]
fn the_hosts_return_their_manifests_after_a_killed_restart() {
    kill_at_each_step(&Case { command: "restart -i prod.yaml", hosts_without_data: &[], earlier_command: None });
}

#[test]
fn the_same_command_finishes_a_change_of_members() {
    kill_at_each_step(&Case { command: "repair -i prod.yaml", hosts_without_data: &[1], earlier_command: None });
    kill_at_each_step(&Case {
        command: "replace -i prod.yaml node02",
        hosts_without_data: &[1],
        earlier_command: None,
    });
    kill_at_each_step(&Case { command: "remove -i prod.yaml node03", hosts_without_data: &[], earlier_command: None });
}

#[test]
fn the_same_command_finishes_a_restore() {
    kill_at_each_step(&Case { command: "restore -i prod.yaml latest", hosts_without_data: &[], earlier_command: None });
}

#[test]
fn the_same_command_finishes_an_undo() {
    kill_at_each_step(&Case {
        command: "restore -i prod.yaml --undo",
        hosts_without_data: &[],
        earlier_command: Some("restore -i prod.yaml latest"),
    });
}

#[test]
fn the_same_command_finishes_a_recovery() {
    kill_at_each_step(&Case { command: "recover -i prod.yaml", hosts_without_data: &[1, 2], earlier_command: None });
}
