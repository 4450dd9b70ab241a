//! The deleted keys that a run leaves absent. The grouping of deletions is a guess, so the user has to learn of all the rest.

use super::pick::Category;
use super::recent::{Change, Kind};
use crate::keys::Selection;
use crate::live::keys::LiveKeys;
use crate::rewind::Deletion;
use crate::snapshot::unreadable;
use etcd::snapshot::{KeyFile, Keyspace, SnapshotError};
use hosts::fleet::TaskError;
use std::cmp::Reverse;
use std::collections::HashMap;

/// A deletion with keys that are still absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remainder {
    pub deletion: Deletion,
    pub category: Category,
    /// A key counts only for its last deletion.
    pub absent: usize,
}

/// The keys whose last change is a deletion, each with that revision.
#[derive(Default)]
pub(super) struct AbsentKeys(HashMap<Vec<u8>, i64>);

impl AbsentKeys {
    pub fn from_changes(changes: &[Change], selection: &Selection) -> Self {
        let mut absent = Self::default();
        for change in changes.iter().filter(|change| selection.has(&change.key)) {
            absent.note_change(change.revision, &change.key, change.kind == Kind::Delete);
        }
        absent
    }

    pub fn from_database(keys: &Keyspace, selection: &Selection) -> Result<Self, SnapshotError> {
        let mut absent = Self::default();
        keys.changes(keys.compacted, |revision, one, location| {
            if selection.has(&one.key) {
                absent.note_change(revision, &one.key, location.is_none());
            }
        })?;
        Ok(absent)
    }

    pub fn note_change(&mut self, revision: i64, key: &[u8], is_deletion: bool) {
        if is_deletion {
            self.0.insert(key.to_vec(), revision);
        } else {
            self.0.remove(key);
        }
    }

    /// Leaves out the keys that the run has chosen, since their plan reports on each.
    pub fn exclude_chosen(&mut self, chosen: Option<&KeyFile>) -> Result<(), TaskError> {
        let Some(chosen) = chosen else { return Ok(()) };
        let read = chosen.key_values(|one, _| {
            self.0.remove(&one.key);
            Ok(())
        });
        read.map_err(|error| unreadable("the deleted values", &error))
    }

    /// Leaves out the keys that the cluster has now. A history that ends before the present does not show their return.
    pub async fn exclude_live(&mut self, live: &LiveKeys<'_>) -> Result<(), TaskError> {
        const NEWEST_REVISION: i64 = 0;
        let keys: Vec<_> = self.0.keys().map(|key| (key.clone(), NEWEST_REVISION)).collect();
        live.each_at(keys.into_iter(), |one, _| {
            self.0.remove(&one.key);
            Ok(())
        })
        .await
    }

    /// The deletions that have absent keys, by category, and then the newest first.
    pub fn count_by_deletion(&self, deletions: &[Deletion], selection: &Selection) -> Vec<Remainder> {
        let mut by_revision: HashMap<i64, usize> = HashMap::new();
        for revision in self.0.values() {
            *by_revision.entry(*revision).or_default() += 1;
        }
        let mut remainders = Vec::new();
        for deletion in deletions {
            let Some(category) = Category::of(deletion, selection) else { continue };
            let absent = deletion.revisions.iter().filter_map(|(revision, _)| by_revision.get(revision)).sum();
            if absent > 0 {
                remainders.push(Remainder { deletion: deletion.clone(), category, absent });
            }
        }
        remainders.sort_by_key(|one| (one.category, Reverse(one.deletion.last)));
        remainders
    }
}
