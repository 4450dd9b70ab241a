//! Makes each step of a restore, an undo and a recovery fail: once and for good, on one host and on all, and by the host's death.

use crate::command::{Command, is_restoring, serves_on};
use crate::fault::Fault;
use crate::invariants::Violation;
use crate::pods::{has_displaced_manifest, turn_into_pods};
use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use common::error::ExitStatus;
use model::host::Stage;
use operations::{Data, RestoreEnd};
use std::cell::RefCell;

const OUTAGE_IS_ENDED: u8 = 31;
const SETTLING_TIME: u64 = 10_000;
const HOSTS: [usize; 3] = [0, 1, 2];
/// A step has five failures, so a sample with this stride has all of their kinds.
const SAMPLE_STRIDE: usize = 7;
const OLD_CLUSTER: usize = 0;
const RESTORE: &str = "restore -i prod.yaml latest";
const UNDO: &str = "restore -i prod.yaml --undo";

/// The steps that a run has tried, and the one that is to fail.
#[derive(Debug, Clone, Default)]
pub struct Injection {
    /// Each with its host, or `None` on the controller.
    tried_steps: Vec<(Option<usize>, String)>,
    failure: Option<StepFailure>,
}

#[derive(Debug, Clone)]
struct StepFailure {
    step: String,
    /// How often the step succeeds before it fails.
    earlier_successes: usize,
    places: Vec<Option<usize>>,
    manner: Manner,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Manner {
    Once,
    ForGood,
    HostDies,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Installation {
    Ours,
    Adopted,
    Pods,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Work {
    Restore,
    RestoreBesideStoppedMember,
    UndoOfCompleteRestore,
    UndoOfInterruptedRestore,
    Recovery,
}

/// Notes that a run tries a step, and fails if that step is the chosen one.
pub fn inject_failure(
    site: &mut Site,
    place: Option<usize>,
    name: impl FnOnce() -> String,
) -> Result<(), &'static str> {
    let Some(injection) = &mut site.injection else { return Ok(()) };
    let attempt = (place, name());
    let earlier_attempts = injection.tried_steps.iter().filter(|tried| **tried == attempt).count();
    injection.tried_steps.push(attempt.clone());
    let Some(failure) = &injection.failure else { return Ok(()) };
    let is_due = match failure.manner {
        Manner::ForGood => earlier_attempts >= failure.earlier_successes,
        Manner::Once | Manner::HostDies => earlier_attempts == failure.earlier_successes,
    };
    if !is_due || failure.step != attempt.1 || !failure.places.contains(&place) {
        return Ok(());
    }
    if let (Manner::HostDies, Some(place)) = (failure.manner, place) {
        site.power_off(place);
    }
    site.record(|| format!("FAULT: {attempt:?} fails"));
    site.faults_seen += 1;
    site.settle();
    Err("the step fails")
}

/// Reports a run that has undone its restore although it must not.
pub fn check_automatic_undo(site: &mut Site, command: &Command, before: &Site, hosts: &[usize]) {
    let Some(failed_restore) = &site.controller.failed_restore else { return };
    let is_undo = matches!(failed_restore.end, RestoreEnd::Undone | RestoreEnd::NotUndone);
    let restores_named_backup = matches!(command, Command::Restore { data: Data::Backup { name: Some(_), .. }, .. });
    let has_opened = hosts.iter().any(|place| matches!(find_stage(site, *place), Some(Stage::Verified | Stage::Done)));
    let was_closed = hosts.iter().any(|place| before.machines[*place].disk.restores.fenced);
    if !restores_named_backup || was_closed || (is_undo && has_opened) {
        site.invariants.report(OUTAGE_IS_ENDED, format!("{command:?} has undone a restore by itself"));
    }
}

fn find_stage(site: &Site, place: usize) -> Option<Stage> {
    site.machines[place].disk.restores.last.as_ref().map(|note| note.stage)
}

fn with_takeover(installation: Installation, line: &str) -> Command {
    let command = Command::read(line);
    if installation == Installation::Adopted { Command::TakingOver(command.into()) } else { command }
}

/// Brings the cluster into the state in which `work` is due, and returns the command for it.
async fn set_up(sequence: &Sequence<'_>, installation: Installation, work: Work) -> Command {
    if installation != Installation::Ours {
        sequence.adopt();
    }
    if installation == Installation::Pods {
        turn_into_pods(&mut sequence.site.borrow_mut(), &HOSTS);
    }
    if installation == Installation::Ours && work != Work::RestoreBesideStoppedMember {
        // With authentication, a restore also raises the raft index, and restricts the users.
        let mut site = sequence.site.borrow_mut();
        site.has_users = true;
        site.inventory =
            site.inventory.replace("hosts:", "auth: { enabled: true }\nclients: { old: { absent: true } }\nhosts:");
    }
    sequence.pause(SETTLING_TIME).await;
    take_backup(&mut sequence.site.borrow_mut(), &HOSTS);
    sequence.pause(1000).await;
    let restore = with_takeover(installation, RESTORE);
    let line = match work {
        Work::Restore => RESTORE,
        Work::RestoreBesideStoppedMember => {
            assert_eq!(sequence.run(&Command::Stop(Some(2)), true).await, Some(ExitStatus::Done));
            RESTORE
        }
        Work::UndoOfCompleteRestore => {
            assert_eq!(sequence.run(&restore, true).await, Some(ExitStatus::Done));
            UNDO
        }
        Work::UndoOfInterruptedRestore => {
            sequence.site.borrow_mut().faults.push((crate::fault::Trigger::Stopped, Fault::Killed));
            assert_eq!(sequence.run(&restore, true).await, None);
            UNDO
        }
        Work::Recovery => {
            HOSTS[1..].iter().for_each(|place| sequence.site.borrow_mut().lose_disk(*place));
            "recover -i prod.yaml"
        }
    };
    sequence.pause(SETTLING_TIME).await;
    if line == UNDO { Command::read(UNDO) } else { with_takeover(installation, line) }
}

/// Lists the failures to play, from the steps of a run without any.
fn list_failures(runner: &Runner, installation: Installation, work: Work) -> Vec<StepFailure> {
    let tried_steps = RefCell::new(Vec::new());
    let (violation, trace) = runner.on_cluster(3, 1, true, async |sequence| {
        let command = set_up(sequence, installation, work).await;
        sequence.site.borrow_mut().injection = Some(Injection::default());
        assert_eq!(sequence.run(&command, true).await, Some(ExitStatus::Done), "{installation:?}, {work:?}");
        tried_steps.replace(sequence.site.borrow_mut().injection.take().unwrap().tried_steps);
    });
    assert!(violation.is_none(), "{trace}\n{violation:?}");
    let mut tried_steps = tried_steps.into_inner();
    tried_steps.retain(|(place, _)| matches!(place, None | Some(0)));
    let mut failures = Vec::new();
    for (number, (place, step)) in tried_steps.iter().enumerate() {
        let earlier_successes = tried_steps[..number].iter().filter(|(_, earlier)| earlier == step).count();
        let mut add = |places: &[Option<usize>], manner| {
            failures.push(StepFailure { step: step.clone(), earlier_successes, places: places.to_vec(), manner });
        };
        add(&[*place], Manner::Once);
        add(&[*place], Manner::ForGood);
        if place.is_some() {
            add(&HOSTS.map(Some), Manner::Once);
            add(&HOSTS.map(Some), Manner::ForGood);
            add(&[*place], Manner::HostDies);
        }
    }
    assert!(failures.len() > 30, "{work:?} has hardly any steps");
    failures
}

/// Checks what a restore has left and said, right at its end. The error says what is wrong.
fn judge_failed_restore(site: &Site, work: Work, failure: &StepFailure, exit: ExitStatus) -> Result<(), String> {
    let end = site.controller.failed_restore.as_ref().map(|failed_restore| failed_restore.end);
    let tried_steps = &site.injection.as_ref().unwrap().tried_steps;
    let has_told_host_to_open = tried_steps.iter().any(|(_, step)| step == "Restore(Write(Verified))");
    let has_stopped_member = tried_steps.iter().any(|(_, step)| step == "Restore(Write(Stopped))");
    if !has_stopped_member && failure.manner == Manner::HostDies {
        // The others may still be electing a leader, or lack a quorum, but not through the restore.
        return Ok(());
    }
    let old_members_serve = site.serves_clients(OLD_CLUSTER);
    if (exit == ExitStatus::RolledBack) != (end == Some(RestoreEnd::Undone)) {
        return Err(format!("the exit status is {exit:?} after {end:?}"));
    }
    let is_electing = failure.manner == Manner::HostDies && has_told_host_to_open && end.is_none();
    match end {
        Some(RestoreEnd::Undone) if !old_members_serve => return Err("the old members do not serve".to_owned()),
        Some(RestoreEnd::PartlyOpened) if !serves_on(site, &HOSTS) => return Err("no member has opened".to_owned()),
        Some(RestoreEnd::NotUndone | RestoreEnd::NotOpened) if serves_on(site, &HOSTS) => {
            return Err("clients are said to be locked out, but are served".to_owned());
        }
        None if !serves_on(site, &HOSTS) && !is_electing => {
            return Err("clients are locked out, and the run does not say so".to_owned());
        }
        _ => {}
    }
    let has_spare_member = work == Work::Restore;
    let can_be_undone = failure.manner == Manner::Once || (failure.places.len() == 1 && has_spare_member);
    // The first step of a script comes before the one that opens.
    let has_begun_to_open = has_told_host_to_open || end == Some(RestoreEnd::NotOpened);
    if can_be_undone && !has_begun_to_open && !old_members_serve {
        return Err(format!("the old members do not serve after {end:?}"));
    }
    if has_spare_member && failure.places.len() == 1 && !serves_on(site, &HOSTS) && !is_electing {
        return Err("one host keeps all clients out".to_owned());
    }
    let runs_old_member = site.machines[2].process.is_some() && site.cluster_of(2) == Some(OLD_CLUSTER);
    if work == Work::RestoreBesideStoppedMember && runs_old_member {
        return Err("a member was started that did not run before".to_owned());
    }
    let lacks_api_server = |place: &usize| {
        find_stage(site, *place) == Some(Stage::Undone)
            && site.is_healthy(*place)
            && has_displaced_manifest(&site.machines[*place])
    };
    if end == Some(RestoreEnd::Undone) && HOSTS.iter().any(lacks_api_server) {
        return Err("an API server stays stopped beside a member that is back".to_owned());
    }
    Ok(())
}

/// Runs the commands that the failed run has printed, or else that run's own command again. Returns whether all have succeeded.
/// A restore that is complete but for the units which depend on etcd cannot be repeated, so `start` finishes it.
async fn follow_printed_commands(sequence: &Sequence<'_>, command: &Command, failure: &StepFailure) -> bool {
    let is_complete = HOSTS.iter().all(|place| find_stage(&sequence.site.borrow(), *place) == Some(Stage::Done));
    let has_only_dependents_left = is_complete && failure.step == "StartDependents";
    let failed_restore = sequence.site.borrow().controller.failed_restore.clone();
    let mut commands = Vec::new();
    match &failed_restore {
        None if has_only_dependents_left => commands.push(Command::Playbook("start")),
        None => commands.push(command.clone()),
        Some(failed) if failed.end != RestoreEnd::Undone => commands.push(Command::printed(&failed.finish)),
        Some(failed) => {
            commands.extend((!failed.unfinished_hosts.is_empty()).then(|| Command::printed(&failed.finish)));
            commands.push(Command::printed(&failed.retry));
        }
    }
    for command in commands {
        sequence.pause(SETTLING_TIME).await;
        if sequence.run(&command, true).await != Some(ExitStatus::Done) {
            return false;
        }
    }
    true
}

async fn play_failure(sequence: &Sequence<'_>, installation: Installation, work: Work, failure: &StepFailure) {
    let command = set_up(sequence, installation, work).await;
    sequence.site.borrow_mut().injection = Some(Injection { tried_steps: Vec::new(), failure: Some(failure.clone()) });
    let Some(exit) = sequence.run(&command, true).await else { return };
    {
        let mut site = sequence.site.borrow_mut();
        if matches!(work, Work::Restore | Work::RestoreBesideStoppedMember)
            && let Err(what) = judge_failed_restore(&site, work, failure, exit)
        {
            site.invariants.report(OUTAGE_IS_ENDED, what);
        }
        site.injection = None;
        site.restore_hosts();
    }
    let has_succeeded = exit == ExitStatus::Done || follow_printed_commands(sequence, &command, failure).await;
    sequence.pause(SETTLING_TIME).await;
    let mut site = sequence.site.borrow_mut();
    let is_back = |place: &usize| {
        let may_stay_stopped = work == Work::RestoreBesideStoppedMember && *place == 2;
        may_stay_stopped || (site.is_healthy(*place) && !has_displaced_manifest(&site.machines[*place]))
    };
    if !has_succeeded || is_restoring(&site, &HOSTS) || !HOSTS.iter().all(is_back) {
        site.invariants.report(5, "the printed commands do not finish the job".to_owned());
    }
}

/// Plays every `stride`-th failure. Returns the violations, each with its case and its trace.
fn find_violations(runner: &Runner, installation: Installation, work: Work, stride: usize) -> Vec<(Violation, String)> {
    let mut violations = Vec::new();
    for (seed, failure) in (1..).zip(list_failures(runner, installation, work)).step_by(stride) {
        let play = |with_trace| {
            runner.on_cluster(3, seed, with_trace, async |sequence| {
                play_failure(sequence, installation, work, &failure).await
            })
        };
        if let (Some(violation), _) = play(false) {
            violations.push((violation, format!("{}{installation:?}, {work:?}, {failure:?}", play(true).1)));
        }
    }
    violations
}

/// Lets the mutants try a sample of the failures.
pub fn find_violation_beside_a_stopped_member(runner: &Runner) -> Option<Violation> {
    let violations = find_violations(runner, Installation::Ours, Work::RestoreBesideStoppedMember, SAMPLE_STRIDE);
    violations.into_iter().map(|(violation, _)| violation).next()
}

fn fail_each_step(work: Work) {
    let is_full_tier = std::env::var("ETCD_HA_SIM_STATES").is_ok_and(|states| states == "full");
    let stride = if is_full_tier { 1 } else { SAMPLE_STRIDE };
    let runner = Runner::new();
    let mut report = String::new();
    for installation in [Installation::Ours, Installation::Adopted, Installation::Pods] {
        for (violation, trace) in find_violations(&runner, installation, work, stride) {
            report += &format!("{trace}\n{violation:?}\n");
        }
    }
    assert!(report.is_empty(), "{report}");
}

#[test]
fn a_failed_restore_brings_the_old_members_back() {
    fail_each_step(Work::Restore);
}

#[test]
fn a_failed_restore_starts_no_member_that_was_stopped() {
    fail_each_step(Work::RestoreBesideStoppedMember);
}

#[test]
fn the_same_command_finishes_a_failed_undo() {
    fail_each_step(Work::UndoOfCompleteRestore);
    fail_each_step(Work::UndoOfInterruptedRestore);
}

#[test]
fn the_same_command_finishes_a_failed_recovery() {
    fail_each_step(Work::Recovery);
}
