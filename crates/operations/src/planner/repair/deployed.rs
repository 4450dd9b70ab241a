//! The cluster as it was deployed. A repair leaves the inventory's other changes to `deploy`.

use model::cluster::Cluster;
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::misplaced::find_original_of_clone;
use model::desired::deployed::as_deployed;
use model::inventory::{Host, Inventory, MemberSpec};
use semver::Version;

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

/// Returns an inventory with the version and the host settings that are deployed. Hosts that have yet to join are left out.
///
/// `target_host` is the host to be repaired, if any. It is always kept, and its version is preferred.
fn reconstruct_inventory(cluster: &Cluster<'_>, target_host: Option<&str>) -> Inventory {
    let version = choose_version_to_install(cluster, target_host);
    let mut inventory = cluster.inventory.at(version);
    inventory.hosts.retain(|host| {
        let has_joined = !cluster.is_pending(host);
        has_joined || target_host == Some(&host.name)
    });
    let no_host_to_set_up_anew = None;
    with_deployed_hosts(cluster, inventory, no_host_to_set_up_anew)
}

/// Returns the version of etcd that a repair, a rollout or a takeover installs.
/// That is the deployed one, with the inventory's as the fallback.
fn choose_version_to_install(cluster: &Cluster<'_>, target_host: Option<&str>) -> Version {
    let inventory_version = &cluster.inventory.version;
    let Some(deployed_version) = find_deployed_version(cluster, target_host) else { return inventory_version.clone() };
    // Members that another tool has set up may run a version that etcd-ha cannot install.
    let has_member_of_other_tool = cluster.observed().any(|(_, facts)| !facts.supervisor().uses_our_programs());
    if has_member_of_other_tool && etcd::version::supported(&deployed_version).is_err() {
        return inventory_version.clone();
    }
    deployed_version
}

/// Returns the first of these versions of etcd that is known:
///
/// 1. The one that etcd-ha has deployed on `target_host`.
/// 2. The one with which etcd-ha takes members over from another tool.
/// 3. The newest one of any member.
fn find_deployed_version(cluster: &Cluster<'_>, target_host: Option<&str>) -> Option<Version> {
    if let Some(host_name) = target_host
        && let Some(host_version) = find_version_of_managed_member(cluster, host_name)
    {
        return Some(host_version);
    }
    if let Some(takeover_version) = cluster.found_version() {
        return Some(takeover_version);
    }
    cluster.versions().into_iter().map(|member| member.version).max()
}

/// Returns the active version of etcd on the host, if it has a member with data that etcd-ha manages.
fn find_version_of_managed_member(cluster: &Cluster<'_>, host_name: &str) -> Option<Version> {
    let facts = cluster.facts.of(host_name).required().ok()?;
    let is_managed_by_etcd_ha = facts.supervisor().uses_our_programs();
    if facts.has_data() && is_managed_by_etcd_ha {
        return facts.active_version();
    }
    None
}

/// The inventory with its hosts as they were deployed. Those without files, clones, and the host `anew`, are like the others.
pub(crate) fn with_deployed_hosts(cluster: &Cluster<'_>, mut inventory: Inventory, anew: Option<&str>) -> Inventory {
    let known = cluster.observed().filter(|(host, _)| Some(host.name.as_str()) != anew);
    let known =
        known.filter(|(host, facts)| find_original_of_clone(&Found::on(host, facts), cluster.inventory).is_none());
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
        let has_settings_of_other_tool =
            cluster.node(host).facts().is_known_and(|facts| !facts.supervisor().uses_our_files());
        if has_settings_of_other_tool && inventory.version.minor != cluster.inventory.version.minor {
            host.settings = etcd::options::resolve(&inventory.version, &host.settings).settings;
        }
    }
    inventory
}
