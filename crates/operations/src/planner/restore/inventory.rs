//! Whether restored members get the version and the settings that the cluster runs, or those of the user's inventory.

use super::side_effects;
use crate::planner::as_running::{RunningInventory, derive_running_inventory};
use crate::planner::evidence::Snapshot;
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use crate::request::{Data, Intent, Request};
use backup::{LATEST, check_version};
use model::cluster::Cluster;
use model::cluster::restore::Restore;
use model::cluster::space::quota_in_settings;
use model::desired::deployed::keep_endpoints;
use model::inventory::Inventory;
use semver::Version;
use std::sync::Arc;

/// Chooses the version and the settings for a restore whose record exists, perhaps from an interrupted run. If the record has
/// another version than the cluster runs, the restore was begun with the user's inventory, and has to go on with that.
pub(super) fn choose_inventory_for_restore(planning: &mut Planning<'_>, restore: &Restore) -> Arc<Inventory> {
    let request = planning.request;
    let running = describe_running_cluster(&request.inventory, planning.cluster);
    let began_with_user_inventory = running.inventory.version != restore.record.version;
    if began_with_user_inventory && request.inventory.has_pods() {
        return Arc::new(running.inventory.at(restore.record.version.clone()));
    }
    if began_with_user_inventory {
        return adapt_user_inventory(request, running.inventory);
    }
    // A resumed restore has no snapshot on this machine.
    let snapshot = match &planning.evidence.snapshot {
        Some((_origin, snapshot)) if restore.file.is_some() => Some(snapshot),
        _ => None,
    };
    choose_inventory_for_data(planning, snapshot)
}

/// Chooses the version and the settings of the restored members. Normally they keep what the cluster runs, since the user's
/// inventory may be an old copy. A warning then names the differences. `snapshot` is `None` if the data is not on this machine.
pub(super) fn choose_inventory_for_data(planning: &mut Planning<'_>, snapshot: Option<&Snapshot>) -> Arc<Inventory> {
    let Planning { request, cluster, .. } = *planning;
    let RunningInventory { inventory: running, warning: differences } =
        describe_running_cluster(&request.inventory, cluster);
    if must_use_user_inventory(request, cluster, &running, snapshot) {
        return adapt_user_inventory(request, running);
    }
    let inventories_agree = differences.is_none() && running.hosts == request.inventory.hosts;
    if inventories_agree && running.version == request.inventory.version {
        return request.inventory.clone();
    }
    if let Some(mut warning) = differences {
        warning += ", as does `--as-inventory`";
        if raises_quota(&request.inventory, &running) {
            warning += ". The inventory also applies if the data exceeds the cluster's quota";
        }
        planning.remarks.push(Remark::Warning(warning));
    }
    Arc::new(running)
}

/// Returns an inventory with the version and the settings that the members run, and how it differs from the user's.
fn describe_running_cluster(user_inventory: &Inventory, cluster: &Cluster<'_>) -> RunningInventory {
    // A restore rebuilds all hosts, so none is singled out.
    let single_rebuilt_host = None;
    derive_running_inventory(user_inventory, cluster, single_rebuilt_host)
}

/// Whether a restore needs the version and the settings of the user's inventory instead of the `running` ones. It does if the
/// user asks for that, if it takes back an upgrade, or if the data does not fit the running version or quota.
fn must_use_user_inventory(
    request: &Request,
    cluster: &Cluster<'_>,
    running: &Inventory,
    snapshot: Option<&Snapshot>,
) -> bool {
    if request.inventory.has_pods() {
        return false;
    }
    if request.as_inventory {
        return true;
    }
    if let Some(snapshot) = snapshot
        && (is_return_from_upgrade(request, &running.version, snapshot) || !can_run_snapshot(running, snapshot))
    {
        return true;
    }
    raises_quota(&request.inventory, running) && is_recovery_of_full_database(&request.intent, cluster, running)
}

/// Whether the user's inventory allows a larger database than the running cluster does.
fn raises_quota(user_inventory: &Inventory, running: &Inventory) -> bool {
    find_smallest_quota(user_inventory) > find_smallest_quota(running)
}

/// Returns the smallest database quota of the inventory's hosts, in bytes.
fn find_smallest_quota(inventory: &Inventory) -> Option<u64> {
    inventory.hosts.iter().map(|host| quota_in_settings(&host.settings)).min()
}

/// Whether the snapshot is smaller than the database quota of every host.
pub(super) fn fits_into_quota(inventory: &Inventory, snapshot: &Snapshot) -> bool {
    find_smallest_quota(inventory).is_none_or(|quota| snapshot.size < quota)
}

/// Whether members with this inventory can take the snapshot: no later version has written it, and it is below their quota.
fn can_run_snapshot(inventory: &Inventory, snapshot: &Snapshot) -> bool {
    let fits_version = check_version(&snapshot.name, snapshot.version.as_ref(), &inventory.version).is_ok();
    fits_version && fits_into_quota(inventory, snapshot)
}

/// Whether the user restores in order to take back an upgrade: the snapshot was taken right before it, and the inventory has the
/// minor version of that time again. `latest` does not count, since it may be that snapshot by chance.
fn is_return_from_upgrade(request: &Request, running_version: &Version, snapshot: &Snapshot) -> bool {
    let Some(version_before) = &snapshot.before_upgrade_from else { return false };
    if let Intent::Restore { data: Data::Backup { name: Some(name), .. }, .. } = &request.intent
        && name == LATEST
    {
        return false;
    }
    version_before.minor == request.inventory.version.minor && version_before.minor < running_version.minor
}

/// Whether the intent recovers from a member's data while every member's database has reached the quota of `running`. A recovery
/// asks the user before it has a snapshot to measure, so this goes by the sizes that the members report.
fn is_recovery_of_full_database(intent: &Intent, cluster: &Cluster<'_>, running: &Inventory) -> bool {
    if !matches!(intent, Intent::Restore { data: Data::Survivor { .. }, .. }) {
        return false;
    }
    let reports = cluster.members.iter().flat_map(|health| health.reports());
    let Some(smallest_database) = reports.map(|(_, report)| report.status.db_size).min() else { return false };
    find_smallest_quota(running).is_some_and(|quota| smallest_database >= quota)
}

/// Returns the user's inventory with the endpoints and the TLS settings of the `running` cluster. The user's own could let clients
/// back in that were locked out, so they apply only with `--as-inventory`.
fn adapt_user_inventory(request: &Request, running: Inventory) -> Arc<Inventory> {
    if request.as_inventory {
        return request.inventory.clone();
    }
    let mut inventory = Inventory::clone(&request.inventory);
    for (host, running_host) in inventory.hosts.iter_mut().zip(running.hosts) {
        keep_endpoints(host, &running_host);
        host.tls = running_host.tls;
        host.local_plaintext = running_host.local_plaintext;
    }
    Arc::new(inventory)
}

/// Warns of each difference between what the members run and the inventory that a restore gives them.
pub(super) fn warn_of_changed_settings(cluster: &Cluster<'_>, inventory: &Inventory, remarks: &mut Vec<Remark>) {
    remarks.extend(side_effects::describe_inventory_changes(cluster, inventory).into_iter().map(Remark::Warning));
}
