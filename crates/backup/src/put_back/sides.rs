//! The two sides that a plan compares. Each can have millions of keys, so no key has an allocation of its own.

use super::encryption;
use super::entries::{ByUid, Entries, Entry, EntryRef, ObjectRef};
use super::keys::Keys;
use model::kubernetes::{AUTOSCALERS, KEDA_AUTOSCALERS, Registry, Uid};
use std::sync::Arc;

/// The kinds whose live objects matter in every namespace.
pub(super) const REFERRED: [&str; 6] = ["namespaces", CLAIMS, "services/specs", SETS, AUTOSCALERS, KEDA_AUTOSCALERS];
pub(super) const SETS: &str = "statefulsets";
pub(super) const CLAIMS: &str = "persistentvolumeclaims";
/// Stands for the row of a key that the cluster lacks.
const ABSENT: u32 = u32::MAX;

/// The selected keys of the backup.
pub(super) struct Selected {
    pub keys: Arc<Keys>,
    entries: Entries,
    /// The length of the value in each row.
    sizes: Vec<u32>,
    places: ByUid,
    /// The sorted rows whose leases still live.
    pub attached: Vec<u32>,
    /// The sorted rows with the keys of locks and elections.
    pub locks: Vec<u32>,
}

impl Selected {
    /// `read` adds up to `capacity` keys, in any order. That order is the one of the rows.
    pub fn collect<E>(
        capacity: usize,
        read: impl FnOnce(&mut dyn FnMut(&[u8], Entry)) -> Result<(), E>,
    ) -> Result<Self, E> {
        let (mut keys, mut entries) = (Keys::with_capacity(capacity), Entries::with_capacity(capacity));
        let mut sizes = Vec::with_capacity(capacity);
        read(&mut |key, entry| {
            sizes.push(entry.size as u32);
            keys.push(key, entries.push(entry));
        })?;
        keys.sort();
        let places = ByUid::new(keys.count(), |place| entries.uid(keys.row(place)));
        Ok(Self { keys: Arc::new(keys), entries, sizes, places, attached: Vec::new(), locks: Vec::new() })
    }

    pub fn places(&self) -> std::ops::Range<usize> {
        0..self.keys.count()
    }

    pub fn at(&self, place: usize) -> EntryRef<'_> {
        self.entries.get(self.keys.row(place))
    }

    pub fn has_living_lease(&self, place: usize) -> bool {
        self.attached.binary_search(&(self.keys.row(place) as u32)).is_ok()
    }

    pub fn is_lock(&self, place: usize) -> bool {
        self.locks.binary_search(&(self.keys.row(place) as u32)).is_ok()
    }

    pub fn size(&self, place: usize) -> usize {
        self.sizes[self.keys.row(place)] as usize
    }

    pub fn place_of(&self, uid: Uid) -> Option<usize> {
        self.places.find(uid, |place| self.entries.uid(self.keys.row(place)))
    }

    /// The key of a volume's claim. A volume is written only if that has not changed since the plan.
    pub fn claim_key(&self, place: usize, registry: &Registry) -> Option<Vec<u8>> {
        let claim = self.at(place).object?.details.claim.as_ref()?;
        Some(registry.key_of(CLAIMS, &format!("{}/{}", claim.namespace, claim.name)))
    }
}

/// The same keys in the cluster, with the objects that they can refer to or own.
pub(super) struct Present {
    selected: Arc<Keys>,
    /// The row for each place in `selected`.
    rows: Vec<u32>,
    /// Whether the key at each place has the backup's value.
    is_same: Vec<bool>,
    /// The other keys to which an object can refer by name. The remaining objects are known only by their IDs.
    referred: Keys,
    entries: Entries,
    /// The revision of the last change in each row.
    revisions: Vec<i64>,
    by_uid: ByUid,
    pub encryption: encryption::Keys,
}

impl Present {
    /// `read` adds up to `capacity` keys, and says for each whether the backup has the same value.
    pub fn collect<E>(
        backup: &Selected,
        registry: &Registry,
        capacity: usize,
        read: impl FnOnce(&mut dyn FnMut(&[u8], Entry, bool)) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut now = Self {
            selected: Arc::clone(&backup.keys),
            rows: vec![ABSENT; backup.keys.count()],
            is_same: vec![false; backup.keys.count()],
            referred: Keys::default(),
            entries: Entries::with_capacity(capacity),
            revisions: Vec::with_capacity(capacity),
            by_uid: ByUid::default(),
            encryption: encryption::Keys::new(),
        };
        read(&mut |key, entry, is_same| {
            let parts = registry.read(key);
            now.encryption.extend(parts.map(|parts| (parts.kind.to_owned(), entry.encryption.clone())));
            now.revisions.push(entry.revision);
            let row = now.entries.push(entry);
            if let Some(place) = now.selected.place(key) {
                (now.rows[place], now.is_same[place]) = (row, is_same);
            } else if parts.is_some_and(|parts| parts.namespace.is_none() || REFERRED.contains(&parts.kind)) {
                now.referred.push(key, row);
            }
        })?;
        now.referred.sort();
        now.by_uid = ByUid::new(now.revisions.len(), |row| now.entries.uid(row));
        Ok(now)
    }

    fn row_at(&self, place: usize) -> Option<usize> {
        (self.rows[place] != ABSENT).then_some(self.rows[place] as usize)
    }

    fn row_of(&self, key: &[u8]) -> Option<usize> {
        let referred = self.referred.place(key).map(|place| self.referred.row(place));
        referred.or_else(|| self.row_at(self.selected.place(key)?))
    }

    /// The entry whose key has this place in the backup.
    pub fn at(&self, place: usize) -> Option<EntryRef<'_>> {
        Some(self.entries.get(self.row_at(place)?))
    }

    pub fn is_same(&self, place: usize) -> bool {
        self.is_same[place]
    }

    /// Finds the selected keys, the objects of the whole cluster, and the kinds in [`REFERRED`].
    pub fn get(&self, key: &[u8]) -> Option<EntryRef<'_>> {
        Some(self.entries.get(self.row_of(key)?))
    }

    /// The revision of the last change of such a key, or 0 if the key is absent.
    pub fn revision(&self, key: &[u8]) -> i64 {
        self.row_of(key).map_or(0, |row| self.revisions[row])
    }

    /// All that [`Present::get`] finds.
    pub fn named(&self) -> impl Iterator<Item = (&[u8], EntryRef<'_>)> {
        let selected = (0..self.rows.len()).filter_map(|place| Some((&self.selected[place], self.at(place)?)));
        let referred = |place: usize| (&self.referred[place], self.entries.get(self.referred.row(place)));
        selected.chain((0..self.referred.count()).map(referred))
    }

    pub fn object(&self, uid: Uid) -> Option<ObjectRef<'_>> {
        self.entries.get(self.by_uid.find(uid, |row| self.entries.uid(row))?).object
    }
}
