//! The facts about a host's network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// Addresses, routes and listening ports.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Network {
    /// The ports of interest on which a process listens.
    pub listening: BTreeSet<u16>,
    /// The listening TCP sockets. Empty without `ss`.
    pub sockets: BTreeSet<SocketAddr>,
    /// The addresses of the host's interfaces. Empty without `ip`.
    pub addresses: BTreeSet<IpAddr>,
    /// The address from which the host would connect to each member, by the member's address.
    pub sources: BTreeMap<IpAddr, IpAddr>,
    /// The addresses of members that the host reaches through a router.
    pub routed: BTreeSet<IpAddr>,
    /// The routes of the task `former_addresses`: each address, and the host's own one for connections to it, if that is not the
    /// usual one.
    pub former_routes: BTreeMap<IpAddr, Option<IpAddr>>,
}
