//! Reads keys out of snapshots.

use crate::snapshot::{Opened, unreadable};
use crate::workspace::Notifier;
use common::boxed;
use etcd::snapshot::{Amount, KeyValue, Location, SnapshotError, Sorted, Usage};
use hosts::fleet::{TaskError, blocking};
use model::kubernetes::{Group, Registry};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// What controllers make again by themselves.
pub(crate) const MADE: [&str; 3] = ["pods", "replicasets", "endpointslices"];
/// About so many bytes of keys and values are read at once.
const BATCH: usize = 1 << 20;

/// What happened to a key between two snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Difference {
    Deleted,
    Changed,
    Added,
}

/// The keys that a command is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub prefix: Vec<u8>,
    /// Only the objects of Kubernetes in this namespace.
    pub namespace: Option<String>,
    pub registry: Registry,
}

impl Selection {
    #[must_use]
    pub fn has(&self, key: &[u8]) -> bool {
        let is_in = |namespace: &String| self.registry.read(key).is_some_and(|key| key.namespace == Some(namespace));
        key.starts_with(&self.prefix) && self.namespace.as_ref().is_none_or(is_in)
    }

    /// Whether the key is one of etcd's locks or elections, and the user has not asked for exactly that key. Such a key ends in the ID
    /// of its lease. Its owner would not know that it holds the lock again, and so would never release it.
    pub(crate) fn is_unwanted_lock(&self, one: &KeyValue) -> bool {
        one.lease != 0 && one.key != self.prefix && one.key.ends_with(format!("/{:x}", one.lease).as_bytes())
    }

    /// Whether a request in the log may delete a selected key.
    pub(crate) fn may_lose_to(&self, request: &etcd::wal::Request) -> bool {
        request.deletes.iter().any(|range| {
            if range.end.is_empty() {
                self.has(&range.start)
            } else {
                range.start.starts_with(&self.prefix) || range.has(&self.prefix)
            }
        })
    }
}

/// Keys of a snapshot with their values, which are read as they are needed.
pub struct KeyStream {
    /// The name of the snapshot.
    name: String,
    rest: Box<dyn Iterator<Item = Result<KeyValue, SnapshotError>> + Send>,
}

impl KeyStream {
    /// The next few keys. Empty at the end.
    ///
    /// # Errors
    /// The file cannot be read any more.
    #[boxed(?Send)]
    pub async fn next_batch(&mut self) -> Result<Vec<KeyValue>, TaskError> {
        let mut rest = std::mem::replace(&mut self.rest, Box::new(std::iter::empty()));
        let read = move || {
            let (mut batch, mut size) = (Vec::new(), 0);
            while size < BATCH
                && let Some(one) = rest.next().transpose()?
            {
                size += size_of::<KeyValue>() + one.key.len() + one.value.len();
                batch.push(one);
            }
            Ok((batch, rest))
        };
        let (batch, rest) = blocking(read).await?.map_err(|error| unreadable(&self.name, &error))?;
        self.rest = rest;
        Ok(batch)
    }
}

/// The keys that differ between two snapshots, by namespace and kind, and then sorted.
pub struct Differences<L = Location> {
    /// The location of an added key is in the later snapshot, and that of any other in the earlier one.
    keys: BTreeMap<(Difference, Option<Group>), Vec<L>>,
    /// Whether either snapshot has a selected key.
    pub has_selected: bool,
}

impl Differences {
    /// The number of keys with each difference in each group. Keys that are not Kubernetes' have no group.
    pub fn counts(&self) -> impl Iterator<Item = (Difference, Option<&Group>, usize)> {
        self.keys.iter().map(|((difference, group), keys)| (*difference, group.as_ref(), keys.len()))
    }

    /// The keys with one difference. `old` and `new` are the snapshots that were compared.
    #[must_use]
    pub fn keys(&self, difference: Difference, old: &Opened, new: &Opened) -> KeyStream {
        let opened = if difference == Difference::Added { new } else { old };
        let groups = self.keys.iter().filter(|((other, _), _)| *other == difference);
        let locations: Vec<Location> = groups.flat_map(|(_, keys)| keys.iter().copied()).collect();
        let mut file = opened.keys.file().clone();
        let rest = locations.into_iter().map(move |location| location.read(&mut file));
        KeyStream { name: opened.name.clone(), rest: Box::new(rest) }
    }
}

