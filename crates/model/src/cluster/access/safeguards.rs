//! Which safeguards the members of a cluster have, and which they should have.

use crate::cluster::Cluster;
use crate::cluster::space::{RETENTION, enables_auto_compaction};
use crate::desired::config::{settings_in, value_of, values};
use crate::desired::safeguards::{ALLOWED_PEER_NAMES, admits_name, wants_default_compaction};
use crate::host::HostFacts;
use crate::inventory::{Host, Inventory, Safeguards};
use etcd::options::environment_name;
use pki::{PEER_NAME, Profile};

/// The hosts whose files show what the cluster runs: those with data or, if all have lost it, those that are still in service.
#[must_use]
pub fn list_configured_members<'c>(cluster: &'c Cluster<'_>) -> Vec<(&'c Host, &'c HostFacts, Safeguards)> {
    let mut members = Vec::new();
    for (host, facts) in cluster.observed() {
        members.extend(Safeguards::on_host(facts).map(|safeguards| (host, facts, safeguards)));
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
    Safeguards::on_host(facts).is_some_and(|safeguards| safeguards.revocation_list)
}

/// The name that any member requires of its peers. A name of certificates from elsewhere counts only if all members have it.
#[must_use]
pub fn find_required_peer_name(cluster: &Cluster<'_>) -> Option<String> {
    let members = list_configured_members(cluster);
    let name = members.iter().find_map(|(_, _, safeguards)| safeguards.peer_name.clone())?;
    let has_other_name = |facts: &HostFacts| read_peer_name(facts).is_some_and(|own| own != name);
    if name != PEER_NAME && members.iter().any(|(_, facts, _)| has_other_name(facts)) {
        return None;
    }
    Some(name)
}

/// The safeguards that all members should have, before [`Safeguards::fitted_to`] a host.
#[must_use]
pub fn choose_safeguards(cluster: &Cluster<'_>) -> Safeguards {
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
    Safeguards { revocation_list: true, peer_name, compaction: wants_default_compaction(cluster.inventory) }
}

/// Fits the safeguards of the cluster to one member. With certificates from elsewhere, it gets no revocation list before a revocation.
#[must_use]
pub fn fit_safeguards_to_member(safeguards: &Safeguards, host: &Host, facts: &HostFacts) -> Safeguards {
    let revocation_list = reads_revocation_list(facts) || (safeguards.revocation_list && host.tls.is_issued());
    let compaction = safeguards.compaction && !has_retention_from_drop_in(facts);
    Safeguards { revocation_list, peer_name: safeguards.peer_name.clone(), compaction }.fitted_to(host)
}

/// Whether the member runs with a retention that a drop-in of its unit sets. That is the user's value, too.
fn has_retention_from_drop_in(facts: &HostFacts) -> bool {
    let variable = environment_name(RETENTION);
    let is_in_our_file = facts.config.environment.as_deref().is_some_and(|text| value_of(text, &variable).is_some());
    if facts.unit.drop_ins.is_empty() || is_in_our_file {
        return false;
    }
    let Some(variables) = facts.process_variables() else { return false };
    variables.iter().any(|line| line.starts_with(&format!("{variable}=")))
}

/// Whether the member compacts only because that is etcd-ha's default.
#[must_use]
pub fn has_default_compaction(facts: &HostFacts) -> bool {
    Safeguards::on_host(facts).is_some_and(|safeguards| safeguards.compaction)
}

/// Whether the pass turns the default compaction on in a cluster that has kept all its history so far.
#[must_use]
pub fn begins_compaction(cluster: &Cluster<'_>) -> bool {
    let mut begins = false;
    for (host, facts) in cluster.observed().filter(|(_, facts)| facts.has_wal()) {
        let options = values(facts.config.environment.as_deref().unwrap_or_default());
        if options.get(RETENTION).is_some_and(|retention| enables_auto_compaction(retention)) {
            return false;
        }
        begins |= Safeguards::of_entry(host, facts).is_some_and(|planned| planned.compaction);
    }
    begins
}

/// The safeguards that members lack.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MissingSafeguards {
    pub revocation_list: bool,
    pub peer_name: bool,
    pub compaction: bool,
    /// Whether members have the default compaction although the inventory now has a client of Kubernetes.
    pub end_of_compaction: bool,
}

impl MissingSafeguards {
    /// Compares the members with [`choose_safeguards`]. Those that another tool has set up are left out.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>) -> Self {
        let safeguards = choose_safeguards(cluster);
        let mut missing = Self::default();
        for (host, facts, present) in list_configured_members(cluster) {
            if !facts.supervisor().starts_by_our_unit() || facts.awaits_takeover() {
                continue;
            }
            let wanted = fit_safeguards_to_member(&safeguards, host, facts);
            missing.revocation_list |= wanted.revocation_list && !present.revocation_list;
            missing.peer_name |= wanted.peer_name.is_some() && wanted.peer_name != present.peer_name;
            missing.compaction |= wanted.compaction && !present.compaction;
            missing.end_of_compaction |= !wanted.compaction && present.fitted_to(host).compaction;
        }
        missing
    }

    #[must_use]
    pub fn any(self) -> bool {
        self.revocation_list || self.peer_name || self.compaction || self.end_of_compaction
    }
}

impl std::fmt::Display for MissingSafeguards {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let consequences = [
            (self.peer_name, "the port for peers admits clients"),
            (self.revocation_list, "a revocation needs restarts"),
            (self.compaction, "the members lack the default compaction"),
            (self.end_of_compaction, "the members compact beside Kubernetes"),
        ];
        let present: Vec<&str> =
            consequences.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text).collect();
        f.write_str(&present.join(", and "))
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
