//! The results of probes between the hosts, and the steps against closed ports.

use model::inventory::Host;

/// The round trip time from one host to the peer port of another. Hosts are indexes into the list of probed hosts.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Latency {
    pub from: usize,
    pub to: usize,
    pub seconds: f64,
}

pub const MISRESOLVED_HINT: &str =
    "correct /etc/hosts or the DNS of that host; `getent ahosts NAME` there shows the result";

/// One of a member's ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The peer port.
    Peer,
    /// The client port.
    Client,
}

impl Port {
    /// The port number on a host.
    #[must_use]
    pub fn of(self, host: &Host) -> u16 {
        match self {
            Self::Peer => host.peer_port,
            Self::Client => host.client_port,
        }
    }

    /// The address at which other hosts reach this port of a host.
    #[must_use]
    pub fn address_on(self, host: &Host) -> &str {
        match self {
            Self::Peer => host.peer_address(),
            Self::Client => &host.address,
        }
    }
}

/// The state of a port, as a host observes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PortState {
    /// It accepts connections.
    Open,
    /// It refuses connections, for this reason.
    Closed(String),
    /// It accepts connections, but large packets do not arrive.
    Narrow,
    /// Its member restarts again and again.
    Restarting,
    /// It could not be probed, for this reason.
    Unknown(String),
}

impl PortState {
    /// Why the port cannot be used, as far as that is known.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        match self {
            Self::Closed(why) => Some(why),
            Self::Narrow => Some("connections open, but large packets do not arrive"),
            Self::Open | Self::Restarting | Self::Unknown(_) => None,
        }
    }
}

/// The result of probing one port. Hosts are indexes into the list of probed hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortProbe {
    /// The host that connects. If it is the same as `to`, the result is whether the member can listen on the port.
    pub from: usize,
    /// The host with the port.
    pub to: usize,
    /// The port.
    pub port: Port,
    /// The result.
    pub state: PortState,
}

/// A connection that one host cannot open to a port of another. Hosts are given by their names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokenLink {
    pub from: String,
    pub to: String,
    pub reason: String,
}

/// The peer address of a member, if another host finds no address for that name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnresolvedName {
    /// The host that has looked it up.
    pub on: String,
    pub member: String,
    pub name: String,
}

/// What to do about a name that a host cannot resolve.
pub const UNRESOLVED_HINT: &str =
    "add the name to the hosts' DNS or to their /etc/hosts, or set `address` to an IP address";

/// The end of each hint for a closed peer port. A missing route looks the same as a firewall that drops packets.
pub const ROUTES_HINT: &str = "also check the routes between the hosts (`ip route get ADDRESS`)";

/// What to do about [`PortState::Narrow`].
pub const NARROW_HINT: &str = "if a plain `ping` loses nothing, a network between the hosts, such as a VPN or VXLAN, has a smaller MTU than their \
                               interfaces: set that MTU on the hosts (`ip link set dev eth0 mtu 1400`, and in their network settings)";

/// What to do about a client port that a managed firewall keeps closed.
pub const LIMITED_HINT: &str =
    "set `client_networks`, which admits the members, too, or change your own firewall rules";

/// What to do about a closed peer port. Only the members may reach that port, so the usual commands would open too much.
#[must_use]
pub fn peer_port_hint(port: u16) -> String {
    format!(
        "with ufw or firewalld, add `firewall: manage` to the inventory; otherwise open the peer port between the members' hosts \
             in the firewall ({port}/tcp), or correct `address`; {ROUTES_HINT}"
    )
}

/// The commands that open a port in the usual firewalls.
#[must_use]
pub fn firewall_commands(port: u16) -> String {
    format!("`firewall-cmd --permanent --add-port={port}/tcp && firewall-cmd --reload`, or `ufw allow {port}/tcp`")
}
