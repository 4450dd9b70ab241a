//! What all work with backups shares.

use super::manifest::Manifest;
use crate::fleet::{Fleet, TaskError, blocking};
use common::error::{ExitStatus, Explain, line};
use etcd::snapshot::{Contents, Keyspace, NewSnapshot, SnapshotError, SnapshotStore, read};
use std::fmt::Display;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A message for the user.
pub enum Notice {
    Step(String),
    Warning(String),
}

/// The backups of a cluster.
pub struct Backups<'a> {
    pub(crate) fleet: &'a Fleet,
    /// The cluster's folder on the controller, for temporary files.
    pub state: PathBuf,
    pub tell: &'a dyn Fn(Notice),
}

impl Backups<'_> {
    /// Checks that the inventory's private key can decrypt new backups.
    ///
    /// # Errors
    /// It cannot.
    pub async fn check_identity(&self) -> Result<(), TaskError> {
        self.fleet.check_identity().await
    }

    /// [`Backups::drill`] for the backup of this name, with the version of the cluster.
    ///
    /// # Errors
    /// The backup cannot be opened, or the drill fails.
    pub async fn drill_named(&self, name: &str) -> Result<u64, TaskError> {
        let kept = self.fleet.with_kept_version().await?;
        let backups =
            Backups { fleet: kept.as_ref().unwrap_or(self.fleet), state: self.state.clone(), tell: self.tell };
        backups.drill(&backups.open(name).await?).await
    }

    pub(super) fn step(&self, text: String) {
        (self.tell)(Notice::Step(text));
    }

    pub(super) fn warn(&self, text: String) {
        (self.tell)(Notice::Warning(text));
    }

    /// The folder for temporary files. /tmp is often too small for them.
    pub(super) fn scratch(&self) -> PathBuf {
        self.state.join("incoming")
    }

    /// A temporary file that only this user can read.
    pub(super) fn temporary(&self) -> Result<NewSnapshot, TaskError> {
        let hint = "free disk space, or set `XDG_STATE_HOME` to another folder";
        SnapshotStore::new(self.scratch())
            .create_unnamed()
            .map_err(|error| TaskError::problem(ExitStatus::Failed, line(&error), hint))
    }
}

/// A snapshot on the controller, not encrypted, whose checksum and pages are intact.
pub struct Opened {
    /// Where it comes from, for messages.
    pub name: String,
    pub path: PathBuf,
    pub contents: Contents,
    pub manifest: Option<Manifest>,
    pub(crate) keys: Arc<Keyspace>,
    /// Deletes the file when it is dropped.
    _temporary: Option<NewSnapshot>,
}

impl Opened {
    /// Verifies a snapshot file.
    pub(super) async fn of(name: String, path: PathBuf, temporary: Option<NewSnapshot>) -> Result<Self, TaskError> {
        let file = path.clone();
        let contents = blocking(move || read(&mut File::open(file)?)).await?;
        let contents = contents.map_err(|error| unreadable(&name, &error))?;
        Self::with_contents(name, path, contents, temporary).await
    }

    /// The same for a file that was just verified.
    pub(super) async fn with_contents(
        name: String,
        path: PathBuf,
        contents: Contents,
        temporary: Option<NewSnapshot>,
    ) -> Result<Self, TaskError> {
        let file = path.clone();
        let keys = blocking(move || Keyspace::open(&file)).await?.map_err(|error| unreadable(&name, &error))?;
        Ok(Self { name, path, contents, manifest: None, keys: Arc::new(keys), _temporary: temporary })
    }

    /// The hash of a member that is restored from it, with a bump to this revision or without one.
    pub(crate) async fn restored_hash(&self, bumped: Option<i64>) -> Result<u32, TaskError> {
        self.read(move |keys| {
            bumped.map_or_else(|| keys.hash(keys.compacted), |revision| keys.hash_after_bump(revision))
        })
        .await
    }

    /// Reads the keys on a thread that may block.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Keyspace) -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, TaskError> {
        let keys = self.keys.clone();
        blocking(move || work(&keys)).await?.map_err(|error| unreadable(&self.name, &error))
    }
}

fn unreadable(name: &str, error: &SnapshotError) -> TaskError {
    match error {
        SnapshotError::Read(source) => TaskError::Local { path: name.to_owned(), source: source.kind().into() },
        error => TaskError::BadBackup { name: name.to_owned(), reason: line(error) },
    }
}

/// Says what was being done when an error happened.
pub(super) fn during(what: impl Display, error: &TaskError) -> TaskError {
    TaskError::Problems { problems: vec![format!("{what}: {}", line(error))], hint: error.hint(), exit: error.exit() }
}

/// The size of a file in bytes, and its SHA-256.
pub(super) async fn measure(path: &Path) -> Result<(u64, String), TaskError> {
    let file = path.to_owned();
    let measured = blocking(move || etcd::snapshot::measure(&file));
    measured.await?.map_err(|source| TaskError::Local { path: path.display().to_string(), source })
}
