//! Keeps the backups that saved logs continue. The members' job, other controllers and a bucket's own rules delete backups without
//! knowing these logs, so this machine has a copy.

use super::bases::{Candidate, of_cluster};
use super::logs::Logs;
use super::upkeep::{KEPT_BASES, is_new_base};
use crate::catalog::Stored;
use crate::catalog::store::Store;
use crate::retention::remove;
use crate::session::Backups;
use common::boxed;
use common::error::line;
use etcd::snapshot::Manifest;
use hosts::fleet::TaskError;
use model::inventory::Place;
use std::ops::RangeInclusive;

/// The position of the cluster's oldest backup that has applied one of these entries last.
fn oldest_within(backups: &[Stored], cluster_id: &str, indexes: &RangeInclusive<u64>) -> Option<usize> {
    let applied = |position: usize| Some((of_cluster(&backups[position], cluster_id)?.applied?, position));
    let within = (0..backups.len()).filter_map(applied).filter(|(index, _)| indexes.contains(index));
    within.min().map(|(_, position)| position)
}

impl Backups<'_> {
    pub(crate) fn base_place(&self) -> Place {
        Place::Folder(self.state.join("bases"))
    }

    /// The positions of the backups that retention spares. A log may lack a copy of its base: earlier releases made none.
    pub(crate) fn bases_among(&self, backups: &[Stored]) -> Vec<usize> {
        let logs = self.saved_logs().into_iter().filter(|saved| saved.earliest_base != Some(0));
        logs.filter_map(|saved| oldest_within(backups, &saved.present.cluster_id, &saved.base_indexes())).collect()
    }

    /// Keeps the oldest base of each log. This needs neither the private key nor a replay, which may both be missing.
    pub(super) async fn keep_oldest_bases(&self, candidates: &mut [Candidate], logs: &Logs<'_>) {
        for chain in logs.chains().iter().filter(|chain| chain.log.earliest_base() > 0) {
            let indexes = chain.log.earliest_base()..=chain.log.last().index;
            if let Some(oldest) =
                candidates.iter_mut().find(|one| one.index.is_some_and(|index| indexes.contains(&index)))
            {
                self.keep_base(oldest, logs).await;
            }
        }
    }

    /// A failure is only a warning, since the replay can go on.
    #[boxed(?Send)]
    pub(super) async fn keep_base(&self, candidate: &mut Candidate, logs: &Logs<'_>) {
        let Some(source) = candidate.copies.first() else { return };
        if logs.search.is_dry || candidate.copies.iter().any(|copy| copy.place == self.base_place()) {
            return;
        }
        match self.copy_base(source, Manifest { applied: candidate.index, ..candidate.manifest.clone() }).await {
            Ok(kept) => {
                self.step(format!("saved the base of the log as {kept}"));
                candidate.copies.push(kept);
                candidate.copies.sort_by_key(|copy| !matches!(copy.place, Place::Folder(_)));
            }
            Err(error) => self.warn(format!("the saved log needs {source}, which is not copied: {}", line(&error))),
        }
    }

    async fn copy_base(&self, source: &Stored, manifest: Manifest) -> Result<Stored, TaskError> {
        // The replay needs room for two more.
        self.require_space("the copy", source.size.saturating_mul(3))?;
        let (path, temporary) = self.fetch(&Store::new(self, &source.place), source).await?;
        self.check_digest(source, &path).await?;
        let mut store = Store::new(self, &self.base_place());
        store.may_link = temporary.is_some();
        store.put(&source.file, &path, &(manifest.size, manifest.sha256.clone())).await?;
        self.write_manifest(&store, &manifest).await?;
        Ok(Stored { place: self.base_place(), manifest: Some(manifest), ..source.clone() })
    }

    /// Deletes the copies that no saved log continues, except those from after the last restores and upgrades.
    pub(super) async fn expire_bases(&self) {
        let logs = self.saved_logs();
        let mut new_bases = 0;
        for base in self.list(&[self.base_place()]).await.backups {
            if is_new_base(&base) && new_bases < KEPT_BASES {
                new_bases += 1;
                continue;
            }
            let Some(Manifest { cluster_id, applied: Some(index), .. }) = &base.manifest else { continue };
            if logs.iter().any(|log| log.present.cluster_id == *cluster_id && log.base_indexes().contains(index)) {
                continue;
            }
            match remove(&Store::new(self, &base.place), &base).await {
                Ok(()) => self.step(format!("deleted {base}, which no saved log continues")),
                Err(error) => self.warn(line(&error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    #[test]
    fn the_base_is_the_oldest_usable_backup_within_the_log() {
        let mut backups = history("a:1:1 b:2:1 a:3:1:damaged a:4:1 a:5:1");
        for (backup, index) in backups.iter_mut().zip([50, 40, 30, 20, 10]) {
            backup.manifest.as_mut().unwrap().applied = Some(index);
        }
        for (indexes, want) in [(10..=60, Some(4)), (11..=60, Some(1)), (11..=39, None)] {
            assert_eq!(oldest_within(&backups, "a", &indexes), want, "{indexes:?}");
        }
    }
}
