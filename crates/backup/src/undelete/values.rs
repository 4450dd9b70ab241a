//! The value that each key had just before its own deletion or, in Kubernetes, before its deletion mark.

use super::pick::Pick;
use super::recent::{Change, Kind};
use crate::keys::Selection;
use crate::live::keys::LiveKeys;
use crate::rewind::{Deletion, is_mark};
use etcd::snapshot::{KeyFile, KeyValue, Keyspace, Location, SnapshotError};
use hosts::fleet::TaskError;
use model::kubernetes::encryption;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

pub(super) struct Values {
    pub file: KeyFile,
    /// Whether a deletion mark is older than the history.
    pub has_mark: bool,
}

/// The selected keys that were deleted at some revisions.
pub(super) struct Deleted {
    selection: Selection,
    revisions: BTreeSet<i64>,
    /// The revisions during which their namespace or definition was being deleted.
    cascades: Vec<Range<i64>>,
    /// Whether a key is left out if it was written after its deletion.
    only_absent: bool,
}

impl Deleted {
    pub fn of(deletions: &[Deletion], selection: &Selection, pick: Pick) -> Self {
        let is_meant = |(revision, before): &&(i64, Option<i64>)| match pick {
            Pick::From(first) | Pick::AbsentFrom(first, _) => *revision >= first,
            Pick::Since(time) => before.is_none_or(|before| before > time),
            Pick::List | Pick::Newest | Pick::At(_) => true,
        };
        let revisions =
            deletions.iter().flat_map(|one| &one.revisions).filter(is_meant).map(|(revision, _)| *revision).collect();
        let cascades = deletions.iter().filter(|one| one.is_cascade).map(|one| one.first..one.last).collect();
        Self { selection: selection.clone(), revisions, cascades, only_absent: matches!(pick, Pick::AbsentFrom(..)) }
    }

    fn is_in_cascade(&self, revision: i64) -> bool {
        self.cascades.iter().any(|cascade| cascade.contains(&revision))
    }

    fn has(&self, revision: i64, key: &[u8]) -> bool {
        self.revisions.contains(&revision) && self.selection.has(key)
    }

    fn is_mark(&self, one: &KeyValue) -> bool {
        is_mark(&self.selection.registry, &one.key, &one.value)
            || (may_hide_mark(one) && self.is_in_cascade(one.mod_revision))
    }

    pub async fn in_cluster(
        &self,
        changes: &[Change],
        live: &LiveKeys<'_>,
        mut file: KeyFile,
    ) -> Result<Values, TaskError> {
        let (mut marked, mut wanted) = (HashMap::new(), BTreeMap::new());
        for Change { revision, key, kind, .. } in changes {
            if self.only_absent {
                wanted.remove(&key);
            }
            match kind {
                Kind::Mark => _ = marked.entry(key).or_insert(*revision),
                Kind::Encrypted if self.is_in_cascade(*revision) => _ = marked.entry(key).or_insert(*revision),
                Kind::Put | Kind::Encrypted => _ = marked.remove(key),
                Kind::Delete => {
                    let end = marked.remove(key).unwrap_or(*revision);
                    if self.has(*revision, key) {
                        wanted.insert(key, end - 1);
                    }
                }
            }
        }
        let mut has_mark = false;
        live.each_at(wanted.into_iter().map(|(key, revision)| (key.clone(), revision)), |one, _| {
            has_mark |= self.is_mark(one);
            file.push(one)
        })
        .await?;
        Ok(Values { file, has_mark })
    }

    pub fn in_database(&self, keys: &Keyspace, mut file: KeyFile) -> Result<Values, SnapshotError> {
        // The revision of each key's last deletion, and its last value before that.
        let mut wanted: BTreeMap<Box<[u8]>, (i64, Option<Location>)> = BTreeMap::new();
        keys.changes(self.revisions.first().map_or(i64::MAX, |first| first - 1), |revision, one, location| {
            if location.is_none() && self.has(revision, &one.key) {
                wanted.insert(one.key.into(), (revision, None));
            } else if self.only_absent {
                wanted.remove(&*one.key);
            }
        })?;
        keys.changes(0, |revision, one, location| {
            if let Some((deleted, last)) = wanted.get_mut(&*one.key)
                && revision < *deleted
                && (last.is_none() || !self.is_mark(&one))
            {
                *last = location;
            }
        })?;
        let (mut reader, mut has_mark) = (keys.file().clone(), false);
        for location in wanted.into_values().filter_map(|(_, location)| location) {
            let one = location.read(&mut reader)?;
            has_mark |= self.is_mark(&one);
            file.push(&one)?;
        }
        Ok(Values { file, has_mark })
    }
}

/// Whether a write may have put a deletion mark on an encrypted object.
pub(super) fn may_hide_mark(one: &KeyValue) -> bool {
    one.create_revision < one.mod_revision && encryption(&one.value).is_some()
}
