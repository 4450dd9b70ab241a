//! The plan that brings etcd's users to what the inventory declares.

use super::UserSurvey;
use super::dropped::list_recorded_passwords;
use super::job::{JobLogins, plan_job_users};
use super::plan::{UserPlan, plan_administrators};
use crate::cluster::Cluster;
use crate::inventory::{ClientKind, DeclaredClient, Inventory};
use common::words::quoted;
use etcd::rights::exact::{describe_loss, list_missing_permissions, loses_reading, plan_exact_permissions};
use etcd::users::{AuthRequest, PasswordCheck, ROOT, marker_of};
use std::collections::BTreeSet;

/// The marker of a user whom an entry of `clients` has declared. Markers are in etcd's data, so they stay as long as the user does:
/// through a rollback, a restore, and the loss of any host.
pub(super) const DECLARED: &str = "declared";
/// The marker of a user whose entry has had a `password`.
pub(super) const HAS_PASSWORD: &str = "password";

/// Plans all that a deploy does to etcd's users. `limit` has the hosts that may be changed; empty means all.
#[must_use]
pub fn plan_users(cluster: &Cluster<'_>, survey: &UserSurvey, limit: &[String]) -> UserPlan {
    let inventory = cluster.inventory;
    let wants_auth_off = inventory.users.auth_enabled == Some(false);
    let wants_auth_on = inventory.users.auth_enabled == Some(true);
    let mut plan = plan_declared_users(inventory, survey, &list_recorded_passwords(cluster));
    if !wants_auth_off {
        let mut logins = JobLogins::after_deploy(cluster, limit);
        let turns_auth_on = wants_auth_on && !survey.table.is_auth_enabled;
        if !inventory.backup.has_own_schedule() && !turns_auth_on {
            // The default job gets its user when it is installed, where a failure does not end the deploy.
            logins.users_by_host.retain(|_, user| user.as_ref().is_some_and(|user| survey.table.has_role(user, ROOT)));
        }
        plan_job_users(&mut plan, &logins, survey.job_common_name.as_deref());
    }
    // A host outside of the limit may lack its job's user, or the settings that logins need.
    if wants_auth_on && !survey.table.is_auth_enabled && limit.is_empty() {
        plan_passwords_before_enabling(&mut plan, inventory, survey);
        plan.lines.push("turn authentication on".to_owned());
        plan.add_request(AuthRequest::EnableAuth);
        plan.takes_right_to_read = true;
    }
    if wants_auth_off && survey.table.is_auth_enabled {
        plan.lines.push("turn authentication off: every client may then use all keys".to_owned());
        plan.add_request(AuthRequest::DisableAuth);
    }
    plan
}

/// Plans the administrators, and the user of each entry of `clients`. `recorded_passwords` has the users who were deployed with a
/// password, according to the hosts.
#[must_use]
pub fn plan_declared_users(
    inventory: &Inventory,
    survey: &UserSurvey,
    recorded_passwords: &BTreeSet<String>,
) -> UserPlan {
    let mut plan = UserPlan::starting_from(&survey.table);
    if inventory.users.auth_enabled != Some(false) {
        plan_administrators(&mut plan, inventory);
    }
    for client in inventory.users.present_clients() {
        plan_client(&mut plan, client, survey, recorded_passwords.contains(&client.user));
    }
    for client in inventory.users.clients.iter().filter(|client| client.is_absent) {
        plan_removal(&mut plan, &client.user);
    }
    plan
}

/// Plans the user of a client without `absent: true`, and its markers.
fn plan_client(plan: &mut UserPlan, client: &DeclaredClient, survey: &UserSurvey, has_recorded_password: bool) {
    let user = &client.user;
    let (declared_marker, password_marker) = (marker_of(user, DECLARED), marker_of(user, HAS_PASSWORD));
    let is_marked = plan.table.roles.contains_key(&declared_marker);
    let (earlier_actions, earlier_lines) = (plan.actions.len(), plan.lines.len());

    // The password comes first, so that a client with the old one never gets the new rights.
    let had_password = plan.table.roles.contains_key(&password_marker) || (has_recorded_password && !is_marked);
    if had_password && client.password.is_none() {
        plan_end_of_password(plan, user);
    }
    plan.ensure_role(&declared_marker);
    if client.password.is_some() {
        plan.ensure_role(&password_marker);
    }
    if survey.password_checks.get(user) == Some(&PasswordCheck::Wrong) {
        plan.set_password(user);
    }
    if client.kind == ClientKind::Kubernetes {
        plan_all_rights(plan, client);
    } else {
        plan_limited_rights(plan, client);
    }

    let changes_only_markers = plan.actions.len() > earlier_actions && plan.lines.len() == earlier_lines;
    if changes_only_markers && is_marked {
        plan.lines.push(format!("record whether the inventory gives a password to {}", quoted(user)));
    } else if changes_only_markers {
        // Even a new marker fails the requests that race with it. Until the user changes, the hosts' records stand in for its markers.
        plan.actions.truncate(earlier_actions);
        plan.table.roles.remove(&declared_marker);
        plan.table.roles.remove(&password_marker);
    }
}

