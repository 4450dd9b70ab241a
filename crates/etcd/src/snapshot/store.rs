//! The folder on the controller where snapshots are kept, each with a manifest. Only its owner has access.

use super::contents::{Contents, SnapshotError, measure, read};
use super::history::{Break, Condition, Entry, Point, Step, breaks, next_step};
use super::keyspace::Keyspace;
use common::error::StoredFormat;
use common::files;
use semver::Version;
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::NamedTempFile;
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

/// The end of the names of encrypted snapshots.
pub const ENCRYPTED: &str = ".age";
/// The format of the manifests of snapshots and backups, which the key `format` has. Programs read both kinds alike.
pub const MANIFEST_FORMAT: StoredFormat = StoredFormat { name: "a manifest", version: 1 };

const MAX_SNAPSHOTS: usize = 5;
/// The maximum size of a manifest in bytes.
const MAX_MANIFEST: u64 = 1 << 20;
/// The prefix of files that are not complete yet.
const INCOMPLETE: &str = ".incoming-";
/// The time without changes after which an incomplete file counts as a leftover, unless a run has locked it.
const LEFTOVER_AGE: Duration = Duration::from_secs(60);

/// The description of a snapshot, in a JSON file beside it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The name of the snapshot file.
    pub file: String,
    /// The cluster's name in the inventory.
    pub cluster: String,
    /// The cluster's ID in hexadecimal.
    pub cluster_id: String,
    /// The host of the member that the snapshot was taken from.
    pub member: String,
    /// The ID of that member in hexadecimal.
    pub member_id: String,
    /// The oldest version that a member ran.
    pub from: Version,
    /// The version that was deployed next.
    pub to: Version,
    /// The cluster version, if it was known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_version: Option<String>,
    /// The snapshot contains all raft entries up to this index. Older versions of etcd-ha did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<u64>,
    /// See [`Contents::revision`].
    pub revision: i64,
    /// See [`Contents::keys`].
    pub keys: u64,
    /// [`Contents::newest`] and [`Keyspace::count`]. Older versions of etcd-ha did not record them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_revision: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_keys: Option<u64>,
    /// The break before which it is the last snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_break: Option<Break>,
    /// [`Contents::hash`] in hexadecimal.
    pub hash: String,
    /// The size of the file in bytes.
    pub size: u64,
    /// The SHA-256 of the file in hexadecimal.
    pub sha256: String,
    /// The time when the snapshot was taken.
    #[serde(with = "time::serde::rfc3339")]
    pub taken: OffsetDateTime,
    /// The version of etcd-ha that took the snapshot.
    pub etcd_ha: String,
}

impl Manifest {
    fn entry(&self, condition: Condition) -> Entry {
        Entry {
            point: Point::new(&self.cluster_id, self.client_revision, self.client_keys),
            condition,
            mark: self.before_break,
        }
    }
}

/// The name of a snapshot file, such as `20261124T021500Z-3.4.23-to-3.5.16.db`. The names sort by time.
#[must_use]
pub fn file_name(at: OffsetDateTime, from: &Version, to: &Version) -> String {
    format!("{}-{from}-to-{to}.db", timestamp(at))
}

/// A time for file names, `20261124T021500Z`.
#[must_use]
pub fn timestamp(at: OffsetDateTime) -> String {
    let format = format_description!("[year][month][day]T[hour][minute][second]Z");
    at.to_offset(UtcOffset::UTC).format(format).unwrap_or_default()
}

/// The folder with the snapshots of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotStore {
    folder: PathBuf,
}

impl SnapshotStore {
    /// The folder need not exist.
    #[must_use]
    pub fn new(folder: PathBuf) -> Self {
        Self { folder }
    }

