//! Finds out what a plan for etcd's users depends on.

use super::{Passwords, find_serving_host};
use crate::fleet::{Fleet, TaskError};
use common::error::line;
use etcd::users::{PasswordCheck, UserTable};
use futures::future::try_join_all;
use model::inventory::{Host, Inventory};
use model::users::UserSurvey;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use time::OffsetDateTime;

/// How many logins are tried at once. Each one keeps a core of the member busy with bcrypt.
const PARALLEL_LOGINS: usize = 4;

/// Reads etcd's users and roles from a member that serves.
///
/// # Errors
/// No member tells them.
pub async fn read_user_table(fleet: &Fleet) -> Result<UserTable, TaskError> {
    let host = find_serving_host(fleet).await?;
    let table = fleet.member(host).await?.read_user_table().await;
    table.map_err(|source| TaskError::Member { member: host.name.clone(), source })
}

/// Reads etcd's users, and tries the declared passwords. `None` if no member serves.
///
/// # Errors
/// A password cannot be read, even if no member serves. Or a call to a member that serves has failed.
pub async fn survey_users(fleet: &Fleet) -> Result<Option<UserSurvey>, TaskError> {
    // Read the passwords now, so that a missing one stops even a first deploy before any change.
    fleet.controller.client_passwords().await?;
    // A new cluster has no member yet. The task that needs the users looks for a member again, and reports the error.
    if find_serving_host(fleet).await.is_err() {
        return Ok(None);
    }
    let inventory = &fleet.inventory;
    let table = read_user_table(fleet).await?;
    // A job whose certificate is unknown counts as one without a user, and gets its own. A deploy names the missing file.
    let job_common_name = read_job_common_name(inventory).unwrap_or_default();
    let mut survey = UserSurvey { table, job_common_name, ..UserSurvey::default() };
    if survey.table.is_auth_enabled {
        survey.password_checks =
            check_passwords(fleet, &survey.table, fleet.controller.client_passwords().await?).await?;
    }
    // Only these two changes can leave a certificate without its user, so other runs save reading all certificates.
    let turns_auth_on = inventory.users.auth_enabled == Some(true) && !survey.table.is_auth_enabled;
    let adds_user = inventory.users.present_clients().any(|client| !survey.table.users.contains_key(&client.user));
    if turns_auth_on || adds_user {
        survey.common_names = read_common_names(inventory);
    }
    Ok(Some(survey))
}

/// Logs in as each existing user who has one of these `passwords`. Returns etcd's answers by user.
///
/// # Errors
/// No member serves, or a call has failed.
pub async fn check_passwords(
    fleet: &Fleet,
    table: &UserTable,
    passwords: &Passwords,
) -> Result<BTreeMap<String, PasswordCheck>, TaskError> {
    let host = find_serving_host(fleet).await?;
    let users: Vec<String> = passwords.keys().filter(|user| table.users.contains_key(*user)).cloned().collect();
    log_in_as_each(fleet, host, &users, passwords).await
}

/// Lists the declared clients whose password on this machine the cluster does not accept. Empty if the cluster cannot be asked.
pub async fn list_clients_with_refused_password(fleet: &Fleet) -> BTreeSet<String> {
    let passwords = fleet.controller.readable_passwords().await;
    let mut users: Vec<String> = fleet.inventory.users.present_clients().map(|client| client.user.clone()).collect();
    users.retain(|user| passwords.contains_key(user));
    if users.is_empty() {
        return BTreeSet::new();
    }
    let try_logins = async { log_in_as_each(fleet, find_serving_host(fleet).await?, &users, passwords).await };
    match try_logins.await {
        Ok(mut checks) => {
            checks.retain(|_user, check| matches!(check, PasswordCheck::Wrong | PasswordCheck::UserTakesNone));
            checks.into_keys().collect()
        }
        Err(error) => {
            fleet.warn(
                "controller",
                format!("cannot check whether the clients' passwords are current: {}", line(&error)),
            );
            BTreeSet::new()
        }
    }
}

/// Tries the password of each of `users` at the member on `host`.
async fn log_in_as_each(
    fleet: &Fleet,
    host: &Host,
    users: &[String],
    passwords: &Passwords,
) -> Result<BTreeMap<String, PasswordCheck>, TaskError> {
    let member = fleet.member(host).await?;
    let mut checks = BTreeMap::new();
    for batch in users.chunks(PARALLEL_LOGINS) {
        let answers = try_join_all(batch.iter().map(|user| member.check_password(user, &passwords[user]))).await;
        let answers = answers.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
        checks.extend(batch.iter().cloned().zip(answers));
    }
    Ok(checks)
}

/// Returns the common names of the PKI folder's client certificates, by client. Revoked and unreadable ones are left out.
#[must_use]
pub fn read_common_names(inventory: &Inventory) -> BTreeMap<String, String> {
    let mut common_names = BTreeMap::new();
    for name in pki::client_names(&inventory.pki).unwrap_or_default() {
        let Ok(client_name) = name.parse() else { continue };
        let Ok(client) = pki::client_certificate(&inventory.pki, &client_name, OffsetDateTime::now_utc()) else {
            continue;
        };
        if !pki::is_revoked(&inventory.pki, &client) {
            common_names.insert(name, client.common_name);
        }
    }
    common_names
}

/// Returns the common name of the certificate in `backup.client`, if the backup job can log in with that certificate.
///
/// # Errors
/// The certificate's file cannot be read.
pub fn read_job_common_name(inventory: &Inventory) -> io::Result<Option<String>> {
    let job_uses_tls = inventory.hosts.iter().all(|host| !host.tls.serves_http());
    if !job_uses_tls || !model::inventory::certificates_name_users(&inventory.hosts) {
        return Ok(None);
    }
    let Some((certificate_path, _key_path)) = inventory.backup.client_of_job() else { return Ok(None) };
    let certificate = common::files::text(certificate_path, 1 << 20).map_err(|error| {
        let message = format!("cannot read `{}` of `backup.client`: {error}", certificate_path.display());
        io::Error::new(error.kind(), message)
    })?;
    Ok(pki::Profile::of(&certificate).map(|profile| profile.common_name))
}
