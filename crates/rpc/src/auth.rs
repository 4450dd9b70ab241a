//! etcd's users and roles. They count once authentication is enabled (<https://etcd.io/docs/v3.5/op-guide/authentication/rbac/>).

use super::connection::MemberClient;
use common::boxed;
use etcd::api::CallError;
use etcd::rights::{self, Extent, Mode, Role, Step};
use etcd_client::{Permission, PermissionType, RoleRevokePermissionOptions, UserAddOptions};

/// The role that may do everything, and the user that has to have it before authentication is enabled.
const ROOT: &str = "root";

/// What a user may do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rights {
    /// Everything, by the role `root`.
    All,
    /// Read and write the keys that begin with this text, by a role that is named like the user.
    Keys(String),
}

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

    /// Whether the user has the role `root`.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn may_do_everything(&self, user: &str) -> Result<bool, CallError> {
        let mut auth = self.client.auth_client();
        Ok(self.call("user get", auth.user_get(user)).await?.roles().iter().any(|role| role == ROOT))
    }

    /// Whether etcd refuses this login. It checks none while authentication is off.
    #[boxed]
    pub async fn refuses_password(&self, user: &str, password: &str) -> bool {
        let mut auth = self.client.auth_client();
        let login = self.call("log in", auth.authenticate(user.to_owned(), password.to_owned())).await;
        login.is_err_and(|error| error.is_wrong_password())
    }

    /// The role with this name. One that does not exist has no permissions.
    ///
    /// # Errors
    /// A call failed.
    #[boxed]
    pub async fn role(&self, name: &str) -> Result<Role, CallError> {
        let mut auth = self.client.auth_client();
        let all_roles = self.call("role list", auth.role_list()).await?.roles().to_vec();
        let mut permissions = Vec::new();
        if all_roles.iter().any(|role| role == name) {
            permissions
                .extend(self.call("role get", auth.role_get(name)).await?.permissions().iter().map(read_permission));
        }
        Ok(Role { name: name.to_owned(), permissions, all_roles })
    }

    /// Takes one step in the change of a role.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn change_role(&self, role: &str, step: &Step) -> Result<(), CallError> {
        let mut auth = self.client.auth_client();
        match step {
            Step::AddRole(name) => self.call("role add", auth.role_add(name)).await.map(drop),
            Step::DeleteRole(name) => self.call("role delete", auth.role_delete(name)).await.map(drop),
            Step::GrantPrefix(prefix, mode) => {
                let permission = Permission::new(permission_type(*mode), prefix.as_str()).with_prefix();
                self.call("role grant-permission", auth.role_grant_permission(role, permission)).await.map(drop)
            }
            Step::RevokePrefix(prefix) => {
                let range = RoleRevokePermissionOptions::new().with_prefix();
                let revoke = auth.role_revoke_permission(role, prefix.as_str(), Some(range));
                self.call("role revoke-permission", revoke).await.map(drop)
            }
        }
    }

    /// Adds a user unless it exists, and gives it the role for these rights. [`Self::change_role`] sets that role's permissions.
    /// Without a password, the user is who has a certificate with that common name.
    ///
    /// # Errors
    /// A call failed.
    #[boxed]
    pub async fn add_user(&self, name: &str, password: Option<&str>, rights: &Rights) -> Result<(), CallError> {
        let mut auth = self.client.auth_client();
        let role = if *rights == Rights::All { ROOT } else { name };
        if !self.call("role list", auth.role_list()).await?.roles().iter().any(|other| other == role) {
            self.call("role add", auth.role_add(role)).await?;
        }
        if !self.users().await?.iter().any(|user| user == name) {
            let options = password.is_none().then(|| UserAddOptions::new().with_no_pwd());
            self.call("user add", auth.user_add(name, password.unwrap_or_default(), options)).await?;
        }
        // If the user has the role, this changes nothing.
        self.call("user grant-role", auth.user_grant_role(name, role)).await.map(drop)
    }

    /// Adds the user `root` unless it exists, without whom authentication cannot be enabled.
    ///
    /// # Errors
    /// A call failed.
    #[boxed]
    pub async fn add_root(&self) -> Result<(), CallError> {
        self.add_user(ROOT, None, &Rights::All).await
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
        Extent::Range
    };
    rights::Permission { mode, key: permission.key().to_vec(), extent }
}
