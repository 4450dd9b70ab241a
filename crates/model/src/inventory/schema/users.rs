//! The sections `auth` and `clients`.

use super::Secret;
use crate::inventory::clients::ClientKind;
use crate::yaml::{At, Field, Texts};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer};

/// etcd's authentication.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(in crate::inventory) struct Auth {
    /// Whether etcd enforces its users' rights. Turning that off needs `--disable-auth`. Default: as it is; `clients` needs this key unless authentication is on.
    pub enabled: Field<bool>,
    /// With `password`: the user as whom etcd-ha logs in, who needs the role root. Default: root.
    pub user: Field<String>,
    /// Source of etcd-ha's password, if the admin certificate does not suffice.
    pub password: Field<Secret>,
}

#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub(in crate::inventory) enum AllKeys {
    Read,
    Write,
}

/// Like [`Texts`], but it keeps an empty text, whose refusal has to name `all_keys`.
#[derive(Debug, Clone, Default)]
pub(in crate::inventory) struct Prefixes(pub Vec<At<String>>);

impl<'de> Deserialize<'de> for Prefixes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// The reader accepts a single text for a type of this name.
        #[derive(Deserialize)]
        struct OneOrMany(Vec<At<String>>);

        // The reader has reported the error.
        let list = At::<OneOrMany>::deserialize(deserializer).ok();
        Ok(Self(list.map(|list| list.value.0).unwrap_or_default()))
    }
}

/// An application that uses the cluster.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(in crate::inventory) struct ClientEntry {
    /// `patroni` may use Patroni's keys, and needs `password`. `kubernetes` may do everything. Default: client.
    pub kind: Field<ClientKind>,
    /// Prefixes of the keys that the client may read and write.
    #[schemars(with = "Field<Texts>")]
    pub write: Prefixes,
    /// Prefixes of the keys that the client may only read.
    #[schemars(with = "Field<Texts>")]
    pub read: Prefixes,
    /// `read` or `write`: what the client may do with all keys. Default: only the prefixes count.
    pub all_keys: Field<AllKeys>,
    /// The user in etcd, and the common name of the certificate. Default: the client's name.
    pub user: Field<String>,
    /// Source of the user's password. Default: only the certificate logs the client in.
    pub password: Field<Secret>,
    /// The client uses etcd's HTTP gateway instead of gRPC, and needs `password`. Default: false.
    pub gateway: Field<bool>,
    /// Patroni's `scope`. Default: all PostgreSQL clusters of the namespace.
    pub scope: Field<String>,
    /// Patroni's `namespace`. Default: /service/.
    pub namespace: Field<String>,
    /// Remove the user and its role. A deploy refuses an entry that is only deleted. Default: false.
    pub absent: Field<bool>,
}
