//! What a plan knows of each value, in 20 bytes and 12 more for each owner.

use etcd::snapshot::KeyValue;
use model::kubernetes;
use model::kubernetes::{Details, Object, Registry, Uid};
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::Arc;

/// A value in a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// The length of the value.
    pub size: usize,
    pub has_lease: bool,
    /// The revision of its last change.
    pub revision: i64,
    pub object: Option<Object>,
    /// The provider and the key with which Kubernetes has encrypted it.
    pub encryption: Option<String>,
}

impl Entry {
    pub fn of(one: &KeyValue, registry: &Registry) -> Self {
        Self {
            size: one.value.len(),
            has_lease: one.lease != 0,
            revision: one.mod_revision,
            object: registry.read(&one.key).and_then(|key| Object::read(key.kind, &one.value)),
            encryption: kubernetes::encryption(&one.value),
        }
    }
}

/// An [`Entry`] that is borrowed from [`Entries`].
#[derive(Clone, Copy)]
pub(super) struct EntryRef<'a> {
    pub has_lease: bool,
    pub object: Option<ObjectRef<'a>>,
    pub encryption: Option<&'a str>,
}

/// The same for an [`Object`].
#[derive(Clone, Copy)]
pub(super) struct ObjectRef<'a> {
    pub uid: Uid,
    pub owners: &'a [Uid],
    pub controller: Option<Uid>,
    pub details: &'a Details,
}

impl Deref for ObjectRef<'_> {
    type Target = Details;

    fn deref(&self) -> &Details {
        self.details
    }
}

/// An entry without its IDs. Most entries have one of a few shapes, so each shape is stored once.
#[derive(Default, PartialEq, Eq, Hash)]
struct Shape {
    has_lease: bool,
    encryption: Option<String>,
    details: Option<Details>,
    owners: usize,
    /// The position of the controller among the owners.
    controller: Option<usize>,
}

struct Row {
    uid: Uid,
    first_owner: u32,
    shape: u32,
}

#[derive(Default)]
pub(super) struct Entries {
    rows: Vec<Row>,
    owners: Vec<Uid>,
    shapes: Vec<Arc<Shape>>,
    /// The position of each shape in `shapes`.
    known: HashMap<Arc<Shape>, u32>,
}

impl Entries {
    pub fn with_capacity(entries: usize) -> Self {
        Self { rows: Vec::with_capacity(entries), owners: Vec::with_capacity(entries), ..Self::default() }
    }

    /// Returns the number of the new row. It keeps neither the size nor the revision.
    pub fn push(&mut self, Entry { has_lease, object, encryption, .. }: Entry) -> u32 {
        let mut shape = Shape { has_lease, encryption, ..Shape::default() };
        let (mut uid, first_owner) = (Uid::default(), self.owners.len() as u32);
        if let Some(object) = object {
            shape.controller = object.owners.iter().position(|owner| Some(*owner) == object.controller);
            (uid, shape.owners, shape.details) = (object.uid, object.owners.len(), Some(object.details));
            self.owners.extend(object.owners);
        }
        let shape = *self.known.entry(Arc::new(shape)).or_insert_with_key(|shape| {
            self.shapes.push(Arc::clone(shape));
            self.shapes.len() as u32 - 1
        });
        self.rows.push(Row { uid, first_owner, shape });
        self.rows.len() as u32 - 1
    }

    pub fn get(&self, row: usize) -> EntryRef<'_> {
        let Row { uid, first_owner, shape } = self.rows[row];
        let shape = &self.shapes[shape as usize];
        let owners = &self.owners[first_owner as usize..][..shape.owners];
        let controller = shape.controller.map(|position| owners[position]);
        let object = shape.details.as_ref().map(|details| ObjectRef { uid, owners, controller, details });
        EntryRef { has_lease: shape.has_lease, object, encryption: shape.encryption.as_deref() }
    }

    /// The ID in a row, if the row has an object.
    pub fn uid(&self, row: usize) -> Option<Uid> {
        let Row { uid, shape, .. } = self.rows[row];
        self.shapes[shape as usize].details.is_some().then_some(uid)
    }
}

/// The numbers of objects, sorted by their IDs. Both methods need the same function from a number to its ID.
#[derive(Default)]
pub(super) struct ByUid(Vec<u32>);

impl ByUid {
    pub fn new(count: usize, uid: impl Fn(usize) -> Option<Uid>) -> Self {
        let mut numbers: Vec<u32> = (0..count as u32).collect();
        numbers.sort_unstable_by_key(|number| (uid(*number as usize), *number));
        Self(numbers)
    }

    /// The highest number with this ID.
    pub fn find(&self, wanted: Uid, uid: impl Fn(usize) -> Option<Uid>) -> Option<usize> {
        let end = self.0.partition_point(|number| uid(*number as usize) <= Some(wanted));
        Some(*self.0[..end].last()? as usize).filter(|number| uid(*number) == Some(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(number: usize) -> Entry {
        let owners: Vec<Uid> = (0..number % 3).map(|owner| Uid::of(&format!("{number}/{owner}"))).collect();
        let details = Details { is_deleted: number % 2 == 1, ..Details::default() };
        let object = Object { uid: Uid::of(&number.to_string()), controller: owners.last().copied(), owners, details };
        match number % 5 {
            0 => Entry { encryption: Some("aesgcm:v1:a".to_owned()), has_lease: true, ..Entry::default() },
            _ => Entry { object: Some(object), size: number, ..Entry::default() },
        }
    }

    #[test]
    fn entries_share_all_but_their_ids_and_lose_nothing() {
        let mut entries = Entries::default();
        (0..1000).for_each(|number| assert_eq!(entries.push(entry(number)) as usize, number));
        assert_eq!((entries.shapes.len(), size_of::<Row>()), (7, 20));
        let by_uid = ByUid::new(1000, |row| entries.uid(row));
        for number in 0..1000 {
            let (found, want) = (entries.get(number), entry(number));
            let object = found.object.map(|ObjectRef { uid, owners, controller, details }| Object {
                uid,
                owners: owners.to_vec(),
                controller,
                details: details.clone(),
            });
            assert_eq!((found.has_lease, found.encryption), (want.has_lease, want.encryption.as_deref()));
            assert_eq!(object, want.object);
            assert_eq!(by_uid.find(Uid::of(&number.to_string()), |row| entries.uid(row)), object.map(|_| number));
        }
    }
}
