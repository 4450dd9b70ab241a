//! Deletes the copies of members' data that a recovery or an undo has made on the hosts.

use super::Remote;
use backup::restore::{RestoreSource, delete_working_copies};
use common::error::line;
use hosts::fleet::TaskError;
use model::cluster::transfer::OwnCopy;
use model::host::{HostFacts, Stage};
use model::inventory::Host;

/// Returns the folder of the copy from which `host` has made the snapshot.
fn find_working_copy<'a>(snapshot: &'a RestoreSource, host: &Host) -> Option<&'a str> {
    match snapshot.own_copies().get(&host.name)? {
        OwnCopy::WorkingCopy { folder, .. } => Some(folder),
        OwnCopy::Backup { .. } => None,
    }
}

fn has_staged(facts: &HostFacts, snapshot: &RestoreSource) -> bool {
    let Some(restore) = &facts.restores.last else { return false };
    restore.stage >= Stage::Staged && restore.record.sha256 == snapshot.sha256()
}

impl Remote<'_> {
    /// Deletes all working copies but the one that has become the snapshot. Returns `opened`, unless a deletion fails.
    pub(super) async fn delete_unused_working_copies(
        &self,
        opened: Result<RestoreSource, TaskError>,
    ) -> Result<RestoreSource, TaskError> {
        let fleet = &self.fleet;
        let mut other_hosts = Vec::new();
        for host in &fleet.inventory.hosts {
            if opened.as_ref().is_ok_and(|snapshot| find_working_copy(snapshot, host).is_some()) {
                // The check of the free space has to see the copy.
                fleet.forget(host).await;
            } else {
                other_hosts.push(host.clone());
            }
        }
        let deleted = delete_working_copies(&other_hosts, &fleet.facts_cache).await;
        let snapshot = opened?;
        if let Err(error) = deleted {
            self.delete_working_copy_of(&snapshot).await;
            return Err(error);
        }
        Ok(snapshot)
    }

    /// Deletes the copy from which the snapshot was made, in case that the run has ended before the staging. A failure is a warning.
    pub(super) async fn delete_working_copy_of(&self, snapshot: &RestoreSource) {
        let fleet = &self.fleet;
        for host in &fleet.inventory.hosts {
            let Some(folder) = find_working_copy(snapshot, host) else { continue };
            let deletion = delete_working_copies(std::slice::from_ref(host), &fleet.facts_cache);
            let was_used = fleet.last_facts(host).await.is_some_and(|facts| has_staged(&facts, snapshot));
            if let Err(error) = deletion.await
                && !was_used
            {
                fleet.warn(&host.name, format!("a copy of the data may be left in {folder}: {}", line(&error)));
            }
        }
    }
}
