//! The cluster as it was deployed. A repair leaves the inventory's other changes to `deploy`.

use model::cluster::Cluster;
use model::desired::deployed::as_deployed;
use model::host::HostFacts;
use model::inventory::{Host, Inventory, MemberSpec};

/// Returns an inventory of the members as they were deployed, at the cluster's version. Hosts that have yet to join are left out.
pub(crate) fn build_deployed_inventory(cluster: &Cluster<'_>) -> Inventory {
    let no_target_host = None;
    reconstruct_inventory(cluster, no_target_host)
}

/// Returns an inventory of the members as they were deployed, for work on one host. It includes that host even if it has yet to
/// join, and prefers the version of that host's member to the cluster's.
pub(super) fn build_deployed_inventory_for_host(cluster: &Cluster<'_>, host_name: &str) -> Inventory {
    reconstruct_inventory(cluster, Some(host_name))
}

/// Returns the inventory with the hosts as they were deployed, and with the version of `target_host` or else the cluster's. Other
/// hosts that have yet to join are left out.
fn reconstruct_inventory(cluster: &Cluster<'_>, target_host: Option<&str>) -> Inventory {
    let has_our_member = |facts: &&HostFacts| facts.has_data() && !facts.installation().is_foreign();
    let own =
        target_host.and_then(|host| cluster.facts.of(host).required().ok()).map(AsRef::as_ref).filter(has_our_member);
    let newest = || cluster.versions().into_iter().map(|member| member.version).max();
    let version = own.and_then(HostFacts::active_version).or_else(|| cluster.found_version()).or_else(newest);
    // A takeover finds versions that etcd-ha does not install.
    let has_found = cluster.observed().any(|(_, facts)| facts.installation().is_foreign());
    let version = version.filter(|version| !has_found || etcd::version::supported(version).is_ok());
    let mut inventory = cluster.inventory.at(version.unwrap_or_else(|| cluster.inventory.version.clone()));
    inventory.hosts.retain(|host| !cluster.is_pending(host) || target_host == Some(&host.name));
    with_deployed_hosts(cluster, inventory, None)
}

/// The inventory with its hosts as they were deployed. Those without files, and the host `anew`, are like the others.
pub(crate) fn with_deployed_hosts(cluster: &Cluster<'_>, mut inventory: Inventory, anew: Option<&str>) -> Inventory {
    let known = cluster.observed().filter(|(host, _)| Some(host.name.as_str()) != anew);
    let known: Vec<(&Host, Host)> = known.filter_map(|(host, facts)| Some((host, as_deployed(host, facts)?))).collect();
    let like_others = |host: &Host| {
        let spec = |host: &Host| MemberSpec::of(cluster.inventory, host);
        let others: Vec<_> = known.iter().map(|(written, deployed)| (spec(written), spec(deployed))).collect();
        spec(host).like_others(&others).applied_to(host)
    };
    for host in &mut inventory.hosts {
        let own = known.iter().find(|(other, _)| other.name == host.name);
        *host = own.map_or_else(|| like_others(host), |(_, deployed)| deployed.clone());
        // Before the takeover, the settings come from the inventory, which spells them for its own version.
        let is_foreign = cluster.node(host).facts().is_known_and(|facts| facts.installation().is_foreign());
        if is_foreign && inventory.version.minor != cluster.inventory.version.minor {
            host.settings = etcd::options::resolve(&inventory.version, &host.settings).settings;
        }
    }
    inventory
}
