//! `schedule_backups`: installs the timer with which the member takes backups and tries its job, or removes it. The backups stay.
//! The job also maintains the database. The task does the same with the unit that notes time marks.

use super::time_marks::MarksChange;
use crate::tasks::scripts::{ScheduleBackupsScript, TryBackupJobScript};
use crate::tasks::{Decision, HostTask, TaskContext};
use backup::member_folders;
use bytes::Bytes;
use common::error::{ExitStatus, line};
use common::script::ScriptSection;
use hosts::fleet::users::{create_job_user, require_passwords_to_reach_all};
use hosts::fleet::{TaskError, check_backup_identity};
use hosts::host::Script;
use model::cluster::{Change, HostNode, Needs, Reason};
use model::desired::next_record::{Occasion, next_record};
use model::desired::{BackupJob, JobFiles};
use model::host::{BackupTimer, FailureKind, JobFailure, SpecRecord, SpecState, Undo, run_own};
use model::inventory::MemberSpec;
use model::users::{JobLogins, gives_job_its_password};
use serde::Deserialize;
use std::time::Duration;
use zeroize::Zeroizing;

/// The time limit of a trial, which includes a snapshot.
const LIMIT: Duration = Duration::from_secs(15 * 60);

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleBackups {
    /// Remove the timer: from the host that leaves the cluster or, if none does, from all.
    #[serde(default)]
    pub remove: bool,
    /// Only warn if the job cannot be installed or does not work. A repair must not depend on the backup targets.
    #[serde(default)]
    pub optional: bool,
    /// The command sets it.
    #[serde(skip)]
    pub occasion: Occasion,
}

