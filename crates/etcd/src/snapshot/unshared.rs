//! Finds the writes in one member's database that a later database of another member lacks.

use super::contents::{SnapshotError, revision};
use super::keyspace::{EntryName, Keyspace, decode, entries};
use prost::Message;
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;

/// The keys whose last write or deletion the other database does not show, and the signs of a common history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unshared {
    /// The other history covers the revision of the write, or ends before it.
    pub missing: u64,
    /// The other history is compacted there, so later writes may have replaced them.
    pub compacted: u64,
    /// The other database has the same key at the same revision, with another value.
    pub other_value: u64,
    /// Whether both have one write in common.
    pub shares_a_write: bool,
    /// Whether the other database has a write that this one would have if it were only older.
    pub is_contradicted: bool,
}

/// Fields of `mvccpb.KeyValue`.
#[derive(Message)]
struct Stored {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(int64, tag = "2")]
    created: i64,
    #[prost(bytes = "vec", tag = "5")]
    value: Vec<u8>,
}

/// Stands for a key or a value, which may be long.
type Digest = [u8; 16];

fn digest(bytes: &[u8]) -> Digest {
    Sha256::digest(bytes).first_chunk().copied().unwrap_or_default()
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Write {
    revision: i64,
    /// The revision at which the key was created.
    created: i64,
    /// `None` for a deletion.
    value: Option<Digest>,
}

/// The last write of a key, and what the other database shows of it.
struct Last {
    write: Write,
    /// The key had this value there, at the same revision or later.
    is_in_history: bool,
    /// The key has this value there now.
    is_current: bool,
    has_other_value: bool,
    /// The key still has a value there from before this write, which no compaction explains.
    is_outdated: bool,
}

/// Takes all own writes, and then all of the other database, each in the order of their revisions.
#[derive(Default)]
struct Search {
    own: HashMap<Digest, Last>,
    own_revision: i64,
    found: Unshared,
}

impl Search {
    fn add_own(&mut self, key: Digest, write: Write) {
        self.own_revision = write.revision;
        let is_current = write.value.is_none();
        self.own
            .insert(key, Last { write, is_in_history: false, is_current, has_other_value: false, is_outdated: false });
    }

    fn add_other(&mut self, key: Digest, other: Write) {
        let existed = other.value.is_some() && other.created <= self.own_revision;
        let Some(last) = self.own.get_mut(&key) else {
            self.found.is_contradicted |= existed;
            return;
        };
        let own = last.write;
        last.is_current = own.value == other.value;
        last.is_in_history |= last.is_current && other.revision >= own.revision;
        last.has_other_value |= !last.is_current && own.revision == other.revision && own.created == other.created;
        last.is_outdated = other.revision < own.revision;
        self.found.shares_a_write |= own == other;
        if existed && other.revision > own.revision {
            self.found.is_contradicted |= other.revision <= self.own_revision || other.created != own.created;
        }
    }

    fn finish(mut self, other_compacted: i64) -> Unshared {
        for last in self.own.values().filter(|last| !last.is_in_history && !last.is_current) {
            if last.has_other_value {
                self.found.other_value += 1;
            } else if last.write.revision <= other_compacted && !last.is_outdated {
                self.found.compacted += 1;
            } else {
                self.found.missing += 1;
            }
        }
        self.found
    }
}

impl Keyspace {
    /// Looks for this database's writes in `other`, which was copied later.
    pub fn unshared(&self, other: &Self) -> Result<Unshared, SnapshotError> {
        let mut search = Search::default();
        self.writes(|key, write| search.add_own(key, write))?;
        other.writes(|key, write| search.add_other(key, write))?;
        Ok(search.finish(other.compacted))
    }

    fn writes(&self, mut visit: impl FnMut(Digest, Write)) -> Result<(), SnapshotError> {
        let walked = entries(self.file(), |bucket, name, entry, _| {
            if bucket != b"key" {
                return Ok(());
            }
            let Stored { key, created, value } = decode(entry)?;
            // Only a revision bump writes an empty key.
            if !key.is_empty() {
                let value = EntryName::try_from(name).is_ok().then(|| digest(&value));
                visit(digest(&key), Write { revision: revision(name).unwrap_or_default(), created, value });
            }
            Ok(())
        });
        walked.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One word per revision: `a1` writes the key `a`, and `a` deletes it. Returns what a compaction leaves.
    fn history(text: &str, compacted: i64) -> Vec<(Digest, Write)> {
        let mut writes: Vec<(Digest, Write)> = Vec::new();
        for (revision, word) in (1..).zip(text.split_whitespace()) {
            let key = digest(&word.as_bytes()[..1]);
            let value = (word.len() > 1).then(|| digest(&word.as_bytes()[1..]));
            let created = match writes.iter().rfind(|(other, _)| *other == key) {
                _ if value.is_none() => 0,
                Some((_, last)) if last.value.is_some() => last.created,
                _ => revision,
            };
            writes.retain(|(other, _)| *other != key || revision > compacted);
            if value.is_some() || revision > compacted {
                writes.push((key, Write { revision, created, value }));
            }
        }
        writes
    }

    fn search(own: &str, other: &str, compacted: i64) -> Unshared {
        let mut search = Search::default();
        history(own, 0).into_iter().for_each(|(key, write)| search.add_own(key, write));
        history(other, compacted).into_iter().for_each(|(key, write)| search.add_other(key, write));
        search.finish(compacted)
    }

    #[test]
    fn writes_and_deletions_that_the_other_lacks_are_counted() {
        for (what, own, other, compacted, counts, is_contradicted) in [
            ("an older copy", "a1 b1", "a1 b1 b2 a", 0, [0, 0, 0], false),
            ("an older copy, compacted", "a1 b1 c1", "a1 b1 c1 b2 c", 5, [0, 2, 0], false),
            ("an empty member", "", "a1", 0, [0, 0, 0], false),
            ("an empty majority", "a1 b1", "", 0, [2, 0, 0], false),
            ("a majority that has written more", "a1 b1", "c1 d1 e1", 0, [2, 0, 0], true),
            ("and has compacted", "a1 b1", "a1 d1 d2", 3, [0, 1, 0], true),
            ("later writes reach both", "a1 c1", "b1 d1 c1", 0, [1, 0, 0], true),
            ("a majority with old disks, compacted", "s1 a1 b1 a2", "s1 a1 b1 b2 b3", 5, [1, 1, 0], false),
            ("a deletion", "a1 b1 a", "a1 b1", 0, [1, 0, 0], false),
            ("back to an earlier value", "a1 a2 a1", "a1 a2", 0, [1, 0, 0], false),
            ("a damaged value", "a1 b9", "a1 b1", 0, [0, 0, 1], false),
            ("the same value at an earlier revision", "b1 b a1", "a1", 0, [0, 0, 0], false),
        ] {
            let found = search(own, other, compacted);
            assert_eq!([found.missing, found.compacted, found.other_value], counts, "{what}");
            assert_eq!(found.is_contradicted, is_contradicted, "{what}");
        }
    }

    proptest::proptest! {
        #[test]
        fn an_older_copy_has_no_missing_write(old in "([a-d][1-3]? ){0,12}", new in "([a-d][1-3]? ){0,12}", compacted in 0..25i64) {
            let found = search(&old, &format!("{old}{new}"), compacted);
            proptest::prop_assert_eq!((found.missing, found.other_value, found.is_contradicted), (0, 0, false));
        }
    }
}
