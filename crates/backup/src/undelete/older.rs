//! The last resort: a backup from around the deletion.

use super::pick::Pick;
use super::{Doubt, Finder, Found};
use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::catalog::store::Store;
use hosts::fleet::TaskError;
use std::collections::BTreeSet;
use std::sync::Arc;
use storage::StorageError;

/// So many backups are read at most.
const TRIED: usize = 5;

impl Finder<'_> {
    /// The deletion in a backup's own history, or else the absent keys of the newest backup that has some.
    pub(super) async fn in_backups(&self) -> Result<Option<Found>, TaskError> {
        let Self { backups, live, selection, search, .. } = *self;
        let places =
            [backups.all_places(&[]), search.places.iter().map(|place| backups.configured(place.clone())).collect()]
                .concat();
        let places = with_member_folders(backups, places, Unreachable::Skip).await;
        let (mut all, mut names) = (backups.list(&places).await.backups, BTreeSet::new());
        all.retain(|backup| backup.entry().is_usable() && names.insert(backup.file.clone()));
        for backup in all.iter_mut().take(TRIED) {
            let opened = backups.open_copy(&Store::new(backups, &backup.place), backup).await?;
            if backups.why_foreign(&opened).await?.is_some() {
                continue;
            }
            let doubt = Some(Doubt::Older { backup: opened.name.clone(), taken: backup.taken() });
            if self.pick == Pick::Newest {
                let (own, mut file) = (selection.clone(), backups.key_file()?);
                let mut keys = backups.select(&opened, move |key| own.has(key)).await?;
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
            let found = self.in_period(&backups.history_in(&opened, selection, search).await?).await?;
            if !found.deletions.is_empty() {
                return Ok(Some(Found { doubt: found.doubt.or(Some(Doubt::MayNotBeNewest)), ..found }));
            }
        }
        Ok(None)
    }
}
