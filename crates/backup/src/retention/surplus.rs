//! Notices targets with more backups than `backup.keep` allows. The members may only add backups, so a controller has to prune.

use super::rules::{kept, predict_expired};
use crate::catalog::listing::BackupFilter;
use crate::catalog::name::{BackupKind, BackupName};
use crate::catalog::{Catalog, Stored};
use crate::workspace::Workspace;
use etcd::snapshot::manifest::manifest_name;
use futures::future::join_all;
use hosts::fleet::Fleet;
use model::inventory::{Inventory, Place, Retention};
use std::time::Duration;
use time::OffsetDateTime;

/// The note must not hold up a command for long.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Retention spares a few backups beyond its rules, such as the last one before each restore. A larger surplus than this is
/// reported without reading any manifest.
const CERTAIN_SURPLUS: usize = 50;

/// Returns a note for each target that has more backups than `backup.keep` allows. A target that does not answer gets none.
/// Backups that are younger than `grace` do not count, since the next regular prune may not have been due yet.
pub async fn check_targets_for_surplus(fleet: &Fleet, grace: Duration) -> Vec<String> {
    let inventory = &fleet.inventory;
    let Some(keep) = inventory.backup.keep else { return Vec::new() };
    let ignore_progress = |_notice| {};
    let Some(workspace) = Workspace::from_environment(&inventory.cluster, &ignore_progress) else { return Vec::new() };
    let catalog = Catalog::new(fleet, &workspace);
    let counted_until = OffsetDateTime::now_utc() - grace;
    let checks = inventory
        .backup
        .targets
        .iter()
        .map(|target| tokio::time::timeout(TIME_LIMIT, check_target(&catalog, &target.place, keep, counted_until)));
    let mut notes = Vec::new();
    for result in join_all(checks).await {
        if let Ok(Some(note)) = result {
            notes.push(note);
        }
    }
    notes
}

/// Returns the note for one target. The names of its files usually decide, which takes a single request.
async fn check_target(
    catalog: &Catalog<'_>,
    place: &Place,
    keep: Retention,
    counted_until: OffsetDateTime,
) -> Option<String> {
    let inventory = catalog.inventory;
    let store = catalog.store_at(place);
    let files = store.list_ordinary_files().await.ok()?;
    // The names sort by time, so this puts the newest first.
    let with_manifest = files.keys().rev().filter(|file| files.contains_key(&manifest_name(file)));
    let names = with_manifest.filter_map(|file| BackupName::parse(file));
    let backup_times: Vec<_> =
        names.filter(|name| name.cluster == Some(&inventory.cluster)).map(|name| name.taken).collect();
    let surplus = count_surplus(&backup_times, keep, counted_until);
    if surplus == 0 {
        return None;
    }
    // The rules may keep as many scheduled backups again, which the names do not tell from the others.
    let kept_by_names = backup_times.len() - surplus;
    if surplus > kept_by_names + CERTAIN_SURPLUS {
        return Some(advise_pruning(inventory, place, backup_times.len()));
    }
    // A few more may be there on purpose, such as the last backup before a restore. Only the manifests tell.
    let backups = store.list_backups(BackupFilter::Ordinary).await.ok()?;
    describe_surplus(inventory, place, &backups)
}

/// Counts the backups that a prune would have deleted at the time `counted_until`. `backup_times` has the newest first.
fn count_surplus(backup_times: &[OffsetDateTime], keep: Retention, counted_until: OffsetDateTime) -> usize {
    let counted: Vec<OffsetDateTime> = backup_times.iter().copied().filter(|taken| *taken <= counted_until).collect();
    counted.len() - kept(counted.iter().copied().enumerate(), keep).len()
}

/// Returns a note if a prune would delete any of these backups, which are all at `place`, the newest first.
pub(super) fn describe_surplus(inventory: &Inventory, place: &Place, backups: &[Stored]) -> Option<String> {
    let keep = inventory.backup.keep?;
    // A prune never touches the result of a rewind, or a file without a manifest.
    let mut under_retention = backups.to_vec();
    under_retention.retain(|backup| backup.manifest.is_some() && backup.kind() != Some(BackupKind::Rewound));
    // Nor does it touch those of another cluster with the same name, which differ from the newest in both the CA and the ID.
    let newest = under_retention.first()?.manifest.clone()?;
    under_retention.retain(|backup| {
        backup.manifest.as_ref().is_some_and(|other| other.ca == newest.ca || other.cluster_id == newest.cluster_id)
    });
    if predict_expired(&under_retention, keep).is_empty() {
        return None;
    }
    Some(advise_pruning(inventory, place, under_retention.len()))
}

fn advise_pruning(inventory: &Inventory, place: &Place, backups: usize) -> String {
    format!(
        "`{place}` has {backups} backups, more than `backup.keep` allows; only a controller deletes there, so run \
         `etcd-ha backup prune -i {}` regularly",
        inventory.shell_path()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_since_the_last_prune_are_no_surplus_within_the_grace() {
        let now = OffsetDateTime::UNIX_EPOCH + time::Duration::days(100);
        let hourly = |hours: i64| -> Vec<_> { (0..hours).map(|age| now - time::Duration::hours(age)).collect() };
        let keep = Retention { last: 6, ..Retention::default() };
        let two_days_ago = now - time::Duration::days(2);
        assert_eq!(count_surplus(&hourly(30), keep, now), 24);
        assert_eq!(count_surplus(&hourly(30), keep, two_days_ago), 0);
        assert_eq!(count_surplus(&hourly(60), keep, two_days_ago), 6);
    }
}
