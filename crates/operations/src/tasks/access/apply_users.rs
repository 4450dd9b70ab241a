//! `apply_users`: brings etcd's users, their rights and authentication to what the inventory says.

use crate::tasks::{ControllerTask, Decision, Summary};
use common::error::ExitStatus;
use diagnosis::refusal::{AuthEdit, ConnectionObstacle};
use etcd::users::{AuthRequest, PasswordCheck, ROOT, UserTable};
use hosts::fleet::users::{apply_user_plan, find_serving_host, survey_users};
use hosts::fleet::{Fleet, TaskError};
use model::cluster::{Change, Cluster};
use model::users::{
    UserPlan, UserSurvey, list_dropped_clients, list_recorded_entries, plan_declared_users, plan_users,
};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApplyUsers {
    /// `None` as long as no member serves.
    pub survey: Option<UserSurvey>,
    /// The hosts whose backup jobs may be changed; empty means all.
    pub limit: Vec<String>,
    pub may_enable_auth: bool,
    pub may_disable_auth: bool,
    /// Whether the hosts get their marks before this task, and close the clients' connections after it.
    pub closes_connections: bool,
}

impl ApplyUsers {
    /// The task with the users as they are now. The preview of a new cluster has no member to ask, and keeps the planner's empty list.
    pub(crate) async fn informed(&self, fleet: &Fleet) -> Result<Self, TaskError> {
        let survey = survey_users(fleet).await?.or_else(|| self.survey.clone());
        Ok(Self { survey, ..self.clone() })
    }

    /// Plans the changes.
    ///
    /// # Errors
    /// The plan cannot work, or switches authentication without the user's consent.
    pub fn plan(&self, cluster: &Cluster<'_>, survey: &UserSurvey) -> Result<UserPlan, TaskError> {
        require_rights_to_hold(cluster, Some(&survey.table))?;
        require_settable_passwords(survey)?;
        let plan = plan_users(cluster, survey, &self.limit);
        if plan.has_request(AuthRequest::DisableAuth) && !self.may_disable_auth {
            return Err(TaskError::refused(ConnectionObstacle::AuthWouldEnd));
        }
        if plan.has_request(AuthRequest::EnableAuth) {
            if !self.may_enable_auth {
                return Err(TaskError::refused(ConnectionObstacle::ClientsUnchecked));
            }
            require_own_login(cluster, survey, &plan)?;
        }
        Ok(plan)
    }
}

/// Refuses an inventory that promises less access than clients would have: it has lost an entry of `clients`, or nothing enforces
/// its entries. `table` is `None` if etcd's users cannot be read.
pub(crate) fn require_rights_to_hold(cluster: &Cluster<'_>, table: Option<&UserTable>) -> Result<(), TaskError> {
    let inventory = cluster.inventory;
    let is_auth_on = table.is_some_and(|table| table.is_auth_enabled);
    let needs_auth_key = !is_auth_on && inventory.users.auth_enabled.is_none();
    let clients = list_dropped_clients(inventory, table, &list_recorded_entries(cluster));
    if !clients.is_empty() {
        let further_edit = if needs_auth_key { Some(AuthEdit::of(inventory)) } else { None };
        return Err(TaskError::refused(ConnectionObstacle::ClientsDropped { clients, further_edit }));
    }
    if needs_auth_key && !inventory.users.clients.is_empty() {
        return Err(TaskError::refused(ConnectionObstacle::RightsUnenforced { edit: AuthEdit::of(inventory) }));
    }
    Ok(())
}

/// Refuses a declared password for a user who can never have one. Only deleting the user helps, and that interrupts its client.
fn require_settable_passwords(survey: &UserSurvey) -> Result<(), TaskError> {
    for (user, check) in &survey.password_checks {
        if *check == PasswordCheck::UserTakesNone {
            return Err(TaskError::refused(ConnectionObstacle::UserTakesNoPassword { name: user.clone() }));
        }
    }
    Ok(())
}

/// Refuses to turn authentication on if etcd-ha could not log in afterwards.
fn require_own_login(cluster: &Cluster<'_>, survey: &UserSurvey, plan: &UserPlan) -> Result<(), TaskError> {
    let has_password = cluster.inventory.auth.is_some();
    let can_issue_admin_certificate = !cluster.local.lacks_ca_key;
    let has_admin_certificate = survey.common_names.get("admin").is_some_and(|user| plan.table.has_role(user, ROOT));
    if has_password || can_issue_admin_certificate || has_admin_certificate {
        return Ok(());
    }
    Err(TaskError::refused(ConnectionObstacle::AuthLocksOut))
}

/// Unwraps the survey of etcd's users. It is missing if no member was serving.
async fn require_survey(fleet: &Fleet, survey: Option<UserSurvey>) -> Result<UserSurvey, TaskError> {
    if let Some(survey) = survey {
        return Ok(survey);
    }
    // If still no member serves, this fails with the exact reason.
    find_serving_host(fleet).await?;
    Err(TaskError::problem(ExitStatus::Unhealthy, "etcd's users could not be read", "run the same command again"))
}

/// Reads the users over a new connection, and fails unless they are as declared. That also proves that etcd-ha can still log in.
async fn verify_users(fleet: &Fleet) -> Result<(), TaskError> {
    let survey = require_survey(fleet, survey_users(fleet).await?).await?;
    require_settable_passwords(&survey)?;
    let remaining_changes = plan_declared_users(&fleet.inventory, &survey, &BTreeSet::new()).lines;
    if remaining_changes.is_empty() {
        return Ok(());
    }
    let problem = format!("these changes did not take effect: {}", remaining_changes.join("; "));
    Err(TaskError::problem(ExitStatus::Failed, problem, "check whether something else changes etcd's users"))
}

impl ControllerTask for ApplyUsers {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let Some(survey) = &self.survey else {
            return Ok(Decision::one(Change::Users, "compare and apply the users, once the members answer"));
        };
        let plan = self.plan(cluster, survey)?;
        if plan.needs_connections_closed() && !self.closes_connections {
            return Err(TaskError::refused(ConnectionObstacle::UsersChangedDuringRun));
        }
        Ok(Decision::all(Change::Users, plan.lines.into_iter().map(Summary::new).collect()))
    }

    /// `apply` has read the users again.
    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let survey = require_survey(fleet, self.survey.clone()).await?;
        let plan = self.plan(cluster, &survey)?;
        for (host, _) in cluster.observed() {
            fleet.recorder.record_start(host, &fleet.connection(host).await?).await?;
        }
        apply_user_plan(fleet, &plan, fleet.controller.client_passwords().await?.clone()).await?;
        verify_users(fleet).await
    }
}
