//! Which checks of certificates the members of a cluster make, and which they should make.

use crate::cluster::Cluster;
use crate::desired::certificate_checks::{ALLOWED_PEER_NAMES, admits_name};
use crate::desired::config::settings_in;
use crate::host::HostFacts;
use crate::inventory::{CertificateChecks, Host, Inventory};
use pki::{PEER_NAME, Profile};

/// The hosts whose files show what the cluster runs: those with data or, if all have lost it, those that are still in service.
#[must_use]
pub fn list_configured_members<'c>(cluster: &'c Cluster<'_>) -> Vec<(&'c Host, &'c HostFacts, CertificateChecks)> {
    let mut members = Vec::new();
    for (host, facts) in cluster.observed() {
        members.extend(CertificateChecks::on_host(facts).map(|checks| (host, facts, checks)));
    }
    if members.iter().any(|(_, facts, _)| facts.has_wal()) {
        members.retain(|(_, facts, _)| facts.has_wal());
    } else {
        members.retain(|(_, facts, _)| !facts.is_retired());
    }
    members
}

/// The common name of the member's active peer certificate.
#[must_use]
pub fn read_peer_name(facts: &HostFacts) -> Option<String> {
    Some(Profile::of(facts.tls.certificates.get("peer")?)?.common_name)
}

/// The common name of the peer certificate that the inventory names on the host.
#[must_use]
pub fn read_external_peer_name(facts: &HostFacts) -> Option<String> {
    Some(Profile::of(&facts.tls.sources.get("peer.pem")?.certificates)?.common_name)
}

/// Whether the member's options name etcd-ha's revocation list, so that a revocation needs no restart.
#[must_use]
pub fn reads_revocation_list(facts: &HostFacts) -> bool {
    CertificateChecks::on_host(facts).is_some_and(|checks| checks.revocation_list)
}

/// The name that any member requires of its peers. A name of certificates from elsewhere counts only if all members have it.
#[must_use]
pub fn find_required_peer_name(cluster: &Cluster<'_>) -> Option<String> {
    let members = list_configured_members(cluster);
    let name = members.iter().find_map(|(_, _, checks)| checks.peer_name.clone())?;
    let has_other_name = |facts: &HostFacts| read_peer_name(facts).is_some_and(|own| own != name);
    if name != PEER_NAME && members.iter().any(|(_, facts, _)| has_other_name(facts)) {
        return None;
    }
    Some(name)
}

/// The checks that all members should make, before [`CertificateChecks::fitted_to`] a host.
#[must_use]
pub fn choose_checks(cluster: &Cluster<'_>) -> CertificateChecks {
    let issues_all_certificates = cluster.inventory.issues_all_certificates();
    let peer_name = if !issues_all_certificates && cluster.inventory.accepts_open_peer_port {
        None
    } else if let Some(name) = find_required_peer_name(cluster) {
        Some(name)
    } else if !issues_all_certificates {
        find_name_of_members_only(cluster)
    } else if do_settings_refuse_our_name(cluster.inventory) {
        None
    } else {
        Some(PEER_NAME.to_owned())
    };
    CertificateChecks { revocation_list: true, peer_name }
}

/// Fits the checks of the cluster to one member. With certificates from elsewhere, it gets no revocation list before a revocation.
#[must_use]
pub fn fit_checks_to_member(checks: &CertificateChecks, host: &Host, facts: &HostFacts) -> CertificateChecks {
    let revocation_list = reads_revocation_list(facts) || (checks.revocation_list && host.tls.is_issued());
    CertificateChecks { revocation_list, peer_name: checks.peer_name.clone() }.fitted_to(host)
}

/// The checks that members lack.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MissingChecks {
    pub revocation_list: bool,
    pub peer_name: bool,
}

impl MissingChecks {
    /// Compares the members with [`choose_checks`]. Those that another tool has set up are left out.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>) -> Self {
        let checks = choose_checks(cluster);
        let mut missing = Self::default();
        for (host, facts, present) in list_configured_members(cluster) {
            if facts.installation().has_other_unit() || facts.installation().awaits_takeover() {
                continue;
            }
            let wanted = fit_checks_to_member(&checks, host, facts);
            missing.revocation_list |= wanted.revocation_list && !present.revocation_list;
            missing.peer_name |= wanted.peer_name.is_some() && wanted.peer_name != present.peer_name;
        }
        missing
    }

    #[must_use]
    pub fn any(self) -> bool {
        self.revocation_list || self.peer_name
    }
}

impl std::fmt::Display for MissingChecks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match (self.peer_name, self.revocation_list) {
            (true, true) => "the port for peers admits clients, and a revocation needs restarts",
            (true, false) => "the port for peers admits clients",
            (false, _) => "a revocation needs restarts",
        })
    }
}

/// Whether the user's `peer-cert-allowed-cn` would refuse the name of our peer certificates.
fn do_settings_refuse_our_name(inventory: &Inventory) -> bool {
    let mut settings = inventory.hosts.iter().filter_map(|host| host.settings.get(ALLOWED_PEER_NAMES));
    settings.any(|allowed| !admits_name(allowed, PEER_NAME))
}

/// Whether a member was deployed with a `peer-cert-allowed-cn` that would refuse the name of our peer certificates.
#[must_use]
pub fn do_members_refuse_our_name(cluster: &Cluster<'_>) -> bool {
    let environments = cluster.observed().filter_map(|(_, facts)| facts.config.environment.as_deref());
    let mut settings = environments.filter_map(|environment| settings_in(environment).remove(ALLOWED_PEER_NAMES));
    settings.any(|allowed| !admits_name(&allowed, PEER_NAME))
}

/// Finds the common name that the peer certificates from elsewhere share on all hosts, if no known client has it.
fn find_name_of_members_only(cluster: &Cluster<'_>) -> Option<String> {
    let mut names = Vec::new();
    for host in &cluster.inventory.hosts {
        names.push(read_external_peer_name(cluster.node(host).facts().required().ok()?)?);
    }
    names.dedup();
    let [name] = &names[..] else { return None };
    // etcd reads the option as a list.
    let fits_option = !name.is_empty() && name.trim() == name && !name.contains(|c: char| c == ',' || c.is_control());
    let is_of_client = name == etcd::users::ROOT || cluster.local.client_common_names.contains(name);
    if fits_option && !is_of_client { Some(name.clone()) } else { None }
}
