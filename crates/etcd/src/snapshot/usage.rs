//! What fills a database: live data, history and free pages.

use super::bolt::Extent;
use super::prefixes::{Amount, Prefix, largest};
use std::collections::BTreeMap;

/// The parts of a database in bytes. `live`, `history`, `free` and the [overhead](Self::overhead) add up to `size`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Usage {
    /// What counts against the quota. A member reports it as `dbSize`.
    pub size: u64,
    /// The number of keys that clients see.
    pub keys: u64,
    /// The newest version of each key that exists.
    pub live: u64,
    /// Older versions and deleted keys. A compaction turns them into free pages.
    pub history: u64,
    /// The pages that a defragmentation returns. A member reports the other pages as `dbSizeInUse`.
    pub free: u64,
    /// The largest first. No key is in two of them.
    pub prefixes: Vec<Prefix>,
}

impl Usage {
    /// The unused rest of pages, the pages of the index, and leases, users and members.
    #[must_use]
    pub fn overhead(&self) -> u64 {
        self.size.saturating_sub(self.live + self.history + self.free)
    }

    /// The keys that are in none of the prefixes.
    #[must_use]
    pub fn rest(&self) -> Amount {
        let listed: Amount = self.prefixes.iter().map(|prefix| prefix.amount).sum();
        Amount { keys: self.keys - listed.keys, live: self.live - listed.live, history: self.history - listed.history }
    }
}

/// Adds up the entries of each key. It keeps no values.
#[derive(Default)]
pub(super) struct Tally(BTreeMap<Vec<u8>, Amount>);

impl Tally {
    /// Counts a put or a deletion of `size` bytes. They must come in the order of their revisions.
    pub fn add(&mut self, key: Vec<u8>, size: u64, is_put: bool) {
        // The entry of a revision bump has no key.
        if !key.is_empty() {
            let amount = self.0.entry(key).or_default();
            let live = if is_put { size } else { 0 };
            *amount = Amount { keys: is_put.into(), live, history: amount.bytes() + size - live };
        }
    }

    pub fn by<G: Ord>(&self, group: impl Fn(&[u8]) -> Option<G>) -> BTreeMap<G, Amount> {
        let mut groups: BTreeMap<G, Amount> = BTreeMap::new();
        for (name, amount) in self.0.iter().filter_map(|(key, amount)| Some((group(key)?, amount))) {
            let sum = groups.entry(name).or_default();
            *sum = [*sum, *amount].into_iter().sum();
        }
        groups
    }

    pub fn finish(self, extent: Extent) -> Usage {
        let Amount { keys, live, history } = self.0.values().copied().sum();
        let prefixes = largest(&self.0.into_iter().collect::<Vec<_>>());
        Usage { size: extent.all, keys, live, history, free: extent.free, prefixes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::Keyspace;

    #[test]
    fn only_the_newest_version_of_an_existing_key_is_live() {
        let (put, delete) = (true, false);
        for (entries, want) in [
            (&[][..], (0, 0, 0)),
            (&[("a", 10, put), ("b", 20, put)], (2, 30, 0)),
            (&[("a", 10, put), ("a", 20, put), ("a", 40, put)], (1, 40, 30)),
            (&[("a", 10, put), ("a", 1, delete)], (0, 0, 11)),
            (&[("a", 10, put), ("a", 1, delete), ("a", 20, put)], (1, 20, 11)),
            (&[("a", 1, delete)], (0, 0, 1)),
            (&[("", 10, put)], (0, 0, 0)),
        ] {
            let mut tally = Tally::default();
            entries.iter().for_each(|(key, size, is_put)| tally.add(key.as_bytes().to_vec(), *size, *is_put));
            let usage = tally.finish(Extent { all: 1000, free: 100 });
            assert_eq!((usage.keys, usage.live, usage.history), want, "{entries:?}");
            assert_eq!((usage.overhead(), usage.rest()), (900 - want.1 - want.2, Amount::default()), "{entries:?}");
        }
    }

    #[test]
    fn a_real_snapshot() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/snapshot/etcd-3.5.16.db");
        let keyspace = Keyspace::open(file.as_ref()).unwrap();
        let (usage, _) = keyspace.usage_by(|_| None::<()>).unwrap();
        assert_eq!(usage.keys, keyspace.count());
        // Of its five pages, two are meta pages and one has all buckets. `key1` was changed, and `key6` deleted.
        let (put, change, deletion) = (54, 52, 40);
        let amount = Amount { keys: 5, live: 4 * put + change, history: 2 * put + deletion };
        assert_eq!((usage.size, usage.free), (5 * 4096, 2 * 4096));
        assert_eq!((usage.live, usage.history), (amount.live, amount.history));
        assert_eq!(usage.prefixes, [Prefix { name: b"key".to_vec(), amount, mostly: None }]);
    }
}
