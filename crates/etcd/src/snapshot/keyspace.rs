//! The keys in a snapshot, and the hash that a member with the same data reports (HashKV).

use super::auth::Auth;
use super::bolt::{self, Extent, Item};
use super::contents::{SnapshotError, revision};
use super::newest::Newest;
use super::prefixes::Amount;
use super::reader::Reader;
use super::usage::{Tally, Usage};
use crc32c::{crc32c, crc32c_append};
use prost::Message;
use semver::Version;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::OnceLock;

/// The name of an entry in the bucket `key`: revision, `_`, and its number within the revision. A deletion has one more byte.
pub(super) type EntryName = [u8; 17];

/// Fields of `mvccpb.KeyValue`.
#[derive(Message)]
pub struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision of its last change.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    /// The ID of its lease, or 0.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// The same without a copy of the value.
#[derive(Message)]
struct Key {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

/// Where a key with its value is in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Location {
    pub(super) offset: u64,
    pub(super) length: usize,
}

impl Location {
    /// Reads the key from the file of its snapshot.
    ///
    /// # Errors
    /// The file cannot be read, or was changed.
    pub fn read(self, file: &mut Reader) -> Result<KeyValue, SnapshotError> {
        let mut entry = vec![0; self.length];
        file.seek(SeekFrom::Start(self.offset))?;
        file.read_exact(&mut entry)?;
        decode(&entry).map_err(SnapshotError::Database)
    }
}

/// The key of an entry, and the entry's offset unless it is a deletion.
fn change(name: &[u8], entry: &[u8], offset: u64) -> io::Result<(Vec<u8>, Option<u64>)> {
    Ok((decode::<Key>(entry)?.key, EntryName::try_from(name).is_ok().then_some(offset)))
}

/// An index of a snapshot's keys. Keys and values stay in the file.
#[derive(Debug)]
pub struct Keyspace {
    file: Reader,
    /// The sorted offsets of the newest entry of each key that exists.
    current: Vec<u64>,
    /// The one of them that a revision bump has written. Its key is empty.
    bump: Option<u64>,
    /// The hash of the keys that clients see, once [`Keyspace::hash`] has computed it on its way.
    hash_of_current: OnceLock<u32>,
    /// The revision of the last compaction, or -1.
    pub compacted: i64,
    /// The index of the last raft entry that was applied, and its term if etcd has stored that.
    pub index: u64,
    pub term: Option<u64>,
    /// The minor version that the members had agreed on.
    pub version: Option<Version>,
    /// The peer URLs of the members.
    pub peer_urls: Vec<String>,
    pub auth: Auth,
}

#[derive(Deserialize)]
struct Member {
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

/// Builds a [`Keyspace`] from all entries of a file.
pub(super) struct Indexer {
    newest: Newest,
    keys: Keyspace,
}

impl Indexer {
    pub fn new(file: Reader) -> Self {
        let keys = Keyspace {
            file,
            current: Vec::new(),
            bump: None,
            hash_of_current: OnceLock::new(),
            compacted: -1,
            index: 0,
            term: None,
            version: None,
            peer_urls: Vec::new(),
            auth: Auth::default(),
        };
        Self { newest: Newest::default(), keys }
    }

    pub fn add(&mut self, bucket: &[u8], name: &[u8], value: &[u8], offset: u64) -> io::Result<()> {
        let keys = &mut self.keys;
        match (bucket, name) {
            (b"key", _) => {
                let (key, offset) = change(name, value, offset)?;
                self.newest.apply(&key, offset);
                if key.is_empty() {
                    keys.bump = offset;
                }
            }
            (b"meta", b"scheduledCompactRev" | b"finishedCompactRev") => {
                keys.compacted = revision(value).unwrap_or(-1).max(keys.compacted);
            }
            (b"meta", b"consistent_index") => keys.index = value.try_into().map_or(0, u64::from_be_bytes),
            (b"meta", b"term") => keys.term = value.try_into().ok().map(u64::from_be_bytes),
            (b"cluster", b"clusterVersion") => keys.version = String::from_utf8_lossy(value).parse().ok(),
            (b"members", _) => {
                keys.peer_urls.extend(serde_json::from_slice(value).into_iter().flat_map(|one: Member| one.peer_urls));
            }
            _ => keys.auth.read(bucket, name, value),
        }
        Ok(())
    }

    pub fn finish(self) -> Keyspace {
        Keyspace { current: self.newest.into_sorted(), ..self.keys }
    }
}

impl Keyspace {
    /// Indexes a snapshot. Only [`read`](super::read) verifies its checksum.
    ///
    /// # Errors
    /// The database is damaged or cannot be read. The same holds for all other methods.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        Self::of(Reader::open(path)?)
    }

    /// The same for an open file.
    pub fn of(file: Reader) -> Result<Self, SnapshotError> {
        let mut indexer = Indexer::new(file.clone());
        entries(&file, |bucket, name, value, offset| indexer.add(bucket, name, value, offset))?;
        Ok(indexer.finish())
    }

    #[must_use]
    pub fn file(&self) -> &Reader {
        &self.file
    }

