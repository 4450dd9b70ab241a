//! Recognizes the folders in which clients create and delete keys in turn, as with jobs or locks. An accident deletes keys that were
//! there before it began.

use super::cuts::folder;
use std::collections::{BTreeMap, BTreeSet};

/// A queue has changed from creating to deleting at least so many times, and before at least this share of its deletions.
const MIN_TURNS: usize = 10;
const MIN_PERCENT: usize = 60;

/// A key that a request of its own has deleted.
pub(super) struct Lifetime<'a> {
    pub key: &'a [u8],
    /// The revision of its creation, if that is known.
    pub created: Option<i64>,
    pub deleted: i64,
}

fn is_queue(keys: &[Lifetime<'_>]) -> bool {
    let creations: BTreeSet<i64> = keys.iter().filter_map(|key| key.created).collect();
    let turns =
        keys.windows(2).filter(|pair| creations.range(pair[0].deleted..pair[1].deleted).next().is_some()).count();
    turns >= MIN_TURNS && 100 * turns >= MIN_PERCENT * keys.len()
}

/// `keys` has to be in the order of the deletions.
pub(super) fn find_queue_folders<'a>(keys: impl Iterator<Item = Lifetime<'a>>) -> BTreeSet<Vec<u8>> {
    let mut by_folder: BTreeMap<&[u8], Vec<Lifetime<'_>>> = BTreeMap::new();
    for lifetime in keys {
        by_folder.entry(folder(lifetime.key)).or_default().push(lifetime);
    }
    by_folder.retain(|_, keys| is_queue(keys));
    by_folder.into_keys().map(<[u8]>::to_vec).collect()
}
