//! What a restore changes besides the keys, one sentence each.

use common::words::quoted;
use etcd::snapshot::Auth;
use model::cluster::Cluster;
use model::desired::deployed::as_deployed;
use model::inventory::{Inventory, KeyChange, MemberSpec};
use model::users::JOB_USER_START;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the names that `entries` has and `others` lacks, each in quotes.
fn list_names_only_in<T>(entries: &BTreeMap<String, T>, others: &BTreeMap<String, T>) -> Vec<String> {
    entries.keys().filter(|name| !others.contains_key(*name)).map(|name| quoted(name)).collect()
}

/// Returns the names that both maps have with different values, each in quotes.
fn list_changed_names<T: PartialEq>(present: &BTreeMap<String, T>, restored: &BTreeMap<String, T>) -> Vec<String> {
    let mut names = Vec::new();
    for (name, present_value) in present {
        let Some(restored_value) = restored.get(name) else { continue };
        if restored_value != present_value {
            names.push(quoted(name));
        }
    }
    names
}

/// Describes how a restore changes authentication, users and roles, in one sentence per change.
/// `present` is `None` if the cluster's state is unknown. `may_be_on` then says whether it may have had authentication on.
pub(crate) fn describe_auth_changes(present: Option<&Auth>, restored: &Auth, may_be_on: bool) -> Vec<String> {
    let Some(present) = present else { return Vec::from_iter(describe_restored_auth(restored, may_be_on)) };
    let mut changes = Vec::new();
    if present.is_enabled && !restored.is_enabled {
        changes.push("this turns authentication off: every client can then read and write all keys".to_owned());
    }
    if !present.is_enabled && restored.is_enabled {
        changes.push("this turns authentication on: clients without a user are then refused".to_owned());
    }
    changes.extend(describe_user_and_role_changes(present, restored));
    changes
}

/// Says whether the restored data has authentication on. `None` if it is off, and the cluster cannot have had it on either.
fn describe_restored_auth(restored: &Auth, may_have_been_on: bool) -> Option<String> {
    if restored.is_enabled {
        let users = restored.users.keys().filter(|user| !user.starts_with(JOB_USER_START));
        let names: Vec<String> = users.map(|user| quoted(user)).collect();
        return Some(format!(
            "the restored cluster has authentication on, with the backup's users: {}",
            names.join(", ")
        ));
    }
    if may_have_been_on {
        return Some("the restored data has authentication off; if the cluster had it on, turn it on again".to_owned());
    }
    None
}

/// Returns one sentence per kind of change that a restore makes to users and roles, such as "this deletes the users `a`, `b`".
fn describe_user_and_role_changes(present: &Auth, restored: &Auth) -> Vec<String> {
    let names_by_change = [
        ("this deletes the users", list_names_only_in(&present.users, &restored.users)),
        ("this brings back the users", list_names_only_in(&restored.users, &present.users)),
        ("this brings back the earlier passwords of", list_changed_names(&present.passwords, &restored.passwords)),
        ("this brings back the earlier roles of", list_changed_names(&present.users, &restored.users)),
        ("this brings back the earlier permissions of the roles", list_changed_names(&present.roles, &restored.roles)),
    ];
    let mut sentences = Vec::new();
    for (change, names) in names_by_change {
        if !names.is_empty() {
            sentences.push(format!("{change} {}", names.join(", ")));
        }
    }
    sentences
}

/// Describes how a restore with `inventory` changes the members' version and settings, in one sentence per change.
/// The inventory may be an old copy, so the user may not expect these changes.
pub(crate) fn describe_inventory_changes(cluster: &Cluster<'_>, inventory: &Inventory) -> BTreeSet<String> {
    let mut sentences = BTreeSet::new();
    for member in cluster.versions() {
        if member.version != inventory.version {
            sentences.insert(format!("this changes etcd from {} to {}", member.version, inventory.version));
        }
    }
    for (host, facts) in cluster.observed() {
        let Some(deployed_host) = as_deployed(host, facts) else { continue };
        let Some(wanted_host) = inventory.host(&host.name) else { continue };
        let deployed_settings = MemberSpec::of(inventory, &deployed_host);
        let wanted_settings = MemberSpec::of(inventory, wanted_host);
        for change in deployed_settings.changes_to(&wanted_settings) {
            sentences.insert(describe_key_change(&change));
        }
    }
    sentences
}

/// Describes the change of one inventory key. An etcd setting is shown in full, any other key only by its section.
fn describe_key_change(change: &KeyChange) -> String {
    match change.setting() {
        Some(_) => format!("this applies the inventory's {change}"),
        None => format!("this changes the members' `{}` to that of the inventory", change.section()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::scene::Scene;

    fn auth(is_enabled: bool, users: &[(&str, u8)]) -> Auth {
        let passwords: BTreeMap<_, _> = users.iter().map(|(name, hash)| ((*name).to_owned(), [*hash; 32])).collect();
        Auth {
            is_enabled,
            users: passwords.keys().map(|name| (name.clone(), Vec::new())).collect(),
            passwords,
            ..Auth::default()
        }
    }

    #[test]
    fn each_change_of_authentication_is_named() {
        let (on, off) = (auth(true, &[("root", 1)]), Auth::default());
        let with_role = |digest| Auth { roles: [("app".to_owned(), [digest; 32])].into(), ..on.clone() };
        for (now, then, want) in [
            (Some(&on), &on, &[][..]),
            (Some(&on), &off, &["turns authentication off", "deletes the users `root`"]),
            (Some(&off), &on, &["turns authentication on", "brings back the users `root`"]),
            (Some(&on), &auth(true, &[("root", 2)]), &["passwords of `root`"]),
            (Some(&with_role(1)), &with_role(2), &["permissions of the roles `app`"]),
            (None, &on, &["has authentication on"]),
            (None, &off, &["has authentication off"]),
        ] {
            let said = describe_auth_changes(now, then, true);
            assert!(
                said.len() == want.len() && said.iter().zip(want).all(|(said, want)| said.contains(want)),
                "{said:?}"
            );
        }
    }

    #[test]
    fn another_version_and_other_settings_are_named() {
        let said =
            |scene: Scene| Vec::from_iter(describe_inventory_changes(&scene.cluster(), &scene.inventory)).join("; ");
        assert_eq!(said(Scene::deployed()), "");
        assert_eq!(said(Scene::deployed().running(["3.7.1"; 3])), "this changes etcd from 3.7.1 to 3.5.16");
        assert!(
            said(Scene::deployed().wanting_another_setting())
                .starts_with("this applies the inventory's heartbeat-interval: ")
        );
    }
}
