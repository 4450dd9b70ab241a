//! What a restore and an upgrade save for later rewinds and put-backs. The cluster serves meanwhile.

use super::Remote;
use backup::restore::complete_last_snapshot;
use backup::rewind::{save_log_before_upgrade, take_new_base};
use backup::{Notice, Workspace};
use hosts::fleet::TaskError;
use model::cluster::SnapshotPlace;
use semver::Version;
use std::path::PathBuf;

impl Remote<'_> {
    pub(super) async fn save_log(&self, running: &Version) -> Result<(), TaskError> {
        if !self.has_folder_for_snapshots() {
            return Ok(());
        }
        // An upgrade may be the cure for an outage.
        if !self.fleet.get_health_not_older_than(None).await.is_ok_and(|members| members.has_quorum()) {
            return Ok(());
        }
        self.quietly(async |workspace| save_log_before_upgrade(&self.fleet, workspace, running).await).await
    }

    pub(super) async fn take_base(&self) -> Result<(), TaskError> {
        if !self.has_folder_for_snapshots() {
            return Ok(());
        }
        self.quietly(async |workspace| take_new_base(&self.fleet, workspace).await).await
    }

    /// Returns the snapshot that has all data from before the run's restore, if the user wants one.
    pub(super) async fn complete_snapshot(&self) -> Result<Option<PathBuf>, TaskError> {
        let SnapshotPlace::Folder(folder) = &self.fleet.options.snapshots else { return Ok(None) };
        let Some(restore) = self.fleets().iter().find_map(|fleet| fleet.scope.restore.clone()) else { return Ok(None) };
        let own_snapshot = self.find_own_snapshot();
        self.quietly(async |workspace| {
            complete_last_snapshot(&self.fleet, workspace, folder, &restore, own_snapshot).await
        })
        .await
    }

    fn has_folder_for_snapshots(&self) -> bool {
        matches!(self.fleet.options.snapshots, SnapshotPlace::Folder(_))
    }

    /// Shows only the progress of the work.
    async fn quietly<T>(&self, work: impl AsyncFnOnce(&Workspace<'_>) -> Result<T, TaskError>) -> Result<T, TaskError> {
        let tell = |notice| {
            if !matches!(notice, Notice::Step(_)) {
                (self.tell)(notice);
            }
        };
        self.unless_stopped(async { work(&self.workspace(&tell)?).await }).await
    }
}