impl ScheduleBackups {
    /// The job to install. `None` if the members get none, if it is to be removed, or if its credentials cannot be read.
    fn job<'a>(&self, node: &HostNode<'a>) -> Result<Option<&'a BackupJob>, Reason> {
        if self.remove { Ok(None) } else { node.cluster.local.backup_job.clone().required() }
    }

    fn files(&self, node: &HostNode<'_>) -> JobFiles {
        let job = self.job(node).ok().flatten();
        job.map(|job| job.files(node.cluster.inventory, node.host)).unwrap_or_default()
    }

    /// The host's timer, if it runs with the desired files.
    fn installed<'a>(&self, node: &HostNode<'a>) -> Option<&'a BackupTimer> {
        let files = self.files(node);
        node.facts.backups.timer.as_ref().filter(|timer| !files.is_empty() && timer.digest == BackupJob::digest(&files))
    }

    /// The change to the job's files.
    fn file_change(&self, node: &HostNode<'_>) -> Decision {
        let stays = node.cluster.leaving().is_some_and(|leaving| leaving.name != node.host.name);
        let inventory = node.cluster.inventory;
        let schedule = inventory.backup.schedule.as_ref().filter(|_| !self.remove);
        let is_wanted = inventory.has_job_on_members() && !self.remove;
        let restores = node.cluster.pass.restore.is_some();
        let timer = node.facts.backups.timer.as_ref();
        // The user may have stopped it for the restore.
        if restores && timer.is_some_and(|timer| timer.paused && timer.untried.is_none()) {
            return Decision::Nothing;
        }
        if schedule.is_none() && timer.is_some() && (stays || restores) {
            return Decision::Nothing;
        }
        if schedule.is_some() && self.optional && is_default_job_undeployed(node, &self.occasion) {
            return Decision::Nothing;
        }
        if self.installed(node).is_some() || self.lacks_credentials(node) {
            return Decision::Nothing;
        }
        let text = match (schedule, timer) {
            (Some(schedule), _) => format!("install the backup timer ({schedule})"),
            (None, Some(timer)) if !timer.maintains_only => "remove the backup timer and its credentials".to_owned(),
            (None, _) if is_wanted => "install the service that keeps the database below its quota".to_owned(),
            (None, Some(_)) => "remove the service that keeps the database below its quota".to_owned(),
            (None, None) => return Decision::Nothing,
        };
        Decision::one(Change::Harmless, text)
    }

    /// The same, or another trial.
    fn job_change(&self, node: &HostNode<'_>) -> Decision {
        let fails = |timer: &BackupTimer| timer.untried.is_some() || timer.failed.is_some() || is_denied(node);
        if is_denied(node) && self.may_create_user(node) {
            return Decision::one(
                Change::Harmless,
                "add a user with all rights for the backup job, and try the job again",
            );
        }
        // A finished restore has nothing left to do, and the default job tries again in its next round.
        let is_tried_again = node.cluster.pass.restore.is_none() && !is_default_job(node);
        if self.installed(node).is_some_and(fails) && is_tried_again {
            return Decision::one(Change::Harmless, "try the backup job again");
        }
        self.file_change(node)
    }

    /// Whether the job gets a user of its own if etcd's authentication keeps it out. A rollback changes no user.
    fn may_create_user(&self, node: &HostNode<'_>) -> bool {
        self.occasion != Occasion::Rollback && !gives_job_its_password(node.cluster.inventory)
    }

    /// Tries the job, and returns why it fails. A job that etcd's authentication keeps out, now or once it is on, first gets a user.
    async fn try_with_user(
        &self,
        node: &HostNode<'_>,
        context: &TaskContext<'_>,
    ) -> Result<Option<JobFailure>, TaskError> {
        let failure = trial(node, context).await?;
        let is_kept_out = failure.as_ref().is_some_and(|failure| failure.kind() == FailureKind::Denied);
        let needs_user = is_kept_out || lacks_user_that_other_jobs_have(node);
        if !needs_user || !self.may_create_user(node) {
            return Ok(failure);
        }
        require_passwords_to_reach_all(context.fleet).await?;
        context.progress("adding a user for the backup job");
        create_job_user(context.fleet, node.host, node.host).await?;
        trial(node, context).await
    }

    /// Whether the run goes on with a warning if the job cannot be installed or does not work.
    fn may_fail(&self, node: &HostNode<'_>) -> bool {
        self.optional || (is_default_job(node) && !self.remove)
    }

    fn marks_change(&self, node: &HostNode<'_>) -> Option<MarksChange> {
        MarksChange::of(node, self.remove, self.optional && self.occasion != Occasion::Rollback)
    }

    /// The record of a deploy that only replaces the job, as with new credentials. A rollback must not undo the deploy before it.
    #[must_use]
    pub fn record(&self, node: &HostNode<'_>) -> Option<SpecRecord> {
        let (Occasion::Deploy(deploy), Some(state)) = (&self.occasion, node.facts.spec_state()) else { return None };
        let (timer, inventory, deployed) =
            (node.facts.backups.timer.as_ref()?, node.cluster.inventory, &state.deployed);
        let is_stopped = timer.digest.is_empty();
        if state.deploy == *deploy
            || is_job_left_over(node, state, timer)
            || is_stopped
            || deployed.spec != MemberSpec::of(inventory, node.host)
        {
            return None;
        }
        Some(next_record(&self.occasion, inventory, node.host, node.facts, &deployed.generation))
    }

    fn with_marks(&self, node: &HostNode<'_>, job: Decision) -> Decision {
        let mut parts = if let Decision::Do(_, parts) = job { parts } else { Vec::new() };
        parts.extend(self.marks_change(node).map(MarksChange::summary));
        Decision::all(Change::Harmless, parts)
    }

    fn lacks_credentials(&self, node: &HostNode<'_>) -> bool {
        !self.remove && node.cluster.inventory.has_job_on_members() && matches!(self.job(node), Ok(None))
    }

    async fn install(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let (files, layout) = (self.files(node), node.layout());
        let list: String = files.iter().map(|(name, text)| format!("{}:{name} ", text.len())).collect();
        let input = Zeroizing::new(files.values().map(|text| text.as_bytes()).collect::<Vec<_>>().concat());
        let store = self.record(node).map(|record| record.script(&layout)).unwrap_or_default();
        let note_folders = member_folders::note_script(&node.cluster.inventory.cluster, node.host);
        let script = ScheduleBackupsScript {
            job: &layout.backup_folder(),
            name: &layout.backup_unit(),
            maintenance: &layout.maintenance_unit(),
            files: &list,
        };
        let text = script.preceded_by(ScriptSection::from_code(note_folders + &store));
        let script = Script::new("set up the backup timer", &text);
        context.run(if files.is_empty() { script } else { script.with_bytes(Bytes::from_owner(input)) }).await
    }
}

