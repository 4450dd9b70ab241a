//! Decides, before the stop, what becomes of the backup's users.

use super::record::NewRestore;
use crate::planner::evidence::{Evidence, Halt, Snapshot, refused};
use common::words::quoted;
use diagnosis::refusal::RestoreObstacle;
use etcd::snapshot::Auth;
use etcd::users::ROOT;
use model::cluster::Cluster;
use model::host::RestoredUsers;
use model::inventory::{Inventory, certificates_name_users};
use model::users::{BackupUsers, JobLogins, list_users_to_remove_again};
use std::collections::BTreeSet;

/// Decides whether the backup's users are restricted to the inventory. Refuses if this machine could not log in to do that, or
/// afterwards.
pub(super) fn decide_about_users(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    new_restore: &NewRestore<'_>,
) -> Result<RestoredUsers, Halt> {
    let NewRestore { snapshot, inventory, restricts_users, .. } = *new_restore;
    if !restricts_users {
        return Ok(RestoredUsers::default());
    }
    let mut users = describe_former_users(cluster, inventory, evidence)?;
    let turns_auth_on = users.need_auth && !snapshot.auth.is_enabled;
    let has_password = inventory.auth.is_some() && cluster.local.password_problem.is_none();
    let has_declared_users = !inventory.users.clients.is_empty() || has_password;
    let has_users_to_restrict = has_declared_users && !snapshot.auth.users.is_empty();
    users.removed = find_users_to_remove_again(cluster, evidence, new_restore)?;
    users.follow_inventory = turns_auth_on || has_users_to_restrict || !users.removed.is_empty();
    if !users.follow_inventory || has_certificate_of_administrator(inventory, snapshot) {
        return Ok(users);
    }
    if turns_auth_on && !has_password {
        return Err(refused(RestoreObstacle::NoLoginAfterwards));
    }
    if snapshot.auth.is_enabled && !snapshot.accepts_own_password {
        return Err(refused(RestoreObstacle::NoLoginToBackup));
    }
    Ok(users)
}

/// Finds the backup's users whose access has ended since the backup.
fn find_users_to_remove_again(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    new_restore: &NewRestore<'_>,
) -> Result<BTreeSet<String>, Halt> {
    let NewRestore { snapshot, inventory, .. } = *new_restore;
    if snapshot.auth.users.is_empty() {
        return Ok(BTreeSet::new());
    }
    let names = snapshot.auth.users.keys().map(String::as_str).collect();
    let backup = BackupUsers { names, as_of: snapshot.data_as_of };
    let history = evidence.ask_for_removed_users()?;
    Ok(list_users_to_remove_again(inventory, &backup, history, &JobLogins::as_installed(cluster)))
}

/// Returns a warning for each client of the `backup` whose password the restore does not set.
pub(super) fn describe_outdated_passwords(users: &RestoredUsers, backup: &Auth) -> Vec<String> {
    let mut warnings = Vec::new();
    for user in users.outdated_passwords.iter().filter(|user| backup.users.contains_key(*user)) {
        let user = quoted(user);
        warnings.push(format!(
            "this machine's password for {user} is not set, since the cluster refuses it now; {user} gets the password from the backup"
        ));
    }
    warnings
}

/// Describes authentication, and the declared clients' roles and passwords, as clients have last seen them. On empty hosts, the
/// inventory decides.
fn describe_former_users(
    cluster: &Cluster<'_>,
    inventory: &Inventory,
    evidence: &Evidence,
) -> Result<RestoredUsers, Halt> {
    let present = evidence.ask_for_auth_state()?;
    let is_on = evidence.was_auth_on().unwrap_or(inventory.users.auth_enabled == Some(true));
    // The members of a restore that has never opened have the users of its backup.
    if let Some(last_restore) = cluster.last_restore()
        && last_restore.unfinished().is_some()
        && !last_restore.was_ever_opened
    {
        let before_that = &last_restore.record.users;
        return Ok(RestoredUsers { need_auth: is_on || before_that.need_auth, ..before_that.clone() });
    }
    let mut users = RestoredUsers { need_auth: is_on, ..RestoredUsers::default() };
    for client in inventory.users.present_clients() {
        let mut roles = present.and_then(|auth| auth.users.get(&client.user)).cloned().unwrap_or_default();
        roles.retain(|role| *role != client.user);
        if !roles.is_empty() {
            users.former_roles.insert(client.user.clone(), roles);
        }
    }
    if is_on && inventory.users.present_clients().any(|client| client.password.is_some()) {
        users.outdated_passwords = evidence.ask_for_refused_passwords()?.clone();
    }
    Ok(users)
}

/// Whether this machine's certificate has all rights in the restored cluster. With the CA key, it can issue one for `root`.
fn has_certificate_of_administrator(inventory: &Inventory, snapshot: &Snapshot) -> bool {
    if !certificates_name_users(&inventory.hosts) {
        return false;
    }
    let Some(user) = &snapshot.user_of_own_certificate else { return !inventory.pki.is_without_ca_key() };
    user == ROOT || snapshot.auth.users.get(user).is_some_and(|roles| roles.iter().any(|role| role == ROOT))
}

/// Returns the `backup`'s users as clients will find them. What the inventory declares counts as unchanged from the `present`.
pub(super) fn predict_auth_of_restored_cluster(
    inventory: &Inventory,
    users: &RestoredUsers,
    present: Option<&Auth>,
    backup: &Auth,
) -> Auth {
    let mut restored = backup.clone();
    if !users.follow_inventory {
        return restored;
    }
    restored.is_enabled |= users.need_auth;
    for client in inventory.users.clients.iter().filter(|client| client.is_absent) {
        restored.users.remove(&client.user);
    }
    restored.users.retain(|user, _roles| !users.removed.contains(user));
    // Only names with an entry on both sides are reported as changed.
    for client in inventory.users.present_clients() {
        if !users.outdated_passwords.contains(&client.user) {
            restored.passwords.remove(&client.user);
        }
        restored.roles.remove(&client.user);
    }
    if let Some((own_user, _password)) = &inventory.auth {
        restored.passwords.remove(own_user);
    }
    if let Some(present) = present
        && users.need_auth
        && !backup.is_enabled
    {
        // Turning authentication on creates the administrators.
        let own_user = inventory.auth.as_ref().map(|(user, _password)| user.as_str());
        for user in own_user.into_iter().chain([ROOT]) {
            restored.users.extend(present.users.get(user).map(|roles| (user.to_owned(), roles.clone())));
        }
    }
    restored
}
