//! A host's firewall, and the ports that etcd-ha has opened there.

use std::collections::BTreeSet;
use std::fmt;

/// An open TCP port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenPort {
    pub port: u16,
    /// An address or a DNS name. `None` stands for everyone.
    pub source: Option<String>,
}

impl OpenPort {
    /// `None` if the source is no address and no name.
    #[must_use]
    pub fn for_peer(port: u16, source: &str) -> Option<Self> {
        let source = source.trim_matches(['[', ']']);
        let is_valid = !source.is_empty()
            && !source.starts_with('-')
            && source.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_".contains(c));
        is_valid.then(|| Self { port, source: Some(source.to_owned()) })
    }
}

/// A line of the host's record.
impl fmt::Display for OpenPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.port, self.source.as_deref().unwrap_or_default())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostFirewall {
    /// `firewalld` or `ufw`, if one of them is on.
    pub program: Option<&'static str>,
    pub open: BTreeSet<OpenPort>,
    /// Whether the firewall has those rules for sure: the same program got them, and nobody has changed its files since.
    pub is_current: bool,
}

impl HostFirewall {
    /// Reads a line of `observe.sh`.
    pub(super) fn read(&mut self, line: &str) {
        match (line, line.split_once('/')) {
            ("runs firewalld", _) => self.program = Some("firewalld"),
            ("runs ufw", _) => self.program = Some("ufw"),
            ("changed", _) => self.is_current = false,
            (_, Some((port, ""))) => self.open.extend(port.parse().map(|port| OpenPort { port, source: None })),
            (_, Some((port, source))) => {
                self.open.extend(port.parse().ok().and_then(|port| OpenPort::for_peer(port, source)))
            }
            _ => self.is_current |= Some(line) == self.program,
        }
    }
}
