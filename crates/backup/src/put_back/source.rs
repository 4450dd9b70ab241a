//! The keys that are to come back, whose values stay in their file.

use super::entries::Entry;
use super::sides::{Present, Selected};
use crate::keys::Selection;
use etcd::snapshot::{KeyValue, Location, Reader, SnapshotError};
use model::kubernetes::Registry;
use rpc::GuardedPut;
use std::io;

pub(super) struct Source {
    /// Where the keys come from, for messages.
    pub name: String,
    pub selected: Selected,
    pub file: Reader,
    /// The location of each row.
    locations: Vec<Location>,
    /// The rows with a lease, each with its ID.
    pub leases: Vec<(u32, i64)>,
}

impl Source {
    /// `read` visits up to `capacity` keys of `file`.
    pub fn read(
        name: String,
        file: &Reader,
        capacity: usize,
        selection: &Selection,
        read: impl FnOnce(&mut dyn FnMut(KeyValue, Location) -> io::Result<()>) -> Result<(), SnapshotError>,
    ) -> Result<Self, SnapshotError> {
        let (mut locations, mut leases) = (Vec::with_capacity(capacity), Vec::new());
        let mut locks = Vec::new();
        let mut selected = Selected::collect(capacity, |add| {
            read(&mut |one, location| {
                if selection.has(&one.key) {
                    add(&one.key, Entry::of(&one, &selection.registry));
                    if selection.is_unwanted_lock(&one) {
                        locks.push(locations.len() as u32);
                    } else if one.lease != 0 {
                        leases.push((locations.len() as u32, one.lease));
                    }
                    locations.push(location);
                }
                Ok(())
            })
        })?;
        selected.locks = locks;
        Ok(Self { name, selected, file: file.clone(), locations, leases })
    }

    fn at(&self, place: usize) -> Result<KeyValue, SnapshotError> {
        self.locations[self.selected.keys.row(place)].read(&mut self.file.clone())
    }

    /// Whether it has this key with this value.
    pub fn has(&self, one: &KeyValue) -> Result<bool, SnapshotError> {
        let place = self.selected.keys.place(&one.key).filter(|place| self.selected.size(*place) == one.value.len());
        place.map_or(Ok(false), |place| Ok(self.at(place)?.value == one.value))
    }

    pub fn put(&self, place: usize, now: &Present, registry: &Registry) -> Result<GuardedPut, SnapshotError> {
        let KeyValue { key, value, lease, .. } = self.at(place)?;
        let other = self.selected.claim_key(place, registry).map(|claim| (claim.clone(), now.revision(&claim)));
        Ok(GuardedPut { expected: now.revision(&key), key, value, lease, other })
    }
}