/// Whether the host's last deploy, which `state` records, ended before it installed the backup job that is wanted now.
fn is_job_left_over(node: &HostNode<'_>, state: &SpecState, timer: &BackupTimer) -> bool {
    let Undo::To { previous, job: job_before_deploy, .. } = &state.undo else { return false };
    if job_before_deploy.as_ref() != Some(&timer.digest) {
        return false;
    }
    // The job may differ only in its credentials. No spec has those, but the digest of the planned job covers them.
    let was_job_planned = state.planned_job.is_some() && state.planned_job == node.digest_of_planned_job();
    was_job_planned || do_jobs_differ(node, &previous.spec, &state.deployed.spec)
}

/// Whether the two specs give the host different backup jobs, apart from the credentials.
fn do_jobs_differ(node: &HostNode<'_>, first: &MemberSpec, second: &MemberSpec) -> bool {
    let files_of = |spec: &MemberSpec| BackupJob::default().files(node.cluster.inventory, &spec.applied_to(node.host));
    first.shared.backup != second.shared.backup || files_of(first) != files_of(second)
}

/// Whether the members get a job that the user has not asked for: the hourly backups, or only the maintenance.
fn is_default_job(node: &HostNode<'_>) -> bool {
    let inventory = node.cluster.inventory;
    inventory.has_job_on_members() && !inventory.backup.has_own_schedule()
}

/// Whether the inventory has the default job, and a member was deployed with another one or with none. Only a deploy changes that.
fn is_default_job_undeployed(node: &HostNode<'_>, occasion: &Occasion) -> bool {
    if !is_default_job(node) || *occasion == Occasion::Rollback {
        return false;
    }
    let has_default_job =
        |state: &SpecState| state.deployed.spec.shared.backup.job.as_ref().is_some_and(|job| job.is_default);
    let members: Vec<_> = node.cluster.observed().map(|(_, facts)| facts).filter(|facts| facts.has_wal()).collect();
    let specs: Vec<&SpecState> = members.iter().filter_map(|facts| facts.spec_state()).collect();
    if specs.is_empty() {
        return !members.is_empty();
    }
    // A rebuilt host may have no spec, which says nothing about the cluster's job.
    let has_adopted_member = members.iter().any(|facts| facts.supervisor().forbids_changes_to_files());
    has_adopted_member || !specs.into_iter().all(has_default_job)
}

/// Whether the host's job has no user, although other members' jobs have their own. `connect` adds those before authentication is on.
fn lacks_user_that_other_jobs_have(node: &HostNode<'_>) -> bool {
    let has_user = node.facts.backups.timer.as_ref().is_some_and(|timer| timer.user.is_some());
    !has_user && JobLogins::as_installed(node.cluster).users_by_host.values().any(Option::is_some)
}

/// Whether the probe found that etcd's authentication keeps the job out.
fn is_denied(node: &HostNode<'_>) -> bool {
    node.probe == Some(0)
}

/// Whether the job has noted that etcd's authentication keeps it out.
fn has_noted_denial(timer: &BackupTimer) -> bool {
    timer.failure().is_some_and(|failure| failure.kind() == FailureKind::Denied)
}

