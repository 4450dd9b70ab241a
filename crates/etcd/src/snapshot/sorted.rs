//! The keys of a snapshot in their own order. The file has them in the order of their revisions.
//!
//! Some keys at a time are sorted in memory, and only their locations are kept. These runs are merged while the keys are read
//! again, so the memory does not depend on the size of keys and values.

use super::contents::SnapshotError;
use super::keyspace::{KeyValue, Keyspace, Location};
use super::reader::Reader;
use std::collections::BTreeMap;
use std::vec;

/// The memory in bytes for the keys that are sorted at once.
const RUN: usize = 16 << 20;

/// Keys with their values and locations, sorted by key.
pub struct Sorted {
    file: Reader,
    /// The next key of each run, with the locations of the keys after it.
    heads: BTreeMap<Vec<u8>, (KeyValue, Location, vec::IntoIter<Location>)>,
}

impl Keyspace {
    /// The keys that `select` accepts.
    ///
    /// # Errors
    /// The database is damaged or cannot be read.
    pub fn sorted(&self, select: impl Fn(&[u8]) -> bool) -> Result<Sorted, SnapshotError> {
        self.sorted_in_runs(RUN, select)
    }

    fn sorted_in_runs(&self, limit: usize, select: impl Fn(&[u8]) -> bool) -> Result<Sorted, SnapshotError> {
        let (mut runs, mut run, mut size) = (Vec::new(), Vec::new(), 0);
        self.keys(|key, location| {
            if select(&key) {
                size += key.len() + size_of::<(Vec<u8>, Location)>();
                run.push((key, location));
            }
            if size >= limit {
                runs.push(in_order(&mut run));
                size = 0;
            }
        })?;
        runs.push(in_order(&mut run));
        let mut sorted = Sorted { file: self.file().clone(), heads: BTreeMap::new() };
        runs.into_iter().try_for_each(|run| sorted.advance(run.into_iter()))?;
        Ok(sorted)
    }
}

/// Empties a run, and returns its locations in the order of their keys.
fn in_order(run: &mut Vec<(Vec<u8>, Location)>) -> Vec<Location> {
    run.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    run.drain(..).map(|(_, location)| location).collect()
}

impl Sorted {
    /// Reads the next key of a run.
    fn advance(&mut self, mut run: vec::IntoIter<Location>) -> Result<(), SnapshotError> {
        if let Some(location) = run.next() {
            let head = location.read(&mut self.file)?;
            self.heads.insert(head.key.clone(), (head, location, run));
        }
        Ok(())
    }
}

impl Iterator for Sorted {
    type Item = Result<(KeyValue, Location), SnapshotError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (_, (head, location, run)) = self.heads.pop_first()?;
        Some(self.advance(run).map(|()| (head, location)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_any_size_give_the_current_values_in_the_order_of_their_keys() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/snapshot/etcd-3.5.16.db");
        let keyspace = Keyspace::open(file.as_ref()).unwrap();
        let mut want = Vec::new();
        let note = |one: KeyValue, _| {
            want.extend((one.key != b"key3").then_some((one.key, one.value)));
            Ok(())
        };
        keyspace.key_values(note).unwrap();
        assert!(want.len() == 4 && !want.is_sorted());
        want.sort();
        for limit in [1, 60, 100, RUN] {
            let sorted = keyspace.sorted_in_runs(limit, |key| key != b"key3").unwrap();
            let found: Vec<_> = sorted.map(|found| found.unwrap().0).map(|one| (one.key, one.value)).collect();
            assert_eq!(found, want, "{limit}");
        }
        assert_eq!(keyspace.sorted(|_| false).unwrap().count(), 0);
    }
}
