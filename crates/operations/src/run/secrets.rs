//! Refuses a run that lacks secrets before it begins.

use crate::request::{Data, Intent, Request};
use crate::tasks::HostTaskKind;
use backup::LATEST;
use common::error::{ExitStatus, line};
use hosts::fleet::{Fleet, NeededSecrets, TaskError, join_missing_secrets};

/// Fails with all secrets that the request needs and this machine lacks.
///
/// # Errors
/// A secret cannot be read.
pub async fn require_secrets(request: &Request, fleet: &Fleet) -> Result<(), TaskError> {
    if let Intent::Restore { data, .. } = &request.intent {
        return require_secrets_of_restore(request, data, fleet).await;
    }
    let Some(needed) = list_needed_secrets(&request.intent) else {
        if let Err(password_error) = fleet.controller.login().await {
            fleet.warn("controller", format!("{}; the members cannot be asked", line(&password_error)));
        }
        return Ok(());
    };
    let missing = fleet.list_missing_secrets(needed).await?;
    join_missing_secrets(missing).map_or(Ok(()), Err)
}

/// Fails if several secrets are missing. Only the backup shows for certain whether a restore needs a secret, so a single one is
/// left to the run, which names it.
async fn require_secrets_of_restore(request: &Request, data: &Data, fleet: &Fleet) -> Result<(), TaskError> {
    let mut needed = NeededSecrets::ONLY_PASSWORD;
    match data {
        Data::Backup { name: Some(name), .. } => {
            let is_latest = name == LATEST;
            needed.backup_key =
                name.ends_with(".age") || (is_latest && !request.inventory.backup.recipients.is_empty());
            // A URL needs only the credentials of its own target.
            let is_at_each_target =
                request.inventory.backup.targets.iter().all(|target| name.starts_with(&target.place.to_string()));
            needed.target_credentials = is_latest || is_at_each_target;
        }
        Data::Survivor { .. } => {}
        Data::Backup { name: None, .. } | Data::Before { .. } | Data::Current => return Ok(()),
    }
    let missing = fleet.list_missing_secrets(needed).await?;
    if missing.len() <= 1 {
        return Ok(());
    }
    // The planner refuses a restore without the password, and scripts may rely on that exit status.
    let is_password_unreadable = fleet.controller.login().await.is_err();
    match join_missing_secrets(missing) {
        Some(TaskError::Problems { problems, hint, .. }) if is_password_unreadable => {
            Err(TaskError::Problems { problems, hint, exit: ExitStatus::Refused })
        }
        error => error.map_or(Ok(()), Err),
    }
}

/// `None` if the intent can do its main work without any secret, even without `auth.password`.
fn list_needed_secrets(intent: &Intent) -> Option<NeededSecrets> {
    let mut needed = NeededSecrets::ONLY_PASSWORD;
    match intent {
        Intent::Stop | Intent::Destroy { .. } | Intent::Remove { forget: true, .. } => return None,
        Intent::Playbook(playbook) if !playbook.has_rolling_play() => return None,
        Intent::Deploy { playbook, .. } => {
            needed.client_passwords = true;
            needed.member_credentials = playbook
                .has_task(|task| matches!(task, HostTaskKind::CheckBackupJob(_) | HostTaskKind::ScheduleBackups(_)));
        }
        Intent::Certificates { .. } => needed.ca_key = true,
        _ => {}
    }
    Some(needed)
}
