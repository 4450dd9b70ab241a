//! A run and the hosts' history: the check for an old inventory, the record of the end, and the history for new hosts.

use super::Remote;
use crate::planner::evidence::Evidence;
use crate::planner::pass::Pass;
use crate::request::{Intent, Request};
use crate::run::history::{describe_failure, describe_run};
use crate::run::outcome::Outcome;
use backup::Catalog;
use backup::restore::{RestoreSource, read_history_of_backups};
use common::error::{ExitStatus, Explain as _, line};
use etcd::snapshot::Manifest;
use etcd::users::PasswordCheck;
use hosts::fleet::{
    DeployExtent, Fleet, LogsByHost, Note, TaskError, complete_logs, find_removed_users, read_logs_of_observed_hosts,
    refuse_old_copy, unite_copies,
};
use model::history::secrets::hide_in_message;
use model::users::RemovedUsers;
use std::sync::Arc;

/// Does nothing unless the request deploys the inventory's values. `passes` are its first ones.
pub(super) async fn refuse_old_inventory(
    fleet: &Fleet,
    request: &Request,
    passes: &[Pass],
    evidence: &Evidence,
) -> Result<(), TaskError> {
    let (prunes, downgrades) = match &request.intent {
        _ if fleet.options.may_revert => return Ok(()),
        Intent::Deploy { upgrade, prune, .. } => (*prune, upgrade.downgrade),
        Intent::Playbook(_) if passes.iter().any(Pass::is_part_of_deploy) => (false, false),
        _ => return Ok(()),
    };
    let mut users = Vec::new();
    if let Some(Some(survey)) = &evidence.cluster.users {
        let wrong_passwords = survey.password_checks.iter().filter(|(_, check)| **check == PasswordCheck::Wrong);
        users.extend(wrong_passwords.map(|(user, _)| user.clone()));
    }
    refuse_old_copy(
        fleet,
        DeployExtent { limit: &request.limit, prunes, downgrades, users_with_other_password: &users },
    )
    .await
}

/// `fleets` begins with that of the user's inventory.
pub(super) async fn record_end(fleets: &[Arc<Fleet>], outcome: &Outcome) {
    let Some(users_fleet) = fleets.first() else { return };
    if outcome.dry {
        return;
    }
    let exit = outcome.run.exit();
    let mut changes = describe_run(outcome);
    for failure in &outcome.run.failures {
        let message = hide_in_message(&describe_failure(failure), &users_fleet.inventory);
        changes.failures.entry(failure.host.clone()).or_insert(message);
    }
    let changes_members = changes.changes_members() && outcome.run.touched;
    users_fleet.recorder.set_changes(changes);
    if changes_members {
        users_fleet.recorder.record_on_unchanged_hosts(exit).await;
    }
    let failure_on = |host: &str| -> Option<(ExitStatus, String)> {
        let failure = outcome.run.failures.iter().find(|failure| failure.host == host)?;
        Some((failure.exit(), describe_failure(failure)))
    };
    for fleet in fleets {
        fleet.recorder.record_end(exit, failure_on).await;
    }
}

impl Remote<'_> {
    /// Gives each host the records that only other hosts have, or that only backups have after a restore onto new hosts.
    pub(super) async fn share_history(&self) -> Result<(), TaskError> {
        let fleets = self.fleets();
        let Some(fleet) = fleets.first() else { return Ok(()) };
        let logs = read_logs_of_observed_hosts(fleet).await;
        let mut history: Vec<Note> = logs.values().flatten().cloned().collect();
        history.extend(self.read_history_that_hosts_lack(fleet, &logs).await?);
        complete_logs(fleet, &logs, &unite_copies(history)).await
    }

    /// Reads which users were deleted, from the hosts and the backups. A part of the history that cannot be read is a warning.
    pub(super) async fn read_removed_users(&self) -> RemovedUsers {
        let fleet = &*self.fleet;
        let logs = read_logs_of_observed_hosts(fleet).await;
        let mut history: Vec<Note> = logs.values().flatten().cloned().collect();
        match self.read_history_that_hosts_lack(fleet, &logs).await {
            Ok(notes) => history.extend(notes),
            Err(error) => {
                let problem = "deleted users may come back, since the history in the backups cannot be read";
                fleet.warn("controller", format!("{problem}: {}", line(&error)));
            }
        }
        find_removed_users(&history)
    }

    /// Reads the history in the backups, if the hosts with these `logs` are newer than the backup to restore.
    async fn read_history_that_hosts_lack(&self, fleet: &Fleet, logs: &LogsByHost) -> Result<Vec<Note>, TaskError> {
        let Some(manifest) = self.find_backup_with_lost_history(logs) else { return Ok(Vec::new()) };
        let workspace = self.workspace(self.tell)?;
        read_history_of_backups(fleet, &Catalog::new(fleet, &workspace), manifest).await
    }

    /// The manifest of the restored backup, if it is of this cluster and may have records that the hosts lack.
    fn find_backup_with_lost_history(&self, logs: &LogsByHost) -> Option<&Manifest> {
        let Some(RestoreSource::OnController(backup)) = &self.opened else { return None };
        let manifest = backup.manifest.as_ref()?;
        let has_older_record =
            |host: &String| logs.get(host).is_some_and(|log| log.iter().any(|note| note.time < manifest.taken));
        let leaves_hosts_out = self
            .fleets()
            .iter()
            .any(|fleet| fleet.scope.restore.as_ref().is_some_and(|restore| !restore.left_out.is_empty()));
        let are_hosts_those_of_backup =
            has_older_record(&manifest.member) && logs.keys().all(has_older_record) && !leaves_hosts_out;
        if are_hosts_those_of_backup || manifest.cluster != self.fleet.inventory.cluster {
            return None;
        }
        Some(manifest)
    }
}
