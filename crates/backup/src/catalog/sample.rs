//! Finds the newest backups in a bucket without a request for each manifest.

use crate::catalog::store::Store;
use crate::catalog::{Listing, Stored, manifest_of, time_in_name};
use crate::manifest::{ENCRYPTED, manifest_name};
use crate::session::Backups;
use etcd::snapshot::history::{Break, Point};
use hosts::fleet::TaskError;
use model::inventory::Place;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Up to so many manifests are all read, and of more, this is the most that are.
const MAX_READ: usize = 32;
/// How many of the newest are always read.
const NEWEST: usize = 4;

/// The positions to read next in a series of `length` backups, the newest first.
///
/// After the newest ones, the distances double. A loss of data shows however long ago it was, unless the data existed only between two
/// samples. A bisection then finds the last backup before it.
fn to_read(length: usize, known: &BTreeMap<usize, Point>) -> BTreeSet<usize> {
    if known.is_empty() {
        let is_sample = |at: &usize| length <= MAX_READ || *at < NEWEST || at.is_power_of_two() || at + 1 == length;
        return (0..length).filter(is_sample).collect();
    }
    let comparable: Vec<(&usize, &Point)> = known.iter().filter(|(_, point)| point.is_known()).collect();
    let unread_between = |pair: &[(&usize, &Point)]| {
        let [(newer, now), (older, before)] = *pair else { return None };
        before.break_to(*now).filter(|kind| *kind != Break::Cluster)?;
        (*newer..*older).filter(|at| !known.contains_key(at)).min_by_key(|at| at.abs_diff(newer.midpoint(*older)))
    };
    comparable.windows(2).find_map(unread_between).filter(|_| known.len() < MAX_READ).into_iter().collect()
}

impl Backups<'_> {
    /// [`Backups::list`] with only those backups of a bucket that decide about the newest one.
    pub(crate) async fn sample(&self, places: &[Place]) -> Listing {
        self.gather(places, async |store| self.sample_in(store).await).await
    }

    pub(crate) async fn sample_in(&self, store: &Store<'_>) -> Result<Vec<Stored>, TaskError> {
        let (all, cluster) = (self.files_in(store).await?, &self.fleet.inventory.cluster);
        if !matches!(store.place, Place::S3(_)) {
            return self.backups_among(store, all).await;
        }
        // The files of each backup, by its time. All without a time in their names are read, since they may be the newest.
        let mut series = BTreeMap::<_, BTreeMap<String, u64>>::new();
        // People keep other files beside backups, such as checksums and compressed copies.
        let is_ours = |file: &str| file.ends_with(".json") || file.trim_end_matches(ENCRYPTED).ends_with(".db");
        for (file, size) in all.into_iter().filter(|(file, _)| is_ours(file)) {
            let manifest = manifest_of(&file);
            let name = format!("{}.db", manifest.trim_end_matches(".json"));
            let time = match time_in_name(&name) {
                Some((owner, time)) if owner == cluster => Some(Reverse(time)),
                Some(_) => continue,
                None => None,
            };
            series.entry((time, manifest)).or_default().insert(file, size);
        }
        let (undated, series): (Vec<_>, Vec<_>) = series.into_iter().partition(|((time, _), _)| time.is_none());
        let mut backups = self.backups_among(store, undated.into_iter().flat_map(|(_, files)| files).collect()).await?;
        let mut known = BTreeMap::new();
        loop {
            let positions = to_read(series.len(), &known);
            if positions.is_empty() {
                return Ok(backups);
            }
            let read =
                self.backups_among(store, positions.iter().flat_map(|at| series[*at].1.clone()).collect()).await?;
            for at in positions {
                let own = read.iter().find(|backup| manifest_name(&backup.file) == series[at].0.1);
                known.insert(at, own.map(|backup| backup.entry().point).unwrap_or_default());
            }
            backups.extend(read);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The positions that are read, if the backup at each has so many keys.
    fn read(length: usize, keys: impl Fn(usize) -> Option<u64>) -> Vec<usize> {
        let mut known = BTreeMap::new();
        loop {
            let next = to_read(length, &known);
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
