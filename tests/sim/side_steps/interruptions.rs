//! Kills a run before each step beside its passes, and makes each of those steps fail.

use super::Interruption;
use crate::command::Command;
use crate::copies::{Files, SETTING, use_files};
use crate::folder::Folder;

use crate::runner::Runner;
use crate::sequence::{Sequence, take_backup};
use crate::site::Site;
use common::error::ExitStatus;
use operations::CertificateAction;
use report::{Event, ReportError, Reporter, Sink};
use std::sync::{Arc, Mutex};
use time::OffsetDateTime;

const SETTLING_TIME: u64 = 10_000;

/// Keeps the warnings about the controller.
struct Warnings(Arc<Mutex<Vec<String>>>);

impl Sink for Warnings {
    fn event(&mut self, _at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        if let Event::Warning { host: Some(host), message } = event
            && host == "controller"
        {
            self.0.lock().unwrap().push(message.clone());
        }
        Ok(())
    }
}

/// A command, and what its steps beside the passes have to leave.
struct Case {
    command: Command,
    exit: ExitStatus,
    is_left: fn(&Site) -> bool,
    /// The warning of the run that has not left it.
    warning: &'static str,
    /// Whether the same command leaves it after a kill. The hosts do not show that a backup is due.
    is_left_after_kill: bool,
}

fn interrupt(sequence: &Sequence<'_>, step: usize, interruption: Interruption) {
    let records = &mut sequence.site.borrow_mut().side_records;
    records.interruption = Some((records.steps_begun + step, interruption));
}

fn count_steps(sequence: &Sequence<'_>) -> usize {
    sequence.site.borrow().side_records.steps_begun
}

/// Plays the case on a healthy cluster that `set_up` has changed: undisturbed, and with each interruption of each step.
fn play(case: &Case, set_up: impl AsyncFn(&Sequence<'_>)) {
    let warnings = Arc::new(Mutex::new(Vec::new()));
    let mut runner = Runner::new();
    runner.reporter = Reporter::new(vec![Box::new(Warnings(warnings.clone()))]);
    let has_new_warning = || {
        runner.reporter.flush();
        let new_warnings = std::mem::take(&mut *warnings.lock().unwrap());
        new_warnings.iter().any(|warning| warning.starts_with(case.warning))
    };
    let on_cluster = async |sequence: &Sequence<'_>| {
        set_up(sequence).await;
        sequence.pause(SETTLING_TIME).await;
        assert!(!(case.is_left)(&sequence.site.borrow()), "nothing is due");
    };
    let require_no_violation = |(violation, trace): (Option<_>, String)| assert_eq!(violation, None, "{trace}");

    let mut steps = 0;
    require_no_violation(runner.on_cluster(3, 1, true, async |sequence| {
        on_cluster(sequence).await;
        let steps_before = count_steps(sequence);
        assert_eq!(sequence.run(&case.command, true).await, Some(case.exit));
        steps = count_steps(sequence) - steps_before;
        assert!((case.is_left)(&sequence.site.borrow()), "{}", sequence.site.borrow().trace.as_ref().unwrap());
        assert!(!has_new_warning());
    }));
    let mut has_warned = false;
    for step in 0..steps {
        require_no_violation(runner.on_cluster(3, 1, true, async |sequence| {
            on_cluster(sequence).await;
            interrupt(sequence, step, Interruption::Failure);
            assert_eq!(sequence.run(&case.command, true).await, Some(case.exit), "step {step} fails");
            has_warned |= has_new_warning();
        }));
        require_no_violation(runner.on_cluster(3, 1, true, async |sequence| {
            on_cluster(sequence).await;
            interrupt(sequence, step, Interruption::Kill);
            assert_eq!(sequence.run(&case.command, true).await, None, "step {step} is not reached");
            sequence.pause(SETTLING_TIME).await;
            let exit = sequence.run(&case.command, true).await;
            // The passes of a restore are complete before these steps, and the same restore is then refused as done.
            let is_restore = matches!(case.command, Command::Restore { .. });
            assert_eq!(exit, Some(if is_restore { ExitStatus::Refused } else { case.exit }), "killed at step {step}");
            assert!(!case.is_left_after_kill || (case.is_left)(&sequence.site.borrow()), "killed at step {step}");
        }));
    }
    assert!(has_warned, "no failed step has the warning `{}`", case.warning);
}

