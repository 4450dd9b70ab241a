//! The last resort: a backup from around the deletion.

use super::pick::Pick;
use super::{Doubt, Finder, Found};
use crate::catalog::Catalog;
use crate::catalog::listing::BackupFilter;
use crate::catalog::member_folders::Unreachable;
use crate::keys::select_keys;
use crate::restore::explain_foreign_backup;
use crate::rewind::read_history_in_snapshot;
use hosts::fleet::TaskError;
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::StorageError;

/// So many backups are read at most.
const TRIED: usize = 5;

impl Finder<'_> {
    /// The deletion in a backup's own history, or else the absent keys of the newest backup that has some.
    pub(super) async fn in_backups(&self) -> Result<Option<Found>, TaskError> {
        let Self { fleet, workspace, live, selection, search, .. } = *self;
        let catalog = Catalog::new(fleet, workspace);
        let places = [catalog.places.searched_with_snapshots(), catalog.places.complete_all(&search.places)].concat();
        let places = catalog.add_member_folders(places, Unreachable::Skip).await;
        let listing = catalog.list(&places, BackupFilter::Ordinary).await;
        let mut all = listing.warn_of_failures(workspace.notifier, "a backup with the deleted keys may be there");
        let mut names = BTreeSet::new();
        all.retain(|backup| backup.entry().is_usable() && names.insert(backup.file.clone()));
        for backup in all.iter_mut().take(TRIED) {
            let opened = catalog.open_copy(backup).await?;
            if explain_foreign_backup(&fleet.inventory, &fleet.credentials, &opened).await?.is_some() {
                continue;
            }
            let doubt = Some(Doubt::Older { backup: opened.name.clone(), taken: backup.taken() });
            if self.pick == Pick::Newest {
                let own = selection.clone();
                let mut file = workspace.folder.create_key_file()?;
                let mut keys = select_keys(workspace.notifier, &opened, Box::new(move |key| own.has(key))).await?;
                // A key with a lease may just have expired.
                let mut has_loss = false;
                while let batch @ [_, ..] = &keys.next_batch().await?[..] {
                    let mut present = BTreeSet::new();
                    live.each_at(batch.iter().map(|one| (one.key.clone(), 0)), |one, _| {
                        present.insert(one.key.clone());
                        Ok(())
                    })
                    .await?;
                    batch
                        .iter()
                        .filter(|one| !present.contains(&one.key))
                        .inspect(|one| has_loss |= one.lease == 0)
                        .try_for_each(|one| file.push(one))
                        .map_err(StorageError::Io)?;
                }
                if has_loss {
                    return Ok(Some(Found { values: Some(Arc::new(file)), doubt, ..Found::default() }));
                }
            }
            let found = self
                .in_period(&read_history_in_snapshot(workspace.notifier, &opened, selection, search).await?)
                .await?;
            if !found.deletions.is_empty() {
                return Ok(Some(Found { doubt: found.doubt.or(Some(Doubt::MayNotBeNewest)), ..found }));
            }
        }
        Ok(None)
    }
}
