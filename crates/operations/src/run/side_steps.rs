//! Decides what a run does before a pass and after the last one: records, backups, and checks for its summary.
//!
//! These steps change no member, so no playbook and no plan has them. A step that fails does not fail the run.

use super::outcome::Outcome;
use super::site::Site;
use crate::planner::pass::{Pass, Step};
use crate::request::{CertificateAction, Intent, Request};
use crate::tasks::{HostTaskKind, StageConfig};
use common::error::{ExitStatus, line};
use hosts::fleet::PkiRecordScope;
use model::cluster::restore::{Action, Restore};
use model::host::HostFacts;
use model::inventory::{Host, Inventory, SafeguardGoal};
use report::{Event, Reporter};
use semver::Version;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq)]
pub enum SideStep {
    /// Saves the write-ahead log of members with this version, which the next minor version cannot replay.
    SaveLog(Version),
    /// Writes what this machine's copy of the PKI folder lacks.
    UpdatePkiFolder,
    /// Notes on this machine that the cluster has served, so that no later deploy replaces it with an empty one.
    RecordService {
        may_change_pki_folder: bool,
    },
    /// Notes on this machine that the cluster's data is deleted on purpose.
    RecordDestruction,
    /// Has the hosts record the PKI folder's client certificates, in a run that has found nothing else to do and holds no lock.
    RecordClients,
    /// Tells the members whom to ask after a boot. It needs no lock. An empty `only_hosts` stands for all hosts.
    UpdateBootChecks {
        only_hosts: Vec<String>,
    },
    /// Gives members a few seconds for their start. An undo starts all, but waits only for as many as served before.
    AwaitStartingMembers,
    CheckHealth,
    /// Completes the hosts' records of certificates.
    RecordPki(PkiRecordScope),
    /// Records the certificates of a member that is about to leave for good, so that they can be revoked afterwards.
    RecordLeaving(Box<Host>),
    /// Gives the hosts of earlier releases their record of specs. An empty `only_hosts` stands for all hosts.
    StoreFirstSpecs {
        only_hosts: Vec<String>,
        has_deploy_changed_anything: bool,
    },
    /// Finds the members that a restore has opened without a comparison, and whether it has given up its raft index.
    FindUncompared,
    /// Adds the writes up to the stop to the snapshot from before a restore or its undo.
    CompleteSnapshot,
    /// Finds out what is wrong with the cluster of this inventory.
    Diagnose(Arc<Inventory>),
    /// Tells the hosts of a deploy that has ended with this status, so that a rollback on another machine knows of that deploy.
    RecordFailedDeploy(ExitStatus),
    /// Warns of targets with surplus backups, and with `has_changed_job` of those that this machine cannot read.
    CheckBackupTargets {
        has_changed_job: bool,
    },
    /// Gives new hosts the history of the other hosts, or that of the restored backup.
    ShareHistory,
    /// Takes the backup from which later rewinds start.
    TakeBase,
    /// Has the members take a scheduled backup now, so that a restore onto new hosts keeps a revocation.
    StartBackupJob,
    /// Moves the backups on the hosts whose members have left to a member that stays.
    MoveBackups,
}

impl SideStep {
    /// What a failure means for the user. `None` for a step that only adds to the summary, which then lacks that part.
    fn consequence_of_failure(&self) -> Option<&'static str> {
        match self {
            Self::SaveLog(_) => Some("the log from before the upgrade is not saved"),
            Self::UpdatePkiFolder => Some("the PKI folder was not brought up to date"),
            Self::RecordService { .. } => Some("this machine has not noted that the cluster has served"),
            Self::UpdateBootChecks { .. } => Some(
                "not all hosts have the check after a boot, which keeps replaced members from forming a second cluster",
            ),
            Self::RecordDestruction => Some("the next deploy may need `--new-cluster`"),
            Self::RecordPki(_) | Self::RecordClients | Self::RecordLeaving(_) => {
                Some("not all hosts have recorded the certificates")
            }
            Self::StoreFirstSpecs { .. } => Some("not all hosts have recorded their deployed settings"),
            Self::RecordFailedDeploy(_) => Some("not all hosts have recorded the failed deploy"),
            Self::CompleteSnapshot => Some("the snapshot from before may lack the last writes, which the old data has"),
            Self::ShareHistory => Some("not all hosts have the earlier history"),
            Self::TakeBase => Some("run `etcd-ha backup`, since later rewinds have no backup to start from"),
            Self::StartBackupJob => Some("run `etcd-ha backup`, since the backups may lack the revocation"),
            Self::MoveBackups => Some("backups may stay on the host that has left"),
            Self::AwaitStartingMembers
            | Self::CheckHealth
            | Self::FindUncompared
            | Self::Diagnose(_)
            | Self::CheckBackupTargets { .. } => None,
        }
    }
}

