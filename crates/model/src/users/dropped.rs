//! Finds the entries of `clients` that were deployed, and that the inventory has lost since.

use super::declared::DECLARED;
use crate::cluster::Cluster;
use crate::host::{SpecState, Undo};
use crate::inventory::{Inventory, scalar};
use etcd::users::{UserTable, marker_of};
use pki::ClientName;
use std::collections::{BTreeMap, BTreeSet};

/// A user who would keep its rights although no entry declares them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedClient {
    /// A key that `clients` does not have yet.
    pub name: String,
    pub user: String,
}

impl DroppedClient {
    /// The line of `clients` that removes the user.
    #[must_use]
    pub fn format_absent_entry(&self) -> String {
        if self.name == self.user {
            return format!("{}: {{ absent: true }}", scalar(&self.name));
        }
        format!("{}: {{ absent: true, user: {} }}", scalar(&self.name), scalar(&self.user))
    }
}

/// Whether the hosts show that a deploy may have declared users. Other clusters save the calls that read etcd's users.
#[must_use]
pub fn may_have_declared_users(cluster: &Cluster<'_>) -> bool {
    list_spec_states(cluster).any(|state| {
        // A rollback returns to the earlier record, but leaves the users alone.
        let is_rolled_back = matches!(state.undo, Undo::Done { .. });
        let mut records = state.previous().into_iter().chain([&state.deployed]);
        is_rolled_back || records.any(|record| !record.spec.shared.clients.is_empty())
    })
}

/// Returns the names of the entries that the hosts have recorded, by user. Removed users are left out.
#[must_use]
pub fn list_recorded_entries(cluster: &Cluster<'_>) -> BTreeMap<String, String> {
    let mut names_by_user = BTreeMap::new();
    for state in list_spec_states(cluster) {
        for (name, client) in &state.deployed.spec.shared.clients {
            if let Some(user) = client.find_user(name) {
                names_by_user.insert(user.to_owned(), name.clone());
            }
        }
    }
    names_by_user
}

/// Returns the users whose entries had a `password` in one of the last two deploys. A deploy records its own entries before it
/// changes any user, so the last record alone is not enough.
pub(super) fn list_recorded_passwords(cluster: &Cluster<'_>) -> BTreeSet<String> {
    let mut users = BTreeSet::new();
    for record in list_spec_states(cluster).flat_map(|state| state.previous().into_iter().chain([&state.deployed])) {
        for (name, client) in &record.spec.shared.clients {
            if client.has_password {
                users.extend(client.find_user(name).map(str::to_owned));
            }
        }
    }
    users
}

fn list_spec_states<'a>(cluster: &'a Cluster<'_>) -> impl Iterator<Item = &'a SpecState> {
    cluster.observed().filter_map(|(_, facts)| facts.spec_state())
}

/// Returns the users that a deploy has declared, that etcd still has, and that no entry names. `table` is `None` if etcd's users
/// cannot be read; each of the `recorded_entries` then counts as an existing user.
#[must_use]
pub fn list_dropped_clients(
    inventory: &Inventory,
    table: Option<&UserTable>,
    recorded_entries: &BTreeMap<String, String>,
) -> Vec<DroppedClient> {
    let mut users: Vec<&String> = recorded_entries.keys().collect();
    if let Some(table) = table {
        let was_declared = |user: &&String| {
            recorded_entries.contains_key(*user) || table.roles.contains_key(&marker_of(user, DECLARED))
        };
        users = table.users.keys().filter(was_declared).collect();
    }
    let mut taken_names: Vec<String> = inventory.users.clients.iter().map(|client| client.name.clone()).collect();
    let mut dropped_clients = Vec::new();
    for user in users {
        if inventory.users.find_client_with_user(user).is_none() {
            let name = choose_free_name(recorded_entries.get(user).unwrap_or(user), &taken_names);
            taken_names.push(name.clone());
            dropped_clients.push(DroppedClient { name, user: user.clone() });
        }
    }
    dropped_clients
}

/// Returns the preferred name if an entry can have it, and otherwise `former-NUMBER`.
fn choose_free_name(preferred_name: &str, taken_names: &[String]) -> String {
    let is_valid = preferred_name.parse::<ClientName>().is_ok_and(|name| !name.is_admin());
    let mut name = if is_valid { preferred_name.to_owned() } else { "former-1".to_owned() };
    let mut number = 0;
    while taken_names.contains(&name) {
        number += 1;
        name = format!("former-{number}");
    }
    name
}
