//! etcd's authentication, as a snapshot has it.

use super::bolt::{Item, walk_some};
use prost::Message;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

/// The users and roles, by name. It holds only digests, so that it can be logged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Auth {
    pub is_enabled: bool,
    /// The digest of the salted hash of each user's password.
    pub passwords: BTreeMap<String, [u8; 32]>,
    /// The roles of each user.
    pub users: BTreeMap<String, Vec<String>>,
    /// The digest of each role's permissions.
    pub roles: BTreeMap<String, [u8; 32]>,
}

/// Fields of `authpb.User`.
#[derive(Message)]
struct User {
    #[prost(bytes = "vec", tag = "2")]
    password: Vec<u8>,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
}

/// Whether etcd would accept this login with the users in the snapshot at `path`.
///
/// # Errors
/// The snapshot cannot be read.
pub fn accepts_password(path: &Path, user: &str, password: &str) -> io::Result<bool> {
    let file = File::open(path)?;
    let mut hash = Vec::new();
    let has_users = |bucket: &[u8]| bucket == b"authUsers";
    walk_some(&file, file.metadata()?.len(), has_users, |item| {
        if let Item::Entry(name, value, _) = item
            && name == user.as_bytes()
        {
            hash = User::decode(value).map_err(io::Error::other)?.password;
        }
        Ok(())
    })?;
    // A missing user, and one without a password, have no valid hash.
    Ok(bcrypt::verify(password, &String::from_utf8_lossy(&hash)).unwrap_or(false))
}

fn changes<T: PartialEq>(what: &str, old: &BTreeMap<String, T>, new: &BTreeMap<String, T>) -> Vec<String> {
    let names: std::collections::BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let change = |name: &String| {
        let verb = match (old.get(name), new.get(name)) {
            (None, _) => "added",
            (_, None) => "deleted",
            (then, now) if then != now => "changed",
            _ => return None,
        };
        Some(format!("the {what} {} was {verb}", common::words::quoted(name)))
    };
    names.into_iter().filter_map(change).collect()
}

impl Auth {
    /// A sentence for each difference in a later state.
    #[must_use]
    pub fn changes_to(&self, later: &Self) -> Vec<String> {
        let users = |auth: &Self| {
            auth.users
                .iter()
                .map(|(name, roles)| (name.clone(), (roles.clone(), auth.passwords.get(name).copied())))
                .collect()
        };
        let mut all =
            [changes("user", &users(self), &users(later)), changes("role", &self.roles, &later.roles)].concat();
        if self.is_enabled != later.is_enabled {
            all.push(format!("authentication was {}", if later.is_enabled { "enabled" } else { "disabled" }));
        }
        all
    }

    /// Adds an entry of the database, if it is about authentication.
    pub(super) fn read(&mut self, bucket: &[u8], name: &[u8], value: &[u8]) {
        let text = || String::from_utf8_lossy(name).into_owned();
        match bucket {
            b"auth" if name == b"authEnabled" => self.is_enabled = value == [1],
            b"authUsers" => {
                let User { password, roles } = User::decode(value).unwrap_or_default();
                self.passwords.insert(text(), Sha256::digest(password).into());
                self.users.insert(text(), roles);
            }
            b"authRoles" => _ = self.roles.insert(text(), Sha256::digest(value).into()),
            _ => {}
        }
    }
}
