//! Finds the bursts in which many keys got other values.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

/// A burst has at least so many keys, and ends after so many revisions without another one.
const LEAST: usize = 10;
const GAP: i64 = 30;
/// So many of the newest bursts are kept.
const KEPT: usize = 20;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overwrite {
    pub first: i64,
    pub last: i64,
    pub keys: usize,
    /// What all keys begin with.
    pub prefix: Vec<u8>,
}

#[derive(Default)]
struct Burst {
    event: Overwrite,
    hashes: HashSet<u64>,
}

impl Burst {
    /// Returns false if the burst has that key already.
    fn add(&mut self, revision: i64, key: &[u8], hash: u64) -> bool {
        if !self.hashes.insert(hash) {
            return false;
        }
        let event = &mut self.event;
        if event.keys == 0 {
            (event.first, event.prefix) = (revision, key.to_vec());
        }
        event.prefix.truncate(event.prefix.iter().zip(key).take_while(|(own, other)| own == other).count());
        (event.last, event.keys) = (revision, event.keys + 1);
        true
    }
}

#[derive(Default)]
pub(super) struct Overwrites {
    hasher: RandomState,
    /// For each first part of a key: the burst, and its keys that were written again since its last new one.
    open: BTreeMap<Vec<u8>, (Burst, Burst)>,
    ended: Vec<Overwrite>,
}

impl Overwrites {
    /// `created` is the revision at which the key was created. `scope` is what keys have in common that can belong together.
    pub fn put(&mut self, revision: i64, created: i64, key: &[u8], scope: &[u8]) {
        if created == revision {
            return;
        }
        // The moment before a burst has to have all its keys.
        let has_ended = |own: &Vec<u8>, (burst, again): &mut (Burst, Burst)| {
            revision - burst.event.last.max(again.event.last) > GAP || (own == scope && created >= burst.event.first)
        };
        self.ended.extend(self.open.extract_if(.., has_ended).map(|(_, (burst, _))| burst.event));
        let (hash, (burst, again)) = (self.hasher.hash_one(key), self.open.entry(scope.to_vec()).or_default());
        if burst.add(revision, key, hash) {
            *again = Burst::default();
        } else if again.add(revision, key, hash) && again.event.keys >= LEAST {
            self.ended.push(std::mem::replace(burst, std::mem::take(again)).event);
        }
        if self.ended.len() > 10 * KEPT {
            self.keep_newest();
        }
    }

    fn keep_newest(&mut self) {
        self.ended.retain(|event| event.keys >= LEAST);
        self.ended.sort_by_key(|event| std::cmp::Reverse(event.last));
        self.ended.truncate(KEPT);
    }

    /// The newest first.
    pub fn finish(mut self) -> Vec<Overwrite> {
        self.ended.extend(std::mem::take(&mut self.open).into_values().map(|(burst, _)| burst.event));
        self.keep_newest();
        self.ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bursts(keys: impl Iterator<Item = u8>) -> Vec<(i64, usize)> {
        let mut overwrites = Overwrites::default();
        (100..).zip(keys).for_each(|(revision, key)| overwrites.put(revision, 2, &[key], b""));
        overwrites.finish().into_iter().map(|event| (event.first, event.keys)).collect()
    }

    #[test]
    fn a_second_wave_is_a_burst_of_its_own_and_a_heartbeat_is_none() {
        assert_eq!(bursts((0..20).chain(0..20)), [(120, 20), (100, 20)]);
        assert_eq!(bursts((0..3).cycle().take(500)), []);
        assert_eq!(bursts((0..20).flat_map(|key| [key, 99])), [(100, 21)]);
    }
}
