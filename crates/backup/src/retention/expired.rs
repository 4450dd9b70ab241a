//! Finds the backups that `backup.keep` does not keep, and verifies those that it keeps.

use super::rules;
use crate::catalog::listing::BackupFilter;
use crate::catalog::order::{list_positions_newest_first, reorder};
use crate::catalog::store::Store;
use crate::catalog::{Catalog, Stored};
use crate::choose::latest::has_several_clusters;
use crate::live::identity::identify_live_cluster;
use crate::rewind::find_bases_of_saved_logs;
use crate::verify::{ManifestUpdates, verify_in_store};
use crate::workspace::Workspace;
use common::error::line;
use etcd::snapshot::Manifest;
use etcd::snapshot::history::{Condition, Entry, Step, breaks};
use etcd::snapshot::manifest::Proof;
use hosts::fleet::{Fleet, TaskError};
use model::inventory::{Place, Retention};
use report::count;
use time::OffsetDateTime;

/// The backups of one place that may be deleted.
pub struct ExpiredBackups {
    pub place: Place,
    /// An error if the place or one of its backups cannot be read.
    pub backups: Result<Vec<Stored>, TaskError>,
}

/// Finds the expired backups at each place that the inventory writes to. Nothing is deleted yet: reading all places first keeps
/// the time with the hosts' lock short.
pub async fn find_expired(fleet: &Fleet, workspace: &Workspace<'_>, updates: ManifestUpdates) -> Vec<ExpiredBackups> {
    let catalog = Catalog::new(fleet, workspace);
    let mut expired = Vec::new();
    let backup_destinations = catalog.places.written();
    for place in backup_destinations {
        let review = PlaceReview { fleet, workspace, store: catalog.store_at(&place), updates };
        expired.push(ExpiredBackups { place, backups: review.find_expired().await });
    }
    expired
}

/// What the retention rules say about a list of backups.
struct RetentionVerdict {
    /// The condition and content of each backup, in the order of the list.
    states: Vec<Entry>,
    expired_positions: Vec<usize>,
}

/// Applies the retention rules to one place.
struct PlaceReview<'a> {
    fleet: &'a Fleet,
    workspace: &'a Workspace<'a>,
    store: Store<'a>,
    updates: ManifestUpdates,
}

