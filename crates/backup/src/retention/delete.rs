//! Deletes backups under the hosts' lock.

use super::expired::ExpiredBackups;
use crate::catalog::member_folders::Unreachable;
use crate::catalog::name::BackupName;
use crate::catalog::{Catalog, Listing, Stored};
use crate::choose::{LATEST, find_copies};
use crate::workspace::{Notifier, during};
use common::boxed;
use common::error::{ExitStatus, line};
use hosts::fleet::{Fleet, RunRecorder, TaskError};

/// Deletes the expired backups of a place under the hosts' lock. Returns those that are gone.
///
/// # Errors
/// `expired` holds the error of the search for them, or another run holds the lock.
#[boxed(?Send)]
pub async fn delete_expired(
    recorder: &RunRecorder,
    catalog: &Catalog<'_>,
    expired: ExpiredBackups,
) -> Result<Vec<Stored>, TaskError> {
    let notifier = catalog.workspace.notifier;
    let backups = expired.backups?;
    if backups.is_empty() {
        return Ok(Vec::new());
    }
    if let Err(error) = lock_hosts(recorder, notifier).await {
        return Err(during(format_args!("old backups stay in `{}`", expired.place), &error));
    }
    let store = catalog.store_at(&expired.place);
    let mut deleted = Vec::new();
    for backup in backups {
        match store.delete_backup(&backup).await {
            Ok(()) => {
                recorder.note_action(&format!("delete {backup}"));
                deleted.push(backup);
            }
            // A bucket's object lock may protect the backup, so this is no error.
            Err(error) => notifier.warn(line(&error)),
        }
    }
    Ok(deleted)
}

/// Deletes copies of backups, with their manifests, under the hosts' lock. Returns the result for each.
///
/// # Errors
/// Another run holds the lock.
pub async fn delete_copies(
    recorder: &RunRecorder,
    catalog: &Catalog<'_>,
    copies: Vec<Stored>,
) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
    if !copies.is_empty() {
        lock_hosts(recorder, catalog.workspace.notifier).await?;
    }
    let mut results = Vec::new();
    for copy in copies {
        let result = catalog.store_at(&copy.place).delete_backup(&copy).await;
        if result.is_ok() {
            recorder.note_action(&format!("delete {copy}"));
        }
        results.push(result.map(|()| copy));
    }
    Ok(results)
}

/// Locks the hosts, and records the run on them.
async fn lock_hosts(recorder: &RunRecorder, notifier: Notifier<'_>) -> Result<(), TaskError> {
    if let Some(warning) = recorder.begin_standalone_change().await? {
        notifier.warn(warning);
    }
    Ok(())
}

/// Finds what `backup delete NAME` deletes: all copies for a file name, and one for a path or a URL.
///
/// # Errors
/// The name is not that of a backup of this cluster, or a newer release has written the backup.
pub async fn find_copies_to_delete(fleet: &Fleet, catalog: &Catalog<'_>, name: &str) -> Result<Listing, TaskError> {
    let cluster = &fleet.inventory.cluster;
    let mut listing = if let Some((_folder, file)) = name.rsplit_once('/') {
        let mut backups = find_copies(fleet, catalog, name).await?;
        // The path of a data folder leads to the database in it, which must not be deleted.
        backups.retain(|backup| backup.file == file);
        Listing::new(backups, Vec::new())
    } else {
        list_copies_everywhere(catalog, name).await
    };
    listing.retain(|backup| belongs_to_cluster(backup, cluster));
    let (copies, failures) = listing.split();
    // A place that could not be listed may have the backup. But `latest` is never a file's name, at any place.
    if copies.is_empty() && (failures.is_empty() || name == LATEST) {
        let problem = format!("`{name}` is not the name of a backup of `{cluster}`");
        return Err(TaskError::problem(ExitStatus::Usage, problem, "`etcd-ha backup list` shows the names"));
    }
    copies.iter().try_for_each(Stored::require_known_format)?;
    Ok(Listing::new(copies, failures))
}

/// Lists the copies of a backup at all places, also in the folders that the members used for backups earlier.
/// An unreachable host is added to the failures only if no copy was found, since it may have the only one.
async fn list_copies_everywhere(catalog: &Catalog<'_>, file: &str) -> Listing {
    let reachable_places =
        catalog.add_member_folders(catalog.places.searched_with_snapshots(), Unreachable::Skip).await;
    let listing = catalog.list_copies(&reachable_places, file).await;
    if listing.has_found_backup() {
        return listing;
    }
    // Search again, now with the folders of unreachable hosts. Listing those fails, which puts them among the failures.
    let all_places = catalog.add_member_folders(reachable_places, Unreachable::Report).await;
    catalog.list_copies(&all_places, file).await
}

/// Whether the manifest names this cluster or, without a manifest, the file is named like a backup of no other cluster.
fn belongs_to_cluster(backup: &Stored, cluster: &str) -> bool {
    if let Some(manifest) = &backup.manifest {
        return manifest.cluster == cluster;
    }
    BackupName::parse(&backup.file).is_some_and(|name| name.cluster.is_none_or(|owner| owner == cluster))
}
