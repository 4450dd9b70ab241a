//! The version of restored members, if the inventory names none and no member has data.

use crate::planner::evidence::{Halt, Snapshot};
use common::error::ExitStatus;
use etcd::version;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::inventory::Inventory;
use semver::Version;
use std::sync::Arc;

/// Gives the inventory the release that has written the backup, so that a restore is neither refused nor an upgrade, and needs no other
/// release than the cluster had. If that release is unknown or refused, the newest one of its minor version takes its place.
pub(super) fn adopt_version_of_backup(
    inventory: Arc<Inventory>,
    cluster: &Cluster<'_>,
    snapshot: &Snapshot,
) -> Result<Arc<Inventory>, Halt> {
    let Some(written_by) = &snapshot.version else { return Ok(inventory) };
    let Some(series) = version::series(written_by) else { return Ok(inventory) };
    let has_data = cluster.observed().any(|(_, facts)| facts.has_wal());
    if !inventory.is_version_implied() || inventory.has_pods() || has_data {
        return Ok(inventory);
    }
    // Hosts that have only lost their data keep their release, if it can read the backup.
    let has_release = cluster.observed().any(|(_, facts)| facts.active_version().is_some());
    if has_release && inventory.version.minor >= written_by.minor {
        return Ok(inventory);
    }
    match &snapshot.release {
        Some(release) if release.minor == written_by.minor && version::supported(release).is_ok() => {
            with_implied_version(inventory, release)
        }
        _ => with_implied_version(inventory, &series.newest),
    }
}

/// Returns the inventory with this version, unless it names one.
pub(super) fn with_implied_version(inventory: Arc<Inventory>, version: &Version) -> Result<Arc<Inventory>, Halt> {
    if !inventory.is_version_implied() || inventory.version == *version {
        return Ok(inventory);
    }
    match inventory.with_implied_version(version) {
        Ok(inventory) => Ok(Arc::new(inventory)),
        Err(error) => {
            let problem = format!("the backup needs etcd {version}, which does not fit the inventory: {error}");
            Err(TaskError::problem(ExitStatus::Usage, problem, "correct `etcd.settings`, or set `etcd.version`").into())
        }
    }
}
