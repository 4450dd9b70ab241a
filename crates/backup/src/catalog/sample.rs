//! Finds the newest backups in a bucket without a request for each manifest.

use super::Catalog;
use super::listing::{FileSizes, manifest_name_for};
use super::name::{BackupName, has_backup_extension};
use super::store::Store;
use super::stored::Stored;
use etcd::snapshot::history::{Break, Point};
use etcd::snapshot::manifest::manifest_name;
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::inventory::Place;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use time::OffsetDateTime;

/// Up to so many manifests are all read, and of more, this is the most that are.
const MAX_READ: usize = 32;
/// How many of the newest are always read.
const NEWEST: usize = 4;

/// Chooses which of `length` backups to read next, in search of a loss of data. Position 0 is the newest backup.
/// `samples` has the backups that were read so far, by position. An empty result ends the search.
fn choose_next_samples(length: usize, samples: &BTreeMap<usize, Point>) -> BTreeSet<usize> {
    if samples.is_empty() {
        return choose_first_samples(length);
    }
    if samples.len() >= MAX_READ {
        return BTreeSet::new();
    }
    bisect_data_loss(samples).into_iter().collect()
}

/// Chooses which of `length` backups to read first. Position 0 is the newest backup. A short series is read completely.
/// In a long one the distances double, so that a few samples reach back to the oldest backup.
fn choose_first_samples(length: usize) -> BTreeSet<usize> {
    if length <= MAX_READ {
        return (0..length).collect();
    }
    let oldest = length - 1;
    (0..length).filter(|&position| position < NEWEST || position.is_power_of_two() || position == oldest).collect()
}

/// Finds two adjacent samples between which data was lost, and returns the unread position nearest to their middle.
/// `samples` has the backups that were read, by position; 0 is the newest. `None` if no loss is left to narrow down.
fn bisect_data_loss(samples: &BTreeMap<usize, Point>) -> Option<usize> {
    let comparable: Vec<usize> = samples.keys().copied().filter(|position| samples[position].is_known()).collect();
    for (&newer, &older) in comparable.iter().zip(comparable.iter().skip(1)) {
        if !was_data_lost(samples[&older], samples[&newer]) {
            continue;
        }
        let middle = newer.midpoint(older);
        let unread = (newer..older).filter(|position| !samples.contains_key(position));
        if let Some(position) = unread.min_by_key(|position| position.abs_diff(middle)) {
            return Some(position);
        }
    }
    None
}

/// Whether most keys disappeared, or the revision went back, between two backups. A new cluster ID alone is no loss.
fn was_data_lost(older: Point, newer: Point) -> bool {
    matches!(older.break_to(newer), Some(Break::Keys | Break::Revision))
}

/// The files of one backup.
struct FileGroup {
    manifest: String,
    files: FileSizes,
}

/// The files of a bucket, before any manifest is read.
struct GroupedFiles {
    newest_first: Vec<FileGroup>,
    /// Those without a time in their names, or with one in the future.
    undated: FileSizes,
}

/// Groups each backup of `cluster` with its manifest, and sorts the groups by the time in their names, the newest first.
/// Files without a credible time are returned separately. Those with the name of another cluster are dropped.
fn group_by_backup(files: FileSizes, cluster: &str, now: OffsetDateTime) -> GroupedFiles {
    let mut dated = BTreeMap::<_, FileSizes>::new();
    let mut undated = FileSizes::new();
    for (file, size) in files {
        // People keep other files beside backups, such as checksums.
        let is_backup_or_manifest = file.ends_with(".json") || has_backup_extension(&file);
        if !is_backup_or_manifest {
            continue;
        }
        // `STEM.db`, `STEM.db.age` and `STEM.json` all lead to `STEM.json`, which identifies the group.
        let manifest = manifest_name_for(&file);
        // Only the name of a backup can be parsed, so the group is dated by `STEM.db`.
        let backup_file = format!("{}.db", manifest.trim_end_matches(".json"));
        let Some(name) = BackupName::parse(&backup_file) else {
            undated.insert(file, size);
            continue;
        };
        if name.cluster == Some(cluster) && name.taken > now {
            undated.insert(file, size);
        } else if name.cluster == Some(cluster) {
            let newest_first_key = (Reverse(name.taken), manifest);
            dated.entry(newest_first_key).or_default().insert(file, size);
        }
    }
    let newest_first = dated.into_iter().map(|((_time, manifest), files)| FileGroup { manifest, files }).collect();
    GroupedFiles { newest_first, undated }
}

