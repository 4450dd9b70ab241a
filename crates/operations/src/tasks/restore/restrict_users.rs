//! `restrict_users`: behind the fence, takes from the backup's users the access that the inventory lacks.

use super::restoring::request;
use crate::tasks::{ControllerTask, Decision};
use common::words::quoted;
use diagnosis::refusal::RestoreObstacle;
use hosts::fleet::users::{Passwords, apply_user_plan_with, check_passwords, read_user_table};
use hosts::fleet::{Fleet, TaskError};
use model::cluster::{Change, Cluster};
use model::host::Stage;
use model::users::{UserSurvey, list_users_left_as_in_backup, plan_restored_users};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestrictUsers {
    /// Whether to read the declared passwords, and change nothing. Their commands may take long, or ask the user.
    #[serde(default)]
    pub only_read_passwords: bool,
}

impl ControllerTask for RestrictUsers {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if !request(cluster)?.restricts_users() || cluster.restore_reached(Stage::Verified) {
            return Ok(Decision::Nothing);
        }
        if self.only_read_passwords {
            return Ok(Decision::Probe);
        }
        let mut summary =
            "remove the users and rights that the inventory does not allow, and set its passwords".to_owned();
        let goal = &request(cluster)?.record.users;
        if !goal.removed.is_empty() {
            let names: Vec<String> = goal.removed.iter().map(|user| quoted(user)).collect();
            summary += &format!("; these users stay deleted: {}", names.join(", "));
        }
        if goal.need_auth {
            summary += "; authentication is on afterwards";
        }
        Ok(Decision::one(Change::Harmless, summary))
    }

    /// The hosts do not show etcd's users, and `apply` fails if a request does.
    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let passwords = fleet.controller.readable_passwords().await;
        if self.only_read_passwords {
            return Ok(());
        }
        let survey = survey_restored_users(fleet, passwords).await?;
        let goal = &request(cluster)?.record.users;
        let with_password = passwords.keys().filter(|user| !goal.outdated_passwords.contains(*user)).cloned().collect();
        let plan = plan_restored_users(&fleet.inventory, &survey, goal, &with_password);
        if !plan.actions.is_empty() {
            apply_user_plan_with(fleet, &plan, passwords).await?;
        }
        for change in &plan.lines {
            fleet.progress("controller", "restrict_users", change);
        }
        let other_users = list_users_left_as_in_backup(&fleet.inventory, &plan.table, &with_password);
        if plan.table.is_auth_enabled && !other_users.is_empty() {
            let names: Vec<String> = other_users.iter().map(|user| quoted(user)).collect();
            fleet.warn("controller", format!("these users have their passwords from the backup: {}", names.join(", ")));
        }
        Ok(())
    }
}

/// Reads the users of the restored members, and tries the `passwords`.
async fn survey_restored_users(fleet: &Fleet, passwords: &Passwords) -> Result<UserSurvey, TaskError> {
    if fleet.health_cache.get().await?.denial().is_some() {
        return Err(TaskError::refused(RestoreObstacle::NoLoginToBackup));
    }
    let table = match read_user_table(fleet).await {
        Err(TaskError::Member { source, .. }) if source.is_denied() => {
            return Err(TaskError::refused(RestoreObstacle::NoLoginToBackup));
        }
        table => table?,
    };
    let mut survey = UserSurvey { table, ..UserSurvey::default() };
    if survey.table.is_auth_enabled {
        survey.password_checks = check_passwords(fleet, &survey.table, passwords).await?;
    }
    Ok(survey)
}
