//! The backups with which a replay can begin.

use super::kept_bases::{keep_base, keep_oldest_bases};
use super::logs::Logs;
use crate::catalog::Stored;
use crate::catalog::listing::BackupFilter;
use crate::catalog::member_folders::Unreachable;
use crate::snapshot::Opened;
use etcd::snapshot::manifest::Manifest;
use etcd::wal::Log;
use model::inventory::{Inventory, Place};
use std::collections::BTreeMap;

/// After so many backups whose replays the members contradict, no other one is tried.
pub(super) const MAX_FAILURES: usize = 2;

/// The data before the first entry of a replay.
#[derive(Default)]
pub(super) struct Base {
    /// `None` if the log has all writes.
    pub backup: Option<Opened>,
    pub index: u64,
}

impl Base {
    pub fn revision(&self) -> i64 {
        self.backup.as_ref().map_or(1, |backup| backup.contents.newest)
    }
}

/// A backup with its copies, as far as its manifest or an earlier reading tells of it.
pub(super) struct Candidate {
    pub copies: Vec<Stored>,
    pub manifest: Manifest,
    /// A member's job notes both a little before its snapshot.
    pub revision: Option<i64>,
    pub index: Option<u64>,
    /// Whether `index` is not just a lower bound.
    pub is_read: bool,
}

/// The manifest of a backup that this cluster's members have given.
pub(super) fn manifest_if_of_cluster<'a>(backup: &'a Stored, cluster_id: &str) -> Option<&'a Manifest> {
    let manifest = backup.manifest.as_ref().filter(|_| backup.entry().is_usable())?;
    (manifest.cluster_id == cluster_id && manifest.rewound.is_none()).then_some(manifest)
}

/// Lists this cluster's backups, the oldest first, as candidates for the start of a replay of the write-ahead log.
/// Also copies the backups that the logs need to this machine.
pub(super) async fn find_and_keep_base_backups(logs: &mut Logs<'_>) -> Vec<Candidate> {
    let copies = list_backup_copies(logs).await;
    let mut candidates = group_copies(copies, &logs.present.cluster_id);
    // A saved log is useless if retention deletes the backup on which its replay begins.
    keep_oldest_bases(&mut candidates, logs).await;
    candidates
}

/// Lists the backups at the places that the user has named, at the usual places, and in the folders of reachable members.
/// A place that cannot be listed is noted as a problem in `logs`, and skipped.
async fn list_backup_copies(logs: &mut Logs<'_>) -> Vec<Stored> {
    let catalog = logs.catalog();
    let usual_places = catalog.places.searched_with_snapshots();
    let mut named_places = catalog.places.complete_all(&logs.search.places);
    named_places.retain(|place| !usual_places.contains(place));
    let places = catalog.add_member_folders([named_places, usual_places].concat(), Unreachable::Skip).await;
    let (copies, failures) = catalog.list(&places, BackupFilter::Ordinary).await.split();
    for (_place, error) in &failures {
        logs.note_error(error);
    }
    copies
}

/// Groups stored files into one candidate per backup, the oldest first, since a backup may have copies in several places.
/// Skips files that are unusable, lack a manifest, belong to another cluster, or are themselves the result of a rewind.
fn group_copies(mut copies: Vec<Stored>, cluster_id: &str) -> Vec<Candidate> {
    // Local copies come first, since they need no download.
    copies.sort_by_key(|copy| !matches!(copy.place, Place::Folder(_)));
    let mut by_time_and_name = BTreeMap::new();
    for copy in copies {
        let Some(manifest) = manifest_if_of_cluster(&copy, cluster_id) else { continue };
        let candidate = by_time_and_name.entry((manifest.taken, copy.file.clone())).or_insert_with(|| Candidate {
            copies: Vec::new(),
            manifest: manifest.clone(),
            revision: manifest.point().revision,
            index: manifest.applied,
            is_read: false,
        });
        candidate.copies.push(copy);
    }
    by_time_and_name.into_values().collect()
}

