//! etcd's users and roles. They count once authentication is enabled (<https://etcd.io/docs/v3.5/op-guide/authentication/rbac/>).

use super::connection::MemberClient;
use common::boxed;
use etcd::api::CallError;
use etcd_client::{Permission, RoleRevokePermissionOptions, UserAddOptions};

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

    /// Adds a user unless it exists, and gives it these rights, and no others. Without a password, the user is who has a
    /// certificate with that common name.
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
        if let Rights::Keys(prefix) = rights {
            let permission = Permission::read_write(prefix.as_str()).with_prefix();
            self.call("role grant-permission", auth.role_grant_permission(role, permission)).await?;
            for other in self.call("role get", auth.role_get(role)).await?.permissions() {
                if other.key() != prefix.as_bytes() {
                    let range = RoleRevokePermissionOptions::new().with_range_end(other.range_end());
                    let revoke = auth.role_revoke_permission(role, other.key(), Some(range));
                    self.call("role revoke-permission", revoke).await?;
                }
            }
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
