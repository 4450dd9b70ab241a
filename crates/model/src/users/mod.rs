//! Decides how etcd's users and roles have to change. `deploy` and `connect` make their plans of the same parts.

pub mod access;
mod closing;
mod declared;
mod dropped;
mod findings;
pub mod gateway;
mod job;
mod mixed_versions;
mod plan;
mod removed;
mod restored;
#[cfg(test)]
mod tests;

pub use closing::{ClosingPlan, find_sign_of_outdated_rights};
pub use declared::{plan_declared_users, plan_users};
pub use dropped::{DroppedClient, list_dropped_clients, list_recorded_entries, may_have_declared_users};
pub use findings::{list_clients_without_user, list_undeclared_access, list_unfit_certificates};
pub use job::{
    JOB_USER_START, JobLogins, find_host_of_job_user, gives_job_its_password, name_job_user, plan_job_users,
};
pub use mixed_versions::{PlannedVersions, list_members_missing_passwords};
pub use plan::{UserAction, UserPlan, can_log_in, plan_administrators};
pub use removed::{BackupUsers, RemovedUsers, list_users_to_remove_again};
pub use restored::{list_users_left_as_in_backup, plan_restored_users};

use etcd::users::{PasswordCheck, UserTable};
use std::collections::BTreeMap;

/// What was found out about etcd's users. It has no secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserSurvey {
    pub table: UserTable,
    /// etcd's answer to each declared password, by user. Empty while authentication is off.
    pub password_checks: BTreeMap<String, PasswordCheck>,
    /// The common names of the PKI folder's client certificates, by client. Only read if a declared user is
    /// missing, or authentication is about to be turned on.
    pub common_names: BTreeMap<String, String>,
    /// The common name of the certificate in `backup.client`.
    pub job_common_name: Option<String>,
}
