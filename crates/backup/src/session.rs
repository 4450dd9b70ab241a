//! What all work with backups shares.

use crate::manifest::Manifest;
use common::error::{ExitStatus, Explain, line};
use etcd::snapshot::{Contents, Keyspace, NewSnapshot, Reader, SnapshotError, SnapshotStore, measure, read};
use hosts::fleet::{Fleet, TaskError, blocking};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const HASHING: &str = "hashing the keys";

/// A message for the user.
pub enum Notice {
    Step(String),
    Warning(String),
    /// How many bytes of a long step are done. A `total` of 0 is unknown.
    Progress {
        what: String,
        done: u64,
        total: u64,
    },
    ProgressEnded,
}

/// The backups of a cluster.
pub struct Backups<'a> {
    pub fleet: &'a Fleet,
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

    /// [`Backups::drill`] with the version of the cluster. A copy that is not open yet is opened by its name.
    ///
    /// # Errors
    /// The backup cannot be opened, or the drill fails.
    pub async fn drill_named(&self, name: &str, opened: Option<Opened>) -> Result<u64, TaskError> {
        let kept = self.fleet.with_kept_version().await?;
        let backups =
            Backups { fleet: kept.as_ref().unwrap_or(self.fleet), state: self.state.clone(), tell: self.tell };
        match opened {
            Some(opened) => backups.drill(&opened).await,
            None => backups.drill(&backups.open(name).await?).await,
        }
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
    /// What the user has to know before a restore of it.
    pub warning: Option<String>,
    pub keys: Arc<Keyspace>,
    /// Deletes the file when it is dropped.
    _temporary: Option<NewSnapshot>,
}

impl Opened {
    /// The members of the cluster that had this data.
    pub fn peer_urls(&self) -> &[String] {
        let rewound = self.manifest.as_ref().and_then(|manifest| manifest.rewound.as_ref());
        rewound.map_or(&self.keys.peer_urls, |rewound| &rewound.peer_urls)
    }

    /// Keeps the temporary file at its path for as long as it lives.
    pub(super) fn in_file(self, temporary: Option<NewSnapshot>) -> Self {
        Self { _temporary: temporary, ..self }
    }
}

impl Backups<'_> {
    /// Verifies a snapshot file.
    pub(super) async fn open_snapshot(
        &self,
        name: String,
        path: PathBuf,
        temporary: Option<NewSnapshot>,
    ) -> Result<Opened, TaskError> {
        let file = Reader::open(&path).map_err(|error| unreadable(&name, &error.into()))?;
        let (mut source, size) = (file.clone(), file.size().unwrap_or_default());
        // It is read once for its checksum, and once for its pages.
        let bytes = || (file.bytes_read() / 2, size);
        let contents = self.with_progress("checking the snapshot", bytes, blocking(move || read(&mut source))).await?;
        let contents = contents.map_err(|error| unreadable(&name, &error))?;
        self.index(name, path, contents, temporary).await
    }

    /// The SHA-256 of a file.
    pub(super) async fn sha256(&self, path: &Path) -> Result<String, TaskError> {
        let failed = |source| TaskError::Local { path: path.display().to_string(), source };
        let file = Reader::open(path).map_err(failed)?;
        let source = file.clone();
        Ok(self.reading("checking the file", &[&file], blocking(move || measure(source))).await?.map_err(failed)?.1)
    }

    /// Indexes a snapshot file that was just verified.
    pub(super) async fn index(
        &self,
        name: String,
        path: PathBuf,
        contents: Contents,
        mut temporary: Option<NewSnapshot>,
    ) -> Result<Opened, TaskError> {
        if let Some(keys) = temporary.as_mut().and_then(NewSnapshot::take_index) {
            return Ok(Opened {
                name,
                path,
                contents,
                manifest: None,
                warning: None,
                keys: Arc::new(keys),
                _temporary: temporary,
            });
        }
        let file = Reader::open(&path).map_err(|error| unreadable(&name, &error.into()))?;
        let source = file.clone();
        let keys = self.reading("indexing the keys", &[&file], blocking(move || Keyspace::of(source))).await?;
        let keys = Arc::new(keys.map_err(|error| unreadable(&name, &error))?);
        Ok(Opened { name, path, contents, manifest: None, warning: None, keys, _temporary: temporary })
    }

    /// The hash of a member that is compacted up to this revision.
    pub(super) async fn hash(&self, opened: &Opened, compacted: i64) -> Result<u32, TaskError> {
        self.read(HASHING, opened, move |keys| keys.hash(compacted)).await
    }

    /// The hash of a member that is restored from a snapshot, with a bump to this revision or without one.
    pub async fn restored_hash(&self, opened: &Opened, bumped: Option<i64>) -> Result<u32, TaskError> {
        match bumped {
            Some(revision) => self.read(HASHING, opened, move |keys| keys.hash_after_bump(revision)).await,
            None => self.hash(opened, opened.keys.compacted).await,
        }
    }

    /// Reads the keys on a thread that may block. `what` is the text of its progress bar.
    pub async fn read<T: Send + 'static>(
        &self,
        what: &str,
        opened: &Opened,
        work: impl FnOnce(&Keyspace) -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, TaskError> {
        let keys = opened.keys.clone();
        let read = self.reading(what, &[opened.keys.file()], blocking(move || work(&keys))).await?;
        read.map_err(|error| unreadable(&opened.name, &error))
    }
}

pub(super) fn unreadable(name: &str, error: &SnapshotError) -> TaskError {
    match error {
        SnapshotError::Read(source) => TaskError::Local { path: name.to_owned(), source: source.kind().into() },
        error => TaskError::BadBackup { name: name.to_owned(), reason: line(error) },
    }
}

/// Says what was being done when an error happened.
pub(super) fn during(what: impl Display, error: &TaskError) -> TaskError {
    TaskError::Problems { problems: vec![format!("{what}: {}", line(error))], hint: error.hint(), exit: error.exit() }
}