    /// The number of keys that clients see.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.current.len() as u64 - u64::from(self.bump.is_some())
    }

    /// Visits each key with its location, the last written one last.
    pub(super) fn keys(&self, mut visit: impl FnMut(Vec<u8>, Location)) -> Result<(), SnapshotError> {
        self.current_entries(|_, entry, offset| {
            visit(decode::<Key>(entry)?.key, Location { offset, length: entry.len() });
            Ok(())
        })
    }

    /// The same with all that is known of each key. An error of `visit` ends it.
    pub fn key_values(&self, mut visit: impl FnMut(KeyValue, Location) -> io::Result<()>) -> Result<(), SnapshotError> {
        self.current_entries(|_, entry, offset| visit(decode(entry)?, Location { offset, length: entry.len() }))
    }

    /// What fills the database, and the size of each group in which `group` puts keys.
    pub fn usage_by<G: Ord>(
        &self,
        group: impl Fn(&[u8]) -> Option<G>,
    ) -> Result<(Usage, BTreeMap<G, Amount>), SnapshotError> {
        let mut tally = Tally::default();
        let extent = entries(&self.file, |bucket, name, entry, _| {
            if bucket == b"key" {
                let is_put = EntryName::try_from(name).is_ok();
                tally.add(decode::<Key>(entry)?.key, (bolt::HEADER + name.len() + entry.len()) as u64, is_put);
            }
            Ok(())
        })?;
        let groups = tally.by(group);
        Ok((tally.finish(extent), groups))
    }

    /// The hash at the snapshot's newest revision, for a member that is compacted up to this revision (etcd,
    /// `server/storage/mvcc/hash.go`).
    pub fn hash(&self, compacted: i64) -> Result<u32, SnapshotError> {
        // Without any key, etcd hashes all that the compaction has left.
        let left = if self.current.is_empty() { &self.keys_at(compacted)? } else { &self.current };
        let mut hash = crc32c(b"key");
        let mut hash_of_current = hash;
        entries(&self.file, |bucket, name, entry, offset| {
            if bucket != b"key" {
                return Ok(());
            }
            if revision(name) > Some(compacted) || left.binary_search(&offset).is_ok() {
                hash = crc32c_append(crc32c_append(hash, name), entry);
            }
            if self.is_current(offset) {
                hash_of_current = crc32c_append(crc32c_append(hash_of_current, name), entry);
            }
            Ok(())
        })?;
        self.hash_of_current.get_or_init(|| hash_of_current);
        Ok(hash)
    }

    /// The hash after a restore that bumps the revision to this one. That adds an empty entry, and compacts up to it.
    pub fn hash_after_bump(&self, revision: i64) -> Result<u32, SnapshotError> {
        let hash = match self.hash_of_current.get() {
            Some(hash) => *hash,
            None => self.hash_current_entries()?,
        };
        Ok(crc32c_append(hash, &[&revision.to_be_bytes()[..], b"_", &[0; 8]].concat()))
    }

    fn hash_current_entries(&self) -> Result<u32, SnapshotError> {
        let mut hash = crc32c(b"key");
        self.current_entries(|name, entry, _| {
            hash = crc32c_append(crc32c_append(hash, name), entry);
            Ok(())
        })?;
        Ok(hash)
    }

    /// Whether clients see the entry at this offset.
    fn is_current(&self, offset: u64) -> bool {
        self.bump != Some(offset) && self.current.binary_search(&offset).is_ok()
    }

    /// The sorted offsets of the newest entry of each key that existed at a revision.
    pub(super) fn keys_at(&self, at: i64) -> Result<Vec<u64>, SnapshotError> {
        let mut newest = Newest::default();
        entries(&self.file, |bucket, name, entry, offset| {
            if bucket == b"key" && revision(name) <= Some(at) {
                let (key, offset) = change(name, entry, offset)?;
                newest.apply(&key, offset);
            }
            Ok(())
        })?;
        Ok(newest.into_sorted())
    }

    fn current_entries(&self, mut visit: impl FnMut(&[u8], &[u8], u64) -> io::Result<()>) -> Result<(), SnapshotError> {
        let walked = entries(&self.file, |bucket, name, entry, offset| {
            if bucket == b"key" && self.is_current(offset) { visit(name, entry, offset) } else { Ok(()) }
        });
        walked.map(drop)
    }
}

pub(super) fn decode<T: Message + Default>(entry: &[u8]) -> io::Result<T> {
    T::decode(entry).map_err(|_| bolt::invalid("a key cannot be decoded"))
}

/// Visits bucket, name, value and the value's offset of all entries.
pub(super) fn entries(
    file: &Reader,
    mut visit: impl FnMut(&[u8], &[u8], &[u8], u64) -> io::Result<()>,
) -> Result<Extent, SnapshotError> {
    let mut bucket = Vec::new();
    let walked = bolt::walk(BufReader::with_capacity(4 << 10, file.clone()), file.size()?, |item| match item {
        Item::Bucket(name) => {
            bucket = name.to_vec();
            Ok(())
        }
        Item::Entry(name, value, offset) => visit(&bucket, name, value, offset),
    });
    walked.map_err(SnapshotError::Database)
}
