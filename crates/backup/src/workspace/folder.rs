//! The cluster's folder on the controller.

use common::error::{ExitStatus, line};
use etcd::snapshot::{KeyFile, NewSnapshot, SnapshotStore};
use hosts::fleet::TaskError;
use model::inventory::Place;
use report::human_bytes;
use std::path::PathBuf;
use storage::StorageError;

/// So many bytes of the disk stay free. A member on this machine needs room for its next WAL files.
const RESERVED_BYTES: u64 = 256 << 20;
pub(crate) const HOW_TO_MAKE_ROOM: &str = "free disk space, or set `XDG_STATE_HOME` to another folder";

/// The folder on the controller with a cluster's temporary files, saved logs, and snapshots.
pub struct StateFolder {
    pub(super) path: PathBuf,
}

impl StateFolder {
    /// The folder for temporary files. /tmp is often too small for them.
    pub(crate) fn scratch(&self) -> PathBuf {
        self.path.join("incoming")
    }

    /// The folder with the copies of the members' write-ahead logs.
    pub(crate) fn saved_logs(&self) -> SnapshotStore {
        SnapshotStore::new(self.path.join("wal"))
    }

    /// The snapshots that runs take before a change.
    pub(crate) fn snapshots_of_runs(&self) -> SnapshotStore {
        SnapshotStore::new(self.path.join("snapshots"))
    }

    /// The folder for rescued data that has no other place.
    #[must_use]
    pub fn spare_place(&self) -> Place {
        Place::Folder(self.path.join("recovered"))
    }

    /// The folder for bases: the backups with which the replay of a log begins.
    pub(crate) fn base_place(&self) -> Place {
        Place::Folder(self.path.join("bases"))
    }

    /// The folders with the snapshots that commands other than `backup` take or keep.
    pub(crate) fn snapshot_places(&self) -> [Place; 3] {
        [Place::Folder(self.path.join("snapshots")), self.spare_place(), self.base_place()]
    }

    /// Creates a temporary file that only this user can read. Dropping the result deletes the file.
    pub(crate) fn create_temporary(&self) -> Result<NewSnapshot, TaskError> {
        let created = SnapshotStore::new(self.scratch()).create_unnamed();
        created.map_err(|error| TaskError::problem(ExitStatus::Failed, line(&error), HOW_TO_MAKE_ROOM))
    }

    /// Creates a temporary file with a name, which can become a backup without being copied. A killed run leaves it behind for a while.
    pub(crate) fn create_named_temporary(&self) -> Result<NewSnapshot, TaskError> {
        let created = SnapshotStore::new(self.scratch()).create();
        created.map_err(|error| TaskError::problem(ExitStatus::Failed, line(&error), HOW_TO_MAKE_ROOM))
    }

    /// Creates a temporary file for keys and values that may not fit into memory.
    pub(crate) fn create_key_file(&self) -> Result<KeyFile, TaskError> {
        Ok(KeyFile::new(self.create_temporary()?.path()).map_err(StorageError::Io)?)
    }

    /// The error for a temporary file that cannot be read or written.
    pub(crate) fn scratch_error(&self, source: std::io::Error) -> TaskError {
        TaskError::Local { path: self.scratch().display().to_string(), source }
    }

    /// Fails unless the disk has room for `bytes` of temporary files, and a reserve. `what` names those files in the error.
    pub(crate) fn require_space(&self, what: &str, bytes: u64) -> Result<(), TaskError> {
        // Creating a file also creates the folder, and gives `statvfs` a path on the right disk.
        let probe = self.create_temporary()?;
        let disk = rustix::fs::statvfs(probe.path()).map_err(|error| StorageError::Io(error.into()))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let needed = bytes.saturating_add(RESERVED_BYTES);
        if free >= needed {
            return Ok(());
        }
        let problem = format!(
            "{what} needs {} in `{}`, and only {} are free",
            human_bytes(needed),
            self.path.display(),
            human_bytes(free)
        );
        Err(TaskError::problem(ExitStatus::Failed, problem, HOW_TO_MAKE_ROOM))
    }
}
