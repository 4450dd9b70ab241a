//! etcd's users and roles, and the requests that change them.

use crate::rights::{Permission, Role};
use std::collections::{BTreeMap, BTreeSet};

/// The role that may do everything, and the user who needs that role before authentication can be enabled.
pub const ROOT: &str = "root";

/// How the names of markers begin. A marker is an empty role whose name records a grant of etcd-ha.
pub const MARKER_START: &str = "etcd-ha:";

/// Returns the name of the empty role that records `fact` about a user.
#[must_use]
pub fn marker_of(user: &str, fact: &str) -> String {
    format!("{MARKER_START}{user}:{fact}")
}

/// The users and roles of a running cluster. It has no passwords.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserTable {
    pub is_auth_enabled: bool,
    /// The roles of each user.
    pub users: BTreeMap<String, BTreeSet<String>>,
    /// The permissions of each role, sorted by key.
    pub roles: BTreeMap<String, Vec<Permission>>,
}

/// What etcd says about a user's password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PasswordCheck {
    Right,
    Wrong,
    /// The user was created with `--no-password`, and can never get one.
    UserTakesNone,
    /// etcd checks no password while authentication is off.
    AuthIsOff,
}

/// One atomic change of users or roles. The sender adds passwords, so a request may be logged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthRequest {
    AddRole(String),
    DeleteRole(String),
    Grant {
        role: String,
        permission: Permission,
    },
    /// Removes all of the role's permissions for exactly these keys, whatever their mode.
    Revoke {
        role: String,
        permission: Permission,
    },
    AddUser(String),
    SetPassword(String),
    DeleteUser(String),
    GrantRole {
        user: String,
        role: String,
    },
    RevokeRole {
        user: String,
        role: String,
    },
    EnableAuth,
    DisableAuth,
}

impl AuthRequest {
    #[must_use]
    pub fn grant(role: &str, permission: &Permission) -> Self {
        Self::Grant { role: role.to_owned(), permission: permission.clone() }
    }

    #[must_use]
    pub fn revoke(role: &str, permission: &Permission) -> Self {
        Self::Revoke { role: role.to_owned(), permission: permission.clone() }
    }

    #[must_use]
    pub fn grant_role(user: &str, role: &str) -> Self {
        Self::GrantRole { user: user.to_owned(), role: role.to_owned() }
    }
}

impl UserTable {
    #[must_use]
    pub fn has_role(&self, user: &str, role: &str) -> bool {
        self.users.get(user).is_some_and(|roles| roles.contains(role))
    }

    /// Returns the other users who have the role that is named like `user`.
    #[must_use]
    pub fn list_others_with_role_of(&self, user: &str) -> Vec<&String> {
        let own_role = user;
        self.users.keys().filter(|other| *other != user && self.has_role(other, own_role)).collect()
    }

    /// Returns the role with this name. A role that does not exist has no permissions.
    #[must_use]
    pub fn role(&self, name: &str) -> Role {
        let permissions = self.roles.get(name).cloned().unwrap_or_default();
        Role { name: name.to_owned(), permissions, all_roles: self.roles.keys().cloned().collect() }
    }

    /// Changes the table as etcd would.
    pub fn apply(&mut self, request: &AuthRequest) {
        match request.clone() {
            AuthRequest::AddRole(role) => _ = self.roles.insert(role, Vec::new()),
            AuthRequest::DeleteRole(role) => {
                self.roles.remove(&role);
                for roles in self.users.values_mut() {
                    roles.remove(&role);
                }
            }
            AuthRequest::Grant { role, permission } => grant_as_etcd(self.roles.entry(role).or_default(), permission),
            AuthRequest::Revoke { role, permission } => {
                self.roles.entry(role).or_default().retain(|held| !held.has_keys_of(&permission));
            }
            AuthRequest::AddUser(user) => _ = self.users.insert(user, BTreeSet::new()),
            AuthRequest::SetPassword(_) => {}
            AuthRequest::DeleteUser(user) => _ = self.users.remove(&user),
            AuthRequest::GrantRole { user, role } => _ = self.users.entry(user).or_default().insert(role),
            AuthRequest::RevokeRole { user, role } => _ = self.users.entry(user).or_default().remove(&role),
            AuthRequest::EnableAuth => self.is_auth_enabled = true,
            AuthRequest::DisableAuth => self.is_auth_enabled = false,
        }
    }
}

/// Adds a permission to a role's list. etcd looks only at the first entry that starts at the same key. It updates that entry if the
/// end is the same, too. Otherwise it adds an entry, which may be a duplicate.
fn grant_as_etcd(permissions: &mut Vec<Permission>, new: Permission) {
    if let Some(first) = permissions.iter_mut().find(|held| held.key == new.key)
        && first.extent == new.extent
    {
        first.mode = new.mode;
        return;
    }
    permissions.push(new);
    permissions.sort_by(|left, right| left.key.cmp(&right.key));
}
