//! Snapshot files on the controller: checks, indexes and hashes them.

pub(crate) mod unpack;

use crate::workspace::{ByteProgress, Notifier};
use common::boxed;
use common::error::line;
use diagnosis::refusal::RestoreObstacle;
use etcd::snapshot::manifest::Manifest;
use etcd::snapshot::{Contents, Keyspace, NewSnapshot, Reader, SnapshotError, read_and_index};
use hosts::fleet::{TaskError, blocking};
use model::cluster::transfer::{GzipFile, OwnCopy, SnapshotSources};
use semver::Version;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

const HASHING: &str = "hashing the keys";

/// A file on the controller.
pub(crate) struct LocalFile {
    pub path: PathBuf,
    /// Deletes the file when it is dropped. `None` for a file that stays.
    pub temporary: Option<NewSnapshot>,
}

impl LocalFile {
    pub fn permanent(path: PathBuf) -> Self {
        Self { path, temporary: None }
    }

    pub fn temporary(file: NewSnapshot) -> Self {
        Self { path: file.path().to_owned(), temporary: Some(file) }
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
    /// The gzip file of this snapshot, if the host compressed the download.
    pub(crate) compressed: Option<NewSnapshot>,
    /// The gzip file from which this snapshot was unpacked.
    pub(crate) stored_gzip: Option<LocalFile>,
    /// The hosts that should have this data in a file of their own.
    pub own_copies: BTreeMap<String, OwnCopy>,
    /// Deletes the file when it is dropped.
    _temporary: Option<NewSnapshot>,
}

impl Opened {
    /// The members of the cluster that had this data.
    pub fn peer_urls(&self) -> &[String] {
        let rewound = self.manifest.as_ref().and_then(|manifest| manifest.rewound.as_ref());
        rewound.map_or(&self.keys.peer_urls, |rewound| &rewound.peer_urls)
    }

    /// Lists the files from which a restore can make this snapshot on a host.
    ///
    /// # Errors
    /// The compressed backup is gone.
    pub fn list_sources(&self) -> Result<SnapshotSources, TaskError> {
        let mut gzip = None;
        if let Some(LocalFile { path, .. }) = &self.stored_gzip {
            let metadata = path.metadata().map_err(|source| TaskError::Local { path: self.name.clone(), source })?;
            gzip = Some(GzipFile { path: path.clone(), size: metadata.len() });
        }
        Ok(SnapshotSources { checksum: self.contents.checksum.clone(), gzip, own_copies: self.own_copies.clone() })
    }

    /// Keeps the temporary file at its path for as long as it lives.
    pub(crate) fn with_temporary_file(self, temporary: Option<NewSnapshot>) -> Self {
        Self { _temporary: temporary, ..self }
    }

    /// The hash of all keys, as a member with exactly this data would compute it.
    pub(crate) async fn hash_keys(&self, notifier: Notifier<'_>) -> Result<u32, TaskError> {
        self.hash_after_compaction(notifier, self.keys.compacted).await
    }

    /// The hash that a member with this data would compute after a compaction up to `revision`.
    pub(crate) async fn hash_after_compaction(&self, notifier: Notifier<'_>, revision: i64) -> Result<u32, TaskError> {
        self.read_keys(notifier, HASHING, move |keys| keys.hash(revision)).await
    }

    /// The hash of a member that is restored from this snapshot. `bumped_to` is the revision to which the restore raises the data, if any.
    #[boxed(?Send)]
    pub async fn hash_after_restore<'a>(
        &'a self,
        notifier: Notifier<'a>,
        bumped_to: Option<i64>,
    ) -> Result<u32, TaskError> {
        match bumped_to {
            Some(revision) => self.read_keys(notifier, HASHING, move |keys| keys.hash_after_bump(revision)).await,
            None => self.hash_keys(notifier).await,
        }
    }