    /// The path of the snapshot with this file name.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Creates an empty snapshot. It is deleted when dropped, unless it is saved.
    ///
    /// # Errors
    /// The folder cannot be created or written to.
    pub fn create(&self) -> Result<NewSnapshot, SnapshotError> {
        let error = write_error(&self.folder);
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder).map_err(&error)?;
        fs::set_permissions(&self.folder, Permissions::from_mode(0o700)).map_err(&error)?;
        let file = self.incomplete_file().map_err(&error)?;
        Ok(NewSnapshot { store: self.clone(), path: file.path().to_owned(), file })
    }

    /// Creates a snapshot that cannot be saved. Where there is a `/proc`, it has no name in the folder, so that even a killed process
    /// leaves nothing behind.
    ///
    /// # Errors
    /// The folder cannot be created or written to.
    pub fn create_unnamed(&self) -> Result<NewSnapshot, SnapshotError> {
        let mut new = self.create()?;
        // Child processes can open this path, too.
        let path = fs::canonicalize("/proc/self/fd").map(|folder| folder.join(new.file.as_raw_fd().to_string()));
        let Ok(path) = path else { return Ok(new) };
        fs::remove_file(std::mem::replace(&mut new.path, path)).map_err(write_error(&self.folder))?;
        // Not every file system can open a deleted file again.
        if File::open(&new.path).is_ok() { Ok(new) } else { self.create() }
    }

    /// Creates a temporary file that only this user can read. If this run is killed, a later one deletes it.
    ///
    /// # Errors
    /// The folder does not exist, or cannot be written to.
    pub fn incomplete_file(&self) -> io::Result<NamedTempFile> {
        self.delete_leftovers();
        let file = tempfile::Builder::new().prefix(INCOMPLETE).tempfile_in(&self.folder)?;
        // On a file system without locks, leftovers stay.
        let _ = file.as_file().try_lock();
        Ok(file)
    }

    /// Deletes incomplete files of runs that were killed.
    fn delete_leftovers(&self) {
        let Ok(entries) = fs::read_dir(&self.folder) else { return };
        for entry in entries.flatten() {
            let modified = entry.metadata().and_then(|metadata| metadata.modified());
            let is_old = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > LEFTOVER_AGE));
            if is_old
                && entry.file_name().to_string_lossy().starts_with(INCOMPLETE)
                && File::open(entry.path()).is_ok_and(|file| file.try_lock().is_ok())
            {
                // The next run tries again.
                let _ = fs::remove_file(entry.path());
            }
        }
    }

    /// The manifests of all snapshots, the newest first. Other files are ignored.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn list(&self) -> Result<Vec<Manifest>, SnapshotError> {
        let entries = match fs::read_dir(&self.folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(write_error(&self.folder)(error)),
        };
        let names = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok());
        let mut manifests: Vec<_> = names.filter_map(|name| self.manifest(&name)).collect();
        manifests.sort_by(|a, b| b.file.cmp(&a.file));
        Ok(manifests)
    }

    /// The manifest of a snapshot, if it matches the file.
    fn manifest(&self, name: &str) -> Option<Manifest> {
        let path = self.path(name);
        let metadata = fs::symlink_metadata(&path).ok()?;
        let json: serde_json::Value =
            serde_json::from_slice(&files::read(&manifest_path(&path), MAX_MANIFEST).ok()?).ok()?;
        // What is not listed is neither relied on nor deleted.
        MANIFEST_FORMAT.check(name, json["format"].as_u64()).ok()?;
        let manifest: Manifest = serde_json::from_value(json).ok()?;
        (metadata.is_file() && metadata.len() == manifest.size && manifest.file == name).then_some(manifest)
    }

    /// Reads a snapshot, and completes its manifest. Of an encrypted one, it checks the SHA-256.
    fn examine(&self, manifest: &mut Manifest) -> Result<Condition, SnapshotError> {
        let path = self.path(&manifest.file);
        if measure(&path)?.1 != manifest.sha256 {
            return Ok(Condition::Damaged);
        }
        if manifest.client_keys.is_none() {
            manifest.client_revision = Some(read(&mut File::open(&path)?)?.newest);
            manifest.client_keys = Some(Keyspace::open(&path)?.count());
        }
        Ok(Condition::Intact)
    }

    /// A manifest in a temporary file.
    fn draft_of(&self, manifest: &Manifest) -> io::Result<NamedTempFile> {
        #[derive(Serialize)]
        struct Marked<'a> {
            format: u64,
            #[serde(flatten)]
            manifest: &'a Manifest,
        }
        let mut file = self.incomplete_file()?;
        file.write_all(
            (serde_json::to_string_pretty(&Marked { format: MANIFEST_FORMAT.version, manifest })? + "\n").as_bytes(),
        )?;
        file.as_file().sync_all()?;
        Ok(file)
    }

    /// Deletes the oldest snapshots, but never `new`, which may have an older name if the clock was set back.
    fn delete_oldest(&self, new: &Manifest) -> Result<(), SnapshotError> {
        let mut all = self.list()?;
        all.sort_by_key(|manifest| manifest.file != new.file);
        let mut entries: Vec<Entry> = all.iter().map(|manifest| manifest.entry(Condition::Unread)).collect();
        let expired = loop {
            // Snapshots from before an upgrade are counted apart, so that others never push them out.
            let same_kind = |index: &usize| (all[*index].from == all[*index].to) == (new.from == new.to);
            let newest =
                (0..all.len()).filter(same_kind).filter(|index| entries[*index].is_usable()).take(MAX_SNAPSHOTS);
            let wanted = (0..all.len()).filter(|index| !same_kind(index)).chain(newest).collect();
            match next_step(&entries, &wanted) {
                Step::Read(index) => {
                    let condition = self.examine(&mut all[index]).unwrap_or(Condition::Unreadable);
                    entries[index] = all[index].entry(condition);
                }
                Step::Delete(expired) => break expired,
            }
        };
        for (manifest, found) in all.iter_mut().zip(breaks(&entries)).filter(|(old, found)| old.before_break != *found)
        {
            manifest.before_break = found;
            let path = manifest_path(&self.path(&manifest.file));
            self.draft_of(manifest).and_then(|file| Ok(file.persist(&path)?)).map_err(write_error(&path))?;
        }
        for old in expired.into_iter().map(|index| &all[index]) {
            let path = self.path(&old.file);
            // The manifest is deleted last, because a snapshot without one would never be deleted.
            for path in [&path, &manifest_path(&path)] {
                fs::remove_file(path).map_err(write_error(path))?;
            }
        }
        Ok(())
    }
}

