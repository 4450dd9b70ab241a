//! Quick searches for commands that only mention backups.

use super::doubt::{Doubt, find_doubt_about_newest};
use super::latest::{describe_doubt, pick_one_copy_of_each};
use crate::catalog::name::BackupKind;
use crate::catalog::{Catalog, Stored};
use common::boxed;
use etcd::api::REVISION_OF_NEW_CLUSTER;
use model::cluster::{BackupSearch, DataCopy};
use model::inventory::{Inventory, Place};
use report::one_line;
use std::time::Duration;
use time::OffsetDateTime;

/// The time limit for listing a place for a line of `status`.
const STATUS_LIMIT: Duration = Duration::from_secs(1);

/// Finds out when `etcd-ha backup` last stored a usable backup. Only the targets that answer at once count.
#[boxed(?Send)]
pub async fn find_time_of_last_manual_backup(catalog: &Catalog<'_>) -> Option<OffsetDateTime> {
    let answers = catalog.sample_backups_with_timeout(&catalog.places.of_manual_backups(), STATUS_LIMIT).await;
    let backups = answers.iter().flatten().flatten();
    let manual_backups =
        backups.filter(|backup| backup.entry().is_usable() && backup.kind() == Some(BackupKind::Manual));
    manual_backups.filter_map(Stored::taken).max()
}

/// Finds the backups and snapshots to suggest for a restore: those at `places` that have data, and are not dated in the future. A
/// place gets `limit` to answer.
#[boxed(?Send)]
pub async fn find_copies_with_data(
    catalog: &Catalog<'_>,
    inventory: &Inventory,
    places: &[Place],
    limit: Duration,
) -> BackupSearch {
    let mut backups = Vec::new();
    let mut problem = None;
    for (place, answer) in places.iter().zip(catalog.sample_backups_with_timeout(places, limit).await) {
        match answer {
            Some(backups_at_place) => backups.extend(backups_at_place),
            // No restore could read a backup there, and the caller reports the host itself.
            None if catalog.is_on_unreachable_host(place) => {}
            None => problem = Some(one_line(&format!("`{place}` could not be searched for backups of this cluster"))),
        }
    }
    let now = OffsetDateTime::now_utc();
    backups.retain(|backup| may_be_older_than(backup, now));
    backups.retain(may_have_data);
    drop_backups_before_adoption(&mut backups, inventory);
    BackupSearch { problem, ..rank_copies(&backups, &catalog.workspace.folder.snapshot_places()) }
}

/// Selects the copies to advise: the best one, the newest one, the snapshot of a cluster that a restore has replaced since the last
/// backup, and the newest one that `latest` sees. `latest` does not search the `snapshot_places`.
fn rank_copies(backups: &[Stored], snapshot_places: &[Place]) -> BackupSearch {
    let is_left_out = |copy: &Stored| {
        backups.iter().filter(|other| other.file == copy.file).all(|other| snapshot_places.contains(&other.place))
    };
    let describe = |copy: &Stored| DataCopy { is_left_out: is_left_out(copy), ..copy.describe() };
    let mut newest_first = pick_one_copy_of_each(backups);
    newest_first.retain(|copy| copy.entry().is_usable() || !is_left_out(copy));
    let left_out = newest_first.iter().filter(|copy| is_left_out(copy)).map(describe).collect();

    // A snapshot with the data of the latest backup is no further choice.
    let latest = newest_first.iter().find(|copy| !is_left_out(copy)).cloned();
    let content_of_latest =
        latest.as_ref().map(Stored::entry).filter(|entry| entry.is_usable() && entry.point.is_known());
    newest_first.retain(|copy| {
        !is_left_out(copy) || content_of_latest.is_none_or(|content| content.point != copy.entry().point)
    });
    let newest = newest_first.first().cloned();
    let newest_cluster = newest.as_ref().and_then(|copy| copy.entry().point.cluster);
    let mut since_last_backup = newest_first.iter().take_while(|copy| is_left_out(copy));
    let replaced = since_last_backup.find(|copy| copy.entry().point.cluster != newest_cluster).cloned();
    let mut best: Vec<DataCopy> = Vec::new();
    let mut before_clean_up = None;
    match find_alternative_to_newest(&newest_first) {
        // A restore has caused the loss, or the data is back.
        None | Some((_, Doubt::Settled(_))) => {}
        Some((older, Doubt::CleanedUp)) => before_clean_up = Some(describe(older)),
        Some((alternative, doubt)) => {
            best.push(DataCopy { doubt_about_newer: Some(describe_doubt(doubt)), ..describe(alternative) });
        }
    }
    for copy in [newest, replaced, latest].iter().flatten().map(describe) {
        if best.iter().all(|known| known.name != copy.name) {
            best.push(copy);
        }
    }
    BackupSearch { best, left_out, before_clean_up, problem: None }
}

/// Whether `backup` was taken before `time`, or at an unknown time.
fn may_be_older_than(backup: &Stored, time: OffsetDateTime) -> bool {
    backup.taken().is_none_or(|taken| taken < time)
}

/// False if the manifest shows that the backup has no keys, or that its cluster was never written to.
fn may_have_data(backup: &Stored) -> bool {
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

/// Finds the best alternative, if the newest backup is damaged or has lost data.
fn find_alternative_to_newest(newest_first: &[Stored]) -> Option<(&Stored, Doubt)> {
    let unknown_live_cluster = None;
    let (doubt, position) = find_doubt_about_newest(newest_first, unknown_live_cluster)?;
    Some((newest_first.get(position?)?, doubt))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::backup;

    #[test]
    fn the_copy_that_loses_least_comes_first() {
        let snapshots = [Place::Folder("snapshots".into())];
        // The oldest copy is number 0. A star marks one in the controller's state folder.
        for (what, history, want) in [
            ("only backups", "a:5:4 a:9:8", "1"),
            ("a snapshot before a destroy", "a:5:46 *a:9:79", "*1 0"),
            ("only a snapshot", "*a:9:79", "*0"),
            ("a backup after the snapshot", "*a:5:4 a:9:8", "1"),
            ("no write since the backup", "a:5:4 *a:5:4", "0"),
            ("a damaged snapshot", "a:5:4 *a:9:8:damaged", "0"),
            ("a damaged backup after the snapshot", "*a:5:4 a:9:8:damaged", "*0 1"),
            ("a snapshot after most keys were deleted", "a:5:40 *a:9:3", "0 *1"),
            ("the recovered copy of a member that lagged", "a:9:8 *a:5:8", "0 *1"),
            ("a snapshot before an upgrade, and a base after it", "a:5:4 *a:9:8 *a:10:8", "*2 0"),
            ("a snapshot before a restore, and a base after it", "a:5:4 *a:9:6 *b:20000000:4", "*2 *1 0"),
            ("a second destroy, of a new cluster", "a:5:46 *a:9:79 *b:3:2", "*1 *2 0"),
        ] {
            let stored = |(word, at): (&str, i64)| match word.strip_prefix('*') {
                Some(text) => Stored { place: snapshots[0].clone(), ..backup(text, at) },
                None => backup(word, at),
            };
            let backups: Vec<Stored> = history.split(' ').zip(0..).map(stored).collect();
            let number = |copy: &DataCopy| {
                format!("{}{}", if copy.is_left_out { "*" } else { "" }, copy.name.rsplit('/').next().unwrap())
            };
            let best: Vec<String> = rank_copies(&backups, &snapshots).best.iter().map(number).collect();
            assert_eq!(best.join(" "), want, "{what}");
        }
    }
}
