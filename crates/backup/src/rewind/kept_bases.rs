//! Keeps the backups that saved logs continue. The members' job, other controllers and a bucket's own rules delete backups without
//! knowing these logs, so this machine has a copy.

use super::bases::{Candidate, manifest_if_of_cluster};
use super::logs::{Chain, Logs};
use super::saved::{Saved, explain_unreadable_saved_logs, list_saved_logs};
use crate::catalog::listing::BackupFilter;
use crate::catalog::name::BackupKind;
use crate::catalog::{Catalog, Stored};
use crate::workspace::{StateFolder, Workspace};
use common::boxed;
use common::error::line;
use etcd::snapshot::manifest::Manifest;
use hosts::fleet::TaskError;
use model::inventory::Place;
use std::ops::RangeInclusive;

/// So many bases from after restores and upgrades are kept, beside those that saved logs need.
const KEPT_BASES: usize = 3;

/// The position of the cluster's oldest backup that has applied one of these entries last.
fn oldest_within(backups: &[Stored], cluster_id: &str, indexes: &RangeInclusive<u64>) -> Option<usize> {
    let applied = |position: usize| Some((manifest_if_of_cluster(&backups[position], cluster_id)?.applied?, position));
    let within = (0..backups.len()).filter_map(applied).filter(|(index, _)| indexes.contains(index));
    within.min().map(|(_, position)| position)
}

/// Returns positions in `backups`: for each saved write-ahead log, that of the oldest backup on which it can be replayed, if any.
/// Retention spares these backups, since earlier releases saved a log without a copy of its backup.
pub(crate) fn find_bases_of_saved_logs(folder: &StateFolder, backups: &[Stored]) -> Vec<usize> {
    let mut positions = Vec::new();
    for log in list_saved_logs(folder) {
        // A log with all writes is replayed on an empty database, and needs no backup.
        let has_all_writes = log.earliest_base == Some(0);
        if !has_all_writes {
            positions.extend(oldest_within(backups, &log.present.cluster_id, &log.base_indexes()));
        }
    }
    positions
}

/// Copies to this machine the oldest backup that each write-ahead log continues. `candidates` has the oldest first.
/// The manifests decide, so this needs neither the private key nor a replay, which may both be missing.
pub(super) async fn keep_oldest_bases(candidates: &mut [Candidate], logs: &Logs<'_>) {
    for Chain { log, .. } in logs.build_gapless_chains() {
        // A log with all writes is replayed on an empty database, and needs no backup.
        let has_all_writes = log.earliest_base() == 0;
        if has_all_writes {
            continue;
        }
        let log_entries = log.earliest_base()..=log.last().index;
        let oldest =
            candidates.iter_mut().find(|backup| backup.index.is_some_and(|index| log_entries.contains(&index)));
        if let Some(oldest) = oldest {
            keep_base(oldest, logs).await;
        }
    }
}

/// Copies a base, the backup with which a replay begins, into the controller's folder for bases, where no retention deletes it.
/// Does nothing in a dry run, or if that folder has the backup. A failure is only a warning, since the replay can go on.
#[boxed(?Send)]
pub(super) async fn keep_base(candidate: &mut Candidate, logs: &Logs<'_>) {
    let Workspace { folder, notifier } = logs.workspace;
    let Some(source) = candidate.copies.first() else { return };
    let is_kept_already = candidate.copies.iter().any(|copy| copy.place == folder.base_place());
    if logs.search.is_dry || is_kept_already {
        return;
    }
    // The original manifest may lack the exact log index, by which the cleanup later matches the copy with saved logs.
    let manifest = Manifest { applied: candidate.index, ..candidate.manifest.clone() };
    match copy_to_base_folder(&logs.catalog(), source, manifest).await {
        Ok(copy) => {
            notifier.step(format!("saved the backup from which rewinds start as {copy}"));
            candidate.copies.push(copy);
            // Local copies come first, since they need no download.
            candidate.copies.sort_by_key(|copy| !matches!(copy.place, Place::Folder(_)));
        }
        Err(error) => notifier.warn(format!("the saved log needs {source}, which is not copied: {}", line(&error))),
    }
}

/// Copies a backup as it is, also an encrypted one, into the controller's folder for the bases of replays. Returns the new copy.
async fn copy_to_base_folder(catalog: &Catalog<'_>, source: &Stored, manifest: Manifest) -> Result<Stored, TaskError> {
    /// The disk must hold this copy, and still have room for the database and the snapshot of the replay.
    const COPIES: u64 = 3;
    let folder = &catalog.workspace.folder;
    let snapshot_bytes = manifest.plain_size.unwrap_or(source.size);
    folder.require_space("the copy", snapshot_bytes.saturating_mul(COPIES))?;
    let file = catalog.store_at(&source.place).fetch_and_check_digest(source).await?;
    let mut destination = catalog.store_at(&folder.base_place());
    // A download is a copy already, so a hard link to it is enough.
    destination.may_link = file.temporary.is_some();
    let size_and_digest = (manifest.size, manifest.sha256.clone());
    destination.put(&source.file, &file.path, &size_and_digest).await?;
    destination.write_manifest(&manifest).await?;
    Ok(Stored { place: folder.base_place(), manifest: Some(manifest), ..source.clone() })
}

/// Deletes the controller's bases (backups kept as the start of a replay) that no saved log continues.
/// The newest few that restores and upgrades have taken stay, since the members' own logs continue them.
pub(super) async fn delete_unneeded_bases(catalog: &Catalog<'_>) {
    let Workspace { folder, notifier } = catalog.workspace;
    if let Some(problem) = explain_unreadable_saved_logs(folder) {
        notifier.warn(format!("no backup that a saved log may need is deleted: {problem}"));
        return;
    }
    let saved_logs = list_saved_logs(folder);
    let listing = catalog.list(&[folder.base_place()], BackupFilter::Ordinary).await;
    let newest_first = listing.warn_of_failures(*notifier, "its unneeded backups are not deleted");
    let mut spared = 0;
    for base in newest_first {
        let is_from_restore_or_upgrade = base.kind() == Some(BackupKind::Base);
        if is_from_restore_or_upgrade && spared < KEPT_BASES {
            spared += 1;
            continue;
        }
        if may_be_needed(&base, &saved_logs) {
            continue;
        }
        match catalog.store_at(&base.place).delete_backup(&base).await {
            Ok(()) => notifier.step(format!("deleted {base}, which no saved log continues")),
            Err(error) => notifier.warn(line(&error)),
        }
    }
}

/// Whether the replay of a saved write-ahead log could begin with this backup. In doubt, the answer is yes.
fn may_be_needed(backup: &Stored, saved_logs: &[Saved]) -> bool {
    let Some(manifest) = &backup.manifest else { return true };
    let Some(last_applied_entry) = manifest.applied else { return true };
    saved_logs
        .iter()
        .any(|log| log.present.cluster_id == manifest.cluster_id && log.base_indexes().contains(&last_applied_entry))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    #[test]
    fn the_base_is_the_oldest_usable_backup_within_the_log() {
        let mut backups = history("a:1:1 b:2:1 a:3:1:damaged a:4:1 a:5:1");
        for (backup, index) in backups.iter_mut().zip([50, 40, 30, 20, 10]) {
            backup.manifest.as_mut().unwrap().applied = Some(index);
        }
        for (indexes, want) in [(10..=60, Some(4)), (11..=60, Some(1)), (11..=39, None)] {
            assert_eq!(oldest_within(&backups, "a", &indexes), want, "{indexes:?}");
        }
    }
}