    /// Runs `work` on the snapshot's keys, on a thread that may block. `label` is the text of its progress bar.
    pub(crate) async fn read_keys<T: Send + 'static>(
        &self,
        notifier: Notifier<'_>,
        label: &str,
        work: impl FnOnce(&Keyspace) -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, TaskError> {
        let keys = self.keys.clone();
        let reading = blocking(move || work(&keys));
        let result = notifier.show_reading(label, &[self.keys.file()], reading).await?;
        result.map_err(|error| unreadable(&self.name, &error))
    }
}

/// Checks the checksum and the pages of a snapshot file, and indexes its keys. `name` stands for the file in messages.
pub(crate) async fn open_snapshot(notifier: Notifier<'_>, name: String, file: LocalFile) -> Result<Opened, TaskError> {
    /// The file is read once for its checksum, and once for its pages.
    const READINGS: u64 = 2;
    let reader = Reader::open(&file.path).map_err(|error| unreadable(&name, &error.into()))?;
    // The size only scales the progress bar.
    let total = reader.size().unwrap_or_default();
    let progress = || ByteProgress { done: reader.bytes_read() / READINGS, total };
    let thread_reader = reader.clone();
    let checking = blocking(move || read_and_index(&thread_reader));
    let checked = notifier.show_progress("checking the snapshot", progress, checking).await?;
    let (contents, index) = checked.map_err(|error| unreadable(&name, &error))?;
    open_with_index(notifier, name, file, contents, index).await
}

/// Opens a snapshot file whose check has just returned `contents`. A file that was indexed while it arrived is not read again.
pub(crate) async fn open_checked_snapshot(
    notifier: Notifier<'_>,
    name: String,
    mut file: LocalFile,
    contents: Contents,
) -> Result<Opened, TaskError> {
    let index = file.temporary.as_mut().and_then(NewSnapshot::take_index);
    open_with_index(notifier, name, file, contents, index).await
}

/// Opens a checked snapshot file. Without an `index`, it builds one.
async fn open_with_index(
    notifier: Notifier<'_>,
    name: String,
    file: LocalFile,
    contents: Contents,
    index: Option<Keyspace>,
) -> Result<Opened, TaskError> {
    let LocalFile { path, temporary } = file;
    let keys = match index {
        Some(keys) => keys,
        None => {
            let reader = Reader::open(&path).map_err(|error| unreadable(&name, &error.into()))?;
            index_keys(notifier, &name, reader).await?
        }
    };
    Ok(Opened {
        name,
        path,
        contents,
        manifest: None,
        compressed: None,
        stored_gzip: None,
        own_copies: BTreeMap::new(),
        warning: None,
        keys: Arc::new(keys),
        _temporary: temporary,
    })
}

/// Builds the index of the keys in a database file, with a progress bar. `name` stands for the file in errors.
pub(crate) async fn index_keys(notifier: Notifier<'_>, name: &str, database: Reader) -> Result<Keyspace, TaskError> {
    let thread_reader = database.clone();
    let indexing = blocking(move || Keyspace::of(thread_reader));
    let keys = notifier.show_reading("indexing the keys", &[&database], indexing).await?;
    keys.map_err(|error| unreadable(name, &error))
}

/// Refuses data that a newer minor version than the desired one has written.
pub fn check_version(name: &str, written: Option<&Version>, desired: &Version) -> Result<(), TaskError> {
    let Some(version) = written.filter(|version| *version > desired) else { return Ok(()) };
    let series = format!("{}.{}", version.major, version.minor);
    Err(TaskError::refused(RestoreObstacle::NewerData {
        name: name.to_string(),
        series: series.to_string(),
        desired: desired.clone(),
    }))
}

pub(crate) fn unreadable(name: &str, error: &SnapshotError) -> TaskError {
    match error {
        SnapshotError::Read(source) => TaskError::Local { path: name.to_owned(), source: source.kind().into() },
        error => TaskError::BadBackup { name: name.to_owned(), reason: line(error) },
    }
}
