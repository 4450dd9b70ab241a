//! A host's firewall, and the ports that etcd-ha has opened there.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

/// An open TCP port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpenPort {
    pub port: u16,
    /// A member's address or DNS name, or a network of clients as `ADDRESS/LENGTH`. `None` stands for everyone.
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
        // ufw prints addresses in this form.
        let canonical = source.parse::<IpAddr>().map_or_else(|_| source.to_owned(), |address| address.to_string());
        is_valid.then_some(Self { port, source: Some(canonical) })
    }

    /// Reads a line of the host's record.
    #[must_use]
    pub fn from_record(line: &str) -> Option<Self> {
        let (port, source) = line.split_once('/')?;
        let port = port.parse().ok()?;
        if let Some((address, length)) = source.split_once('/') {
            let network = format!("{}/{}", address.parse::<IpAddr>().ok()?, length.parse::<u8>().ok()?);
            return Some(Self { port, source: Some(network) });
        }
        if source.is_empty() { Some(Self { port, source: None }) } else { Self::for_peer(port, source) }
    }

    /// Whether it admits everyone or a network, rather than one member.
    #[must_use]
    pub fn is_for_clients(&self) -> bool {
        self.source.as_ref().is_none_or(|source| source.contains('/'))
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
    /// The member's own addresses at that time. They select the zones of firewalld.
    pub addresses: BTreeSet<String>,
    /// Whether the firewall has those rules for sure: the same program got them, and neither its files nor the DNS have changed since.
    pub is_current: bool,
}

impl HostFirewall {
    /// Reads a line of `observe.sh`.
    pub fn read(&mut self, line: &str) {
        match (line, OpenPort::from_record(line)) {
            ("runs firewalld", _) => self.program = Some("firewalld"),
            ("runs ufw", _) => self.program = Some("ufw"),
            ("changed", _) => self.is_current = false,
            _ if line.starts_with("on ") => {
                self.addresses = line.split_whitespace().skip(1).map(str::to_owned).collect()
            }
            (_, Some(rule)) => _ = self.open.insert(rule),
            _ => self.is_current |= Some(line) == self.program,
        }
    }
}