fn case_of(command: Command, is_left: fn(&Site) -> bool, warning: &'static str) -> Case {
    Case { command, exit: ExitStatus::Done, is_left, warning, is_left_after_kill: true }
}

const NO_BASE: &str = "run `etcd-ha backup`";

#[test]
fn hosts_of_an_earlier_release_get_their_specs() {
    let have_specs = |site: &Site| site.machines[..3].iter().all(|machine| machine.disk.specs.is_some());
    let case = case_of(Command::Deploy { prune: false }, have_specs, "not all hosts have recorded their deployed");
    play(&case, async |sequence| {
        let mut site = sequence.site.borrow_mut();
        for place in 0..3 {
            site.machines[place].disk.specs = None;
            site.clear_facts(place);
        }
    });
}

#[test]
fn all_hosts_learn_of_a_rotation() {
    let have_record = |site: &Site| site.machines[..3].iter().all(|machine| !machine.disk.pki_record.is_empty());
    let command = Command::Certificates(CertificateAction::Rotate);
    play(&case_of(command, have_record, "not all hosts have recorded the certificates"), async |_| {});
}

#[test]
fn an_old_copy_of_the_folder_gets_the_revocations() {
    let has_revocation = |site: &Site| site.folder == Folder::Revoked;
    let case = case_of(Command::Deploy { prune: false }, has_revocation, "the PKI folder was not brought up to date");
    play(&case, async |sequence| {
        sequence.succeed(&Command::Certificates(CertificateAction::Revoke("app".parse().unwrap()))).await;
        use_files(&mut sequence.site.borrow_mut(), Files::OldCopy);
    });
}

#[test]
fn a_revocation_starts_the_backup_job() {
    let is_in_backup = |site: &Site| !site.side_records.revocations_in_backup.is_empty();
    let revoke = Command::Certificates(CertificateAction::Revoke("app".parse().unwrap()));
    play(&case_of(revoke, is_in_backup, "run `etcd-ha backup`, since the backups may lack"), async |_| {});
}

#[test]
fn a_deploy_that_brings_a_revocation_starts_the_backup_job() {
    let is_in_backup = |site: &Site| !site.side_records.revocations_in_backup.is_empty();
    let case =
        case_of(Command::Deploy { prune: false }, is_in_backup, "run `etcd-ha backup`, since the backups may lack");
    play(&Case { is_left_after_kill: false, ..case }, async |sequence| {
        sequence.site.borrow_mut().folder = Folder::Revoked;
    });
}

#[test]
fn an_upgrade_saves_the_log_before_it_and_takes_a_base_after_it() {
    let upgrade = || Command::Upgrade("3.6.14".to_owned());
    let has_log = |site: &Site| site.side_records.saved_logs.iter().map(|version| version.minor).eq([5]);
    play(&case_of(upgrade(), has_log, "the log from before the upgrade is not saved"), async |_| {});
    let has_base = |site: &Site| site.side_records.bases == [(0, 6)];
    play(&Case { is_left_after_kill: false, ..case_of(upgrade(), has_base, NO_BASE) }, async |_| {});
}

#[test]
fn a_restore_takes_a_base_of_the_new_cluster() {
    let has_base = |site: &Site| site.side_records.bases == [(1, 5)];
    let case = case_of(Command::read("restore -i prod.yaml latest"), has_base, NO_BASE);
    play(&Case { is_left_after_kill: false, ..case }, async |sequence| {
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
    });
}

#[test]
fn the_hosts_learn_of_a_deploy_that_has_changed_none_of_them() {
    let has_record = |site: &Site| !site.side_records.failed_deploys.is_empty();
    let case = case_of(Command::Deploy { prune: false }, has_record, "not all hosts have recorded the failed deploy");
    play(&Case { exit: ExitStatus::Failed, ..case }, async |sequence| {
        let mut site = sequence.site.borrow_mut();
        site.inventory = site.inventory.replace("etcd:\n", &format!("etcd:\n{}", SETTING.0));
        site.reachable[2] = false;
    });
}