/// Takes the steps in their order, and warns of those that fail.
pub(super) async fn take_side_steps(site: &mut impl Site, steps: Vec<SideStep>, reporter: &Reporter) {
    let mut is_health_unknown = false;
    for step in steps {
        // A backup needs members that answer.
        if step == SideStep::TakeBase && is_health_unknown {
            continue;
        }
        let Err(error) = Box::pin(site.take_side_step(&step)).await else { continue };
        is_health_unknown |= step == SideStep::CheckHealth;
        if let Some(consequence) = step.consequence_of_failure() {
            let message = format!("{consequence}: {}", line(&error));
            reporter.emit(Event::Warning { host: Some("controller".to_owned()), message });
        }
    }
}

/// Whether rewinds need a new base backup after this pass. A rewind replays the write-ahead log on top of a backup, which works
/// neither across a restore nor across a change of the minor version.
pub(super) fn outdates_base_backup(pass: &Pass, hosts: &[Arc<HostFacts>]) -> bool {
    restores_data(pass) || find_version_of_other_minor(pass, hosts).is_some()
}

/// Lists the steps before a pass that changes the cluster. `has_base_backup` is false once an earlier pass has outdated that backup.
pub(super) fn list_steps_before(pass: &Pass, hosts: &[Arc<HostFacts>], has_base_backup: bool) -> Vec<SideStep> {
    let mut steps = Vec::new();
    // A saved log is only useful on top of a backup.
    if has_base_backup && let Some(earlier_version) = find_version_of_other_minor(pass, hosts) {
        steps.push(SideStep::SaveLog(earlier_version));
    }
    // The certificates that get another name stay valid, and hosts of earlier releases have not recorded them.
    let changes_safeguards = pass.scope.inventory.hosts.iter().any(|host| host.safeguard_goal != SafeguardGoal::Keep);
    if pass.step == Step::PeerNames || (changes_safeguards && pass.step.applies_specs()) {
        steps.push(SideStep::RecordPki(PkiRecordScope::Clients));
    }
    if let Some(host) = &pass.host_to_revoke {
        steps.push(SideStep::RecordLeaving(host.clone()));
    }
    if pass.step == Step::Certificates {
        steps.push(SideStep::RecordPki(PkiRecordScope::ClientsAndRotation));
    }
    steps
}

/// Finds the version of a member with data that the pass moves to another minor version.
fn find_version_of_other_minor(pass: &Pass, hosts: &[Arc<HostFacts>]) -> Option<Version> {
    let next_version = pass.version()?;
    for facts in hosts.iter().filter(|facts| facts.has_wal()) {
        let started_version = facts.service.started.as_ref().and_then(|started| started.version.clone());
        let Some(version) = started_version.or(facts.active_version()) else { continue };
        if version.minor != next_version.minor {
            return Some(version);
        }
    }
    None
}

fn restores_data(pass: &Pass) -> bool {
    matches!(pass.step, Step::Restore { action: Action::Restore, .. })
}

/// Whether the pass has made the members refuse further certificates. `before` and `after` have the facts of the hosts.
pub(super) fn has_added_revocations(pass: &Pass, before: &[Arc<HostFacts>], after: &[Arc<HostFacts>]) -> bool {
    // A restore takes its revocations from backups, and a new cluster has no backup that could lack one.
    if pass.scope.restore.is_some() || !before.iter().any(|facts| facts.has_wal()) {
        return false;
    }
    let was_revoked = |serial: &String| before.iter().any(|facts| facts.tls.revoked.contains(serial));
    after.iter().flat_map(|facts| &facts.tls.revoked).any(|serial| !was_revoked(serial))
}

/// Whether the backups may lack a revocation. The hosts do not show whether a killed `certs revoke` has started the job.
fn is_backup_of_revocation_due(request: &Request, outcome: &Outcome) -> bool {
    let revokes = matches!(request.intent, Intent::Certificates { action: CertificateAction::Revoke(_), .. });
    !outcome.dry && (outcome.has_added_revocations || (revokes && outcome.run.exit() == ExitStatus::Done))
}

/// Lists the steps after the last pass.
pub(super) fn list_steps_at_end(request: &Request, outcome: &Outcome) -> Vec<SideStep> {
    let exit = outcome.run.exit();
    let mut steps = Vec::from_iter(choose_record_of_service(request, outcome));
    if exit == ExitStatus::Done {
        steps.extend(list_steps_after_success(request, outcome));
    } else {
        steps.extend(list_steps_after_failure(request, outcome, exit));
    }
    // While another host is down, a member leaves all the same.
    let has_ended = exit == ExitStatus::Done || (exit == ExitStatus::Unhealthy && outcome.run.plan.changes_endpoints());
    let has_leaving_member = outcome.passes.iter().any(|planned| planned.pass.scope.leaving.is_some());
    if has_ended && has_leaving_member && !outcome.dry {
        steps.push(SideStep::MoveBackups);
    }
    steps
}

