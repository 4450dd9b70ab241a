//! The end of a member's raft log.

use super::record::{CHECKSUM, Content, HardState, Record, state_record};
use crc32c::crc32c_append;

/// A place in the raft log. Of two logs, raft prefers the one that ends at the greater place.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    pub term: u64,
    pub index: u64,
}

/// The end of a WAL file, up to the first record with a wrong checksum. A power loss can leave such a record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// The length of the intact records in bytes.
    pub length: u64,
    last: LogPosition,
    /// The member's newest term. Elections without a result raise it beyond that of its last entry.
    term: u64,
    /// Each record's checksum continues that of the one before.
    checksum: u32,
    pub(super) torn: bool,
}

impl LogEnd {
    /// A file whose first entry has this index.
    pub(super) fn before(first: u64) -> Self {
        Self { last: LogPosition { term: 0, index: first.saturating_sub(1) }, ..Self::default() }
    }

    pub(super) fn add(&mut self, record: &Record, content: Option<&Content>, length: usize) {
        self.torn |= record.kind != CHECKSUM && record.checksum != crc32c_append(self.checksum, &record.data);
        let Some(content) = content.filter(|_| !self.torn) else { return };
        self.checksum = record.checksum;
        self.length += length as u64;
        match content {
            // An entry replaces all earlier ones from its index on.
            Content::Entry(entry) => self.last = LogPosition { term: entry.term, index: entry.index },
            Content::Snapshot(last) => self.last = self.last.max(LogPosition { term: last.term, index: last.index }),
            Content::State(state) => {
                self.term = state.term;
                // A new file begins with the state right after the last entry of the one before.
                if self.last.term == 0 {
                    self.last.term = self.term;
                }
            }
            _ => {}
        }
    }

    /// The last entry.
    #[must_use]
    pub fn last(&self) -> LogPosition {
        self.last
    }

    /// The record that marks all entries as committed, to append after [`LogEnd::length`] bytes of a copy of the file.
    ///
    /// A follower learns of a commit after the client does. `--force-new-cluster` alone would drop such writes.
    #[must_use]
    pub fn commit_record(&self) -> Vec<u8> {
        let state = HardState { term: self.term.max(self.last.term), vote: None, committed: self.last.index };
        state_record(self.checksum, &state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::Wal;

    const WAL: &[u8] = include_bytes!("../identity/3.5.16.wal");

    fn end_of(bytes: &[u8]) -> LogEnd {
        let mut wal = Wal::named("0000000000000000-0000000000000000.wal").unwrap();
        wal.read(bytes);
        wal.end
    }

    #[test]
    fn the_commit_record_continues_a_real_file_and_a_torn_one_does_not() {
        let end = end_of(WAL);
        assert!(end.last().term > 1 && end.last().index > 1, "{end:?}");
        let mut longer = [&WAL[..end.length as usize], &end.commit_record()].concat();
        assert_eq!((end_of(&longer).length, end_of(&longer).last()), (longer.len() as u64, end.last()));
        longer[end.length as usize + 11] ^= 1;
        assert_eq!(end_of(&longer).length, end.length);
    }

    /// The encoder of the released programs gives these bytes.
    #[test]
    fn the_commit_record_has_no_vote_and_keeps_its_zeros() {
        let hex = |end: LogEnd| data_encoding::HEXLOWER.encode(&end.commit_record());
        assert_eq!(hex(end_of(WAL)), "0e00000000000082080310dea6daca0f1a04080218090000");
        assert_eq!(hex(LogEnd::default()), "0e0000000000008208031098b4c8e7011a04080018000000");
    }
}
