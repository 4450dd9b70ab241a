//! The cluster as it was deployed. A repair leaves the inventory's other changes to `deploy`.

use crate::cluster::{Cluster, Fact};
use crate::desired::config::settings_in;
use crate::host::{HostFacts, is_ours};
use crate::inventory::{Host, Inventory};
use std::collections::BTreeMap;

/// Whether the host is only waiting for a `deploy`: the cluster has no member for it, and it was never set up, or has left on request.
pub(super) fn is_pending(cluster: &Cluster<'_>, host: &Host) -> bool {
    let node = cluster.node(host);
    let is_unused = |facts: &HostFacts| {
        !facts.has_wal() && ((facts.active.is_none() && facts.releases.is_empty()) || !facts.successors.is_empty())
    };
    node.listed() == Fact::Known(None) && node.facts().is_unknown_or(is_unused)
}

/// The settings that the host was deployed with.
fn settings(facts: &HostFacts) -> Option<BTreeMap<String, String>> {
    facts.environment.as_deref().filter(|text| is_ours(text) && !facts.has_layout1()).map(settings_in)
}

/// The inventory without pending hosts, with the settings that the hosts have, and with the version of the host `of` or else the newest.
pub(super) fn deployed(cluster: &Cluster<'_>, of: Option<&str>) -> Inventory {
    let with_data = |facts: &&HostFacts| facts.has_data();
    let own = of.and_then(|host| cluster.facts.of(host).required().ok()).map(AsRef::as_ref).filter(with_data);
    let newest = || cluster.versions().into_iter().map(|member| member.version).max();
    let version = own.and_then(HostFacts::active_version).or_else(newest);
    let mut inventory = cluster.inventory.at(version.unwrap_or_else(|| cluster.inventory.version.clone()));
    inventory.hosts.retain(|host| !is_pending(cluster, host) || of == Some(&host.name));
    // A host that has lost its files gets those of another one, if the inventory has changed since.
    let mut known = cluster.observed().filter_map(|(host, facts)| Some((host, settings(facts)?)));
    let former = known.find(|(host, settings)| *settings != host.settings).map(|(_, settings)| settings);
    for host in &mut inventory.hosts {
        let own = cluster.facts.of(&host.name).required().ok().and_then(|facts| settings(facts));
        if let Some(settings) = own.or_else(|| former.clone()) {
            host.settings = settings;
        }
    }
    inventory
}
