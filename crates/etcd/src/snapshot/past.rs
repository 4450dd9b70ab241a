//! The history of the keys in a snapshot, which reaches back to its last compaction.

use super::bolt::{self, Item};
use super::bolt_writer::Writer;
use super::contents::{SnapshotError, add_checksum, revision};
use super::keyspace::Location;
use super::keyspace::{EntryName, KeyValue, Keyspace, decode, entries};
use prost::Message;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

/// The time to live, in seconds, of a lease of which only the keys are known.
const UNKNOWN_TTL: i64 = 60;

/// Fields of `leasepb.Lease`.
#[derive(Message)]
struct Lease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
}

impl Keyspace {
    /// Visits each change after a revision with its location, the oldest first. A deletion has only its key, and no location.
    pub fn changes(
        &self,
        after: i64,
        mut visit: impl FnMut(i64, KeyValue, Option<Location>),
    ) -> Result<(), SnapshotError> {
        let walked = entries(self.file(), |bucket, name, entry, offset| {
            if let Some(revision) = revision(name).filter(|revision| bucket == b"key" && *revision > after) {
                let location = Location { offset, length: entry.len() };
                visit(revision, decode(entry)?, EntryName::try_from(name).is_ok().then_some(location));
            }
            Ok(())
        });
        walked.map(drop)
    }

    /// The time to live of each lease in seconds, by its ID.
    pub fn leases(&self) -> Result<BTreeMap<i64, i64>, SnapshotError> {
        let mut leases = BTreeMap::new();
        bolt::walk_some(
            self.file().clone(),
            self.file().size()?,
            |bucket| bucket == b"lease",
            |item| {
                if let Item::Entry(_, lease, _) = item {
                    let Lease { id, ttl } = decode(lease)?;
                    leases.insert(id, ttl);
                }
                Ok(())
            },
        )?;
        Ok(leases)
    }

    /// Writes a snapshot without the changes after a revision, which must not be compacted. Users, roles and leases stay as they are,
    /// but a key whose lease has ended gets it back: it would never expire otherwise.
    pub fn write_up_to(&self, at: i64, to: &Path) -> Result<(), SnapshotError> {
        if at < self.compacted {
            return Err(io::Error::other("the revision is compacted").into());
        }
        let (existing, mut leases) = (self.keys_at(at)?, self.leases()?);
        let (mut writer, mut bucket) = (Writer::new(File::create(to)?), Vec::new());
        let mut visit = |item: Item<'_>| match (item, bucket.as_slice()) {
            (Item::Bucket(next), _) => {
                if bucket == b"lease" {
                    // As bytes, negative IDs come last.
                    for (&id, &ttl) in leases.range(0..).chain(leases.range(..0)) {
                        writer.add(&id.to_be_bytes(), &Lease { id, ttl }.encode_to_vec())?;
                    }
                }
                let ended = std::mem::replace(&mut bucket, next.to_vec());
                if ended.is_empty() { Ok(()) } else { writer.end_bucket(&ended) }
            }
            (Item::Entry(name, ..), b"key") if revision(name) > Some(at) => Ok(()),
            (Item::Entry(..), b"lease") => Ok(()),
            (Item::Entry(name, entry, offset), _) => {
                let id = if existing.binary_search(&offset).is_ok() { decode::<KeyValue>(entry)?.lease } else { 0 };
                if id != 0 {
                    leases.entry(id).or_insert(UNKNOWN_TTL);
                }
                writer.add(name, entry)
            }
        };
        let copied =
            bolt::walk(BufReader::with_capacity(4 << 10, self.file().clone()), self.file().size()?, &mut visit);
        let ended = copied.and_then(|_| visit(Item::Bucket(b"")));
        let written = ended.and_then(|()| writer.finish()).and_then(|()| add_checksum(to));
        written.map_err(|source| SnapshotError::Write { path: to.to_owned(), source })
    }
}
