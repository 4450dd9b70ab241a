//! What etcd allows beyond the inventory, and whom authentication would keep out.

use super::UserSurvey;
use super::job::find_host_of_job_user;
use crate::inventory::{ClientKind, DeclaredClient, Inventory};
use common::words::quoted;
use etcd::users::{ROOT, UserTable};
use std::collections::BTreeSet;

/// Returns a warning for each kind of access that etcd allows and the inventory does not declare. A deploy leaves all of it alone.
#[must_use]
pub fn list_undeclared_access(inventory: &Inventory, table: &UserTable) -> Vec<String> {
    let mut warnings = Vec::new();
    let undeclared_users: Vec<&String> = table.users.keys().filter(|user| !is_accounted_for(inventory, user)).collect();
    if !undeclared_users.is_empty() {
        let names = join_names(&undeclared_users);
        warnings.push(format!(
            "etcd has users that `clients` lacks: {names}; they stay unless an entry has `absent: true`"
        ));
    }
    for client in inventory.users.present_clients() {
        let user = quoted(&client.user);
        let other_roles = list_undeclared_roles(client, table);
        if !other_roles.is_empty() {
            warnings.push(format!(
                "the user {user} keeps roles that the inventory does not give: {}",
                join_names(&other_roles)
            ));
        }
        let other_holders = table.list_others_with_role_of(&client.user);
        if !other_holders.is_empty() {
            warnings.push(format!(
                "the role {user}, and each change of it, also applies to {}",
                join_names(&other_holders)
            ));
        }
    }
    warnings
}

/// Whether the user is an administrator, a backup job or a declared client.
fn is_accounted_for(inventory: &Inventory, user: &str) -> bool {
    let is_administrator = user == ROOT || inventory.auth.as_ref().is_some_and(|(own_user, _)| own_user == user);
    is_administrator || find_host_of_job_user(user).is_some() || inventory.users.find_client_with_user(user).is_some()
}

fn list_undeclared_roles<'a>(client: &DeclaredClient, table: &'a UserTable) -> Vec<&'a String> {
    let Some(roles) = table.users.get(&client.user) else { return Vec::new() };
    let is_declared = |role: &str| role == client.user || (role == ROOT && client.kind == ClientKind::Kubernetes);
    roles.iter().filter(|role| !is_declared(role)).collect()
}

fn join_names(names: &[&String]) -> String {
    let quoted_names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
    quoted_names.join(", ")
}

/// Returns those of the `known_clients` for which `table` has no user that fits their certificate.
#[must_use]
pub fn list_clients_without_user(
    inventory: &Inventory,
    survey: &UserSurvey,
    table: &UserTable,
    known_clients: &BTreeSet<String>,
) -> Vec<String> {
    let mut names = Vec::new();
    for name in known_clients {
        let declared = inventory.users.find_client(name);
        let has_user = match survey.common_names.get(name).filter(|common_name| !common_name.is_empty()) {
            // The backup job gets a user of its own.
            Some(common_name) if Some(common_name) == survey.job_common_name.as_ref() => true,
            // The HTTP gateway refuses every certificate with a common name.
            Some(_) if declared.is_some_and(|client| client.uses_gateway) => false,
            Some(common_name) => table.users.contains_key(common_name),
            None => table.users.contains_key(declared.map_or(name, |client| &client.user)),
        };
        if !has_user {
            names.push(name.clone());
        }
    }
    names
}

/// Returns a warning for each declared client whose certificate in the PKI folder has another common name than its entry needs.
#[must_use]
pub fn list_unfit_certificates(inventory: &Inventory, survey: &UserSurvey) -> Vec<String> {
    let mut warnings = Vec::new();
    for client in inventory.users.present_clients() {
        let name = &client.name;
        if survey.common_names.get(name).is_some_and(|common_name| common_name != client.common_name()) {
            let command = format!("etcd-ha certs issue -i {} --name {name} --force", inventory.shell_path());
            warnings.push(format!(
                "the common name in the certificate of `{name}` does not fit its entry; `{command}` issues a new one"
            ));
        }
    }
    warnings
}
