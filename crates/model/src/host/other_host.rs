//! Hosts that the inventory may lack, as files on the members' hosts name them: one `NAME ADDRESS CLIENT_PORT` per line.
//!
//! ```text
//! /etc/etcd/left-out      hosts that a restore left out, and that may still have the old data
//! /etc/etcd/successors    on a host that was removed: the members that stayed
//! ```

use crate::inventory::Host;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A host with a member. Its text is what `etcd-ha remove` takes: `node05=10.19.0.59`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OtherHost {
    pub name: String,
    pub address: String,
    /// The port for clients.
    pub port: u16,
}

impl OtherHost {
    #[must_use]
    pub fn of(host: &Host) -> Self {
        Self { name: host.name.clone(), address: host.address.clone(), port: host.client_port }
    }

    /// `None` if the name or the address could not be those of a host. They come from hosts, and end up in printed commands.
    #[must_use]
    pub fn new(name: &str, address: &str, port: u16) -> Option<Self> {
        let is_word = |text: &str| {
            (1..256).contains(&text.len())
                && !text.starts_with('-')
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c))
        };
        (is_word(name) && is_word(address)).then(|| Self { name: name.to_owned(), address: address.to_owned(), port })
    }

    /// Reads a line of such a file.
    pub fn read(line: &str) -> Option<Self> {
        let mut words = line.split(' ');
        Self::new(words.next()?, words.next()?, words.next()?.parse().ok()?)
    }

    /// The text of such a file.
    #[must_use]
    pub fn lines(hosts: &[Self]) -> String {
        hosts.iter().map(|host| format!("{} {} {}\n", host.name, host.address, host.port)).collect()
    }
}

impl fmt::Display for OtherHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}
