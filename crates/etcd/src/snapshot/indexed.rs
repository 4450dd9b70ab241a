//! Checks a snapshot and indexes its keys in one walk through its pages.

use super::contents::{Checksum, Contents, EntrySummary, SnapshotError, read_pages};
use super::keyspace::{Indexer, Keyspace};
use super::reader::Reader;
use std::{io, thread};

/// Checks a snapshot as [`read`](super::read) does, while a second thread computes its SHA-256. The index is `None` if a key cannot
/// be decoded.
///
/// # Errors
/// The snapshot is damaged or cannot be read.
pub fn read_and_index(file: &Reader) -> Result<(Contents, Option<Keyspace>), SnapshotError> {
    let (checksum, walked) = thread::scope(|scope| {
        let hashing = scope.spawn(|| Checksum::of(&mut file.clone()));
        let walked = walk_and_index(file);
        (hashing.join(), walked)
    });
    let checksum = checksum.map_err(|_panic| io::Error::other("the hashing has crashed"))??;
    // A wrong checksum comes first, since it explains why the pages are damaged.
    checksum.verify()?;
    let (entries, index) = walked?;
    Ok((checksum.describe(&entries)?, index))
}

/// Checks the pages of a snapshot. The index is `None` if a key cannot be decoded.
pub(super) fn walk_and_index(file: &Reader) -> Result<(EntrySummary, Option<Keyspace>), SnapshotError> {
    let mut indexer = Indexer::new(file.clone());
    let mut is_index_complete = true;
    let entries = read_pages(&mut file.clone(), file.size()?, |bucket, name, value, offset| {
        if is_index_complete {
            is_index_complete = indexer.add(bucket, name, value, offset).is_ok();
        }
    })?;
    let index = if is_index_complete { Some(indexer.finish()) } else { None };
    Ok((entries, index))
}
