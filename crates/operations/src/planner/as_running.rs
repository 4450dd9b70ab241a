//! What a member gets that is rebuilt or restored: what the cluster runs, since the inventory may be an old copy.

use super::repair::with_deployed_hosts;
use common::words::quoted;
use model::cluster::health::ClusterHealth;
use model::cluster::{Cluster, member_version};
use model::host::{HostFacts, Installation};
use model::inventory::{Host, Inventory, MemberSpec};
use semver::Version;
use std::collections::BTreeSet;

/// The user's inventory with the version, the settings and the protocols that the members run.
pub(super) struct RunningInventory {
    pub inventory: Inventory,
    /// Names what differs from the user's inventory, if anything does.
    pub warning: Option<String>,
}

/// Returns the user's inventory, which may be an old copy, with the version, settings and protocols that the members run, and a
/// warning that names the differences.
///
/// `rebuilt_host` is the one host that gets a new member; its own files are ignored, since it may have missed changes. `None`
/// means that all hosts get new members, as in a restore.
pub(super) fn derive_running_inventory(
    user_inventory: &Inventory,
    cluster: &Cluster<'_>,
    rebuilt_host: Option<&str>,
) -> RunningInventory {
    let running_version = choose_running_version(&user_inventory.version, cluster, rebuilt_host);
    // Both sides of the comparison get the same version, so that only the hosts' settings differ between them.
    let as_written = user_inventory.at(running_version);
    let as_running = with_deployed_hosts(cluster, as_written.clone(), rebuilt_host);

    if user_inventory.has_pods() {
        // No command of etcd-ha would give the pods what the inventory says.
        return RunningInventory { inventory: as_running, warning: None };
    }
    let mut differences = list_differing_host_keys(&as_written, &as_running, rebuilt_host);
    if as_running.version != user_inventory.version {
        differences.insert(format!("etcd {} instead of {}", as_running.version, user_inventory.version));
    }
    RunningInventory { inventory: as_running, warning: describe_inventory_differences(differences, rebuilt_host) }
}

/// Returns a phrase for each key that the user wrote differently from what runs. Both inventories list the same hosts in the
/// same order. With `only_host`, the other hosts are ignored.
fn list_differing_host_keys(
    as_written: &Inventory,
    as_running: &Inventory,
    only_host: Option<&str>,
) -> BTreeSet<String> {
    let mut phrases = BTreeSet::new();
    for (running_host, written_host) in as_running.hosts.iter().zip(&as_written.hosts) {
        if only_host.is_none_or(|name| running_host.name == name) {
            phrases.extend(name_differing_keys(as_written, running_host, written_host));
        }
    }
    phrases
}

/// Returns a phrase for each inventory key in which two entries of a host differ, such as "its `snapshot-count`".
fn name_differing_keys(inventory: &Inventory, running_host: &Host, desired_host: &Host) -> Vec<String> {
    let running_spec = MemberSpec::of(inventory, running_host);
    let desired_spec = MemberSpec::of(inventory, desired_host);
    let mut phrases = Vec::new();
    for change in running_spec.changes_to(&desired_spec) {
        let key = change.setting().unwrap_or(change.section());
        phrases.push(format!("its {}", quoted(key)));
    }
    phrases
}

/// Returns the warning that `rebuilt_host`, or else every member, gets what the cluster runs instead of what the inventory says.
/// `None` if there are no differences.
fn describe_inventory_differences(differences: BTreeSet<String>, rebuilt_host: Option<&str>) -> Option<String> {
    if differences.is_empty() {
        return None;
    }
    let who_gets = match rebuilt_host {
        Some(name) => format!("`{name}` gets"),
        None => "the members get".to_owned(),
    };
    let list = Vec::from_iter(differences).join(", ");
    Some(format!(
        "the inventory differs from the cluster, and {who_gets} what the cluster runs: {list}. If the inventory is an old copy, \
         get the current one; otherwise `etcd-ha deploy` applies it"
    ))
}

/// Chooses the version for a rebuilt or restored member: that of an adopted cluster, else the inventory's if a member has it, else
/// the newest one that a member has. The result is raised if it is too old to join the members that answer.
fn choose_running_version(inventory_version: &Version, cluster: &Cluster<'_>, rebuilt_host: Option<&str>) -> Version {
    let deployed_versions = list_deployed_versions(cluster, rebuilt_host);
    let version = if let Some(adopted_version) = cluster.found_version() {
        adopted_version
    } else if deployed_versions.contains(inventory_version) {
        inventory_version.clone()
    } else {
        // The set is sorted. If no host has a member, only the inventory's version is left.
        deployed_versions.last().unwrap_or(inventory_version).clone()
    };
    find_later_version_needed_to_join(cluster, &version, rebuilt_host).unwrap_or(version)
}

/// Returns the versions of etcd on the hosts with a member, apart from `ignored_host` and from versions too old to install.
fn list_deployed_versions(cluster: &Cluster<'_>, ignored_host: Option<&str>) -> BTreeSet<Version> {
    let mut versions = BTreeSet::new();
    for (host, facts) in cluster.observed() {
        if ignored_host == Some(host.name.as_str()) || facts.is_new() || facts.is_retired() {
            continue;
        }
        versions.extend(find_deployed_version(cluster.members.as_deref(), host, facts));
    }
    versions.retain(|version| !etcd::version::is_old(version));
    versions
}

/// Returns the version of etcd on a host. An installation by another tool counts only if etcd-ha supports its version, and one in
/// etcd-ha's first file layout only if it has data.
fn find_deployed_version(health: Option<&ClusterHealth>, host: &Host, facts: &HostFacts) -> Option<Version> {
    match facts.installation() {
        Installation::OfOtherTool => {
            let version = member_version(&host.name, health, Some(facts))?.version;
            if etcd::version::supported(&version).is_ok() { Some(version) } else { None }
        }
        Installation::Layout1 if !facts.has_wal() => None,
        _ => facts.active_version(),
    }
}

/// A new member cannot join with an earlier minor version than all others run. Returns the oldest version of the members that
/// answer, apart from `rebuilt_host`, if `planned_version` is too old for them. `None` if it can join.
pub(super) fn find_later_version_needed_to_join(
    cluster: &Cluster<'_>,
    planned_version: &Version,
    rebuilt_host: Option<&str>,
) -> Option<Version> {
    let health = cluster.members.as_ref()?;
    let other_members = health.reports().filter(|(probe, _)| Some(probe.host.as_str()) != rebuilt_host);
    let other_versions = other_members.filter_map(|(_, report)| report.status.version.parse::<Version>().ok());
    let oldest_version = other_versions.min()?;
    if oldest_version.minor > planned_version.minor { Some(oldest_version) } else { None }
}

/// Whether the members have different versions, as in the middle of an upgrade.
pub(super) fn has_mixed_versions(cluster: &Cluster<'_>) -> bool {
    let distinct_versions: BTreeSet<Version> = cluster.versions().into_iter().map(|member| member.version).collect();
    distinct_versions.len() > 1
}
