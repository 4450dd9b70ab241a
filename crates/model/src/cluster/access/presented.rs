//! The serial numbers that the members present, which no revocation list may have.

use crate::cluster::Cluster;
use crate::host::HostFacts;
use crate::inventory::Host;
use pki::{MemberChains, PresentedSerial, find_presented_serials};
use std::collections::BTreeSet;

/// Describes the certificates that the host's member presents now, and those from elsewhere that its next deploy installs.
#[must_use]
pub fn describe_member_chains(host: &Host, facts: &HostFacts) -> MemberChains {
    let tls = &facts.tls;
    let mut member = MemberChains { chains: tls.own_certificates(), ..MemberChains::default() };
    member.names.push(host.address.clone());
    member.names.extend(host.extra_names.iter().cloned());
    for name in ["server.pem", "peer.pem"] {
        member.chains.extend(tls.sources.get(name).map(|source| source.certificates.clone()));
    }
    member.chains.sort();
    member.chains.dedup();
    for name in ["ca", "peer-ca"] {
        member.cas.extend(tls.certificates.get(name).map(String::as_str));
    }
    for certificate in tls.pki_record.list_leaving_certificates() {
        member.leaving.extend(certificate.serial.map(|serial| (certificate.address, serial)));
    }
    member
}

/// Finds those of the `serials` that an observed member presents.
#[must_use]
pub fn find_presented(cluster: &Cluster<'_>, serials: &BTreeSet<String>) -> Vec<PresentedSerial> {
    if serials.is_empty() {
        return Vec::new();
    }
    let members: Vec<MemberChains> =
        cluster.observed().map(|(host, facts)| describe_member_chains(host, facts)).collect();
    find_presented_serials(&members, serials)
}

/// Finds the serial numbers that some member refuses, and some member presents.
#[must_use]
pub fn find_lockouts(cluster: &Cluster<'_>) -> BTreeSet<String> {
    let revoked = cluster.observed().flat_map(|(_, facts)| facts.tls.revoked.iter().cloned()).collect();
    find_presented(cluster, &revoked).into_iter().map(|presented| presented.serial).collect()
}
