//! The history that the members still have, read from the present backwards.

use super::origins::origins;
use super::pick::Window;
use crate::keys::Selection;
use crate::live::keys::LiveKeys;
use crate::rewind::{Actor, Bursts, Mark, Marks, Origin, Search, is_mark, read_log_tail};
use etcd::snapshot::KeyValue;
use hosts::fleet::{FactsCache, TaskError};
use std::collections::{BTreeMap, BTreeSet};

/// A watch makes the member read all later changes while writes wait. So each step adds about so many bytes, up to a limit.
const STEP: u64 = 24 << 20;
const MAX_BYTES: u64 = 80 << 20;
/// A member sends so many revisions every 100 ms.
const BATCH: i64 = 1000;
const MAX_REVISIONS: i64 = 100 * BATCH;
/// Earlier parts of an accident are looked for until so many revisions or bytes are read, even if the deletion itself needs fewer.
const CHEAP_REVISIONS: i64 = 10 * BATCH;
const CHEAP_BYTES: u64 = 4 << 20;
/// A change takes about so many bytes more in the log than its key and its value.
const OVERHEAD: u64 = 200;
/// The least and the most bytes that are read of the log.
const TAIL: (usize, usize) = (256 << 10, 48 << 20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Put,
    /// A write that marks an object of Kubernetes as deleted.
    Mark,
    /// A write of an encrypted object, in which a mark cannot be seen.
    Encrypted,
    Delete,
}

pub(super) struct Change {
    pub revision: i64,
    pub key: Vec<u8>,
    pub kind: Kind,
    /// The revision at which the key was created.
    created: i64,
    bytes: u32,
}

pub(super) struct Recent<'a> {
    live: &'a LiveKeys<'a>,
    selection: &'a Selection,
    /// All changes after the revision `after`, the oldest first.
    pub changes: Vec<Change>,
    after: i64,
    /// The oldest revision that the member has.
    oldest: i64,
    bytes: u64,
    database: u64,
    /// An entry that is not before the newest change, and a time after it.
    end: Mark,
    /// For each revision that deleted selected keys, whether their lease has ended.
    expired: BTreeMap<i64, bool>,
}

impl<'a> Recent<'a> {
    pub async fn new(live: &'a LiveKeys<'a>, selection: &'a Selection) -> Result<Self, TaskError> {
        let client = &live.client;
        let (oldest, index, database) =
            tokio::join!(client.oldest_revision(live.revision), client.committed_index(), client.size());
        let (oldest, index) = (oldest.map_err(|error| live.failed(error))?, index.map_err(|error| live.failed(error))?);
        let end = Mark { time: time::OffsetDateTime::now_utc().unix_timestamp() + 1, index };
        Ok(Self {
            live,
            selection,
            changes: Vec::new(),
            after: live.revision,
            oldest,
            bytes: 0,
            database,
            end,
            expired: BTreeMap::new(),
        })
    }

    /// Whether the member has more history than a watch should read.
    pub fn is_cut_short(&self) -> bool {
        self.after > self.oldest
    }

    /// Reads earlier changes. Returns false if there are none, or if they are too many.
    pub async fn extend(&mut self) -> Result<bool, TaskError> {
        let (read, unread) = (self.live.revision - self.after, self.after - self.oldest);
        if unread <= 0 || self.bytes > MAX_BYTES || read > MAX_REVISIONS {
            return Ok(false);
        }
        let per_revision = self.database / unread as u64 + 1;
        let step = ((STEP / per_revision) as i64).clamp(8, BATCH + 2 * read).min(unread);
        let mut earlier = Vec::new();
        let add = |one: KeyValue, is_deletion: bool| {
            let kind = if is_deletion {
                Kind::Delete
            } else if is_mark(&self.selection.registry, &one.key, &one.value) {
                Kind::Mark
            } else if super::values::may_hide_mark(&one) {
                Kind::Encrypted
            } else {
                Kind::Put
            };
            earlier.push(Change {
                revision: one.mod_revision,
                created: one.create_revision,
                bytes: (one.key.len() + one.value.len()) as u32,
                key: one.key,
                kind,
            });
        };
        if !self
            .live
            .client
            .changes(self.after - step + 1, self.after, add)
            .await
            .map_err(|error| self.live.failed(error))?
        {
            self.oldest = self.after;
            return Ok(false);
        }
        self.bytes += earlier.iter().map(|change| u64::from(change.bytes) + OVERHEAD).sum::<u64>();
        self.changes.splice(..0, earlier);
        self.after -= step;
        Ok(true)
    }

