//! Sorts backups by age. Their dates decide, except where those cannot be trusted; then their revisions do.

use super::Catalog;
use super::stored::Stored;
use crate::live::clock::HostsClock;
use futures::future::join_all;
use std::cmp::Reverse;
use time::{Duration, OffsetDateTime};

/// Members record whole seconds, and their clocks differ a little.
const PRECISION: Duration = Duration::seconds(2);
/// A date that is further ahead than this comes from a wrong clock.
const LEAST_FUTURE: Duration = Duration::seconds(10);

impl Catalog<'_> {
    /// Notes in memory which backups are dated in the future. The hosts are observed only if there seem to be any.
    pub(super) async fn note_dates_in_future(&self, backups: &mut [Stored]) {
        if !backups.iter().any(|backup| backup.is_dated_after(OffsetDateTime::now_utc())) {
            return;
        }
        // A host that does not answer has no vote on the time.
        join_all(self.inventory.hosts.iter().map(|host| self.facts_cache.get_or_observe(host))).await;
        let now = HostsClock::of(self.facts_cache).now();
        for backup in backups.iter_mut().filter(|backup| backup.is_dated_after(now)) {
            if let Some(manifest) = &mut backup.manifest {
                manifest.is_misdated = true;
            }
        }
    }
}

impl Stored {
    pub(crate) fn is_dated_after(&self, now: OffsetDateTime) -> bool {
        self.taken().is_some_and(|taken| taken > now + LEAST_FUTURE)
    }

    #[must_use]
    pub fn is_misdated(&self) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.is_misdated)
    }

    fn revision(&self) -> Option<i64> {
        self.entry().point.revision
    }

    /// Whether this backup has later data of the same cluster than one that began after it, but before it was finished.
    fn overtakes(&self, later_by_date: &Self) -> bool {
        let (Some(own), Some(other)) = (&self.manifest, &later_by_date.manifest) else { return false };
        let has_overlapped = other.taken <= own.finished.unwrap_or(own.taken) + PRECISION;
        let has_later_data = self.revision().zip(later_by_date.revision()).is_some_and(|(own, other)| own > other);
        own.cluster_id == other.cluster_id && has_overlapped && has_later_data
    }
}

/// Returns the positions of the backups, the newest first. A verification can change the result, since it finds the exact revision.
pub(crate) fn list_positions_newest_first(backups: &[Stored]) -> Vec<usize> {
    let mut by_date: Vec<usize> = (0..backups.len()).collect();
    by_date.sort_by_key(|position| {
        let backup = &backups[*position];
        let second = backup.taken().map(OffsetDateTime::unix_timestamp);
        // Without a manifest, a backup may be the last of its second.
        Reverse((second, backup.manifest.is_none(), backup.revision(), backup.taken()))
    });
    let (misdated, well_dated): (Vec<usize>, Vec<usize>) =
        by_date.iter().partition(|position| backups[**position].is_misdated());

    let mut sorted: Vec<usize> = Vec::with_capacity(backups.len());
    for position in well_dated {
        let overtaken = sorted.iter().rev().take_while(|other| backups[position].overtakes(&backups[**other])).count();
        sorted.insert(sorted.len() - overtaken, position);
    }
    for position in misdated {
        let place = find_place_by_revision(&backups[position], sorted.iter().map(|other| &backups[*other]));
        sorted.insert(place.unwrap_or(sorted.len()), position);
    }
    sorted
}

/// Places a backup among the `sorted` ones of its cluster ID: behind all that have its data, or else before the one that has most of
/// it. `None` if no other backup has that ID.
fn find_place_by_revision<'a>(backup: &Stored, sorted: impl Iterator<Item = &'a Stored>) -> Option<usize> {
    let cluster = backup.entry().point.cluster;
    let relatives: Vec<(usize, &Stored)> =
        sorted.enumerate().filter(|(_, other)| other.entry().point.cluster == cluster).collect();
    if let Some((place, _)) = relatives.iter().rfind(|(_, other)| other.revision() >= backup.revision()) {
        return Some(place + 1);
    }
    let (place, _) = relatives.iter().min_by_key(|(_, other)| Reverse(other.revision()))?;
    Some(*place)
}

/// Returns the `items` in the order of their `positions`.
pub(crate) fn reorder<T>(items: Vec<T>, positions: &[usize]) -> Vec<T> {
    let mut items: Vec<Option<T>> = items.into_iter().map(Some).collect();
    positions.iter().filter_map(|position| items[*position].take()).collect()
}

pub(crate) fn sort_newest_first(backups: &mut Vec<Stored>) {
    let positions = list_positions_newest_first(backups);
    *backups = reorder(std::mem::take(backups), &positions);
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::snapshot::history::breaks;
    use model::inventory::Place;

    /// A backup that took from `start` to `end`, in seconds. With a negative `end`, its date is wrong.
    fn backup(name: &str, start: i64, end: i64, revision: i64) -> Stored {
        let text = r#"{"file":"","cluster":"","cluster_id":"a","member":"","taken":"2026-01-01T00:00:00Z","size":0,"sha256":"","keys":1}"#;
        let mut manifest: etcd::snapshot::Manifest = serde_json::from_str(text).unwrap();
        manifest.finished = Some(manifest.taken + Duration::seconds(end.abs()));
        manifest.taken += Duration::seconds(start);
        (manifest.revision, manifest.is_misdated) = (Some(revision), end < 0);
        Stored {
            place: Place::Folder(".".into()),
            file: name.to_owned(),
            size: 0,
            manifest: Some(manifest),
            newer: None,
        }
    }

    #[test]
    fn only_a_real_step_back_is_a_break() {
        for (what, series, expected_order, has_break) in [
            ("in turn", vec![("a", 0, 1, 5), ("b", 60, 61, 9)], "ba", false),
            ("the same second", vec![("a", 0, 0, 6), ("b", 0, 0, 5)], "ab", false),
            ("the next second", vec![("a", 0, 0, 6), ("b", 1, 1, 5)], "ab", false),
            (
                "a slow backup",
                vec![("a", 0, 90, 9), ("b", 30, 31, 5), ("c", 60, 61, 7), ("d", 99, 99, 9)],
                "dacb",
                false,
            ),
            ("a step back", vec![("a", 0, 1, 9), ("b", 60, 61, 5)], "ba", true),
            ("a future date", vec![("a", 0, 1, 5), ("f", 9000, -9000, 6), ("b", 60, 61, 7)], "bfa", false),
            ("no write since it", vec![("f", 9000, -9000, 6), ("b", 60, 61, 6)], "bf", false),
            ("the newest is misdated", vec![("a", 0, 1, 5), ("f", 9000, -9000, 6)], "fa", false),
            ("a step back right after it", vec![("a", 0, 1, 5), ("f", 9000, -9000, 6), ("b", 60, 61, 2)], "bfa", true),
            ("a step back after it", vec![("f", 9000, -9000, 6), ("a", 0, 1, 9), ("b", 60, 61, 2)], "baf", true),
        ] {
            let mut backups = Vec::from_iter(
                series.into_iter().map(|(name, start, end, revision)| backup(name, start, end, revision)),
            );
            sort_newest_first(&mut backups);
            assert_eq!(String::from_iter(backups.iter().map(|backup| backup.file.as_str())), expected_order, "{what}");
            let found = breaks(&Vec::from_iter(backups.iter().map(Stored::entry)));
            assert_eq!(found.iter().any(Option::is_some), has_break, "{what}");
        }
    }
}
