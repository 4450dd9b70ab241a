//! The backups with which a replay can begin.

use super::logs::Logs;
use crate::catalog::Stored;
use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::catalog::store::Store;
use crate::session::{Backups, Opened};
use etcd::snapshot::Manifest;
use etcd::wal::Log;
use hosts::fleet::TaskError;
use model::inventory::Place;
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
pub(super) fn of_cluster<'a>(backup: &'a Stored, cluster_id: &str) -> Option<&'a Manifest> {
    let manifest = backup.manifest.as_ref().filter(|_| backup.entry().is_usable())?;
    (manifest.cluster_id == cluster_id && manifest.rewound.is_none()).then_some(manifest)
}

impl Backups<'_> {
    fn searched(&self, logs: &Logs<'_>) -> Vec<Place> {
        let (usual, named) =
            (self.all_places(&[]), logs.search.places.iter().map(|place| self.configured(place.clone())));
        named.filter(|place| !usual.contains(place)).chain(usual.clone()).collect()
    }

    /// The cluster's backups, the oldest first. The bases of the logs are kept from now on.
    pub(super) async fn candidates(&self, logs: &mut Logs<'_>) -> Vec<Candidate> {
        let places = with_member_folders(self, self.searched(logs), Unreachable::Skip).await;
        let mut listing = self.list(&places).await;
        listing.failures.iter().for_each(|(_, error)| logs.note_error(error));
        listing.backups.sort_by_key(|copy| !matches!(copy.place, Place::Folder(_)));
        let mut all = BTreeMap::new();
        for copy in listing.backups {
            let Some(manifest) = of_cluster(&copy, &logs.present.cluster_id).cloned() else { continue };
            let (key, revision, index) =
                ((manifest.taken, copy.file.clone()), manifest.point().revision, manifest.applied);
            let new = Candidate { copies: Vec::new(), manifest, revision, index, is_read: false };
            all.entry(key).or_insert(new).copies.push(copy);
        }
        let mut candidates: Vec<Candidate> = all.into_values().collect();
        self.keep_oldest_bases(&mut candidates, logs).await;
        candidates
    }

    /// The first copy that can be read. The others are not tried again.
    pub(super) async fn open_candidate(&self, candidate: &mut Candidate, logs: &mut Logs<'_>) -> Option<Opened> {
        while let Some(copy) = candidate.copies.first_mut() {
            match self.open_copy(&Store::new(self, &copy.place), copy).await.map_err(TaskError::from) {
                Ok(opened) => {
                    (candidate.revision, candidate.index) = (Some(opened.contents.newest), Some(opened.keys.index));
                    candidate.is_read = true;
                    return Some(opened);
                }
                Err(error) => logs.note_failure(&error),
            }
            candidate.copies.remove(0);
        }
        None
    }

    /// Opens a backup if the log continues it.
    pub(super) async fn base(&self, candidate: &mut Candidate, log: &Log, logs: &mut Logs<'_>) -> Option<Base> {
        let range = log.earliest_base()..=log.last().index;
        if candidate.index.is_some_and(|index| index > *range.end() || candidate.is_read && index < *range.start()) {
            return None;
        }
        let backup = self.open_candidate(candidate, logs).await?;
        let (index, manifest) = (backup.keys.index, &candidate.manifest);
        // The copy of a survivor's data was a cluster of its own for a moment.
        let is_forked = manifest.applied.is_none()
            && !manifest.proof.is_confirmed()
            && backup.keys.peer_urls.len() == 1
            && self.fleet.inventory.hosts.len() > 1;
        let has_other_term = backup.keys.term.zip(log.term_at(index)).is_some_and(|(own, logged)| own != logged);
        (range.contains(&index) && !is_forked && !has_other_term).then_some(Base { backup: Some(backup), index })
    }

    /// The base with which a replay reaches furthest back.
    pub(super) async fn oldest_base(&self, all: &mut [Candidate], log: &Log, logs: &mut Logs<'_>) -> Option<Base> {
        if log.earliest_base() == 0 {
            return Some(Base::default());
        }
        // The manifests of earlier releases lack the index.
        let (mut low, mut high) = (0, all.len());
        while low < high {
            let middle = low.midpoint(high);
            if all[middle].index.is_none() {
                self.open_candidate(&mut all[middle], logs).await;
            }
            if all[middle].index.is_some_and(|index| index < log.earliest_base()) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        for candidate in &mut all[low..] {
            if let Some(base) = self.base(candidate, log, logs).await {
                self.keep_base(candidate, logs).await;
                return Some(base);
            }
        }
        None
    }
}
