//! What a cluster has besides its keys, as far as a restore leaves it behind and the user has to act.

use super::HostFacts;
use crate::inventory::{Host, Inventory};
use common::words::quoted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A part of a restore's record, so that the run which finishes the restore can tell it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Remembered {
    /// The clients that hang if the raft index goes down. `None` if no login depends on that index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logins: Option<Logins>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub v2_keys: Vec<LeftV2Keys>,
    /// Whether the hosts' record of issued certificates was lost with the former hosts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lost_certificates: bool,
}

impl Remembered {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The logins that may hang once the old data is swapped back in, whose raft index may be lower than that of the restored
    /// members. The records of earlier releases name none, so the inventory counts, too.
    #[must_use]
    pub fn logins_after_swap_back(&self, inventory: &Inventory) -> Option<Logins> {
        if self.logins.is_some() {
            return self.logins.clone();
        }
        if !Logins::can_hang_on(&inventory.hosts) {
            return None;
        }
        Logins::declared_in(inventory)
    }

    /// One sentence for each thing that the user has to know.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let mut sentences = Vec::from_iter(self.v2_keys.iter().map(LeftV2Keys::to_string));
        if self.lost_certificates {
            sentences.push(LOST_CERTIFICATES.to_owned());
        }
        sentences
    }
}

/// The warning of a restore that loses the record of issued certificates, except for what the backups have of it.
const LOST_CERTIFICATES: &str = "the former hosts may have known certificates that no backup has, so `certs revoke` cannot be \
    complete until `etcd-ha certs rotate-ca` has replaced the CA";

/// Whether the host knows that a restore has lost the record of issued certificates.
#[must_use]
pub fn has_lost_certificates(facts: &HostFacts) -> bool {
    let mut restores = facts.restores.last.iter().chain(&facts.restores.previous);
    facts.tls.pki_record.has_loss() || restores.any(|restore| restore.record.former.remembered.lost_certificates)
}

/// The known clients that log in with a password. There may be others.
///
/// etcd's default token ends in a raft index, and a member waits for that index before it judges the token. So if the index goes
/// down, each request with an earlier token hangs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logins(pub BTreeSet<String>);

impl Logins {
    /// The clients with a password in the inventory. `None` if nothing in the inventory says that authentication is used.
    #[must_use]
    pub fn declared_in(inventory: &Inventory) -> Option<Self> {
        let with_password = inventory.users.present_clients().filter(|client| client.password.is_some());
        let names: BTreeSet<String> = with_password.map(|client| client.name.clone()).collect();
        let uses_auth = inventory.users.auth_enabled.unwrap_or(inventory.auth.is_some() || !names.is_empty());
        uses_auth.then_some(Self(names))
    }

    /// Whether members with these settings wait for a token's index. A JSON Web Token has none.
    #[must_use]
    pub fn can_hang_on(hosts: &[Host]) -> bool {
        let has_jwt =
            |host: &Host| host.settings.get("auth-token").is_some_and(|kind| kind.split(',').next() == Some("jwt"));
        !hosts.iter().all(has_jwt)
    }
}

impl fmt::Display for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "once the members serve again, restart all clients that log in with a password, or their requests hang",
        )?;
        if self.0.is_empty() {
            return Ok(());
        }
        let names: Vec<String> = self.0.iter().map(|name| quoted(name)).collect();
        write!(f, "; known: {}", names.join(", "))
    }
}

/// Keys of etcd's v2 store. They are only in a member's raft files, which no restore reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftV2Keys {
    /// Their number and the first names.
    pub keys: String,
    pub host: String,
    /// The folders on that host that have them after the restore.
    pub folders: Vec<String>,
    /// Whether the restore is an undo, and the keys are those from before the restore that it undoes.
    pub are_from_before: bool,
}

impl fmt::Display for LeftV2Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { keys, host, folders, are_from_before } = self;
        let loss = if *are_from_before { "this undo cannot bring back" } else { "the restored data lacks" };
        write!(
            f,
            "{loss} {keys}; {host} keeps the v2 store in {} until `etcd-ha restore --discard-old`",
            folders.join(" and ")
        )
    }
}
