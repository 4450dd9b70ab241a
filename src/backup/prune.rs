//! The part of the backups' upkeep that needs a controller: verifies those that the members took, and deletes old ones.

use super::catalog::Stored;
use super::manifest::{Proof, manifest_name};
use super::retention::{expired, kept};
use super::session::Backups;
use super::store::Store;
use crate::desired::sha256;
use crate::fleet::TaskError;
use crate::inventory::{Place, Retention};
use common::error::line;
use time::OffsetDateTime;

fn states(backups: &[Stored]) -> Vec<(OffsetDateTime, &Proof)> {
    backups.iter().flat_map(|backup| &backup.manifest).map(|manifest| (manifest.taken, &manifest.proof)).collect()
}

impl Backups<'_> {
    /// Verifies the backups that stay at a place, and deletes the others. Returns those. Without rules, and in the folders that the
    /// members prune themselves, it only verifies the newest one. A dry run assumes that all backups pass.
    ///
    /// # Errors
    /// The place or a backup cannot be read. Nothing was deleted then.
    pub async fn prune(&self, place: &Place, dry_run: bool) -> Result<Vec<Stored>, TaskError> {
        let store = Store::new(self, place);
        let mut backups = self.backups_in(&store).await?;
        // Another cluster may have the same name.
        let ca = Some(sha256(self.fleet.pki().await?.ca_pem()));
        backups.retain(|backup| backup.manifest.as_ref().is_some_and(|manifest| manifest.ca == ca));
        let rules = self.fleet.inventory.backup.keep.filter(|_| !matches!(place, Place::Member { .. }));
        let keep = rules.unwrap_or(Retention { last: 1, ..Retention::default() });
        let unverified = |backups: &[Stored]| {
            let states = states(backups);
            kept(&states, keep).into_iter().find(|index| *states[*index].1 == Proof::Unverified)
        };
        while let Some(backup) = unverified(&backups).map(|index| &mut backups[index]) {
            if dry_run {
                backup.manifest.iter_mut().for_each(|manifest| manifest.proof = Proof::Checksum);
            } else if let proof @ Proof::Damaged { .. } = self.verify(backup).await? {
                self.warn(format!("{backup}: {proof}"));
            }
        }
        let mut deleted = Vec::new();
        for backup in rules.into_iter().flat_map(|keep| expired(&states(&backups), keep)).map(|index| &backups[index]) {
            if !dry_run {
                // An object lock may protect it.
                if let Err(error) = store.delete(&backup.file).await {
                    self.warn(line(&error));
                    continue;
                }
                store.delete(&manifest_name(&backup.file)).await?;
            }
            deleted.push(backup.clone());
        }
        Ok(deleted)
    }
}
