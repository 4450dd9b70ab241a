//! Backups in a folder of the controller.

use etcd::snapshot::SnapshotStore;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, DirEntry, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use storage::StorageError;

pub(super) fn list(folder: &Path) -> Result<BTreeMap<String, u64>, StorageError> {
    let file = |entry: DirEntry| {
        let metadata = fs::metadata(entry.path()).ok().filter(fs::Metadata::is_file)?;
        Some((entry.file_name().into_string().ok()?, metadata.len()))
    };
    match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        entries => Ok(entries?.flatten().filter_map(file).collect()),
    }
}

/// The first bytes of a file.
pub(super) fn head(path: &Path, length: u64) -> Result<Vec<u8>, StorageError> {
    let mut bytes = Vec::new();
    File::open(path)?.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

pub(super) fn put(folder: &Path, name: &str, from: &Path) -> Result<(), StorageError> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let mut file = SnapshotStore::new(folder.to_owned()).incomplete_file()?;
    io::copy(&mut File::open(from)?, file.as_file_mut())?;
    file.as_file().sync_all()?;
    file.persist(folder.join(name)).map_err(|failed| failed.error)?;
    Ok(File::open(folder)?.sync_all()?)
}

pub(super) fn delete(path: &Path) -> Result<(), StorageError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => Ok(deleted?),
    }
}
