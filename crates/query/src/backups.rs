//! Work with the backups of a cluster.

use backup::retention::{self, ExpiredBackups};
use backup::rewind::{self, Moment, Past, Search};
use backup::take::{self, NewBackup, SourceOptions};
use backup::undelete::{self, Found, Pick};
use backup::verify::{self, ManifestUpdates, Verification};
use backup::{Catalog, Listing, Opened, Selection, Stored, Workspace, choose};
use etcd::snapshot::KeyFile;
use hosts::fleet::{Fleet, TaskError, check_backup_identity};
use model::inventory::Place;

/// The functions of the crate `backup` that need the members, for the command line, which must not get the fleet.
/// Each method only forwards to the function of its name.
pub struct BackupCommands<'a> {
    fleet: &'a Fleet,
    pub workspace: &'a Workspace<'a>,
    pub catalog: Catalog<'a>,
}

impl<'a> BackupCommands<'a> {
    pub(crate) fn new(fleet: &'a Fleet, workspace: &'a Workspace<'a>) -> Self {
        Self { fleet, workspace, catalog: Catalog::new(fleet, workspace) }
    }

    pub async fn check_identity(&self) -> Result<(), TaskError> {
        check_backup_identity(&self.fleet.inventory.backup).await
    }

    pub async fn find_copies(&self, name: &str) -> Result<Vec<Stored>, TaskError> {
        choose::find_copies(self.fleet, &self.catalog, name).await
    }

    pub async fn open_to_read(&self, name: &str) -> Result<Opened, TaskError> {
        choose::open_to_read(self.fleet, &self.catalog, name).await
    }

    pub async fn preview_source(&self, options: &SourceOptions<'_>) -> Result<Option<String>, TaskError> {
        take::preview_source(self.fleet, self.workspace.notifier, options).await
    }

    pub async fn take_backup(&self, from: Option<&str>) -> Result<Opened, TaskError> {
        take::take_backup(self.fleet, self.workspace, from).await
    }

    pub async fn take_backup_or_copy(&self, options: &SourceOptions<'_>) -> Result<NewBackup, TaskError> {
        take::take_backup_or_copy(self.fleet, self.workspace, options).await
    }

    pub async fn turn_auth_off(&self, new_backup: &mut Opened) -> Result<(), TaskError> {
        take::turn_auth_off_in_backup(self.workspace.notifier, new_backup).await
    }

    pub async fn require_no_v2_keys(&self, new_backup: &Opened) -> Result<(), TaskError> {
        take::require_no_v2_keys(self.fleet, self.workspace.notifier, new_backup).await
    }

    pub async fn store_backup(
        &self,
        snapshot: &Opened,
        places: &[Place],
    ) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
        take::store_backup(&self.catalog, snapshot, places).await
    }

    pub async fn verify_copy(&self, copy: &mut Stored) -> Result<Verification, TaskError> {
        verify::verify_copy(self.fleet, &self.catalog, copy).await
    }

    pub async fn run_drill(&self, name: &str, opened: Option<Opened>) -> Result<u64, TaskError> {
        verify::run_drill(self.fleet, self.workspace, name, opened).await
    }

    /// Stores beside the `copies` of a backup, and on the hosts that answer soon, that its drill has passed.
    pub async fn note_passed_drill(&self, copies: Vec<Stored>) {
        let Some(backup) = copies.first().map(|copy| copy.file.clone()) else { return };
        let time = time::OffsetDateTime::now_utc();
        verify::note_passed_drill(&self.catalog, copies, time).await;
        crate::queries::observe_briefly(self.fleet).await;
        let drill = model::host::PassedDrill { time, cluster: self.fleet.inventory.cluster.clone(), backup };
        if let Err(error) = self.fleet.record_drill(&drill).await {
            self.workspace.notifier.warn(format!("`status` may not show this drill: {}", common::error::line(&error)));
        }
    }

    /// Tells the hosts that answer soon if one of these verified copies proves that their encrypted backups can be decrypted.
    pub async fn note_decryption(&self, good_copies: &[Stored]) {
        let inventory = &self.fleet.inventory;
        let decrypted = good_copies.iter().filter(|copy| copy.is_decrypted_backup_of(&inventory.cluster));
        let Some(taken) = decrypted.filter_map(Stored::taken).max() else { return };
        if inventory.backup.recipients.is_empty() {
            return;
        }
        crate::queries::observe_briefly(self.fleet).await;
        if let Err(error) = self.fleet.record_decryption(taken).await {
            let reason = common::error::line(&error);
            self.workspace.notifier.warn(format!(
                "could not record the decryption on every member, so some might not delete their unencrypted backups: {reason}"
            ));
        }
    }

    pub async fn find_expired(&self, updates: ManifestUpdates) -> Vec<ExpiredBackups> {
        retention::find_expired(self.fleet, self.workspace, updates).await
    }

    pub async fn delete_expired(&self, expired: ExpiredBackups) -> Result<Vec<Stored>, TaskError> {
        retention::delete_expired(&self.fleet.recorder, &self.catalog, expired).await
    }

    pub async fn find_copies_to_delete(&self, name: &str) -> Result<Listing, TaskError> {
        retention::find_copies_to_delete(self.fleet, &self.catalog, name).await
    }

    pub async fn delete_copies(&self, copies: Vec<Stored>) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
        retention::delete_copies(&self.fleet.recorder, &self.catalog, copies).await
    }

    pub async fn rewind_to(&self, moment: Moment, search: &Search) -> Result<Opened, TaskError> {
        rewind::rewind_to(self.fleet, self.workspace, moment, search).await
    }

    pub async fn read_past(&self, selection: &Selection, search: &Search) -> Result<Past, TaskError> {
        rewind::read_past(self.fleet, self.workspace, selection, search).await
    }

    pub async fn find_deleted(&self, selection: &Selection, pick: Pick, search: &Search) -> Result<Found, TaskError> {
        undelete::find_deleted(self.fleet, self.workspace, selection, pick, search).await
    }

    pub async fn drop_ended_leases(&self, values: &KeyFile, selection: &Selection) -> Result<KeyFile, TaskError> {
        undelete::drop_ended_leases(self.fleet, &self.workspace.folder, values, selection).await
    }
}
