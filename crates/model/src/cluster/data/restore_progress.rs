//! How far the restore of this run has come.

use super::restore::{Action, LastRestore, Unfinished};
use crate::cluster::{Cluster, HostNode};
use crate::host::{HostRestore, RestoreRecord, Stage};

impl Cluster<'_> {
    #[must_use]
    pub fn last_restore(&self) -> Option<LastRestore<'_>> {
        LastRestore::on(self.observed().map(|(_, facts)| facts))
    }

    /// The restore that has to be finished before anything else may change the cluster. A host that the others completed or undid it without
    /// may leave, however far it had come.
    #[must_use]
    pub fn unfinished_restore(&self) -> Option<Unfinished> {
        let last = self.last_restore()?;
        let staying = self.observed().filter(|(host, _)| Some(host.name.as_str()) != self.pass.leaving);
        let is_complete = |others: LastRestore<'_>| {
            others.record == last.record && (others.is_at(Stage::Done) || others.is_at(Stage::Undone))
        };
        last.unfinished().filter(|_| !LastRestore::on(staying.map(|(_, facts)| facts)).is_some_and(is_complete))
    }

    /// Whether every observed host has the data of this restore, and the inventory has its version. It can go on then.
    #[must_use]
    pub fn has_all_restored_data(&self, record: &RestoreRecord) -> bool {
        let has_data = |own: &HostRestore| own.record == *record && own.has_data;
        record.version == self.inventory.version
            && self.observed().all(|(_, facts)| facts.restores.last.as_ref().is_some_and(has_data))
    }

    /// Whether the members still have the data that the restore or undo of this run replaces, and clients may have written to it.
    #[must_use]
    pub fn is_before_swap(&self) -> bool {
        match self.pass.restore.map(|restore| restore.action) {
            Some(Action::Undo) => self.restore_reached(Stage::Verified) && !self.restore_reached(Stage::Undoing),
            _ => !self.restore_reached(Stage::Swapped) && self.observed().all(|(_, facts)| !facts.restores.fenced),
        }
    }

    /// Whether the restore of this run has given up its raft index.
    #[must_use]
    pub fn restores_with_low_index(&self) -> bool {
        self.last_restore()
            .zip(self.pass.restore)
            .is_some_and(|(last, own)| *last.record == own.record && last.has_low_index)
    }

    /// Whether some host has come this far with the restore of this run.
    #[must_use]
    pub fn restore_reached(&self, stage: Stage) -> bool {
        self.last_restore()
            .zip(self.pass.restore)
            .is_some_and(|(last, own)| *last.record == own.record && last.reached(stage))
    }
}

impl HostNode<'_> {
    /// Whether the host has the restored data of this run, in use or not.
    #[must_use]
    pub fn has_restored_data(&self) -> bool {
        self.restore_stage() >= Some(Stage::Staged)
            && self.facts.restores.last.as_ref().is_some_and(|host| host.has_data)
    }

    /// How far the host has come with the restore of this run.
    #[must_use]
    pub fn restore_stage(&self) -> Option<Stage> {
        let (host, own) = self.facts.restores.last.as_ref().zip(self.cluster.pass.restore)?;
        (host.record == own.record).then_some(host.stage)
    }
}
