//! A plan for etcd's users, and the parts that all such plans share.

use crate::inventory::{Inventory, certificates_name_users};
use common::words::quoted;
use etcd::users::{AuthRequest, ROOT, UserTable};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserAction {
    Send(AuthRequest),
    /// Creates a user with a random name and password, and gives that login to the backup job on this host.
    CreateJobUser {
        host: String,
    },
}

impl UserAction {
    pub(super) fn sets_password_of(&self, user: &str) -> bool {
        matches!(self, Self::Send(AuthRequest::SetPassword(name)) if name == user)
    }
}

/// A run may be killed between any two actions. The next plan then has the rest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserPlan {
    pub actions: Vec<UserAction>,
    /// The changes in words, as phrases in the imperative.
    pub lines: Vec<String>,
    /// The users and roles after the requests so far.
    pub table: UserTable,
    /// Whether a client may no longer read a key that it could read before.
    pub takes_right_to_read: bool,
}

impl UserPlan {
    /// An empty plan that starts from these users and roles.
    #[must_use]
    pub fn starting_from(table: &UserTable) -> Self {
        Self { actions: Vec::new(), lines: Vec::new(), table: table.clone(), takes_right_to_read: false }
    }

    pub fn add_request(&mut self, request: AuthRequest) {
        self.table.apply(&request);
        self.actions.push(UserAction::Send(request));
    }

    #[must_use]
    pub fn has_request(&self, request: AuthRequest) -> bool {
        self.actions.contains(&UserAction::Send(request))
    }

    /// Whether an open watch could outlast a right or a password that the plan takes away.
    #[must_use]
    pub fn needs_connections_closed(&self) -> bool {
        self.table.is_auth_enabled && (self.takes_right_to_read || !self.list_users_with_new_password().is_empty())
    }

    /// Whether it gives a user a password. Each new user gets one.
    #[must_use]
    pub fn sets_passwords(&self) -> bool {
        self.actions.iter().any(|action| {
            matches!(
                action,
                UserAction::Send(AuthRequest::AddUser(_) | AuthRequest::SetPassword(_))
                    | UserAction::CreateJobUser { .. }
            )
        })
    }

    /// The existing users who get the inventory's password in the place of another one.
    #[must_use]
    pub fn list_users_with_new_password(&self) -> Vec<&str> {
        let mut users = Vec::new();
        for action in &self.actions {
            match action {
                UserAction::Send(AuthRequest::SetPassword(user)) => users.push(user.as_str()),
                UserAction::Send(AuthRequest::AddUser(user))
                    if self.has_request(AuthRequest::DeleteUser(user.clone())) =>
                {
                    users.push(user.as_str());
                }
                _ => {}
            }
        }
        users
    }

    /// The users that the plan deletes and does not create again.
    #[must_use]
    pub fn list_removed_users(&self) -> BTreeSet<String> {
        let mut removed_users = BTreeSet::new();
        for action in &self.actions {
            if let UserAction::Send(AuthRequest::DeleteUser(user)) = action
                && !self.table.users.contains_key(user)
            {
                removed_users.insert(user.clone());
            }
        }
        removed_users
    }

    /// Adds the role unless it exists.
    pub fn ensure_role(&mut self, role: &str) {
        if !self.table.roles.contains_key(role) {
            self.add_request(AuthRequest::AddRole(role.to_owned()));
        }
    }

    /// Adds whatever is missing of the role, the user, and the user's grant of that role.
    pub fn ensure_user_with_role(&mut self, user: &str, role: &str) {
        if self.table.has_role(user, role) {
            return;
        }
        let rights = if role == ROOT { "all rights".to_owned() } else { format!("the role {}", quoted(role)) };
        self.ensure_role(role);
        if self.table.users.contains_key(user) {
            self.lines.push(format!("give {rights} to the existing user {}", quoted(user)));
        } else {
            self.lines.push(format!("add the user {} with {rights}", quoted(user)));
            self.add_request(AuthRequest::AddUser(user.to_owned()));
        }
        self.add_request(AuthRequest::grant_role(user, role));
    }

    /// Gives an existing user the inventory's password.
    pub(super) fn set_password(&mut self, user: &str) {
        self.lines.push(format!("set the password of {}", quoted(user)));
        self.add_request(AuthRequest::SetPassword(user.to_owned()));
    }

    /// Gives an existing user the inventory's password by creating the user anew, with the same roles. Only this works for a user
    /// who was created with `--no-password`. Clients do not notice it while authentication is off.
    pub(super) fn recreate_with_password(&mut self, user: &str) {
        let roles = self.table.users.get(user).cloned().unwrap_or_default();
        self.lines.push(format!("set the password of {}", quoted(user)));
        self.add_request(AuthRequest::DeleteUser(user.to_owned()));
        self.add_request(AuthRequest::AddUser(user.to_owned()));
        for role in roles {
            self.add_request(AuthRequest::grant_role(user, &role));
        }
    }
}

/// Whether the inventory gives etcd-ha a way to log in once authentication is on: a password, or its certificate.
#[must_use]
pub fn can_log_in(inventory: &Inventory) -> bool {
    inventory.auth.is_some() || certificates_name_users(&inventory.hosts)
}

/// Adds the users without whom authentication would lock etcd-ha out: `root`, and the user in the inventory's `auth`.
pub fn plan_administrators(plan: &mut UserPlan, inventory: &Inventory) {
    // Without `root`, etcd refuses `auth enable`, which protects a user who has no way to log in yet.
    if !can_log_in(inventory) {
        return;
    }
    plan.ensure_user_with_role(ROOT, ROOT);
    if let Some((own_user, _password)) = &inventory.auth
        && !plan.table.users.contains_key(own_user)
    {
        plan.ensure_user_with_role(own_user, ROOT);
    }
}
