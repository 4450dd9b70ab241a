//! Finds the newest entry of each key that exists.

use sha2::{Digest as _, Sha256};
use std::num::NonZeroU64;

/// The number of changes that are collected before any are dropped.
const BATCH: usize = 1 << 16;

/// A list of changes, from which the outdated ones are dropped now and then. A hash map needs up to three times the memory.
#[derive(Default)]
pub(super) struct Newest {
    /// A digest stands for the key, which may be long. A deletion has no offset.
    changes: Vec<([u8; 16], Option<NonZeroU64>)>,
    /// The number of changes that the last pruning has left.
    kept: usize,
}

impl Newest {
    /// Applies a put at an offset in the file, which is never 0, or a deletion.
    pub fn apply(&mut self, key: &[u8], offset: Option<u64>) {
        let digest = Sha256::digest(key).first_chunk().copied().unwrap_or_default();
        self.changes.push((digest, offset.and_then(NonZeroU64::new)));
        if self.changes.len() >= self.kept + self.kept / 4 + BATCH {
            self.prune();
        }
    }

    fn prune(&mut self) {
        // The sort is stable, so the last change of a key is its newest.
        self.changes.sort_by_key(|(digest, _)| u128::from_ne_bytes(*digest));
        self.changes.dedup_by(|later, kept| {
            if later.0 == kept.0 {
                kept.1 = later.1;
            }
            later.0 == kept.0
        });
        self.changes.retain(|(_, offset)| offset.is_some());
        self.kept = self.changes.len();
    }

    /// The offsets of the newest entries.
    pub fn into_sorted(mut self) -> Vec<u64> {
        self.prune();
        let mut offsets: Vec<u64> = self.changes.into_iter().filter_map(|(_, offset)| Some(offset?.get())).collect();
        offsets.shrink_to_fit();
        offsets.sort_unstable();
        offsets
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn the_last_change_of_a_key_counts_and_history_takes_no_memory() {
        let (mut newest, mut model) = (Newest::default(), BTreeMap::new());
        for number in 0..2 * BATCH as u64 + 300 {
            // Later entries can be anywhere in the file.
            let (key, offset) = (number % 1000, (number % 7 > 1).then_some(1 + number * 7919 % 1_000_003));
            newest.apply(&key.to_be_bytes(), offset);
            model.insert(key, offset);
            assert!(newest.changes.len() < BATCH + 1250);
        }
        let mut want: Vec<u64> = model.into_values().flatten().collect();
        want.sort_unstable();
        assert_eq!(newest.into_sorted(), want);
    }
}