    /// As [`Self::extend`], but goes on for as long as that costs the member little.
    pub async fn extend_while_cheap(&mut self) -> Result<bool, TaskError> {
        while self.extend().await? {
            if self.bytes >= CHEAP_BYTES || self.live.revision - self.after >= CHEAP_REVISIONS {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_selected_deletion(&self, change: &Change) -> bool {
        change.kind == Kind::Delete && self.selection.has(&change.key)
    }

    async fn find_expired(&mut self) -> Result<(), TaskError> {
        let (mut samples, mut leases) = (BTreeMap::new(), BTreeMap::new());
        for change in self
            .changes
            .iter()
            .filter(|change| self.is_selected_deletion(change) && !self.expired.contains_key(&change.revision))
        {
            let (_, last) = samples.entry(change.revision).or_insert((&change.key, &change.key));
            *last = &change.key;
        }
        // The end of a lease deletes only keys of that lease.
        let keys = samples.iter().flat_map(|(revision, (first, last))| {
            BTreeSet::from([*first, *last]).into_iter().map(move |key| (key.clone(), revision - 1))
        });
        self.live
            .each_at(keys, |one, before| {
                let lease = leases.entry(before + 1).or_insert(one.lease);
                if *lease != one.lease {
                    *lease = 0;
                }
                Ok(())
            })
            .await?;
        let living =
            self.live.find_living_leases(leases.values().copied().filter(|lease| *lease != 0).collect()).await?;
        self.expired
            .extend(leases.into_iter().map(|(revision, lease)| (revision, lease != 0 && !living.contains(&lease))));
        Ok(())
    }

    /// The deletions in the changes so far. Without the member's log, they have neither a user nor a time.
    pub async fn window(
        &mut self,
        facts_cache: &FactsCache,
        marks: &[Mark],
        search: &Search,
    ) -> Result<Window, TaskError> {
        let marks = Marks::new(if marks.is_empty() { Vec::new() } else { [marks, &[self.end]].concat() });
        // Each revision takes an entry.
        let start = self.end.index.saturating_sub((self.live.revision - self.after) as u64);
        let mut window = Window {
            after: self.after,
            since: marks.around(start).1,
            joins_folders: search.joins_folders,
            ..Window::default()
        };
        let Some(first) = self.changes.iter().position(|change| self.is_selected_deletion(change)) else {
            return Ok(window);
        };
        let needed = if self.is_cut_short() { &self.changes[first..] } else { &self.changes };
        let size = TAIL.0 + 2 * needed.iter().map(|change| change.bytes as usize + OVERHEAD as usize).sum::<usize>();
        let host = self.live.host;
        let (entries, expired) =
            tokio::join!(read_log_tail(facts_cache.at(host), size.min(TAIL.1)), self.find_expired());
        expired?;
        let mut entries = entries.unwrap_or_default();
        entries.retain(|entry| entry.index <= self.end.index);
        let (origins, before) =
            origins(&self.changes, &entries, &marks, |revision| self.expired.get(&revision) != Some(&false));
        if let Some(before) = before {
            let writes = before.iter().rev().filter(|entry| entry.request.effect.may_write());
            let quiet = writes.clone().take_while(|entry| !self.selection.may_lose_to(&entry.request)).count();
            let is_all = quiet == writes.count() && entries.first().is_some_and(|entry| entry.index == 1);
            window.quiet_before = if is_all { MAX_REVISIONS } else { quiet as i64 };
        }
        if !origins.contains_key(&self.changes[first].revision) {
            window.since = None;
        }

        let mut bursts = Bursts::new(self.selection.registry.clone(), search);
        for Change { revision, key, kind, created, .. } in &self.changes {
            if *kind == Kind::Delete {
                let actor = if self.expired.get(revision) == Some(&true) { Actor::Lease } else { Actor::Unknown };
                let origin = origins.get(revision).cloned().unwrap_or(Origin { actor, ..Origin::default() });
                bursts.delete(*revision, key, origin, self.selection.has(key));
            } else {
                bursts.put(*revision, *created, key, *kind == Kind::Mark);
            }
        }
        Ok(Window { deletions: bursts.finish(), ..window })
    }
}

/// How many of the keys that `counts` accepts were written after a revision, as far as one step into the history shows.
pub(crate) async fn written_since(
    live: &LiveKeys<'_>,
    selection: &Selection,
    revision: i64,
    counts: impl Fn(&[u8]) -> bool,
) -> usize {
    // The result is a lower bound for a warning, so a failure of either request only makes it smaller.
    let Ok(mut recent) = Recent::new(live, selection).await else { return 0 };
    recent.oldest = recent.oldest.max(revision);
    let _ = recent.extend().await;
    let written = recent
        .changes
        .iter()
        .filter(|change| matches!(change.kind, Kind::Put | Kind::Encrypted) && counts(&change.key));
    written.map(|change| &change.key).collect::<BTreeSet<_>>().len()
}