/// Gives a user whose entry has lost its `password` a random one that is stored nowhere.
pub(super) fn plan_end_of_password(plan: &mut UserPlan, user: &str) {
    if plan.table.users.contains_key(user) {
        plan.lines.push(format!("replace the password of {} with one that nobody knows", quoted(user)));
        plan.add_request(AuthRequest::SetPassword(user.to_owned()));
    }
    let marker = marker_of(user, HAS_PASSWORD);
    if plan.table.roles.contains_key(&marker) {
        plan.add_request(AuthRequest::DeleteRole(marker));
    }
}

/// Gives the client's user the role `root`, and empties the client's own role.
fn plan_all_rights(plan: &mut UserPlan, client: &DeclaredClient) {
    let user = &client.user;
    // An empty role records that the inventory has given these rights, so that a later inventory may take them back.
    let marker = marker_of(user, ROOT);
    if plan.table.has_role(user, ROOT) && !plan.table.roles.contains_key(&marker) {
        plan.lines.push(format!("record that the inventory gives all rights to {}", quoted(user)));
    }
    plan.ensure_role(&marker);
    plan.ensure_user_with_role(user, ROOT);
    plan_own_role(plan, client);
}

/// Gives the client's user its own role with the declared prefixes. Takes the role `root` back if an earlier inventory has given it.
fn plan_limited_rights(plan: &mut UserPlan, client: &DeclaredClient) {
    let user = &client.user;
    // The role comes first, since an existing one may have rights that the user must never get.
    plan.ensure_role(user);
    plan_own_role(plan, client);
    plan.ensure_user_with_role(user, user);

    let marker_of_all_rights = marker_of(user, ROOT);
    if !plan.table.roles.contains_key(&marker_of_all_rights) {
        return;
    }
    plan.lines.push(format!("revoke from {} the role `root`: it loses all rights but the declared ones", quoted(user)));
    if plan.table.has_role(user, ROOT) {
        plan.takes_right_to_read |= client.all_keys.is_none();
        plan.add_request(AuthRequest::RevokeRole { user: user.clone(), role: ROOT.to_owned() });
    }
    plan.add_request(AuthRequest::DeleteRole(marker_of_all_rights));
}

/// Gives the role that is named like the client's user exactly the declared permissions.
fn plan_own_role(plan: &mut UserPlan, client: &DeclaredClient) {
    let role = &client.user;
    let present = plan.table.roles.get(role).cloned().unwrap_or_default();
    let desired = client.permissions();
    let requests = plan_exact_permissions(role, &present, &desired);
    if requests.is_empty() {
        return;
    }
    let has_all_rights = client.kind == ClientKind::Kubernetes;
    plan.takes_right_to_read |= !has_all_rights && present.iter().any(|permission| loses_reading(permission, &desired));
    let name = quoted(role);
    let mut lines = Vec::new();
    for permission in list_missing_permissions(&present, &desired) {
        lines.push(format!("grant: the role {name} may {permission}"));
    }
    for loss in present.iter().filter_map(|permission| describe_loss(permission, &desired)) {
        lines.push(format!("revoke: the role {name} loses the right to {loss}"));
    }
    if lines.is_empty() {
        lines.push(format!("drop the permissions of the role {name} that its other permissions cover"));
    }
    plan.lines.extend(lines);
    for request in requests {
        plan.add_request(request);
    }
}

/// Deletes a user, the empty roles that record grants to that user, and the user's own role unless another user has it.
pub(super) fn plan_removal(plan: &mut UserPlan, user: &str) {
    let has_user = plan.table.users.contains_key(user);
    if has_user {
        plan.lines.push(format!("delete the user {}, who loses all rights", quoted(user)));
        plan.add_request(AuthRequest::DeleteUser(user.to_owned()));
        plan.takes_right_to_read = true;
    }
    let is_own_role_unused = plan.table.list_others_with_role_of(user).is_empty();
    let roles: Vec<String> = plan.table.roles.keys().cloned().collect();
    for role in roles {
        let is_marker_of_entry = [ROOT, DECLARED, HAS_PASSWORD].iter().any(|fact| role == marker_of(user, fact));
        let is_marker = is_marker_of_entry || role.starts_with(&marker_of(user, "before="));
        let is_unused_own_role = role == user && is_own_role_unused;
        // The line about the user covers its markers.
        if is_unused_own_role || (is_marker && !has_user) {
            plan.lines.push(format!("delete the role {}", quoted(&role)));
        }
        if is_unused_own_role || is_marker {
            plan.add_request(AuthRequest::DeleteRole(role));
        }
    }
}

/// Sets the declared passwords of the users who existed before this run. etcd cannot check a password while authentication is off.
fn plan_passwords_before_enabling(plan: &mut UserPlan, inventory: &Inventory, survey: &UserSurvey) {
    if let Some((own_user, _password)) = &inventory.auth
        && survey.table.users.contains_key(own_user)
    {
        plan.recreate_with_password(own_user);
        plan.ensure_user_with_role(own_user, ROOT);
    }
    for client in inventory.users.present_clients().filter(|client| client.password.is_some()) {
        let Some(roles) = survey.table.users.get(&client.user) else { continue };
        let has_undeclared_roles = roles.iter().any(|role| *role != client.user);
        if has_undeclared_roles {
            // If the run were killed while it creates the user anew, no later run could give those roles back.
            plan.set_password(&client.user);
        } else {
            plan.recreate_with_password(&client.user);
        }
    }
}
