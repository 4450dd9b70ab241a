//! What a spec records of an entry of `clients`.

use crate::inventory::clients::{ClientKind, DeclaredClient};
use etcd::rights::Mode;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// An entry of `clients` without its secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientSpec {
    /// Whether the entry removes its user. Such an entry has no other value.
    is_absent: bool,
    /// `None` if the user has the entry's name.
    user: Option<String>,
    is_root: bool,
    all_keys: Option<Access>,
    prefixes: BTreeMap<String, Access>,
    pub has_password: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
enum Access {
    Read,
    Write,
}

impl From<Mode> for Access {
    fn from(mode: Mode) -> Self {
        if mode == Mode::Read { Self::Read } else { Self::Write }
    }
}

impl ClientSpec {
    #[must_use]
    pub fn of(client: &DeclaredClient) -> Self {
        if client.is_absent {
            return Self { is_absent: true, ..Self::default() };
        }
        let is_root = client.kind == ClientKind::Kubernetes;
        Self {
            is_absent: false,
            user: if client.user == client.name { None } else { Some(client.user.clone()) },
            is_root,
            all_keys: if is_root { None } else { client.all_keys.map(Access::from) },
            prefixes: client.prefixes.iter().map(|(prefix, mode)| (prefix.clone(), Access::from(*mode))).collect(),
            has_password: client.password.is_some(),
        }
    }

    /// Returns the user in etcd, or `None` if the entry removes its user.
    #[must_use]
    pub fn find_user<'a>(&'a self, entry_name: &'a str) -> Option<&'a str> {
        if self.is_absent {
            return None;
        }
        Some(self.user.as_deref().unwrap_or(entry_name))
    }

    /// Reads an entry of format 1, which is one text, such as `user web, read /shared/, password`.
    fn from_format_1(text: &str) -> Self {
        if text == "absent" {
            return Self { is_absent: true, ..Self::default() };
        }
        let mut spec = Self::default();
        // A user's name may have commas, but a prefix may not. So the parts are read from the end, until only the user is left.
        let mut parts: Vec<&str> = text.split(", ").collect();
        while let Some(part) = parts.last() {
            match part.split_once(' ').unwrap_or((part, "")) {
                ("password", "") => spec.has_password = true,
                ("no", "rights") => {}
                ("all", "rights") => spec.is_root = true,
                ("read", "all keys") => spec.all_keys = Some(Access::Read),
                ("write", "all keys") => spec.all_keys = Some(Access::Write),
                ("read", prefix) => _ = spec.prefixes.insert(prefix.to_owned(), Access::Read),
                ("write", prefix) => _ = spec.prefixes.insert(prefix.to_owned(), Access::Write),
                _ => break,
            }
            parts.pop();
        }
        spec.user = parts.join(", ").strip_prefix("user ").map(str::to_owned);
        spec
    }
}

/// `read /shared/, write /shop/, password`
impl fmt::Display for ClientSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_absent {
            return f.write_str("absent");
        }
        let mut parts = Vec::new();
        if let Some(user) = &self.user {
            parts.push(format!("user {user}"));
        }
        if self.is_root {
            parts.push("all rights".to_owned());
        } else if let Some(access) = self.all_keys {
            parts.push(format!("{access} all keys"));
        } else if self.prefixes.is_empty() {
            parts.push("no rights".to_owned());
        }
        for (prefix, access) in &self.prefixes {
            parts.push(format!("{access} {prefix}"));
        }
        if self.has_password {
            parts.push("password".to_owned());
        }
        f.write_str(&parts.join(", "))
    }
}

/// Reads the entries of a spec in either format.
pub(super) fn read_clients<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeMap<String, ClientSpec>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Stored {
        Format1(String),
        Format2(ClientSpec),
    }
    let mut clients = BTreeMap::new();
    for (name, stored) in BTreeMap::<String, Stored>::deserialize(input)? {
        let spec = match stored {
            Stored::Format1(text) => ClientSpec::from_format_1(&text),
            Stored::Format2(spec) => spec,
        };
        clients.insert(name, spec);
    }
    Ok(clients)
}
