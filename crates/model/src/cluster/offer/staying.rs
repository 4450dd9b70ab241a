//! The endpoints that a member's turn must not take away from clients.

use super::member::Offer;
use etcd::api::url_host;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

/// One way for a client to call a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub address: IpAddr,
    pub port: u16,
    pub has_tls: bool,
    /// Whether the client shows a certificate.
    pub has_certificate: bool,
    /// The names for which the server certificate has to be valid.
    pub names: Vec<String>,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.has_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}:{}", url_host(&self.address.to_string()), self.port)
    }
}

/// A host of Kubernetes can have thousands of addresses.
const MOST_ADDRESSES: usize = 4;

/// The endpoints that both offers have. `certificate` is the member's next one, if it is known.
#[must_use]
pub fn staying(before: &Offer, after: &Offer, certificate: Option<&pki::Profile>) -> Vec<Endpoint> {
    let mut names = before.names.names.clone();
    names.retain(|name| certificate.is_some_and(|next| next.covers(name)));
    let has_certificate = before.demands_certificate() || after.demands_certificate();
    let mut all = before.addresses.clone();
    all.sort_by_key(|address| !before.names.covers(&address.to_string()));
    all.truncate(MOST_ADDRESSES);
    all.push(Ipv4Addr::LOCALHOST.into());
    let mut endpoints = Vec::new();
    for listener in &before.listeners {
        let (own, port, has_tls) = (listener.socket.ip(), listener.socket.port(), listener.has_tls);
        let addresses = if own.is_unspecified() { all.clone() } else { vec![own] };
        for address in addresses.into_iter().filter(|address| after.has(&listener.at(*address))) {
            endpoints.push(Endpoint { address, port, has_tls, has_certificate, names: names.clone() });
        }
    }
    endpoints
}
