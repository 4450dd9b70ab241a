//! A folder on the controller where snapshots or backups are kept, each with a manifest. Only its owner has access to the files.

use super::bolt;
use super::cleaner::Cleaner;
use super::contents::{Checksum, Contents, SnapshotError, measure, read};
use super::history::{Condition, Entry, Step, breaks, next_step};
use super::indexed::walk_and_index;
use super::keyspace::Keyspace;
use super::manifest::{MAX_SIZE, Manifest, manifest_name};
use super::reader::Reader;
use super::writeback::Writeback;
use crate::scratch::Scratch;
use common::files;
use semver::Version;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, DirEntry, File, Permissions};
use std::io::{self, Read, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::NamedTempFile;
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

const MAX_SNAPSHOTS: usize = 5;
/// The number of bytes between two reports of progress.
/// Each piece is synced. One sync of a whole file would hold up the writes of a member on the same disk.
const COPIED_AT_ONCE: u64 = 16 << 20;
/// The prefix of files that are not complete yet.
const INCOMPLETE: &str = ".incoming-";
/// The time without changes after which an incomplete file counts as a leftover, unless a run has locked it.
const LEFTOVER_AGE: Duration = Duration::from_secs(60);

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
        self.create_folder().map_err(&error)?;
        fs::set_permissions(&self.folder, Permissions::from_mode(0o700)).map_err(&error)?;
        let file = self.incomplete_file().map_err(&error)?;
        Ok(NewSnapshot {
            store: self.clone(),
            path: file.path().to_owned(),
            file,
            checksum: Checksum::default(),
            writeback: Writeback::default(),
            index: None,
            cleaner: None,
            scratch: None,
        })
    }

    /// Creates a snapshot that cannot be saved. Where there is a `/proc`, it has no name in the folder, so that even a killed process
    /// leaves nothing behind. Elsewhere, another process sees to that.
    ///
    /// # Errors
    /// The folder cannot be created or written to.
    pub fn create_unnamed(&self) -> Result<NewSnapshot, SnapshotError> {
        let mut new = self.create()?;
        // Child processes can open this path, too.
        let path = fs::canonicalize("/proc/self/fd").map(|folder| folder.join(new.file.as_raw_fd().to_string()));
        let Ok(path) = path else { return Ok(new.with_cleaner()) };
        fs::remove_file(std::mem::replace(&mut new.path, path)).map_err(write_error(&self.folder))?;
        // Not every file system can open a deleted file again.
        new.scratch = File::open(&new.path).ok().map(Scratch);
        if new.scratch.is_some() { Ok(new) } else { self.create().map(NewSnapshot::with_cleaner) }
    }

    /// Creates a temporary file that only this user can read. If this run is killed, a later one deletes it.
    fn incomplete_file(&self) -> io::Result<NamedTempFile> {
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

    /// The names of all files, with their sizes in bytes.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn files(&self) -> io::Result<BTreeMap<String, u64>> {
        let file = |entry: DirEntry| {
            let metadata = fs::metadata(entry.path()).ok().filter(fs::Metadata::is_file)?;
            Some((entry.file_name().into_string().ok()?, metadata.len()))
        };
        match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            entries => Ok(entries?.flatten().filter_map(file).collect()),
        }
    }

    /// The first bytes of a file.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn head(&self, name: &str, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        files::open(&self.path(name))?.take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Writes or replaces a file. It appears completely or not at all.
    ///
    /// # Errors
    /// The folder cannot be created or written to.
    pub fn put(&self, name: &str, content: impl Read) -> io::Result<()> {
        self.create_folder()?;
        self.draft_of(content)?.persist(self.path(name))?;
        self.sync()
    }

    /// The same with the content of another file. `progress` receives the number of bytes copied.
    ///
    /// # Errors
    /// The file cannot be read, or the folder cannot be created or written to.
    pub fn copy(&self, name: &str, from: &Path, progress: impl Fn(u64)) -> io::Result<()> {
        let from = File::open(from)?;
        self.create_folder()?;
        let (mut draft, mut done) = (self.incomplete_file()?, 0);
        while let length @ 1.. = io::copy(&mut (&from).take(COPIED_AT_ONCE), draft.as_file_mut())? {
            draft.as_file().sync_data()?;
            done += length;
            progress(done);
        }
        draft.as_file().sync_all()?;
        draft.persist(self.path(name))?;
        self.sync()
    }

    /// Stores a temporary file that no longer changes, by a hard link. Returns false if the file has to be copied instead.
    ///
    /// # Errors
    /// The file cannot be read, or the folder cannot be created or synced.
    pub fn link(&self, name: &str, from: &Path) -> io::Result<bool> {
        let file = File::open(from)?;
        self.create_folder()?;
        let (own, folder) = (file.metadata()?, fs::metadata(&self.folder)?);
        // Two backups must not share a file, and a copy may inherit the folder's group.
        if own.nlink() != 1 || (own.dev(), own.gid()) != (folder.dev(), folder.gid()) {
            return Ok(false);
        }
        self.delete_leftovers();
        file.sync_all()?;
        if fs::hard_link(from, self.path(name)).is_err() {
            return Ok(false);
        }
        // The number of links is a part of the file.
        file.sync_all()?;
        self.sync().map(|()| true)
    }

    /// Deletes a file, if it exists.
    ///
    /// # Errors
    /// The folder cannot be written to.
    pub fn delete(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.path(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            deleted => deleted,
        }
    }

    /// The manifests of the snapshots that runs took, the newest first. What is not listed is neither relied on nor deleted.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn list(&self) -> Result<Vec<Manifest>, SnapshotError> {
        let described = |(file, size): (String, u64)| {
            let name = manifest_name(&file);
            let manifest = Manifest::parse(self.folder.display(), &name, &self.head(&name, MAX_SIZE).ok()?).ok()??;
            let matches = manifest.file == file && manifest.size == size && !self.path(&file).is_symlink();
            (matches && manifest.is_of_run() && manifest.from.is_some() && manifest.to.is_some()).then_some(manifest)
        };
        Ok(self.files().map_err(write_error(&self.folder))?.into_iter().rev().filter_map(described).collect())
    }

    /// Reads a snapshot, and completes its manifest. Of an encrypted one, it checks the SHA-256.
    fn examine(&self, manifest: &mut Manifest) -> Result<Condition, SnapshotError> {
        let path = self.path(&manifest.file);
        if measure(Reader::open(&path)?)?.1 != manifest.sha256 {
            return Ok(Condition::Damaged);
        }
        if manifest.client_keys.is_none() {
            manifest.client_revision = Some(read(&mut File::open(&path)?)?.newest);
            manifest.client_keys = Some(Keyspace::open(&path)?.count());
        }
        Ok(Condition::Intact)
    }

    /// A temporary file with this content, which is on the disk.
    fn draft_of(&self, mut content: impl Read) -> io::Result<NamedTempFile> {
        let mut file = self.incomplete_file()?;
        io::copy(&mut content, file.as_file_mut())?;
        file.as_file().sync_all()?;
        Ok(file)
    }

    fn create_folder(&self) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)
    }

    /// Writes the directory entries to the disk.
    fn sync(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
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
            let name = manifest_name(&manifest.file);
            self.put(&name, manifest.to_json().as_bytes()).map_err(write_error(&self.path(&name)))?;
        }
        for old in expired.into_iter().map(|index| &all[index]) {
            // The manifest is deleted last, because a snapshot without one would never be deleted.
            for name in [&old.file, &manifest_name(&old.file)] {
                self.delete(name).map_err(write_error(&self.path(name)))?;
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
    /// The hash of all that [`NewSnapshot::write`] has appended.
    checksum: Checksum,
    writeback: Writeback,
    index: Option<Keyspace>,
    cleaner: Option<Cleaner>,
    /// It is dropped last.
    scratch: Option<Scratch>,
}

impl NewSnapshot {
    fn with_cleaner(mut self) -> Self {
        self.cleaner = Cleaner::of(&self.path).ok();
        self
    }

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
        self.checksum.update(bytes);
        let written = self.file.write_all(bytes).and_then(|()| self.writeback.add(self.file.as_file(), bytes.len()));
        written.map_err(write_error(&self.store.folder))
    }

    /// Writes a snapshot of a database that does not change meanwhile. The space that bbolt has reserved after the last page is not
    /// read, since etcd does not count it for its quota.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn write_database(&mut self, mut database: impl Read) -> Result<(), SnapshotError> {
        let mut head = Vec::new();
        database.by_ref().take(bolt::META_PAGES_AT_MOST).read_to_end(&mut head)?;
        // All of a damaged database is written, so that its check can tell what is wrong.
        let size = bolt::read_size_of_pages(&head).unwrap_or(u64::MAX);
        let mut pages = head.as_slice().chain(database).take(size);
        let mut buffer = vec![0; 1 << 20];
        while let length @ 1.. = pages.read(&mut buffer)? {
            self.write(&buffer[..length])?;
        }
        self.write(&self.checksum.trailer())
    }

    /// Checks that what was written is undamaged, and contains everything up to `revision`.
    ///
    /// # Errors
    /// The check failed.
    pub fn verify(&mut self, revision: i64) -> Result<Contents, SnapshotError> {
        let (file, writeback) = (self.file.as_file(), &mut self.writeback);
        let source = Reader::open(&self.path)?;
        // The pages are read while the disk writes them.
        let (walked, synced) = std::thread::scope(|scope| {
            let synced = scope.spawn(|| writeback.sync_all(file));
            (walk_and_index(&source), synced.join().unwrap_or(Err(io::ErrorKind::Other.into())))
        });
        synced.map_err(write_error(&self.store.folder))?;
        // A wrong checksum comes first, since it explains why the pages are damaged.
        self.checksum.verify()?;
        let (entries, index) = walked?;
        let contents = self.checksum.describe(&entries)?;
        contents.reaches(revision)?;
        self.index = index;
        Ok(contents)
    }

    /// The index that [`NewSnapshot::verify`] has built on its way. If a key cannot be decoded, there is none.
    pub fn take_index(&mut self) -> Option<Keyspace> {
        self.index.take()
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
        let Self { store, file, mut writeback, .. } = self;
        writeback.sync_all(file.as_file()).map_err(write_error(&store.folder))?;
        let path = store.path(&manifest.file);
        let manifest_path = store.path(&manifest_name(&manifest.file));
        let error = write_error(&manifest_path);
        // The manifest is saved first, so that every snapshot has one.
        let manifest_file = store.draft_of(manifest.to_json().as_bytes()).map_err(&error)?;
        manifest_file.persist_noclobber(&manifest_path).map_err(|failed| error(failed.error))?;
        file.persist_noclobber(&path).map_err(|failed| write_error(&path)(failed.error))?;
        // The directory entries have to be on the disk before the cluster changes.
        store.sync().map_err(write_error(&store.folder))?;
        Ok(path)
    }
}

fn write_error(path: &Path) -> impl Fn(io::Error) -> SnapshotError {
    move |source| SnapshotError::Write { path: path.to_path_buf(), source }
}
