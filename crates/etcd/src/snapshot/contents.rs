//! The contents of a snapshot file: a bbolt database and its SHA-256.

use super::bolt::{self, Item};
use super::reader::Reader;
use common::error::Explain;
use crc32c::crc32c_append;
use data_encoding::HEXLOWER;
use ring::digest::{Context, SHA256};
use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, BufReader, Read, Seek, Write as _};
use std::path::{Path, PathBuf};

/// The length of the SHA-256 in bytes.
pub(super) const CHECKSUM: u64 = 32;
/// The size of a database is a multiple of this number of bytes.
pub(super) const SECTOR: u64 = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    /// The size of the file in bytes.
    pub size: u64,
    /// The SHA-256 of the file in hexadecimal.
    pub sha256: String,
    /// The end of the file: the SHA-256 of the database before it.
    pub checksum: Vec<u8>,
    /// The CRC-32C of all keys and values, `hash` in the output of `etcdutl snapshot status`.
    pub hash: u32,
    /// The revision of the newest key, `revision` in the output of `etcdutl snapshot status`.
    pub revision: i64,
    /// The revision of a member that is restored from the snapshot. It is higher than `revision` if the newest keys were
    /// deleted and compacted.
    pub newest: i64,
    /// The number of entries in all buckets, `totalKey` in the output of `etcdutl snapshot status`.
    pub keys: u64,
}

/// Why a snapshot cannot be used or kept.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("cannot write `{path}`")]
    Write { path: PathBuf, source: io::Error },
    #[error("the snapshot cannot be read")]
    Read(#[from] io::Error),
    #[error("the snapshot of {size} bytes is truncated: it does not end with a SHA-256")]
    NoChecksum { size: u64 },
    #[error("the snapshot is damaged: its SHA-256 is {actual}, and it should be {expected}")]
    WrongChecksum { actual: String, expected: String },
    #[error("the database in the snapshot is damaged")]
    Database(#[source] io::Error),
    #[error("the snapshot ends at revision {newest}, and the member was at revision {required} before it was taken")]
    Old { newest: i64, required: i64 },
}

impl Explain for SnapshotError {
    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Write { .. } => "free disk space, correct the permissions, or set `XDG_STATE_HOME` to another folder",
            _ => {
                "nothing was changed: run the same command again; if it fails again, check that member's disk \
                 before anything is changed"
            }
        };
        Some(hint.to_owned())
    }
}

/// Reads a whole snapshot. Unlike `etcdutl snapshot status`, it verifies the SHA-256.
///
/// # Errors
/// The snapshot is damaged or cannot be read.
pub fn read<R: Read + Seek>(source: &mut R) -> Result<Contents, SnapshotError> {
    let checksum = Checksum::of(source)?;
    checksum.verify()?;
    let entries = read_pages(source, checksum.size, |_, _, _, _| {})?;
    checksum.describe(&entries)
}

/// What a walk through all pages tells. [`Contents`] describes the fields.
pub(super) struct EntrySummary {
    hash: u32,
    revision: i64,
    newest: i64,
    keys: u64,
}

/// Checks the pages of a snapshot of `size` bytes. `each` gets bucket, name, value and the value's offset of all entries.
pub(super) fn read_pages<R: Read + Seek>(
    source: &mut R,
    size: u64,
    mut each: impl FnMut(&[u8], &[u8], &[u8], u64),
) -> Result<EntrySummary, SnapshotError> {
    let database = size.saturating_sub(CHECKSUM);
    let mut contents = EntrySummary { hash: 0, revision: 0, newest: 1, keys: 0 };
    let mut bucket = Vec::new();
    let visit = |item: Item<'_>| -> io::Result<()> {
        match item {
            Item::Bucket(name) => {
                contents.hash = crc32c_append(contents.hash, name);
                bucket = name.to_vec();
            }
            Item::Entry(key, value, offset) => {
                each(&bucket, key, value, offset);
                contents.hash = crc32c_append(crc32c_append(contents.hash, key), value);
                contents.keys += 1;
                match (bucket.as_slice(), key) {
                    // The keys are sorted revisions, so the last one is the newest.
                    (b"key", key) => {
                        contents.revision = revision(key).ok_or_else(|| bolt::invalid("a key has no revision"))?;
                    }
                    (b"meta", b"scheduledCompactRev") => contents.newest = revision(value).unwrap_or(1).max(1),
                    _ => {}
                }
            }
        }
        Ok(())
    };
    bolt::walk(BufReader::with_capacity(4 << 10, source), database, visit).map_err(SnapshotError::Database)?;
    contents.newest = contents.newest.max(contents.revision);
    Ok(contents)
}

impl Contents {
    /// Checks that the snapshot contains everything up to revision `required`.
    ///
    /// # Errors
    /// [`SnapshotError::Old`]
    pub fn reaches(&self, required: i64) -> Result<(), SnapshotError> {
        let newest = self.newest;
        if newest < required { Err(SnapshotError::Old { newest, required }) } else { Ok(()) }
    }
}