/// Returns the cluster ID, revision and number of keys of the backup whose manifest is named `manifest_file`.
/// All three are unknown if `backups` lacks that backup.
fn look_up_content(backups: &[Stored], manifest_file: &str) -> Point {
    let backup = backups.iter().find(|backup| manifest_name(&backup.file) == manifest_file);
    backup.map(|backup| backup.entry().point).unwrap_or_default()
}

impl Store<'_> {
    /// Lists enough of the cluster's backups to find the newest one, and to notice a loss of data before it.
    /// In a bucket each manifest costs a request, so only samples are read. A folder is read completely.
    pub(super) async fn sample_backups(&self) -> Result<Vec<Stored>, TaskError> {
        let files = self.list_ordinary_files().await?;
        if !matches!(self.place, Place::S3(_)) {
            return self.find_backups_among(files).await;
        }
        let GroupedFiles { newest_first, undated } =
            group_by_backup(files, &self.catalog.inventory.cluster, OffsetDateTime::now_utc());
        // Any backup without a time in its name may be the newest.
        let mut backups = self.find_backups_among(undated).await?;
        backups.extend(self.read_samples(&newest_first).await?);
        Ok(backups)
    }

    /// Reads some of the backups in `newest_first`, in rounds that narrow down a loss of data. Returns all that were read.
    async fn read_samples(&self, newest_first: &[FileGroup]) -> Result<Vec<Stored>, TaskError> {
        let mut backups = Vec::new();
        // The revision and the number of keys of each sample decide which backups are read next.
        let mut content_by_position = BTreeMap::new();
        loop {
            let next_positions = choose_next_samples(newest_first.len(), &content_by_position);
            if next_positions.is_empty() {
                return Ok(backups);
            }
            let next_files = next_positions.iter().flat_map(|position| newest_first[*position].files.clone()).collect();
            let samples = self.find_backups_among(next_files).await?;
            for position in next_positions {
                // A missing backup is recorded, too, so that it is not chosen again.
                let content = look_up_content(&samples, &newest_first[position].manifest);
                content_by_position.insert(position, content);
            }
            backups.extend(samples);
        }
    }
}

impl Catalog<'_> {
    /// Lists the newest backups and samples of the older ones, at all `places` at once. The result has an item for each place,
    /// which is `None` if the place fails, or takes longer than `limit`.
    pub(crate) async fn sample_backups_with_timeout(
        &self,
        places: &[Place],
        limit: Duration,
    ) -> Vec<Option<Vec<Stored>>> {
        let searches = places.iter().map(async |place| {
            let result = tokio::time::timeout(limit, self.store_at(place).sample_backups()).await.ok()?;
            result.ok()
        });
        join_all(searches).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The positions that are read, if the backup at each has so many keys.
    fn read(length: usize, keys: impl Fn(usize) -> Option<u64>) -> Vec<usize> {
        let mut known = BTreeMap::new();
        loop {
            let next = choose_next_samples(length, &known);
            if next.is_empty() {
                return known.into_keys().collect();
            }
            known.extend(next.into_iter().map(|at| (at, Point::new("a", Some(9), keys(at)))));
        }
    }

    #[test]
    fn a_short_series_is_read_whole_and_a_long_one_in_samples() {
        assert_eq!(read(0, |_| Some(5)), [0; 0]);
        assert_eq!(read(MAX_READ, |_| Some(5)).len(), MAX_READ);
        assert_eq!(read(100, |_| Some(5)), [0, 1, 2, 3, 4, 8, 16, 32, 64, 99]);
    }

    #[test]
    fn the_last_backup_before_a_loss_is_found_however_old_it_is() {
        for last in [1, 5, 700, 5_000, 9_999] {
            let keys = |at: usize| (at != last + 1 && at != 6_144).then_some(if at < last { 1 } else { 50 });
            let read = read(10_000, keys);
            assert!(read.contains(&last) && read.len() <= MAX_READ, "{last}: {read:?}");
        }
    }
}
