//! etcd's users and roles. They count once authentication is enabled (<https://etcd.io/docs/v3.5/op-guide/authentication/rbac/>).

use super::connection::MemberClient;
use common::boxed;
use etcd::api::CallError;
use etcd::rights::{self, Extent, Mode};
use etcd::users::{AuthRequest, MARKER_START, PasswordCheck, UserTable};
use etcd_client::{Permission, PermissionType, RoleRevokePermissionOptions};
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};

/// The name in the login that shows whether authentication is on. etcd logs it. The call `auth status` would crash a 3.4 member.
const PROBING_USER: &str = "etcd-ha:is-authentication-on";

/// How many users, and how many roles, are requested at once. Each request passes through raft.
const BATCH: usize = 500;

impl MemberClient {
    /// The names of all users.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn users(&self) -> Result<Vec<String>, CallError> {
        let mut auth = self.client.auth_client();
        Ok(self.call("user list", auth.user_list()).await?.users().to_vec())
    }

    /// Reads all users and roles, and whether authentication is on.
    ///
    /// # Errors
    /// A call failed.
    #[boxed]
    pub async fn read_user_table(&self) -> Result<UserTable, CallError> {
        let login = self.check_password(PROBING_USER, "");
        let (users, roles, login) = tokio::try_join!(self.read_users(), self.read_roles(), login)?;
        Ok(UserTable { is_auth_enabled: login != PasswordCheck::AuthIsOff, users, roles })
    }

    /// Reads the roles of all users.
    async fn read_users(&self) -> Result<BTreeMap<String, BTreeSet<String>>, CallError> {
        let mut users = BTreeMap::new();
        for names in self.users().await?.chunks(BATCH) {
            let roles = try_join_all(names.iter().map(|name| self.read_roles_of_user(name))).await?;
            users.extend(names.iter().cloned().zip(roles));
        }
        Ok(users)
    }

    async fn read_roles_of_user(&self, user: &str) -> Result<BTreeSet<String>, CallError> {
        let answer = self.call("user get", self.client.auth_client().user_get(user)).await?;
        Ok(answer.roles().iter().cloned().collect())
    }

    /// Reads the permissions of all roles.
    async fn read_roles(&self) -> Result<BTreeMap<String, Vec<rights::Permission>>, CallError> {
        let list = self.call("role list", self.client.auth_client().role_list()).await?;
        let mut roles = BTreeMap::new();
        for names in list.roles().chunks(BATCH) {
            let permissions = try_join_all(names.iter().map(|name| self.read_permissions(name))).await?;
            roles.extend(names.iter().cloned().zip(permissions));
        }
        Ok(roles)
    }

    async fn read_permissions(&self, role: &str) -> Result<Vec<rights::Permission>, CallError> {
        // etcd-ha's markers are empty roles, so the call can be saved.
        if role.starts_with(MARKER_START) {
            return Ok(Vec::new());
        }
        let answer = self.call("role get", self.client.auth_client().role_get(role)).await?;
        Ok(answer.permissions().iter().map(read_permission).collect())
    }

    /// Tries a login. This connection keeps its own user.
    ///
    /// # Errors
    /// The call failed for another reason than the password.
    #[boxed]
    pub async fn check_password(&self, user: &str, password: &str) -> Result<PasswordCheck, CallError> {
        let mut auth = self.client.auth_client();
        match self.call("log in", auth.authenticate(user.to_owned(), password.to_owned())).await {
            Ok(_) => Ok(PasswordCheck::Right),
            Err(error) if error.is_auth_off() => Ok(PasswordCheck::AuthIsOff),
            Err(error) if error.is_user_without_password() => Ok(PasswordCheck::UserTakesNone),
            Err(error) if error.is_wrong_password() => Ok(PasswordCheck::Wrong),
            Err(error) => Err(error),
        }
    }

    /// Sends one change of users or roles. Only `AddUser` and `SetPassword` use `password`.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn send_auth_request(&self, request: &AuthRequest, password: &str) -> Result<(), CallError> {
        let mut auth = self.client.auth_client();
        match request {
            AuthRequest::AddRole(role) => self.call("role add", auth.role_add(role)).await.map(drop),
            AuthRequest::DeleteRole(role) => self.call("role delete", auth.role_delete(role)).await.map(drop),
            AuthRequest::Grant { role, permission } => {
                let grant = auth.role_grant_permission(role, encode_permission(permission));
                self.call("role grant-permission", grant).await.map(drop)
            }
            AuthRequest::Revoke { role, permission } => {
                let revoke =
                    auth.role_revoke_permission(role, permission.key.clone(), encode_extent(&permission.extent));
                self.call("role revoke-permission", revoke).await.map(drop)
            }
            AuthRequest::AddUser(user) => self.call("user add", auth.user_add(user, password, None)).await.map(drop),
            AuthRequest::SetPassword(user) => {
                self.call("user passwd", auth.user_change_password(user, password)).await.map(drop)
            }
            AuthRequest::DeleteUser(user) => self.call("user delete", auth.user_delete(user)).await.map(drop),
            AuthRequest::GrantRole { user, role } => {
                self.call("user grant-role", auth.user_grant_role(user, role)).await.map(drop)
            }
            AuthRequest::RevokeRole { user, role } => {
                self.call("user revoke-role", auth.user_revoke_role(user, role)).await.map(drop)
            }
            AuthRequest::EnableAuth => self.call("auth enable", auth.auth_enable()).await.map(drop),
            AuthRequest::DisableAuth => self.call("auth disable", auth.auth_disable()).await.map(drop),
        }
    }
}

fn encode_permission(permission: &rights::Permission) -> Permission {
    let for_one_key = Permission::new(permission_type(permission.mode), permission.key.clone());
    match &permission.extent {
        Extent::Key => for_one_key,
        Extent::Prefix => for_one_key.with_prefix(),
        Extent::Range(end) => for_one_key.with_range_end(end.clone()),
    }
}

fn encode_extent(extent: &Extent) -> Option<RoleRevokePermissionOptions> {
    match extent {
        Extent::Key => None,
        Extent::Prefix => Some(RoleRevokePermissionOptions::new().with_prefix()),
        Extent::Range(end) => Some(RoleRevokePermissionOptions::new().with_range_end(end.clone())),
    }
}

fn permission_type(mode: Mode) -> PermissionType {
    match mode {
        Mode::Read => PermissionType::Read,
        Mode::Write => PermissionType::Write,
        Mode::ReadWrite => PermissionType::Readwrite,
    }
}

fn read_permission(permission: &Permission) -> rights::Permission {
    let mode = match PermissionType::try_from(permission.get_type()) {
        Ok(PermissionType::Readwrite) => Mode::ReadWrite,
        Ok(PermissionType::Write) => Mode::Write,
        _ => Mode::Read,
    };
    let extent = if permission.is_prefix() {
        Extent::Prefix
    } else if permission.range_end().is_empty() {
        Extent::Key
    } else {
        Extent::Range(permission.range_end().to_vec())
    };
    rights::Permission { mode, key: permission.key().to_vec(), extent }
}
