//! Whether another program listens where a member is to listen. A port can have one program for each address.

use super::objection::{Objection, Subject};
use super::shared_host::{advise_other_port, describe_owner_of_port};
use etcd::identity::ClusterId;
use etcd::options::Options;
use model::cluster::offer::{Listener, listeners};
use model::desired::config::{environment, values};
use model::desired::served::present_options;
use model::host::HostFacts;
use model::inventory::Host;
use std::net::{Ipv4Addr, SocketAddr};

const PORTS: [(&str, &str, Subject); 3] = [
    ("listen-client-urls", "client", Subject::ClientPort),
    ("listen-peer-urls", "peer", Subject::PeerPort),
    ("listen-metrics-urls", "metrics", Subject::ClientPort),
];

fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    one.port() == other.port() && (one.ip() == other.ip() || one.ip().is_unspecified() || other.ip().is_unspecified())
}

fn all_listeners(options: &Options) -> Vec<Listener> {
    PORTS.iter().flat_map(|(option, ..)| listeners(options, option)).collect()
}

/// Whether a program at this socket can keep the member from listening with its present options. True if those are unknown.
pub(crate) fn is_in_the_way(facts: &HostFacts, socket: SocketAddr) -> bool {
    let options = present_options(facts).unwrap_or_default();
    let mut own = all_listeners(&options);
    own.retain(|own| own.socket.port() == socket.port());
    own.is_empty() || own.iter().any(|own| overlap(own.socket, socket))
}

/// The sockets of other programs. Without `ss`, only their ports are known.
fn foreign_sockets(facts: &HostFacts) -> Vec<SocketAddr> {
    let mut sockets: Vec<SocketAddr> = facts.network.sockets.iter().copied().collect();
    if sockets.is_empty() {
        sockets.extend(facts.network.listening.iter().map(|port| SocketAddr::from((Ipv4Addr::UNSPECIFIED, *port))));
    }
    if !facts.unit.runs() {
        return sockets;
    }
    // Only the options of our own unit's process name all its sockets.
    let Some(options) = present_options(facts) else { return Vec::new() };
    if !facts.unit.ready() || facts.process_variables().is_none() || facts.awaits_takeover() {
        return Vec::new();
    }
    let own = all_listeners(&options);
    sockets.retain(|socket| !own.is_empty() && !own.iter().any(|own| overlap(own.socket, *socket)));
    sockets
}

/// `hint` is the advice for a host without a running member.
pub fn objections(host: &Host, facts: &HostFacts, hint: &str) -> Vec<Objection> {
    if foreign_sockets(facts).is_empty() {
        return Vec::new();
    }
    let desired: Options = values(&environment(host, facts, &etcd::version::recommended(), "", ClusterId(0)));
    object_to_listeners(&desired, host, facts, hint)
}

/// Why a member with these options could not listen. `hint` is the advice for a host without a running member.
pub(super) fn object_to_listeners(options: &Options, host: &Host, facts: &HostFacts, hint: &str) -> Vec<Objection> {
    let others = foreign_sockets(facts);
    let objection = |(option, whose, subject): (&str, &str, Subject)| {
        let wanted = listeners(options, option);
        let taken = others.iter().find(|other| wanted.iter().any(|own| overlap(own.socket, **other)))?;
        let mut message = format!("something else listens on the {whose} port {}", taken.port());
        let can_avoid =
            !taken.ip().is_unspecified() && !taken.ip().is_loopback() && host.address.parse() != Ok(taken.ip());
        let hint = if can_avoid {
            message += &format!(" at {}", taken.ip());
            "name the member's own addresses under that host, as `listen: [ADDRESS]`"
        } else if describe_owner_of_port(host, facts, taken.port()).is_some() {
            &advise_other_port(host, facts, taken.port())
        } else if facts.unit.runs() {
            "choose another port, or stop that program"
        } else {
            hint
        };
        Some(Objection::failed(subject, message).hint(hint.to_owned()))
    };
    PORTS.into_iter().filter_map(objection).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;
    use model::host::facts::Network;

    #[test]
    fn a_port_is_taken_only_at_the_same_address() {
        for (keys, socket, is_taken) in [
            ("", "10.0.0.1:2379", true),
            ("", "0.0.0.0:2380", true),
            ("", "127.0.0.1:2379", true),
            ("", "10.0.0.9:2379", false),
            ("extra_names: [10.0.0.9]", "10.0.0.9:2379", true),
            ("extra_names: [10.0.0.9], listen: [10.0.0.1]", "10.0.0.9:2379", false),
        ] {
            let inventory = inventory(&format!("cluster: prod\nhosts: [{{ name: a, address: 10.0.0.1, {keys} }}]"));
            let facts = HostFacts {
                network: Network { sockets: [socket.parse().unwrap()].into(), ..Network::default() },
                ..HostFacts::default()
            };
            assert_eq!(objections(&inventory.hosts[0], &facts, "").len(), usize::from(is_taken), "{keys}: {socket}");
        }
    }
}