/// A snapshot that is not saved yet.
#[derive(Debug)]
pub struct NewSnapshot {
    store: SnapshotStore,
    file: NamedTempFile,
    path: PathBuf,
}

impl NewSnapshot {
    /// The temporary file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends `bytes`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.file.write_all(bytes).map_err(write_error(&self.store.folder))
    }

    /// Reads the snapshot back from the disk. Checks that it is undamaged and contains everything up to `revision`.
    ///
    /// # Errors
    /// The check failed.
    pub fn verify(&mut self, revision: i64) -> Result<Contents, SnapshotError> {
        self.file.as_file().sync_all().map_err(write_error(&self.store.folder))?;
        let contents = read(self.file.as_file_mut())?;
        contents.reaches(revision)?;
        Ok(contents)
    }

    /// Saves the snapshot with its manifest, and deletes the oldest ones.
    ///
    /// # Errors
    /// The files cannot be written, or exist already.
    pub fn save(self, manifest: &Manifest) -> Result<PathBuf, SnapshotError> {
        let store = self.store.clone();
        let path = self.save_beside(manifest)?;
        store.delete_oldest(manifest)?;
        Ok(path)
    }

    /// Saves the snapshot with its manifest, and deletes none.
    ///
    /// # Errors
    /// The files cannot be written, or exist already.
    pub fn save_beside(self, manifest: &Manifest) -> Result<PathBuf, SnapshotError> {
        let Self { store, file, .. } = self;
        file.as_file().sync_all().map_err(write_error(&store.folder))?;
        let path = store.path(&manifest.file);
        let manifest_path = manifest_path(&path);
        let error = write_error(&manifest_path);
        // The manifest is saved first, so that every snapshot has one.
        let manifest_file = store.draft_of(manifest).map_err(&error)?;
        manifest_file.persist_noclobber(&manifest_path).map_err(|failed| error(failed.error))?;
        file.persist_noclobber(&path).map_err(|failed| write_error(&path)(failed.error))?;
        // The directory entries have to be on the disk before the cluster changes.
        File::open(&store.folder).and_then(|folder| folder.sync_all()).map_err(write_error(&store.folder))?;
        Ok(path)
    }
}

fn manifest_path(snapshot: &Path) -> PathBuf {
    let name = snapshot.file_name().unwrap_or_default().to_string_lossy();
    snapshot.with_file_name(name.trim_end_matches(ENCRYPTED)).with_extension("json")
}

fn write_error(path: &Path) -> impl Fn(io::Error) -> SnapshotError {
    move |source| SnapshotError::Write { path: path.to_path_buf(), source }
}