impl PlaceReview<'_> {
    /// Verifies the backups that the retention rules keep at this place, and returns the others.
    /// Without rules, only the newest backup is verified, and none expires.
    async fn find_expired(&self) -> Result<Vec<Stored>, TaskError> {
        let mut backups = self.list_own_backups().await?;
        self.mark_dates_in_future(&backups).await?;
        let keep_rules = self.keep_rules();
        let RetentionVerdict { states, expired_positions } = self.apply_rules(&mut backups, keep_rules).await?;
        if keep_rules.is_some() {
            // Protect the last backup before each sign of lost data from later runs, too.
            self.mark_breaks(&mut backups, &states).await?;
            self.warn_of_unknown_content(&states);
        }
        // A backup also stays if a saved write-ahead log needs it for a replay.
        Ok(spare_bases_of_saved_logs(self.workspace, &backups, expired_positions))
    }

    /// Returns the inventory's retention rules. `None` if it has none, or if this place is on a member.
    fn keep_rules(&self) -> Option<Retention> {
        // The members prune their folders themselves.
        let is_on_member = matches!(self.store.place, Place::Member { .. });
        if is_on_member { None } else { self.fleet.inventory.backup.keep }
    }

    /// Decides which backups expire, and verifies those that stay. If one turns out to be damaged, another has to stay
    /// instead, so the rules are asked again after each verification.
    async fn apply_rules(
        &self,
        backups: &mut Vec<Stored>,
        keep_rules: Option<Retention>,
    ) -> Result<RetentionVerdict, TaskError> {
        // If the backups are of several cluster IDs, the rules need that of the running cluster, so that its backups stay.
        let mut live_cluster_id = None;
        if keep_rules.is_some() && has_several_clusters(backups) {
            let Fleet { inventory, facts_cache, health_cache, .. } = self.fleet;
            let live_cluster = identify_live_cluster(inventory, facts_cache, health_cache).await;
            live_cluster_id = live_cluster.map(|live| live.cluster);
        }
        let mut states: Vec<Entry> = backups.iter().map(Stored::entry).collect();
        loop {
            match rules::next(backups, &states, keep_rules, live_cluster_id) {
                Step::Read(position) => {
                    states[position] = self.verify_backup(&mut backups[position]).await?;
                    let positions = list_positions_newest_first(backups);
                    *backups = reorder(std::mem::take(backups), &positions);
                    states = reorder(states, &positions);
                }
                Step::Delete(expired_positions) => return Ok(RetentionVerdict { states, expired_positions }),
            }
        }
    }

    /// Lists the backups at this place that were taken under one of this cluster's CAs. Another cluster may have the same name.
    async fn list_own_backups(&self) -> Result<Vec<Stored>, TaskError> {
        let mut backups = self.store.list_backups(BackupFilter::Ordinary).await?;
        // Which backups may go depends on all of them, so one from a newer release stops the work.
        backups.iter().try_for_each(Stored::require_known_format)?;
        let own_cas = self.fleet.credentials.all_ca_digests().await?;
        let has_own_ca = |manifest: &Manifest| manifest.ca.as_ref().is_some_and(|ca| own_cas.contains(ca));
        // Only the folder that has changed the CA knows the former one, but the cluster keeps its ID. etcd-ha makes that ID unique.
        let mut own_ids = Vec::new();
        if self.fleet.inventory.adopted().is_none() {
            let manifests = backups.iter().filter_map(|backup| backup.manifest.as_ref());
            own_ids
                .extend(manifests.filter(|manifest| has_own_ca(manifest)).map(|manifest| manifest.cluster_id.clone()));
        }
        backups.retain(|backup| {
            let Some(manifest) = &backup.manifest else { return false };
            has_own_ca(manifest) || (manifest.ca.is_some() && own_ids.contains(&manifest.cluster_id))
        });
        Ok(backups)
    }

    /// Verifies a backup, and returns its state for the retention rules.
    ///
    /// - A damaged backup gets a warning, and counts as `Damaged`.
    /// - A backup that the private key cannot decrypt gets a warning, and counts as `Unreadable`.
    /// - Any other failure is an error.
    async fn verify_backup(&self, backup: &mut Stored) -> Result<Entry, TaskError> {
        let notifier = self.workspace.notifier;
        let result = verify_in_store(self.fleet, notifier, &self.store, backup, self.updates).await;
        // A verification sets this flag in the manifest if the private key does not fit. It stays until a decryption succeeds.
        let has_wrong_key = backup.manifest.as_ref().is_some_and(|manifest| manifest.wrong_key);
        let condition = match result.map(|verification| verification.proof) {
            Ok(proof @ Proof::Damaged { .. }) => {
                notifier.warn(format!("{backup}: {proof}"));
                Condition::Damaged
            }
            // This run had no key, and checked only the checksum. The flag is from an earlier run.
            Ok(_) if has_wrong_key => {
                notifier.warn(format!("{backup}: {}", backup.state()));
                Condition::Unreadable
            }
            Ok(_) => Condition::Intact,
            Err(error) if has_wrong_key => {
                notifier.warn(line(&error));
                Condition::Unreadable
            }
            Err(error) => return Err(error),
        };
        Ok(Entry { condition, ..backup.entry() })
    }

    /// Stores that a backup is misdated, since its date will not show that for ever.
    async fn mark_dates_in_future(&self, backups: &[Stored]) -> Result<(), TaskError> {
        for backup in
            backups.iter().filter(|backup| backup.is_misdated() && backup.is_dated_after(OffsetDateTime::now_utc()))
        {
            self.workspace
                .notifier
                .warn(format!("a wrong clock has dated {backup} in the future, so its revision tells its age"));
            if let Some(manifest) = &backup.manifest
                && self.updates == ManifestUpdates::Write
            {
                self.store.write_manifest(manifest).await?;
            }
        }
        Ok(())
    }

    /// Marks the last backup before each new break in its manifest, so that retention never deletes it. A break is a sign of lost
    /// data between two backups, such as far fewer keys. `states` has an item for each backup.
    async fn mark_breaks(&self, backups: &mut [Stored], states: &[Entry]) -> Result<(), TaskError> {
        for (backup, following_break) in backups.iter_mut().zip(breaks(states)) {
            let Some(kind) = following_break else { continue };
            let name = backup.summary();
            let Some(manifest) = &mut backup.manifest else { continue };
            // An earlier run has marked this backup already.
            if manifest.before_break.is_some() {
                continue;
            }
            self.workspace.notifier.warn(format!(
                "{name} is the last backup before {kind}; it stays until you name it to `etcd-ha backup delete`"
            ));
            manifest.before_break = Some(kind);
            // A dry run changes the manifest only in memory.
            if self.updates == ManifestUpdates::Write {
                self.store.write_manifest(manifest).await?;
            }
        }
        Ok(())
    }

    /// Warns of intact backups whose revision or number of keys only the private key would show.
    /// They are not deleted, since each may be the last one before a loss of data.
    fn warn_of_unknown_content(&self, states: &[Entry]) {
        let unknown =
            states.iter().filter(|state| state.condition == Condition::Intact && !state.point.is_known()).count();
        if unknown > 0 {
            self.workspace.notifier.warn(format!(
                "`{}` keeps {} of unknown content until `etcd-ha backup prune --identity FILE`",
                self.store.place,
                count(unknown, "encrypted backup")
            ));
        }
    }
}

/// Returns the backups at `expired_positions`, except the bases: those with which the replay of a saved write-ahead log begins.
fn spare_bases_of_saved_logs(
    workspace: &Workspace<'_>,
    backups: &[Stored],
    expired_positions: Vec<usize>,
) -> Vec<Stored> {
    let base_positions = find_bases_of_saved_logs(&workspace.folder, backups);
    let mut expired = Vec::new();
    for position in expired_positions {
        let backup = &backups[position];
        if base_positions.contains(&position) {
            workspace.notifier.step(format!("{backup} stays, since a saved log continues it"));
        } else {
            expired.push(backup.clone());
        }
    }
    expired
}