/// The size of a file in bytes, and its SHA-256.
///
/// # Errors
/// The file cannot be read.
pub fn measure(mut file: Reader) -> io::Result<(u64, String)> {
    let (mut hash, mut buffer) = (Context::new(&SHA256), vec![0; 256 << 10]);
    while let length @ 1.. = file.read(&mut buffer)? {
        hash.update(&buffer[..length]);
    }
    Ok((file.size()?, HEXLOWER.encode(hash.finish().as_ref())))
}

/// Makes a snapshot of a database: it appends the SHA-256.
///
/// # Errors
/// The file cannot be read or written.
pub fn add_checksum(path: &Path) -> io::Result<()> {
    let checksum = HEXLOWER.decode(measure(Reader::open(path)?)?.1.as_bytes()).map_err(io::Error::other)?;
    OpenOptions::new().append(true).open(path)?.write_all(&checksum)
}

/// The main revision, which is in the first eight bytes of a key.
pub(super) fn revision(key: &[u8]) -> Option<i64> {
    Some(i64::from_be_bytes(*key.first_chunk()?))
}

/// Hashes a snapshot in parts of any size, without knowing where it ends.
pub(super) struct Checksum {
    size: u64,
    /// The hash of all whole sectors. Unlike `sha2`, `ring` has assembly code for processors without SHA instructions.
    database: Context,
    /// The bytes after them. At the end, they are the snapshot's SHA-256.
    rest: Vec<u8>,
}

impl Default for Checksum {
    fn default() -> Self {
        Self { size: 0, database: Context::new(&SHA256), rest: Vec::new() }
    }
}

impl fmt::Debug for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Checksum").field("size", &self.size).finish_non_exhaustive()
    }
}

impl Checksum {
    /// Hashes a whole file.
    pub fn of<R: Read + Seek>(source: &mut R) -> io::Result<Self> {
        let mut checksum = Self::default();
        source.rewind()?;
        io::copy(&mut BufReader::with_capacity(256 << 10, source), &mut checksum)?;
        Ok(checksum)
    }

    /// Returns the contents of the hashed snapshot, if its checksum is right.
    pub fn describe(&self, entries: &EntrySummary) -> Result<Contents, SnapshotError> {
        let (size, sha256) = self.verify()?;
        let EntrySummary { hash, revision, newest, keys } = *entries;
        Ok(Contents { size, sha256, checksum: self.trailer(), hash, revision, newest, keys })
    }

    pub fn update(&mut self, bytes: &[u8]) {
        const LENGTH: usize = SECTOR as usize;
        self.size += bytes.len() as u64;
        let (filling, bytes) = bytes.split_at(bytes.len().min(LENGTH - self.rest.len()));
        self.rest.extend_from_slice(filling);
        if self.rest.len() == LENGTH {
            let (sectors, rest) = bytes.split_at(bytes.len() / LENGTH * LENGTH);
            self.database.update(&std::mem::replace(&mut self.rest, rest.to_vec()));
            self.database.update(sectors);
        }
    }

    /// The bytes that make a snapshot of the database so far.
    pub fn trailer(&self) -> Vec<u8> {
        self.database.clone().finish().as_ref().to_vec()
    }

    /// Compares the hash of the database with the one that follows it. Returns the size and the SHA-256 of both together.
    pub fn verify(&self) -> Result<(u64, String), SnapshotError> {
        let size = self.size;
        if size % SECTOR != CHECKSUM || size == CHECKSUM {
            return Err(SnapshotError::NoChecksum { size });
        }
        let actual = self.database.clone().finish();
        if actual.as_ref() != self.rest {
            let (actual, expected) = (HEXLOWER.encode(actual.as_ref()), HEXLOWER.encode(&self.rest));
            return Err(SnapshotError::WrongChecksum { actual, expected });
        }
        let mut whole = self.database.clone();
        whole.update(&self.rest);
        Ok((size, HEXLOWER.encode(whole.finish().as_ref())))
    }
}

impl io::Write for Checksum {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest as _, Sha256};

    #[test]
    fn a_snapshot_is_hashed_in_parts_of_any_size() {
        let whole = include_bytes!("etcd-3.5.16.db");
        let mut changed = whole.to_vec();
        changed[9000] ^= 1;
        for length in [1, 31, 32, 511, 512, 513, 7000, whole.len()] {
            let verify = |bytes: &[u8]| {
                let mut checksum = Checksum::default();
                bytes.chunks(length).chain([&[][..]]).for_each(|part| checksum.update(part));
                checksum.verify()
            };
            assert_eq!(verify(whole).unwrap(), (whole.len() as u64, HEXLOWER.encode(&Sha256::digest(whole))));
            assert!(matches!(verify(&changed), Err(SnapshotError::WrongChecksum { .. })), "{length}");
            for cut in [0, 32, 1024, whole.len() - 1] {
                assert!(matches!(verify(&whole[..cut]), Err(SnapshotError::NoChecksum { .. })), "{length} {cut}");
            }
        }
    }
}
