//! What a restore changes besides the keys, one sentence each.

use common::words::quoted;
use etcd::snapshot::Auth;
use model::cluster::Cluster;
use model::desired::deployed::as_deployed;
use model::inventory::{Inventory, MemberSpec};
use std::collections::{BTreeMap, BTreeSet};

/// The names whose values in `now` and in `then` pass the test, after a text. `None` if there are none.
fn listed<T>(
    text: &str,
    (now, then): (&BTreeMap<String, T>, &BTreeMap<String, T>),
    test: fn(Option<&T>, Option<&T>) -> bool,
) -> Option<String> {
    let all: BTreeSet<&String> = now.keys().chain(then.keys()).collect();
    let names: Vec<String> =
        all.into_iter().filter(|name| test(now.get(*name), then.get(*name))).map(|name| quoted(name)).collect();
    (!names.is_empty()).then(|| format!("{text} {}", names.join(", ")))
}

fn is_changed<T: PartialEq>(now: Option<&T>, then: Option<&T>) -> bool {
    now.zip(then).is_some_and(|(now, then)| now != then)
}

/// The changes from the cluster's authentication, if that is known, to that of the restored data. `may_be_on` says whether the
/// cluster may have had it on.
pub(crate) fn describe_auth_changes(now: Option<&Auth>, then: &Auth, may_be_on: bool) -> Vec<String> {
    let switch = match (now.map(|now| now.is_enabled), then.is_enabled) {
        (Some(true), false) => Some("this turns authentication off: every client can then read and write all keys"),
        (Some(false), true) => Some("this turns authentication on: clients without a user are then refused"),
        (None, true) => Some("the restored data has authentication on, with the users and passwords of its time"),
        (None, false) if may_be_on => {
            Some("the restored data has authentication off; if the cluster had it on, turn it on again")
        }
        _ => None,
    };
    let differences = now.into_iter().flat_map(|now| {
        let users = (&now.users, &then.users);
        [
            listed("this deletes the users", users, |_, then| then.is_none()),
            listed("this brings back the users", users, |now, _| now.is_none()),
            listed("this brings back the earlier passwords of", (&now.passwords, &then.passwords), is_changed),
            listed("this brings back the earlier roles of", users, is_changed),
            listed("this brings back the earlier permissions of the roles", (&now.roles, &then.roles), is_changed),
        ]
    });
    switch.map(str::to_owned).into_iter().chain(differences.flatten()).collect()
}

/// The changes from what the members run to the inventory, which may be an old copy.
pub(crate) fn describe_inventory_changes(cluster: &Cluster<'_>, inventory: &Inventory) -> BTreeSet<String> {
    let others = cluster.versions().into_iter().filter(|member| member.version != inventory.version);
    let mut changes: BTreeSet<String> =
        others.map(|member| format!("this changes etcd from {} to {}", member.version, inventory.version)).collect();
    for (host, facts) in cluster.observed() {
        let Some((now, then)) = as_deployed(host, facts).zip(inventory.host(&host.name)) else { continue };
        let others = MemberSpec::of(inventory, &now).changes_to(&MemberSpec::of(inventory, then));
        for change in others {
            changes.insert(match change.setting() {
                Some(_) => format!("this applies the inventory's {change}"),
                None => format!("this changes the members' `{}` to that of the inventory", change.section()),
            });
        }
    }
    changes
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
