//! Compares the raft logs of two members. IDs cannot do that: members that start again with empty disks get the same ones.

use super::record::{Content, Entry};
use crc32c::{crc32c, crc32c_append};

/// Each member writes the entries of this term itself, when it founds a cluster or is restored.
const BOOTSTRAP_TERM: u64 = 1;

/// How one member's log relates to another's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogRelation {
    /// The other log has the last entry of this one, and contradicts none.
    Contained,
    /// This log has committed entries after the end of the other.
    Ahead,
    /// They have committed different entries at one index, which raft allows in no single cluster.
    Conflict,
    Unknown,
}

/// A checksum of each of the last consecutive entries in a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Fingerprints {
    first_index: u64,
    /// The term and the checksum of each entry.
    entries: Vec<(u64, u32)>,
    committed: u64,
}

impl Fingerprints {
    pub fn add(&mut self, content: &Content) {
        match content {
            Content::Entry(entry) if entry.term > BOOTSTRAP_TERM => self.add_entry(entry),
            Content::State(state) => self.committed = state.committed,
            Content::Snapshot(snapshot) if snapshot.index >= self.first_index => {
                let is_from_leader = self.at(snapshot.index).is_none_or(|(term, _)| term != snapshot.term);
                // The leader's database may replace entries that were never committed.
                if is_from_leader {
                    self.entries.clear();
                }
            }
            _ => {}
        }
    }

    fn add_entry(&mut self, entry: &Entry) {
        match self.position(entry.index) {
            // An entry replaces all earlier ones from its index on.
            Some(position) if position <= self.entries.len() => self.entries.truncate(position),
            _ => {
                self.entries.clear();
                self.first_index = entry.index;
            }
        }
        self.entries.push((entry.term, crc32c_append(crc32c(&entry.kind.to_le_bytes()), &entry.data)));
    }

    fn position(&self, index: u64) -> Option<usize> {
        index.checked_sub(self.first_index)?.try_into().ok()
    }

    fn at(&self, index: u64) -> Option<(u64, u32)> {
        self.entries.get(self.position(index)?).copied()
    }

    fn last_index(&self) -> Option<u64> {
        self.first_index.checked_add((self.entries.len() as u64).checked_sub(1)?)
    }

    pub fn relation_to(&self, other: &Self) -> LogRelation {
        let (Some(last), Some(others_last)) = (self.last_index(), other.last_index()) else {
            return LogRelation::Unknown;
        };
        let committed_by_both = last.min(others_last).min(self.committed).min(other.committed);
        let mut shared = self.first_index.max(other.first_index)..=committed_by_both;
        if shared.any(|index| self.at(index) != other.at(index)) {
            LogRelation::Conflict
        } else if self.at(last) == other.at(last) {
            LogRelation::Contained
        } else if self.committed > others_last {
            LogRelation::Ahead
        } else {
            LogRelation::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LogRelation::*;
    use super::*;
    use crate::wal::record::{HardState, Snapshot};

    /// `25a` is an entry of term 2 at index 5, `c5` commits up to index 5, and `s25` is a raft snapshot.
    fn log(text: &str) -> Fingerprints {
        let mut log = Fingerprints::default();
        for word in text.split_whitespace() {
            let digit = |at: usize| word[at..=at].parse().unwrap();
            log.add(&match &word[..1] {
                "c" => Content::State(HardState { committed: digit(1), ..HardState::default() }),
                "s" => Content::Snapshot(Snapshot { term: digit(1), index: digit(2) }),
                _ => Content::Entry(Entry { kind: 0, term: digit(0), index: digit(1), data: word[2..].into() }),
            });
        }
        log
    }

    #[test]
    fn only_committed_entries_contradict_each_other() {
        for (what, own, other, want) in [
            ("a member that was stopped", "11x 22a c2", "11y 22a 23b c3", Contained),
            ("a second founding", "11x 22a c2", "11x 22z 23b c3", Conflict),
            ("the old member follows the new leader", "22a 23b s23 c3", "22z 23b c3", Conflict),
            ("the others have old disks", "22a 23b c3", "22a c2", Ahead),
            ("they have written since", "22a 23b c3", "22a 33 34c c4", Conflict),
            ("a leader that was cut off", "22a c2 23b", "22a 33 34c c4", Unknown),
            ("it has caught up", "22a c2 23b 33 c3", "22a 33 34c c4", Contained),
            ("it got the database instead", "22a c2 23b s34 c4", "22a 33 34c c4", Unknown),
            ("the other file begins later", "22a c2", "27a c7", Unknown),
            ("no entries", "", "22a c2", Unknown),
        ] {
            assert_eq!(log(own).relation_to(&log(other)), want, "{what}");
        }
    }
}
