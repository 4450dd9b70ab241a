//! What the inventory says about etcd's users: the keys `clients` and `auth.enabled`.

use super::model::Host;
use super::tls::ClientCertificates;
use common::storage::SecretSource;
use etcd::rights::{Mode, Permission};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct UserSettings {
    /// `None` leaves authentication as it is.
    pub auth_enabled: Option<bool>,
    pub clients: Vec<DeclaredClient>,
}

/// An entry of `clients`.
#[derive(Debug, Clone, PartialEq)]
pub struct DeclaredClient {
    /// The entry's key, which also names the client's files.
    pub name: String,
    /// The user in etcd. The client's own role has the same name.
    pub user: String,
    pub kind: ClientKind,
    /// What the client may do below each prefix.
    pub prefixes: BTreeMap<String, Mode>,
    /// What the client may do with every key.
    pub all_keys: Option<Mode>,
    /// Whether the client calls etcd's HTTP gateway, which refuses certificates with a common name.
    pub uses_gateway: bool,
    pub password: Option<SecretSource>,
    /// Whether the user is to be removed.
    pub is_absent: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum ClientKind {
    #[default]
    Client,
    Patroni,
    #[serde(alias = "kubeadm", alias = "k8s")]
    Kubernetes,
}

impl UserSettings {
    /// Whether a deploy looks at etcd's users at all.
    #[must_use]
    pub fn is_declared(&self) -> bool {
        self.auth_enabled.is_some() || !self.clients.is_empty()
    }

    /// Returns the client with this key or, failing that, with this user.
    #[must_use]
    pub fn find_client(&self, name: &str) -> Option<&DeclaredClient> {
        let by_key = self.clients.iter().find(|client| client.name == name);
        by_key.or_else(|| self.find_client_with_user(name))
    }

    #[must_use]
    pub fn find_client_with_user(&self, user: &str) -> Option<&DeclaredClient> {
        self.clients.iter().find(|client| client.user == user)
    }

    /// The clients without `absent: true`.
    pub fn present_clients(&self) -> impl Iterator<Item = &DeclaredClient> {
        self.clients.iter().filter(|client| !client.is_absent)
    }

    /// Whether a declared client calls etcd's JSON gateway.
    #[must_use]
    pub fn needs_gateway(&self) -> bool {
        self.present_clients().any(|client| client.uses_gateway)
    }
}

impl DeclaredClient {
    /// The permissions of the client's own role.
    #[must_use]
    pub fn permissions(&self) -> Vec<Permission> {
        let on_prefixes = self.prefixes.iter().map(|(prefix, mode)| Permission::on_prefix(prefix, *mode));
        on_prefixes.chain(self.all_keys.map(Permission::on_all_keys)).collect()
    }

    /// Whether there is a key that the client must not write.
    #[must_use]
    pub fn has_limited_rights(&self) -> bool {
        self.kind != ClientKind::Kubernetes && self.all_keys != Some(Mode::ReadWrite)
    }

    /// A key that the client may read, if it has any right.
    #[must_use]
    pub fn name_key_for_test(&self) -> &str {
        self.prefixes.keys().next().map_or("/", String::as_str)
    }

    /// The common name of the client's certificate. Empty means none.
    #[must_use]
    pub fn common_name(&self) -> &str {
        if self.uses_gateway { "" } else { &self.user }
    }
}

/// Whether all members take the common name of a client's certificate for its user.
#[must_use]
pub fn certificates_name_users(hosts: &[Host]) -> bool {
    hosts.iter().all(|host| host.tls.serves_https() && host.tls.client_certificates == ClientCertificates::Identify)
}

/// The beginning of the keys that Patroni uses.
#[must_use]
pub fn patroni_prefix(namespace: &str, scope: Option<&str>) -> String {
    let parts = [namespace, scope.unwrap_or_default()].map(|part| part.trim_matches('/'));
    let keys: String = parts.iter().filter(|part| !part.is_empty()).map(|part| format!("/{part}")).collect();
    keys + "/"
}
