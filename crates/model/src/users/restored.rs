//! The plan for the users of a backup. It takes access away and gives none, since the inventory may be older than the backup.

use super::UserSurvey;
use super::declared::{HAS_PASSWORD, plan_end_of_password, plan_removal};
use super::job::JOB_USER_START;
use super::plan::{UserPlan, plan_administrators};
use super::removed::is_needed_by_inventory;
use crate::host::RestoredUsers;
use crate::inventory::{ClientKind, DeclaredClient, Inventory, certificates_name_users};
use common::words::quoted;
use etcd::rights::narrower::plan_narrower_permissions;
use etcd::users::{AuthRequest, PasswordCheck, ROOT, UserTable, marker_of};
use std::collections::BTreeSet;

/// Plans the changes while the restored members are private. `with_password` has the users whose declared passwords this machine
/// could read, and may set.
#[must_use]
pub fn plan_restored_users(
    inventory: &Inventory,
    survey: &UserSurvey,
    goal: &RestoredUsers,
    with_password: &BTreeSet<String>,
) -> UserPlan {
    let mut plan = UserPlan::starting_from(&survey.table);
    for client in &inventory.users.clients {
        if client.is_absent {
            plan_removal(&mut plan, &client.user);
        } else if survey.table.users.contains_key(&client.user) {
            plan_loss_of_rights(&mut plan, client, goal);
            if client.password.is_none() && survey.table.roles.contains_key(&marker_of(&client.user, HAS_PASSWORD)) {
                plan_end_of_password(&mut plan, &client.user);
            }
        }
    }
    // Another controller may continue the restore, with another copy of the inventory.
    for user in goal.removed.iter().filter(|user| !is_needed_by_inventory(inventory, user)) {
        plan_removal(&mut plan, user);
    }
    let turns_auth_on = goal.need_auth && !survey.table.is_auth_enabled;
    if turns_auth_on {
        plan_administrators(&mut plan, inventory);
    }
    let own_user = inventory.auth.as_ref().map(|(user, _password)| user);
    for user in with_password.iter().filter(|user| survey.table.users.contains_key(*user)) {
        if turns_auth_on && Some(user) == own_user {
            plan.recreate_with_password(user);
            plan.ensure_user_with_role(user, ROOT);
        } else if survey.password_checks.get(user).is_none_or(|check| *check == PasswordCheck::Wrong) {
            plan.set_password(user);
        }
    }
    // A new password ends the login of its user, so etcd-ha's own comes last.
    plan.actions.sort_by_key(|action| own_user.is_some_and(|user| action.sets_password_of(user)));
    if turns_auth_on {
        plan.lines.push("turn authentication on".to_owned());
        plan.add_request(AuthRequest::EnableAuth);
    }
    plan
}

/// Narrows the client's own role to the declared rights, and revokes the other roles that its user did not have before the restore.
fn plan_loss_of_rights(plan: &mut UserPlan, client: &DeclaredClient, goal: &RestoredUsers) {
    if client.kind == ClientKind::Kubernetes {
        return;
    }
    let user = &client.user;
    let former_roles = goal.former_roles.get(user).map(Vec::as_slice).unwrap_or_default();
    let is_root_by_earlier_inventory = plan.table.roles.contains_key(&marker_of(user, ROOT));
    for role in plan.table.users[user].clone() {
        let is_granted_by_hand = former_roles.contains(&role) && !(role == ROOT && is_root_by_earlier_inventory);
        if role != *user && !is_granted_by_hand {
            plan.lines.push(format!("revoke from {} the role {}", quoted(user), quoted(&role)));
            plan.add_request(AuthRequest::RevokeRole { user: user.clone(), role });
        }
    }
    let present = plan.table.roles.get(user).cloned().unwrap_or_default();
    let requests = plan_narrower_permissions(user, &present, &client.permissions());
    if !requests.is_empty() {
        plan.lines.push(format!("revoke from the role {} the rights that the inventory lacks", quoted(user)));
    }
    for request in requests {
        plan.add_request(request);
    }
}

