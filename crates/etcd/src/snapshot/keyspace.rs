//! The keys in a snapshot, and the hash that a member with the same data reports (HashKV).

use super::bolt::{self, Extent, Item};
use super::contents::{SnapshotError, revision};
use super::prefixes::Amount;
use super::usage::{Tally, Usage};
use crc32c::{crc32c, crc32c_append};
use prost::Message;
use semver::Version;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

/// The name of an entry in the bucket `key`: revision, `_`, and its number within the revision. A deletion has one more byte.
type EntryName = [u8; 17];

/// Fields of `mvccpb.KeyValue`.
#[derive(Message)]
pub struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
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

/// An index of a snapshot's keys. The values stay in the file.
#[derive(Debug)]
pub struct Keyspace {
    file: File,
    /// The newest entry of each key that exists. The entry of a revision bump has an empty key.
    current: HashMap<Vec<u8>, EntryName>,
    /// The revision of the last compaction, or -1.
    pub compacted: i64,
    /// The minor version that the members had agreed on.
    pub version: Option<Version>,
    /// The peer URLs of the members.
    pub peer_urls: Vec<String>,
}

#[derive(Deserialize)]
struct Member {
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

impl Keyspace {
    /// Indexes a snapshot. Only [`read`](super::read) verifies its checksum.
    ///
    /// # Errors
    /// The database is damaged or cannot be read. The same holds for all other methods.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        let file = File::open(path)?;
        let (mut current, mut compacted, mut version, mut peer_urls) = (HashMap::new(), -1, None, Vec::new());
        entries(&file, |bucket, name, value| {
            match (bucket, name) {
                (b"key", _) => apply(&mut current, name, value)?,
                (b"meta", b"scheduledCompactRev" | b"finishedCompactRev") => {
                    compacted = revision(value).unwrap_or(-1).max(compacted);
                }
                (b"cluster", b"clusterVersion") => version = String::from_utf8_lossy(value).parse().ok(),
                (b"members", _) => {
                    peer_urls.extend(serde_json::from_slice(value).into_iter().flat_map(|one: Member| one.peer_urls));
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(Self { file, current, compacted, version, peer_urls })
    }

    /// The number of keys that clients see.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.current.keys().filter(|key| !key.is_empty()).count() as u64
    }

    /// Visits each key with its value, the last written one last.
    pub fn values(&self, mut visit: impl FnMut(&[u8], &[u8])) -> Result<(), SnapshotError> {
        self.key_values(|KeyValue { key, value, .. }| {
            visit(&key, &value);
            Ok(())
        })
    }

    /// The same with all that is known of each key. An error of `visit` ends it.
    pub fn key_values(&self, mut visit: impl FnMut(KeyValue) -> io::Result<()>) -> Result<(), SnapshotError> {
        self.current_entries(|_, entry| visit(decode(entry)?))
    }

    /// What fills the database.
    pub fn usage(&self) -> Result<Usage, SnapshotError> {
        Ok(self.usage_by(|_| None::<()>)?.0)
    }

    /// The same with the size of each group in which `group` puts keys.
    pub fn usage_by<G: Ord>(
        &self,
        group: impl Fn(&[u8]) -> Option<G>,
    ) -> Result<(Usage, BTreeMap<G, Amount>), SnapshotError> {
        let mut tally = Tally::default();
        let extent = entries(&self.file, |bucket, name, entry| {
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
        let current: HashSet<&[u8]> = left.values().map(EntryName::as_slice).collect();
        let mut hash = crc32c(b"key");
        entries(&self.file, |bucket, name, entry| {
            if bucket == b"key" && (revision(name) > Some(compacted) || current.contains(name)) {
                hash = crc32c_append(crc32c_append(hash, name), entry);
            }
            Ok(())
        })?;
        Ok(hash)
    }

    /// The hash after a restore that bumps the revision to this one. That adds an empty entry, and compacts up to it.
    pub fn hash_after_bump(&self, revision: i64) -> Result<u32, SnapshotError> {
        let mut hash = crc32c(b"key");
        self.current_entries(|name, entry| {
            hash = crc32c_append(crc32c_append(hash, name), entry);
            Ok(())
        })?;
        Ok(crc32c_append(hash, &[&revision.to_be_bytes()[..], b"_", &[0; 8]].concat()))
    }

    /// The newest entry of each key that existed at a revision.
    fn keys_at(&self, at: i64) -> Result<HashMap<Vec<u8>, EntryName>, SnapshotError> {
        let mut keys = HashMap::new();
        entries(&self.file, |bucket, name, entry| {
            if bucket == b"key" && revision(name) <= Some(at) { apply(&mut keys, name, entry) } else { Ok(()) }
        })?;
        Ok(keys)
    }

    fn current_entries(&self, mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>) -> Result<(), SnapshotError> {
        let of_clients = self.current.iter().filter(|(key, _)| !key.is_empty());
        let current: HashSet<&[u8]> = of_clients.map(|(_, name)| name.as_slice()).collect();
        entries(
            &self.file,
            |bucket, name, entry| {
                if bucket == b"key" && current.contains(name) { visit(name, entry) } else { Ok(()) }
            },
        )
        .map(drop)
    }
}

/// Applies a put or a deletion to an index.
fn apply(keys: &mut HashMap<Vec<u8>, EntryName>, name: &[u8], entry: &[u8]) -> io::Result<()> {
    let Key { key } = decode(entry)?;
    match EntryName::try_from(name) {
        Ok(name) => keys.insert(key, name),
        Err(_) => keys.remove(&key),
    };
    Ok(())
}

fn decode<T: Message + Default>(entry: &[u8]) -> io::Result<T> {
    T::decode(entry).map_err(|_| bolt::invalid("a key cannot be decoded"))
}

/// Visits bucket, name and value of all entries.
fn entries(file: &File, mut visit: impl FnMut(&[u8], &[u8], &[u8]) -> io::Result<()>) -> Result<Extent, SnapshotError> {
    let mut bucket = Vec::new();
    let walked = bolt::walk(BufReader::with_capacity(4 << 10, file), file.metadata()?.len(), |item| match item {
        Item::Bucket(name) => {
            bucket = name.to_vec();
            Ok(())
        }
        Item::Entry(name, value) => visit(&bucket, name, value),
    });
    walked.map_err(SnapshotError::Database)
}
