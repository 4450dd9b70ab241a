//! The members that have left the cluster, and whose keys still work.

use crate::cluster::Cluster;
use crate::cluster::presented::find_presented;
use crate::host::HostFacts;
use etcd::api::MemberUrl;
use pki::{LeavingCertificate, Record};
use std::collections::{BTreeMap, BTreeSet};

/// What still works of a member that has left.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkingKeys {
    /// The serial numbers of its certificates that a member accepts.
    pub serials: BTreeSet<String>,
    /// Whether it had certificates that no record knows. Only a new CA locks those out.
    pub has_unknown: bool,
    /// The serial numbers of its certificates that a present member has in its chain, too. Those need a new CA as well.
    pub presented_serials: BTreeSet<String>,
}

/// Lists the former members with working keys, by name. Without a member list, no member counts as having left.
#[must_use]
pub fn list_working_keys(cluster: &Cluster<'_>) -> BTreeMap<String, WorkingKeys> {
    let members: Vec<&HostFacts> =
        cluster.observed().map(|(_, facts)| facts).filter(|facts| facts.trusted_ca().is_some()).collect();
    let records: Vec<&Record> = members.iter().map(|facts| &facts.tls.pki_record).collect();
    let mut keys_by_member: BTreeMap<String, WorkingKeys> = BTreeMap::new();
    for certificate in Record::agreed_by(&records).list_leaving_certificates() {
        let is_revoked = |serial: &String| members.iter().all(|facts| facts.tls.revoked.contains(serial));
        if certificate.serial.as_ref().is_some_and(is_revoked) || may_still_be_needed(cluster, &certificate) {
            continue;
        }
        let serials = BTreeSet::from_iter(certificate.serial.clone());
        if !find_presented(cluster, &serials).is_empty() {
            keys_by_member.entry(certificate.member).or_default().presented_serials.extend(serials);
            continue;
        }
        if certificate.serial.as_ref().is_some_and(|serial| is_in_use(cluster, &members, serial)) {
            continue;
        }
        let keys = keys_by_member.entry(certificate.member).or_default();
        keys.has_unknown |= certificate.serial.is_none();
        keys.serials.extend(certificate.serial);
    }
    keys_by_member
}

/// Whether a member may use the certificate without this run seeing it: the removal was refused, and the host does not answer.
/// A successor may have the same name, and even the same address.
fn may_still_be_needed(cluster: &Cluster<'_>, certificate: &LeavingCertificate) -> bool {
    let Some(health) = cluster.members.as_ref().filter(|health| !health.list().is_empty()) else { return true };
    if let Some(host) = cluster.inventory.host(&certificate.member)
        && host.address == certificate.address
        && !cluster.is_pending(host)
    {
        let shows_certificates = cluster.node(host).facts().is_known_and(|facts| facts.trusted_ca().is_some());
        return certificate.serial.is_none() || !shows_certificates;
    }
    let has_address = |url: &String| url.parse::<MemberUrl>().is_ok_and(|url| url.host() == certificate.address);
    let mut namesakes = health.list().iter().filter(|member| member.name == certificate.member);
    namesakes.any(|member| member.client_urls.iter().chain(&member.peer_urls).any(has_address))
}

/// Whether one of the members presents the certificate with this serial number.
fn is_in_use(cluster: &Cluster<'_>, members: &[&HostFacts], serial: &str) -> bool {
    let mut certificates = members.iter().flat_map(|facts| facts.tls.own_certificates());
    certificates.any(|text| pki::details(&text, cluster.local.begun).is_some_and(|details| details.serial == serial))
}

/// The subcommand and the argument that revoke a former member's certificates. `certs revoke` would also hit a client with that name.
#[must_use]
pub fn choose_command_to_revoke<'n>(cluster: &Cluster<'_>, member: &'n str) -> (&'static str, &'n str) {
    let is_also_client = cluster.local.client_names.iter().any(|client| client == member);
    if is_also_client { ("deploy", "") } else { ("certs revoke", member) }
}