/// Lists the users whose passwords from the backup work again: those that the inventory lacks, and those whose declared passwords are
/// not among the readable ones `with_password`.
#[must_use]
pub fn list_users_left_as_in_backup(
    inventory: &Inventory,
    table: &UserTable,
    with_password: &BTreeSet<String>,
) -> Vec<String> {
    let is_root_by_certificate = inventory.adopted().is_none() && certificates_name_users(&inventory.hosts);
    let mut users = Vec::new();
    for user in table.users.keys().filter(|user| !with_password.contains(*user)) {
        let entry = inventory.users.present_clients().find(|client| client.user == *user);
        let is_own_user = inventory.auth.as_ref().is_some_and(|(own_user, _password)| own_user == user);
        // etcd-ha has given these users random passwords.
        let logs_in_otherwise = match entry {
            Some(client) => client.password.is_none(),
            None => user.starts_with(JOB_USER_START) || (user == ROOT && !is_own_user && is_root_by_certificate),
        };
        if !logs_in_otherwise {
            users.push(user.clone());
        }
    }
    users
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;
    use crate::users::{UserAction, plan_declared_users};

    fn with_sections(sections: &str) -> Inventory {
        inventory(&format!("cluster: prod\nhosts: [10.0.0.1]\n{sections}"))
    }

    fn deployed(sections: &str, is_auth_enabled: bool) -> UserTable {
        let plan = plan_declared_users(&with_sections(sections), &UserSurvey::default(), &BTreeSet::new());
        UserTable { is_auth_enabled, ..plan.table }
    }

    #[test]
    fn a_restore_takes_access_away_and_gives_none() {
        let shop = "clients: { shop: { write: [/shop/] } }";
        let with_password = "clients: { shop: { write: [/shop/], password: { file: pw } } }";
        for (in_backup, now, readable, expected) in [
            (shop, shop, "", ""),
            (shop, "clients: { shop: { write: [/shop/, /new/] }, new: { read: [/new/] } }", "", ""),
            (
                shop,
                "clients: { shop: { absent: true } }",
                "",
                "delete the user `shop`, who loses all rights; delete the role `shop`",
            ),
            (
                shop,
                "clients: { shop: { read: [/shop/] } }",
                "",
                "revoke from the role `shop` the rights that the inventory lacks",
            ),
            ("clients: { shop: { kind: kubernetes, user: shop } }", shop, "", "revoke from `shop` the role `root`"),
            (with_password, shop, "", "replace the password of `shop` with one that nobody knows"),
            (with_password, with_password, "shop", "set the password of `shop`"),
            (with_password, with_password, "", ""),
        ] {
            let survey = UserSurvey { table: deployed(in_backup, true), ..UserSurvey::default() };
            let readable = readable.split_whitespace().map(str::to_owned).collect();
            let plan = plan_restored_users(&with_sections(now), &survey, &RestoredUsers::default(), &readable);
            assert_eq!(plan.lines.join("; "), expected, "{now}");
        }
    }

    #[test]
    fn a_removed_user_goes_unless_the_inventory_declares_it_again() {
        let shop = "clients: { shop: { write: [/shop/] } }";
        let survey = UserSurvey { table: deployed(shop, true), ..UserSurvey::default() };
        let goal = RestoredUsers { removed: ["shop".into()].into(), ..RestoredUsers::default() };
        for (now, expected) in [("", vec!["shop"]), (shop, vec![])] {
            let plan = plan_restored_users(&with_sections(now), &survey, &goal, &BTreeSet::new());
            assert_eq!(Vec::from_iter(plan.list_removed_users()), expected, "{now}");
        }
    }

    #[test]
    fn a_role_from_a_grant_by_hand_stays_only_if_the_client_still_had_it() {
        let sections = "clients: { shop: { write: [/shop/] } }";
        let mut survey = UserSurvey { table: deployed(sections, true), ..UserSurvey::default() };
        survey.table.apply(&AuthRequest::grant_role("shop", "kept"));
        survey.table.apply(&AuthRequest::grant_role("shop", "revoked"));
        let goal =
            RestoredUsers { former_roles: [("shop".into(), vec!["kept".into()])].into(), ..RestoredUsers::default() };
        let plan = plan_restored_users(&with_sections(sections), &survey, &goal, &BTreeSet::new());
        assert_eq!(plan.lines, ["revoke from `shop` the role `revoked`"]);
    }

    #[test]
    fn a_run_that_is_killed_anywhere_still_ends_with_authentication_and_a_login() {
        let sections = "auth: { password: { file: pw } }";
        let goal = RestoredUsers { need_auth: true, ..RestoredUsers::default() };
        let plan_for = |table: &UserTable| {
            let survey = UserSurvey { table: table.clone(), ..UserSurvey::default() };
            plan_restored_users(&with_sections(sections), &survey, &goal, &[ROOT.to_owned()].into())
        };
        for mut table in [UserTable::default(), deployed(sections, false)] {
            for action in plan_for(&table).actions {
                let rest = plan_for(&table);
                assert!(rest.table.is_auth_enabled && rest.table.has_role(ROOT, ROOT) && rest.sets_passwords());
                let UserAction::Send(request) = action else { panic!("{action:?}") };
                table.apply(&request);
            }
        }
    }

    #[test]
    fn users_whose_old_passwords_work_are_named() {
        let sections = "clients: { a: { read: [/a/], password: { file: a } }, b: { read: [/b/], password: { file: b } }, c: { read: [/c/] } }";
        let mut table = deployed(sections, true);
        table.apply(&AuthRequest::AddUser("by-hand".into()));
        assert_eq!(
            list_users_left_as_in_backup(&with_sections(sections), &table, &["a".into()].into()),
            ["b", "by-hand"]
        );
    }
}
