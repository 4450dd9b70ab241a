//! Quick searches for commands that only mention backups.

use super::doubt::{Doubt, find_doubt_about_newest};
use super::latest::pick_one_copy_of_each;
use crate::catalog::name::BackupKind;
use crate::catalog::{Catalog, Stored};
use common::boxed;
use model::inventory::{Inventory, Place};
use report::one_line;
use std::time::Duration;
use time::OffsetDateTime;

/// The time limits for listing a place: for advice, and for a line of `status`.
const ADVICE_LIMIT: Duration = Duration::from_secs(4);
const STATUS_LIMIT: Duration = Duration::from_secs(1);

/// Finds out when `etcd-ha backup` last stored a usable backup. Only the targets that answer at once count.
#[boxed(?Send)]
pub async fn find_time_of_last_manual_backup(catalog: &Catalog<'_>) -> Option<OffsetDateTime> {
    let answers = catalog.sample_backups_with_timeout(&catalog.places.targets(), STATUS_LIMIT).await;
    let backups = answers.iter().flatten().flatten();
    let manual_backups =
        backups.filter(|backup| backup.entry().is_usable() && backup.kind() == Some(BackupKind::Manual));
    manual_backups.filter_map(Stored::taken).max()
}

/// Finds a backup to suggest for an empty cluster: the best one at `places` that has data, and was taken before a time.
///
/// # Errors
/// None was found, but a place did not answer within a few seconds. The text says so.
#[boxed(?Send)]
pub async fn find_backup_with_data(
    catalog: &Catalog<'_>,
    inventory: &Inventory,
    places: &[Place],
    before: OffsetDateTime,
) -> Result<Option<Stored>, String> {
    let mut backups = Vec::new();
    let mut silent_place = None;
    for (place, answer) in places.iter().zip(catalog.sample_backups_with_timeout(places, ADVICE_LIMIT).await) {
        match answer {
            Some(backups_at_place) => backups.extend(backups_at_place),
            // No restore could read a backup there, and the caller reports the host itself.
            None if catalog.is_on_unreachable_host(place) => {}
            None => silent_place = Some(place),
        }
    }
    backups.retain(|backup| may_be_older_than(backup, before));
    backups.retain(may_have_data);
    drop_backups_before_adoption(&mut backups, inventory);
    let one_copy_of_each = pick_one_copy_of_each(&backups);
    let best = pick_best_backup(one_copy_of_each);
    if best.is_none()
        && let Some(place) = silent_place
    {
        return Err(one_line(&format!("`{place}` could not be searched for backups of this cluster")));
    }
    Ok(best)
}

/// Whether `backup` was taken before `time`, or at an unknown time.
fn may_be_older_than(backup: &Stored, time: OffsetDateTime) -> bool {
    backup.taken().is_none_or(|taken| taken < time)
}

/// False if the manifest shows that the backup has no keys, or that its cluster was never written to.
fn may_have_data(backup: &Stored) -> bool {
    const REVISION_OF_NEW_CLUSTER: i64 = 1;
    let content = backup.entry().point;
    content.keys != Some(0) && content.revision != Some(REVISION_OF_NEW_CLUSTER)
}

/// If `etcd-ha adopt` has taken an existing cluster into the inventory, drops all backups older than the first one with that
/// cluster's ID. They are from an earlier cluster with the same name.
fn drop_backups_before_adoption(backups: &mut Vec<Stored>, inventory: &Inventory) {
    let Some(adopted) = inventory.adopted() else { return };
    let adopted_id = adopted.cluster_id.to_string();
    let manifests = backups.iter().filter_map(|backup| backup.manifest.as_ref());
    let first_taken =
        manifests.filter(|manifest| manifest.cluster_id == adopted_id).map(|manifest| manifest.taken).min();
    if let Some(first_taken) = first_taken {
        backups.retain(|backup| backup.taken().is_some_and(|taken| taken >= first_taken));
    }
}

/// Picks the newest backup or, if that one is in doubt because it is damaged or has lost data, the best alternative, if any.
fn pick_best_backup(newest_first: Vec<Stored>) -> Option<Stored> {
    let unknown_live_cluster = None;
    // A settled doubt does not count: a restore has caused the loss, or the data is back.
    if let Some((objection, Some(alternative_position))) = find_doubt_about_newest(&newest_first, unknown_live_cluster)
        && !matches!(objection, Doubt::Settled(_))
    {
        return newest_first.into_iter().nth(alternative_position);
    }
    newest_first.into_iter().next()
}
