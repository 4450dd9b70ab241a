//! The addresses and URLs at which a member listens and is called.

use super::config::{peer_url_in, value_of};
use super::former::former_names;
use crate::host::HostFacts;
use crate::inventory::{Host, PeerScheme};
use etcd::api::{FENCE_ADDRESS, MemberAddress, url_host};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The address at which a host reaches itself.
pub const LOOPBACK: &str = "127.0.0.1";

#[must_use]
pub fn client_url(host: &Host) -> String {
    client_address(host).url()
}

/// The client URLs of all members, as etcdctl takes them.
#[must_use]
pub fn endpoints(hosts: &[Host]) -> String {
    hosts.iter().map(client_url).collect::<Vec<_>>().join(",")
}

/// The client URL in the member list. As long as there are clients without TLS, they must not learn one with it.
#[must_use]
pub fn advertised_url(host: &Host) -> String {
    simplest(host, if host.is_private() { port_at(host, "localhost") } else { client_address(host) }).url()
}

/// The port without TLS, if it serves that, too.
pub(super) fn simplest(host: &Host, address: MemberAddress) -> MemberAddress {
    if host.tls.serves_http() { address.plain() } else { address }
}

/// The port for clients at one of the host's addresses, with TLS if it serves that.
pub(super) fn port_at(host: &Host, address: &str) -> MemberAddress {
    let port = MemberAddress::new(&host.name, address, host.client_port);
    match &host.tls.files {
        _ if !host.tls.serves_https() => port.plain(),
        // Certificates from elsewhere may contain no other address.
        Some(_) => MemberAddress { server_name: Some(host.address.clone()), ..port },
        None => port,
    }
}

/// The member's only address for clients while a restore keeps them out.
#[must_use]
pub fn fence_address(host: &Host) -> MemberAddress {
    MemberAddress { address: FENCE_ADDRESS.to_owned(), ..port_at(host, LOOPBACK) }
}

/// The member's address for scripts on its own host.
#[must_use]
pub fn own_address(host: &Host) -> MemberAddress {
    simplest(host, own_port(host))
}

/// Behind NAT, the host may not reach its `address`. A member that others have set up may listen nowhere else.
fn own_port(host: &Host) -> MemberAddress {
    match host.listen.first() {
        _ if host.is_private() => port_at(host, LOOPBACK),
        _ if host.may_lack_loopback() => client_address(host),
        Some(first) if host.local_plaintext => port_at(host, &first.to_string()),
        None if host.local_plaintext => client_address(host),
        _ => port_at(host, LOOPBACK),
    }
}

/// The ways to call the member, the best one first: from its own host, or `direct`ly from another one.
#[must_use]
pub fn ways_to(host: &Host, direct: bool) -> Vec<MemberAddress> {
    let first = if direct { client_address(host) } else { own_port(host) };
    let mut ways = vec![first.clone(), simplest(host, first)];
    if !direct && host.may_lack_loopback() {
        let local = port_at(host, LOOPBACK);
        ways.push(if host.local_plaintext { local.plain() } else { simplest(host, local) });
    }
    ways.dedup();
    ways
}

#[must_use]
pub fn client_address(host: &Host) -> MemberAddress {
    port_at(host, &host.address)
}

#[must_use]
pub fn peer_url(host: &Host) -> String {
    format!("{}://{}:{}", peer_scheme(host), url_host(host.peer_address()), host.peer_port)
}

/// The peer address in the host's active files, unless that is a name.
#[must_use]
pub fn former_address(facts: &HostFacts) -> Option<IpAddr> {
    peer_url_in(facts.config.environment.as_deref()?)?.parse::<etcd::api::MemberUrl>().ok()?.host().parse().ok()
}

/// Whether one of the URLs has the address and the port of `url`. A move to TLS changes only the scheme.
#[must_use]
pub fn has_place_of(urls: &[String], url: &str) -> bool {
    urls.iter().any(|other| other.rsplit("://").next() == url.rsplit("://").next())
}

pub(super) fn peer_scheme(host: &Host) -> &'static str {
    if host.tls.peers == PeerScheme::Http { "http" } else { "https" }
}

/// The addresses on which a member listens for the other members. A further address for clients does not open that port wider.
#[must_use]
pub fn listening_for_peers(host: &Host, facts: &HostFacts) -> Vec<IpAddr> {
    if let Some(address) = host.peer_address.clone() {
        return listening(&Host { address, listen: Vec::new(), extra_names: Vec::new(), ..host.clone() }, facts);
    }
    // An entry in `extra_names` can make a member listen on all addresses. That must not widen the peer port of a deployed member.
    let is_deployed_by_us = facts.supervisor().uses_our_files();
    if is_deployed_by_us && has_peer_port_on_single_addresses(facts) {
        return listening(&Host { extra_names: Vec::new(), ..host.clone() }, facts);
    }
    listening(host, facts)
}

/// Whether the member's present configuration names the addresses of its peer port, instead of a wildcard.
fn has_peer_port_on_single_addresses(facts: &HostFacts) -> bool {
    let Some(environment) = &facts.config.environment else { return false };
    let Some(urls) = value_of(environment, "ETCD_LISTEN_PEER_URLS") else { return false };
    !urls.contains("//0.0.0.0:") && !urls.contains("//[::]:")
}

/// The addresses on which the member listens for clients, with the former ones that it keeps.
pub(super) fn listening_for_clients(host: &Host, facts: &HostFacts) -> Vec<IpAddr> {
    let mut host = host.clone();
    host.extra_names.extend(former_names(&host, facts).addresses.iter().map(ToString::to_string));
    listening(&host, facts)
}

/// The addresses on which a member listens besides 127.0.0.1.
///
/// Listen URLs need an IP address of the host. A member with a DNS name, or behind NAT, therefore listens on all addresses. So does
/// one with other addresses in `extra_names`: they may move to another host while it runs.
#[must_use]
pub fn listening(host: &Host, facts: &HostFacts) -> Vec<IpAddr> {
    let address = host.address.parse::<IpAddr>().ok();
    let mut extra = host.extra_addresses().peekable();
    match address {
        _ if !host.listen.is_empty() => host.listen.clone(),
        // etcd's default, which no other host reaches.
        None if host.adopted.is_some() && host.address == "localhost" => vec![Ipv4Addr::LOCALHOST.into()],
        Some(address) if facts.has_address(address) && extra.peek().is_none() => vec![address],
        // This includes all IPv4 addresses.
        address if address.into_iter().chain(extra).any(|address| address.is_ipv6()) => {
            vec![Ipv6Addr::UNSPECIFIED.into()]
        }
        _ => vec![Ipv4Addr::UNSPECIFIED.into()],
    }
}