/// Chooses what this machine notes about the cluster. A first deploy may fail after the members have begun to serve.
fn choose_record_of_service(request: &Request, outcome: &Outcome) -> Option<SideStep> {
    if request.dry_run {
        return None;
    }
    if matches!(request.intent, Intent::Destroy { data: true }) && outcome.run.exit() == ExitStatus::Done {
        return Some(SideStep::RecordDestruction);
    }
    let may_change_pki_folder = outcome.passes.iter().any(|planned| planned.pass.playbook.issues_certificates());
    Some(SideStep::RecordService { may_change_pki_folder })
}

fn list_steps_after_success(request: &Request, outcome: &Outcome) -> Vec<SideStep> {
    let mut steps = Vec::new();
    // A preview that has found nothing to do is the whole run, so the folder is updated then, too.
    if !request.dry_run && outcome.passes.iter().any(|planned| compares_ca_with_members(&planned.pass)) {
        steps.push(SideStep::UpdatePkiFolder);
    }
    if request.dry_run || !request.intent.ends_in_service() {
        return steps;
    }
    // That preview holds no lock, which the further steps need.
    if outcome.dry {
        steps.push(SideStep::RecordClients);
        steps.push(SideStep::UpdateBootChecks { only_hosts: request.limit.clone() });
        return steps;
    }
    let has_changed_anything = outcome.run.changes > 0;
    let is_undo = |pass: &Pass| matches!(pass.step, Step::Restore { action: Action::Undo, .. });
    if outcome.passes.iter().any(|planned| is_undo(&planned.pass)) {
        steps.push(SideStep::AwaitStartingMembers);
    }
    steps.push(SideStep::CheckHealth);
    let scope = if outcome.run.founded { PkiRecordScope::ClientsOfNewCluster } else { PkiRecordScope::Clients };
    steps.push(SideStep::RecordPki(scope));
    steps.push(SideStep::UpdateBootChecks { only_hosts: request.limit.clone() });
    if let Intent::Deploy { playbook, .. } = &request.intent {
        if playbook.stages_config() {
            let only_hosts = request.limit.clone();
            steps.push(SideStep::StoreFirstSpecs { only_hosts, has_deploy_changed_anything: has_changed_anything });
        }
        let has_changed_job = request.inventory.backup.has_own_schedule() && has_changed_anything;
        steps.push(SideStep::CheckBackupTargets { has_changed_job });
    }
    if outcome.passes.iter().any(|planned| restores_data(&planned.pass)) {
        steps.push(SideStep::FindUncompared);
    }
    let last_restore = outcome.passes.last().and_then(|planned| planned.pass.scope.restore.as_ref());
    if has_changed_anything && last_restore.is_some_and(Restore::may_drop_writes) {
        steps.push(SideStep::CompleteSnapshot);
    }
    // A member that is rebuilt with its host's files has its history, too.
    let plan = &outcome.run.plan;
    let staging = HostTaskKind::StageConfig(StageConfig {}).name();
    let adds_host = plan.changes_endpoints() && plan.pending.iter().any(|pending| pending.task == staging);
    if adds_host || outcome.passes.iter().any(|planned| restores_data(&planned.pass)) {
        steps.push(SideStep::ShareHistory);
    }
    if outcome.needs_base {
        steps.push(SideStep::TakeBase);
    }
    if is_backup_of_revocation_due(request, outcome) {
        steps.push(SideStep::StartBackupJob);
    }
    steps
}

fn list_steps_after_failure(request: &Request, outcome: &Outcome, exit: ExitStatus) -> Vec<SideStep> {
    let mut steps = Vec::new();
    let explains_own_refusals = matches!(
        request.intent,
        Intent::Certificates { .. }
            | Intent::Destroy { .. }
            | Intent::PutBack(_)
            | Intent::Repair
            | Intent::Restore { .. }
    );
    if exit == ExitStatus::Refused && !explains_own_refusals {
        steps.push(SideStep::Diagnose(request.inventory.clone()));
    }
    if matches!(request.intent, Intent::Deploy { .. }) && !outcome.dry {
        steps.push(SideStep::RecordFailedDeploy(exit));
    }
    // While a host is down, the member list may have changed all the same.
    if exit == ExitStatus::Unhealthy && !outcome.dry && outcome.run.plan.changes_endpoints() {
        steps.push(SideStep::UpdateBootChecks { only_hosts: request.limit.clone() });
    }
    // While a host is down, the other members have the revocation.
    if exit == ExitStatus::Unhealthy && is_backup_of_revocation_due(request, outcome) {
        steps.push(SideStep::StartBackupJob);
    }
    steps
}

/// Whether the pass succeeds only if the PKI folder has the members' CA.
fn compares_ca_with_members(pass: &Pass) -> bool {
    let ignores_folder = pass.scope.inventory.hosts.iter().any(|host| host.kept_certificates.is_some());
    pass.playbook.issues_certificates() && !ignores_folder
}
