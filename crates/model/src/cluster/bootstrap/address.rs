//! The address for which a member is configured, and whether its host still has that address.

use crate::desired::config::{peer_url_in, value_of};
use crate::host::HostFacts;
use crate::inventory::Host;
use etcd::api::MemberUrl;
use std::net::IpAddr;

/// Returns the peer URL in the options of the host's member. `None` if the options name no particular one.
pub(super) fn read_configured_peer_url(facts: &HostFacts) -> Option<&str> {
    let environment = facts.config.environment.as_deref()?;
    if facts.supervisor().uses_our_files() {
        return peer_url_in(environment);
    }
    // etcd reads the advertised URL only at its first start, so other tools may leave an old one in their options.
    let mut listeners = value_of(environment, "ETCD_LISTEN_PEER_URLS")?.split(',');
    listeners.find(|url| parse_external_address(url).is_some())
}

/// Returns the IP address in a URL. `None` for a DNS name, a loopback address or a wildcard.
fn parse_external_address(url: &str) -> Option<IpAddr> {
    let url: MemberUrl = url.parse().ok()?;
    let address: IpAddr = url.host().parse().ok()?;
    if address.is_loopback() || address.is_unspecified() {
        return None;
    }
    Some(address)
}

/// Returns the peer address for which the member is configured, if its host has the inventory's address instead. The host has
/// changed then, and the inventory only follows it.
#[must_use]
pub fn find_lost_address(host: &Host, facts: &HostFacts) -> Option<IpAddr> {
    let configured_address = parse_external_address(read_configured_peer_url(facts)?)?;
    let inventory_address: IpAddr = host.peer_address().parse().ok()?;
    // A host behind NAT has neither address.
    if facts.lacks_address(configured_address) && facts.network.addresses.contains(&inventory_address) {
        return Some(configured_address);
    }
    None
}
