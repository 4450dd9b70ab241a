//! Expired certificates of adopted members. Their open connections work until a restart.

use crate::cause::Cause;
use crate::certificates::expired_adopted;
use crate::command::{Command, adopt_again};
use crate::finding::Finding;
use crate::remedy::{Fix, NEW_CA, Remedy};
use model::cluster::adopted::{is_guessed, leaves};
use model::cluster::{Cluster, Fact};
use model::inventory::Host;

/// Whether expired certificates of adopted members keep this machine from seeing a quorum.
pub fn expired_certificates_hide_quorum(cluster: &Cluster<'_>) -> bool {
    !expired_adopted(cluster).is_empty() && !cluster.has_quorum()
}

/// The place of a CA key on a host.
pub fn key_on_host(cluster: &Cluster<'_>) -> Option<String> {
    cluster
        .observed()
        .find_map(|(host, facts)| Some(format!("`{}` on {}", facts.tls.ca_keys.values().next()?, host.name)))
}

/// Whether the certificates in the members' own files can be signed again.
pub fn is_renewable(cluster: &Cluster<'_>) -> bool {
    let has_key = !cluster.local.lacks_ca_key || key_on_host(cluster).is_some();
    let has_files = cluster.observed().any(|(host, facts)| host.adopted.is_some() && !leaves(host, facts).is_empty());
    let is_read = !cluster.observed().any(|(host, facts)| is_guessed(host, facts));
    has_key && has_files && is_read && cluster.expired_ca().is_none() && cluster.local.rotation.is_none()
}

/// The finding if certificates of adopted members have expired.
pub(super) fn finding(cluster: &Cluster<'_>) -> Option<Finding> {
    let expired = expired_adopted(cluster);
    if expired.is_empty() {
        return None;
    }
    let cause =
        Cause::AdoptedCertificatesExpired { hosts: expired.iter().map(|(host, _)| host.name.clone()).collect() };
    let ca = cluster.expired_ca();
    let supersedes = cluster.local.pki.as_ref().is_known_and(|pki| cluster.has_other_rotation(pki));
    let is_read = |host: &Host| !cluster.node(host).facts().is_known_and(|facts| is_guessed(host, facts));
    let files = expired.iter().filter(|(host, _)| is_read(host)).map(|(_, file)| file.clone());
    let finding = Finding::fault(cause).because(ca.iter().map(ToString::to_string).chain(files));
    let finding = if let Some(host) = cluster.inventory.hosts.iter().find(|host| !is_read(host)) {
        let lead = format!("{} did not answer at the adoption; first read which files it uses:", host.name);
        finding.next([Remedy::text(lead), Remedy::Shell(adopt_again(cluster.inventory, ""))])
    } else if ca.is_some() {
        finding.choose(Command::NewCa { supersedes }, NEW_CA)
    } else {
        let key = if cluster.local.lacks_ca_key { key_on_host(cluster) } else { None };
        finding
            .because(key.map(|place| format!("the CA key seems to be {place}; a renewal reads it, and keeps no copy")))
            .run(is_renewable(cluster).then_some(Fix::RenewFound))
            .if_fix_fails(
                "with the CA key elsewhere, renew these files yourself: the members read them without a restart",
            )
            .choose(Command::NewCa { supersedes }, NEW_CA)
    };
    let down = cluster.inventory.hosts.iter().filter_map(|host| match cluster.node(host).facts() {
        Fact::Known(facts) => {
            facts.unit.is_down().then(|| format!("the member on {} is down; leave it so until then", host.name))
        }
        Fact::Unknown(why) => {
            Some(format!("{} cannot be reached, and needs a step of its own afterwards: {why}", host.name))
        }
    });
    Some(finding.because(down))
}
