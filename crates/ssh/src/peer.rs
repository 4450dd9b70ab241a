//! The host at the other end of a connection.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use common::ssh_target::host_port;

/// The host at the other end of a connection, as errors name it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The name or address to connect to.
    pub host: Arc<str>,
    /// The port of sshd.
    pub port: u16,
    /// The address that `host` resolved to. `None` before the connection.
    pub address: Option<IpAddr>,
    /// The jump host or the command that leads to the host.
    pub via: Option<Arc<str>>,
}

impl Peer {
    pub(crate) fn new(host: &str, port: u16) -> Self {
        Self { host: host.into(), port, address: None, via: None }
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&host_port(&self.host, self.port))?;
        match (self.address, &self.via) {
            (_, Some(via)) => write!(f, " through {via}"),
            (Some(address), None) if self.host.parse() != Ok(address) => write!(f, " ({address})"),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Peer;

    #[test]
    fn display_names_the_host_and_its_address_or_jump_host() {
        for (host, port, address, via, text) in [
            ("10.0.0.1", 22, None, None, "10.0.0.1:22"),
            ("10.0.0.1", 22, Some("10.0.0.1"), None, "10.0.0.1:22"),
            ("node01", 2222, Some("10.0.0.1"), None, "node01:2222 (10.0.0.1)"),
            ("fd00::1", 22, Some("fd00::1"), None, "[fd00::1]:22"),
            ("node01", 22, None, Some("bastion"), "node01:22 through bastion"),
        ] {
            let address = address.map(|address| address.parse().unwrap());
            assert_eq!(Peer { address, via: via.map(Into::into), ..Peer::new(host, port) }.to_string(), text);
        }
    }
}
