//! The earlier names and addresses that a member keeps. An edit of `name`, `address` or `peer_address` does not ask to remove them.

use crate::cluster::bootstrap::find_lost_address;
use crate::host::{FormerNames, HostFacts, Installation};
use crate::inventory::{ClientCertificates, Host, is_extra_name};
use etcd::api::MemberUrl;
use std::net::IpAddr;

/// The name, the address and the peer address in the host's active files.
fn identity(facts: &HostFacts) -> Option<[String; 3]> {
    if let Some(state) = facts.spec_state() {
        let spec = &state.deployed.spec;
        return Some(
            [&spec.name, &spec.address, spec.peer_address.as_ref().unwrap_or(&spec.address)].map(String::clone),
        );
    }
    if !matches!(facts.installation(), Installation::Ours | Installation::Layout1 | Installation::Retired(_)) {
        return None;
    }
    let value = |prefix: &str| facts.config.environment.as_deref()?.lines().find_map(|line| line.strip_prefix(prefix));
    let address = |prefix: &str| Some(value(prefix)?.parse::<MemberUrl>().ok()?.host().to_owned());
    let name = value("ETCD_NAME=")?.to_owned();
    Some([name, address("ETCD_ADVERTISE_CLIENT_URLS=")?, address("ETCD_INITIAL_ADVERTISE_PEER_URLS=")?])
}

/// A member keeps an address by listening on all, so that it still starts when that address is gone. This must admit no client
/// without a certificate, and the user's `listen` comes first.
fn may_listen_on_all(host: &Host) -> bool {
    let demands_certificates = !host.tls.serves_http() && host.tls.client_certificates != ClientCertificates::Ignore;
    demands_certificates && host.listen.is_empty() && !host.local_plaintext
}

fn has_name(host: &Host) -> bool {
    host.address.parse::<IpAddr>().is_err()
}

/// The addresses that an emptied host may have had in its certificate, before a name took their place. The PKI folder knows which.
#[must_use]
pub fn addresses_to_inherit(host: &Host, facts: &HostFacts) -> Vec<String> {
    if !has_name(host) || facts.tls.certificates.contains_key("server") || !facts.retirement.successors.is_empty() {
        return Vec::new();
    }
    external_addresses(facts).collect()
}

fn external_addresses(facts: &HostFacts) -> impl Iterator<Item = String> {
    facts.network.addresses.iter().filter(|address| !address.is_loopback()).map(IpAddr::to_string)
}

/// The host's addresses that its certificate has, but its spec has not.
fn inherited_addresses(host: &Host, facts: &HostFacts) -> Vec<String> {
    if !has_name(host) || !host.tls.is_issued() {
        return Vec::new();
    }
    let Some(state) = facts.spec_state() else { return Vec::new() };
    let Some(certificate) = facts.tls.certificates.get("server").and_then(|text| pki::Profile::of(text)) else {
        return Vec::new();
    };
    let written = state.deployed.spec.applied_to(host).names();
    external_addresses(facts).filter(|address| certificate.covers(address) && !written.contains(address)).collect()
}

/// The deployed `address`, if the member has served at it through NAT: the host lacks it, and listens elsewhere.
fn nat_address(address: &str, facts: &HostFacts) -> Option<IpAddr> {
    let urls =
        facts.config.environment.as_deref()?.lines().find_map(|line| line.strip_prefix("ETCD_LISTEN_CLIENT_URLS="))?;
    let is_bound = urls.split(',').any(|url| url.parse::<MemberUrl>().is_ok_and(|url| url.host() == address));
    let address = address.parse().ok()?;
    (!is_bound && facts.lacks_address(address)).then_some(address)
}

/// Whether `name` is a former address that no longer leads to the host.
#[must_use]
pub fn is_gone(name: &str, former: &FormerNames, facts: &HostFacts) -> bool {
    let Ok(address) = name.parse() else { return false };
    former.names.contains(name) && facts.lacks_address(address) && !former.nat_addresses.contains(&address)
}

/// Whether the host's files have another name and an address that the host lacks, as on a clone. Their names are another member's.
fn has_files_of_other_machine(host: &Host, facts: &HostFacts) -> bool {
    let has_other_name = identity(facts).is_some_and(|[name, ..]| name != host.name);
    has_other_name && find_lost_address(host, facts).is_some()
}

/// What the member keeps with this entry. An address ends when the host loses it. A name ends when the user has listed it in
/// `extra_names`, and then removes it.
#[must_use]
pub fn former_names(host: &Host, facts: &HostFacts) -> FormerNames {
    let has_left = !facts.retirement.successors.is_empty();
    if has_left || has_files_of_other_machine(host, facts) {
        return FormerNames::default();
    }
    let mut former = facts.spec_state().map(|state| state.deployed.former.clone()).unwrap_or_default();
    if !facts.is_new()
        && let Some([name, address, peer_address]) = identity(facts)
    {
        former.addresses.extend(address.parse::<IpAddr>());
        former.nat_addresses.extend(nat_address(&address, facts));
        former.names.extend([name, address, peer_address]);
    }
    former.names.extend(inherited_addresses(host, facts));
    let present = host.names();
    former.nat_addresses.retain(|address| has_name(host) && !present.contains(&address.to_string()));
    let stays = |name: &&String| !present.contains(name) && is_extra_name(name) && !is_gone(name, &former, facts);
    former.names = former.names.iter().filter(stays).cloned().collect();
    former.addresses.retain(|address| {
        let is_written = host.address.parse() == Ok(*address) || host.extra_addresses().any(|extra| extra == *address);
        may_listen_on_all(host) && !is_written && !address.is_loopback() && facts.network.addresses.contains(address)
    });
    former
}

/// The entry with those of its former names in `extra_names` at which clients still reach the member.
#[must_use]
pub fn with_former_names(host: &Host, facts: &HostFacts) -> Host {
    let FormerNames { names, addresses, nat_addresses } = former_names(host, facts);
    let listens_on_all = host.listen.iter().any(IpAddr::is_unspecified) || (host.listen.is_empty() && has_name(host));
    let is_served = |name: &String| {
        name.parse()
            .map_or(true, |address| listens_on_all || addresses.contains(&address) || nat_addresses.contains(&address))
    };
    let mut host = host.clone();
    host.extra_names.extend(names.into_iter().filter(is_served));
    host
}
