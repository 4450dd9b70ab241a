//! The part of the backups' upkeep that needs a controller: verifies those that the members took, and deletes old ones.

pub mod rules;

use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::catalog::store::Store;
use crate::catalog::{LATEST, Listing, Stored, time_in_name};
use crate::choose::has_several_clusters;
use crate::manifest::{Proof, manifest_name};
use crate::retention::rules::next;
use crate::session::{Backups, during};
use common::boxed;
use common::error::{ExitStatus, line};
use etcd::snapshot::history::{Condition, Entry, Step, breaks};
use hosts::fleet::TaskError;
use model::inventory::Place;
use report::count;

impl Backups<'_> {
    /// The expired backups of each place that the inventory writes to. Reading all places first keeps the time with the lock short.
    pub async fn all_expired(&self, dry_run: bool) -> Vec<(Result<Vec<Stored>, TaskError>, Place)> {
        let mut all = Vec::new();
        for place in self.written_places(&[]) {
            all.push((self.expired(&place, dry_run).await, place));
        }
        all
    }

    /// Verifies the backups that stay at a place, and returns the others. Without rules, and in the folders that the
    /// members prune themselves, it only verifies the newest one. A dry run reads the same backups, and writes nothing.
    ///
    /// # Errors
    /// The place or a backup cannot be read.
    pub async fn expired(&self, place: &Place, dry_run: bool) -> Result<Vec<Stored>, TaskError> {
        let store = Store::new(self, place);
        let mut backups = self.backups_in(&store).await?;
        // Which backups may go depends on all of them.
        backups.iter().try_for_each(Stored::require_known_format)?;
        // Another cluster may have the same name.
        let cas = self.fleet.ca_digests().await?;
        backups.retain(|backup| {
            backup.manifest.as_ref().and_then(|manifest| manifest.ca.as_ref()).is_some_and(|ca| cas.contains(ca))
        });
        let rules = self.fleet.inventory.backup.keep.filter(|_| !matches!(place, Place::Member { .. }));
        let live = if rules.is_some() && has_several_clusters(&backups) { self.live().await } else { None };
        let mut entries: Vec<Entry> = backups.iter().map(Stored::entry).collect();
        let expired = loop {
            match next(&backups, &entries, rules, live.map(|live| live.cluster)) {
                Step::Read(index) => entries[index] = self.examine(&store, &mut backups[index], dry_run).await?,
                Step::Delete(expired) => break expired,
            }
        };
        if rules.is_some() {
            self.mark_breaks(&store, &mut backups, &entries, dry_run).await?;
            let is_unknown = |entry: &&Entry| entry.condition == Condition::Intact && !entry.point.is_known();
            if let unknown @ 1.. = entries.iter().filter(is_unknown).count() {
                let unknown = count(unknown, "encrypted backup");
                self.warn(format!(
                    "`{place}` keeps {unknown} of unknown content until `etcd-ha backup prune --identity FILE`"
                ));
            }
        }
        let bases = self.bases_among(&backups);
        let (spared, expired): (Vec<usize>, Vec<usize>) = expired.into_iter().partition(|index| bases.contains(index));
        for index in spared {
            self.step(format!("{} stays, since a saved log continues it", backups[index]));
        }
        Ok(expired.into_iter().map(|index| backups[index].clone()).collect())
    }

    /// Deletes the expired backups of a place under the hosts' lock. Returns those that are gone.
    ///
    /// # Errors
    /// Another run holds the lock.
    #[boxed(?Send)]
    pub async fn prune(&self, place: &Place, expired: Vec<Stored>) -> Result<Vec<Stored>, TaskError> {
        if !expired.is_empty() {
            self.begin_deleting()
                .await
                .map_err(|error| during(format_args!("old backups stay in `{place}`"), &error))?;
        }
        let (store, mut deleted) = (Store::new(self, place), Vec::new());
        for backup in expired {
            // An object lock may protect it.
            match remove(&store, &backup).await {
                Ok(()) => deleted.push(backup),
                Err(error) => self.warn(line(&error)),
            }
        }
        Ok(deleted)
    }

    /// Locks the hosts, and records the run on them.
    async fn begin_deleting(&self) -> Result<(), TaskError> {
        self.fleet.begin_change().await?.into_iter().for_each(|warning| self.warn(warning));
        Ok(())
    }

    async fn examine(&self, store: &Store<'_>, backup: &mut Stored, dry_run: bool) -> Result<Entry, TaskError> {
        let condition = match self.verify_in(store, backup, !dry_run).await.map(|(proof, _)| proof) {
            Ok(proof @ Proof::Damaged { .. }) => {
                self.warn(format!("{backup}: {proof}"));
                Condition::Damaged
            }
            // Only the key can clear that note.
            result if backup.manifest.as_ref().is_some_and(|manifest| manifest.wrong_key) => {
                self.warn(result.map_or_else(|error| line(&error), |_| format!("{backup}: {}", backup.state())));
                Condition::Unreadable
            }
            result => result.map(|_| Condition::Intact)?,
        };
        Ok(Entry { condition, ..backup.entry() })
    }

    /// Notes each new break in the manifest of the last backup before it.
    async fn mark_breaks(
        &self,
        store: &Store<'_>,
        backups: &mut [Stored],
        entries: &[Entry],
        dry_run: bool,
    ) -> Result<(), TaskError> {
        for (backup, found) in backups.iter_mut().zip(breaks(entries)) {
            let name = backup.summary();
            let unmarked = backup.manifest.as_mut().filter(|manifest| manifest.before_break.is_none());
            let (Some(manifest), Some(kind)) = (unmarked, found) else { continue };
            self.warn(format!(
                "{name} is the last backup before {kind}; it stays until you name it to `etcd-ha backup delete`"
            ));
            manifest.before_break = found;
            if !dry_run {
                self.write_manifest(store, manifest).await?;
            }
        }
        Ok(())
    }

    /// What `backup delete` deletes: all copies for a name, and one for a path or a URL.
    ///
    /// # Errors
    /// The name is not that of a backup of this cluster.
    pub async fn deletable(&self, name: &str) -> Result<Listing, TaskError> {
        let cluster = &self.fleet.inventory.cluster;
        let mut listing = if name.contains('/') {
            Listing { backups: self.copies(name).await?, failures: Vec::new() }
        } else {
            let places = with_member_folders(self, self.all_places(&[]), Unreachable::Skip).await;
            let of_reachable_hosts = self.list_named(&places, name).await;
            if of_reachable_hosts.backups.is_empty() {
                // A host that does not answer may have it.
                self.list_named(&with_member_folders(self, places, Unreachable::Report).await, name).await
            } else {
                of_reachable_hosts
            }
        };
        listing.backups.retain(|backup| {
            let is_ours = backup.manifest.as_ref().map(|manifest| manifest.cluster == *cluster);
            name.rsplit('/').next() == Some(&backup.file)
                && is_ours.unwrap_or_else(|| {
                    time_in_name(&backup.file).is_some_and(|(owner, _)| owner.is_empty() || owner == cluster)
                })
        });
        if listing.backups.is_empty() && (listing.failures.is_empty() || name == LATEST) {
            let problem = format!("`{name}` is not the name of a backup of `{cluster}`");
            return Err(TaskError::problem(ExitStatus::Usage, problem, "`etcd-ha backup list` shows the names"));
        }
        listing.backups.iter().try_for_each(Stored::require_known_format)?;
        Ok(listing)
    }

    /// Deletes copies with their manifests under the hosts' lock. Returns the result for each.
    ///
    /// # Errors
    /// Another run holds the lock.
    pub async fn delete(&self, copies: Vec<Stored>) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
        if !copies.is_empty() {
            self.begin_deleting().await?;
        }
        let mut results = Vec::new();
        for copy in copies {
            results.push(remove(&Store::new(self, &copy.place), &copy).await.map(|()| copy));
        }
        Ok(results)
    }
}

/// The manifest goes last, so that the next run finishes an interrupted deletion.
pub(super) async fn remove(store: &Store<'_>, backup: &Stored) -> Result<(), TaskError> {
    store.delete(&backup.file).await?;
    // The manifest beside a file that was decrypted by hand belongs to the encrypted one.
    if backup.manifest.is_some() { store.delete(&manifest_name(&backup.file)).await } else { Ok(()) }
}