impl Candidate {
    /// Opens the first readable copy of this backup, and records its exact revision and last log entry.
    /// `None` if no copy is readable.
    /// A copy that fails is reported in `logs` and forgotten, so that it is not tried again.
    pub async fn open(&mut self, logs: &mut Logs<'_>) -> Option<Opened> {
        let catalog = logs.catalog();
        while let Some(copy) = self.copies.first_mut() {
            match catalog.open_copy(copy).await {
                Ok(opened) => {
                    self.revision = Some(opened.contents.newest);
                    self.index = Some(opened.keys.index);
                    self.is_read = true;
                    return Some(opened);
                }
                Err(error) => logs.note_fixable_error(&error),
            }
            self.copies.remove(0);
        }
        None
    }

    /// Opens this backup as the base, the starting point, for a replay of `log`. `None` unless the log continues the backup:
    /// the last entry that the backup has applied must lie within the log, and belong to the same history.
    pub async fn open_as_base(&mut self, log: &Log, logs: &mut Logs<'_>) -> Option<Base> {
        // Opening may need a download, so this check comes first.
        if self.is_known_to_be_outside(log) {
            return None;
        }
        let backup = self.open(logs).await?;
        let index = backup.keys.index;
        let is_within_log = (log.earliest_base()..=log.last().index).contains(&index);
        if !is_within_log {
            return None;
        }
        if has_conflicting_term(&backup, log) || is_forked_copy(&self.manifest, &backup, &logs.fleet.inventory) {
            return None;
        }
        Some(Base { backup: Some(backup), index })
    }

    /// Whether the recorded index of this backup's last entry already shows that `log` cannot be replayed on the backup.
    fn is_known_to_be_outside(&self, log: &Log) -> bool {
        let Some(index) = self.index else { return false };
        let is_too_new = index > log.last().index;
        // Until the backup is read, its index is only a lower bound.
        let is_too_old = self.is_read && index < log.earliest_base();
        is_too_new || is_too_old
    }
}

/// Whether `log` has another Raft term for the last entry of `backup`. The two then belong to different histories.
pub(super) fn has_conflicting_term(backup: &Opened, log: &Log) -> bool {
    let Some(backup_term) = backup.keys.term else { return false };
    let Some(log_term) = log.term_at(backup.keys.index) else { return false };
    backup_term != log_term
}

/// Whether a backup is the copy of a surviving member's data. That copy ran as a cluster of one for a moment, and so has applied
/// entries that the real cluster's log lacks.
fn is_forked_copy(manifest: &Manifest, backup: &Opened, inventory: &Inventory) -> bool {
    let is_unconfirmed_copy = manifest.applied.is_none() && !manifest.proof.is_confirmed();
    let has_lost_its_peers = backup.keys.peer_urls.len() == 1 && inventory.hosts.len() > 1;
    is_unconfirmed_copy && has_lost_its_peers
}

/// Opens the base with which a replay of `log` reaches furthest back: an empty database if the log has all writes, and else the
/// oldest backup that the log continues. `None` if it continues none. `candidates` has the oldest first.
pub(super) async fn open_oldest_base(candidates: &mut [Candidate], log: &Log, logs: &mut Logs<'_>) -> Option<Base> {
    let has_all_writes = log.earliest_base() == 0;
    if has_all_writes {
        return Some(Base::default());
    }
    let too_old = count_backups_before(log.earliest_base(), candidates, logs).await;
    for candidate in &mut candidates[too_old..] {
        if let Some(base) = candidate.open_as_base(log, logs).await {
            // A local copy protects this backup from retention.
            keep_base(candidate, logs).await;
            return Some(base);
        }
    }
    None
}

/// Counts the backups that end before the log entry `index`. It is a binary search, since the manifests of earlier releases lack
/// the index, and such a backup has to be opened.
async fn count_backups_before(index: u64, oldest_first: &mut [Candidate], logs: &mut Logs<'_>) -> usize {
    let mut low = 0;
    let mut high = oldest_first.len();
    while low < high {
        let middle = usize::midpoint(low, high);
        let candidate = &mut oldest_first[middle];
        if candidate.index.is_none() {
            // Opening sets `candidate.index`. If it fails, the search goes on among the older backups.
            candidate.open(logs).await;
        }
        if candidate.index.is_some_and(|last_applied| last_applied < index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}
