//! The revisions at which a member's database ends. That takes only a few of its pages.

use super::bolt::{Item, Leaves, invalid, walk_leaves};
use super::contents::revision;
use std::io::{self, Read, Seek};

/// The same numbers as in [`Contents`](super::Contents).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredRevisions {
    pub of_newest_key: i64,
    /// The revision of a member with this database.
    pub current: i64,
}

impl StoredRevisions {
    /// Reads the database in the first `size` bytes of `source`.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the database is damaged, and all errors of `source`.
    pub fn read(source: impl Read + Seek, size: u64) -> io::Result<Self> {
        const FIRST_REVISION: i64 = 1;
        let choose_leaves = |bucket: &[u8]| match bucket {
            b"key" => Some(Leaves::Last),
            b"meta" => Some(Leaves::All),
            _ => None,
        };
        let mut is_in_key_bucket = false;
        let mut of_newest_key = 0;
        let mut compacted = FIRST_REVISION;
        walk_leaves(source, size, choose_leaves, |item| {
            match item {
                Item::Bucket(name) => is_in_key_bucket = name == b"key",
                Item::Entry(key, _, _) if is_in_key_bucket => {
                    of_newest_key = revision(key).ok_or_else(|| invalid("a key has no revision"))?;
                }
                Item::Entry(b"scheduledCompactRev", value, _) => compacted = revision(value).unwrap_or(FIRST_REVISION),
                Item::Entry(..) => {}
            }
            Ok(())
        })?;
        Ok(Self { of_newest_key, current: of_newest_key.max(compacted).max(FIRST_REVISION) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_pages_tell_the_same_revisions_as_the_whole_file() {
        let bytes = include_bytes!("etcd-3.5.16.db");
        let whole = crate::snapshot::read(&mut io::Cursor::new(bytes)).unwrap();
        let revisions = StoredRevisions::read(io::Cursor::new(bytes), bytes.len() as u64).unwrap();
        assert_eq!(revisions, StoredRevisions { of_newest_key: whole.revision, current: whole.newest });
        assert!(revisions.of_newest_key > 1);
    }
}