/// Tries the job, and returns why it fails. The default job only checks what it needs, and takes no snapshot.
async fn trial(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<Option<JobFailure>, TaskError> {
    context.progress("trying the backup job");
    let job = node.layout().backup_folder();
    let run = run_own(&job, "run.sh", if is_default_job(node) { "check" } else { "trial" });
    let script = TryBackupJobScript { job: &job, run: &run, limit: &LIMIT.as_secs() };
    let text = build_note_of_cluster_id(node) + &script.text();
    let answer = context.output(Script::new("try the backup job", &text).extend_limit(LIMIT)).await?;
    let mut lines = answer.lines();
    let Some(message) = lines.next() else { return Ok(None) };
    Ok(Some(JobFailure::new(message.chars().take(300).collect(), lines.next())))
}

/// Returns the shell code that tells a pod's backup job the ID of its cluster. Empty for a unit, whose files have the ID.
fn build_note_of_cluster_id(node: &HostNode<'_>) -> String {
    if !node.host.supervisor().gets_files_from_kubeadm() {
        return String::new();
    }
    let Some(adopted) = node.host.adopted else { return String::new() };
    let cluster_id = model::cluster::pods::find_expected_cluster_id(adopted, node.facts);
    format!("{}note_cluster_id {cluster_id}\n", model::host::build_pod_program_functions(&node.layout()))
}

impl HostTask for ScheduleBackups {
    fn needs(&self) -> Needs {
        Needs { backup_job: !self.remove, backup_job_is_optional: self.optional, ..Needs::default() }
    }

    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let timer = self.installed(node)?;
        // The default job gets a round trip only for a reason. A restore may have taken the job's user away.
        if is_default_job(node) && node.cluster.pass.restore.is_none() && !has_noted_denial(timer) {
            return None;
        }
        Some(run_own(&node.layout().backup_folder(), "run.sh", "denied"))
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        self.job(node)?;
        Ok(self.with_marks(node, self.job_change(node)))
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(if self.may_fail(node) { Decision::Nothing } else { self.with_marks(node, self.file_change(node)) })
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        let warning = if self.lacks_credentials(node) {
            "its backup job is not set up, since the credentials cannot be read; `etcd-ha deploy` says why"
        } else if is_denied(node) {
            "etcd's authentication keeps its backup job out"
        } else {
            let expiring = self.job(node).ok().flatten().filter(|_| self.installed(node).is_none());
            let warning = |target| {
                format!(
                    "its credentials for `{target}` have a session token, so its backups stop when that expires; give \
                     `member_credentials` permanent keys, or `instance_role: true`"
                )
            };
            return expiring.iter().flat_map(|job| &job.expiring).map(warning).collect();
        };
        vec![warning.to_owned()]
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let installed = self.installed(node);
        let mut marks_change = self.marks_change(node);
        if !self.optional
            && let Some(change) = marks_change.take()
        {
            // The user has asked for the time marks, so their failure counts even beside the default job.
            change.apply(node, context).await?;
        }
        let work = async {
            if let Some(change) = marks_change {
                change.apply(node, context).await?;
            }
            if matches!(self.job_change(node), Decision::Nothing) {
                return Ok(None);
            }
            if installed.is_none() {
                if !self.may_fail(node) && !self.files(node).is_empty() {
                    check_backup_identity(&context.fleet.inventory.backup).await?;
                }
                self.install(node, context).await?;
            }
            if self.files(node).is_empty() { Ok(None) } else { self.try_with_user(node, context).await }
        };
        let (why, remedy) = match work.await {
            Ok(None) => return Ok(()),
            Ok(Some(failure)) => (failure.to_string(), BackupTimer::remedy(&failure)),
            Err(error) if self.may_fail(node) && !error.is_of_lock() => {
                (line(&error), "check `backup` in the inventory")
            }
            Err(error) => return Err(error),
        };
        let problem = format!("its backup job does not work: {why}");
        let hint = format!("{remedy}; {}", BackupTimer::describe_next_attempt(is_default_job(node)));
        // A target that is down today does not hold up other changes.
        let has_worked = installed.is_some_and(|timer| timer.untried.is_none()) && !is_denied(node);
        if self.may_fail(node) || has_worked {
            context.fleet.warn(context.host, format!("{problem}; {hint}"));
            return Ok(());
        }
        Err(TaskError::problem(ExitStatus::Failed, problem, hint))
    }
}