/// Compares two series of sorted keys. Each function returns the next key of its series.
fn compare<L: Copy, E>(
    mut next_old: impl FnMut() -> Result<Option<(KeyValue, L)>, E>,
    mut next_new: impl FnMut() -> Result<Option<(KeyValue, L)>, E>,
    registry: &Registry,
) -> Result<Differences<L>, E> {
    let (mut old, mut new) = (next_old()?, next_new()?);
    let mut differences = Differences { has_selected: old.is_some() || new.is_some(), keys: BTreeMap::new() };
    let mut note = |difference: Difference, (one, location): &(KeyValue, L)| {
        differences.keys.entry((difference, registry.group(&one.key))).or_default().push(*location);
    };
    loop {
        let order = old.as_ref().zip(new.as_ref()).map(|((old, _), (new, _))| old.key.cmp(&new.key));
        match (&old, &new, order) {
            (Some(before), Some((now, _)), Some(Ordering::Equal)) => {
                if before.0.value != now.value {
                    note(Difference::Changed, before);
                }
                (old, new) = (next_old()?, next_new()?);
            }
            (Some(before), _, None | Some(Ordering::Less)) => {
                note(Difference::Deleted, before);
                old = next_old()?;
            }
            (_, Some(now), _) => {
                note(Difference::Added, now);
                new = next_new()?;
            }
            _ => return Ok(differences),
        }
    }
}

/// Adds up the space that a snapshot's keys take: by prefix, and by Kubernetes' namespace and kind.
///
/// # Errors
/// The file cannot be read any more.
#[boxed(?Send)]
pub async fn measure_usage<'a>(
    notifier: Notifier<'a>,
    snapshot: &'a Opened,
) -> Result<(Usage, BTreeMap<Group, Amount>), TaskError> {
    let registry = Registry::default();
    snapshot.read_keys(notifier, "adding up the keys", move |keys| keys.usage_by(|key| registry.group(key))).await
}

/// Says whether a key is selected.
pub type KeyFilter = Box<dyn Fn(&[u8]) -> bool + Send>;

/// Returns the keys of a snapshot that `is_selected` accepts, sorted, with their values.
///
/// # Errors
/// The file cannot be read any more.
#[boxed(?Send)]
pub async fn select_keys<'a>(
    notifier: Notifier<'a>,
    snapshot: &'a Opened,
    is_selected: KeyFilter,
) -> Result<KeyStream, TaskError> {
    let sorted = snapshot.read_keys(notifier, "sorting the keys", move |keys| keys.sorted(is_selected)).await?;
    let key_values = sorted.map(|entry| entry.map(|(key_value, _location)| key_value));
    Ok(KeyStream { name: snapshot.name.clone(), rest: Box::new(key_values) })
}

/// Finds the selected keys that were deleted, changed or added between two snapshots.
///
/// # Errors
/// A file cannot be read any more.
#[boxed(?Send)]
pub async fn find_differences<'a>(
    notifier: Notifier<'a>,
    old: &'a Opened,
    new: &'a Opened,
    selection: &Selection,
) -> Result<Differences, TaskError> {
    let mut old_keys = SortedKeys::select(notifier, old, selection.clone()).await?;
    let mut new_keys = SortedKeys::select(notifier, new, selection.clone()).await?;
    let registry = selection.registry.clone();
    let comparing = blocking(move || compare(|| old_keys.read_next(), || new_keys.read_next(), &registry));
    notifier.show_reading("comparing the keys", &[old.keys.file(), new.keys.file()], comparing).await?
}

/// One side of a comparison.
struct SortedKeys {
    snapshot_name: String,
    keys: Sorted,
}

impl SortedKeys {
    async fn select(notifier: Notifier<'_>, snapshot: &Opened, selection: Selection) -> Result<Self, TaskError> {
        let sorting =
            snapshot.read_keys(notifier, "sorting the keys", move |keys| keys.sorted(move |key| selection.has(key)));
        Ok(Self { snapshot_name: snapshot.name.clone(), keys: sorting.await? })
    }

    fn read_next(&mut self) -> Result<Option<(KeyValue, Location)>, TaskError> {
        self.keys.next().transpose().map_err(|error| unreadable(&self.snapshot_name, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn series(keys: &BTreeMap<u8, u8>) -> impl FnMut() -> Result<Option<(KeyValue, u8)>, ()> {
        let mut keys = keys.iter();
        let pair =
            |(key, value): (&u8, &u8)| (KeyValue { key: vec![*key], value: vec![*value], ..KeyValue::default() }, *key);
        move || Ok(keys.next().map(pair))
    }

    proptest! {
        #[test]
        fn a_comparison_finds_each_difference_once(
            old in prop::collection::btree_map(0..12u8, 0..2u8, 0..8),
            new in prop::collection::btree_map(0..12u8, 0..2u8, 0..8),
        ) {
            let mut want = BTreeMap::<_, Vec<u8>>::new();
            for key in 0..12 {
                let difference = match (old.get(&key), new.get(&key)) {
                    (before, now) if before == now => continue,
                    (None, _) => Difference::Added,
                    (_, None) => Difference::Deleted,
                    _ => Difference::Changed,
                };
                want.entry((difference, None)).or_default().push(key);
            }
            let found = compare(series(&old), series(&new), &Registry::default()).unwrap();
            prop_assert_eq!(found.keys, want);
            prop_assert_eq!(found.has_selected, !old.is_empty() || !new.is_empty());
        }
    }
}
