//! A part of the raft log without a gap. The entries stay in files, which may come from several members.

use super::end::LogPosition;
use super::record::{Content, Next, next};
use super::request::Request;
use crate::scratch::Scratch;
use prost::bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

/// Records in a file that begin with consecutive entries of one term.
#[derive(Debug, Clone)]
pub(super) struct Span {
    pub file: Arc<Scratch>,
    pub offset: u64,
    pub length: u64,
    pub term: u64,
    pub first: u64,
    pub last: u64,
}

/// It has no `Debug`, since the data has values.
#[derive(Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub index: u64,
    pub request: Request,
    pub data: Bytes,
}

#[derive(Debug, Clone, Default)]
pub struct Log {
    pub(super) spans: Vec<Span>,
    /// The minor versions that entries set, by their indexes.
    pub(super) versions: BTreeMap<u64, u64>,
    /// Whether a restore wrote the first entries, so that there was data before them.
    pub(super) is_restored: bool,
}

impl Log {
    /// The index of the first entry.
    #[must_use]
    pub fn first(&self) -> u64 {
        self.spans.first().map_or(0, |span| span.first)
    }

    #[must_use]
    pub fn last(&self) -> LogPosition {
        self.spans.last().map(|span| LogPosition { term: span.term, index: span.last }).unwrap_or_default()
    }

    /// The minor version that the last entry of that kind sets.
    #[must_use]
    pub fn minor(&self) -> Option<u64> {
        self.versions.values().next_back().copied()
    }

    /// The index of the last entry that changes the minor version.
    #[must_use]
    pub fn upgrade(&self) -> Option<u64> {
        let last = *self.versions.keys().next_back()?;
        let has_one_minor = self.first() == 1 && self.versions.values().all(|minor| Some(*minor) == self.minor());
        // Restored data may have its version already, so that the first such entry is an upgrade. That takes another election.
        let first_term = self.spans.iter().map(|span| span.term).find(|term| *term > 1);
        let is_initial = has_one_minor && (!self.is_restored || self.term_at(last) == first_term);
        if is_initial { None } else { Some(last) }
    }

    /// A replay can continue a database that has applied at least this entry. If it is 0, an empty database is enough.
    #[must_use]
    pub fn earliest_base(&self) -> u64 {
        self.upgrade().unwrap_or(self.first().saturating_sub(1)).max(self.is_restored.into())
    }

    /// About the size of the entries after this one, in bytes.
    #[must_use]
    pub fn size_after(&self, index: u64) -> u64 {
        self.spans.iter().filter(|span| span.last > index).map(|span| span.length).sum()
    }

    #[must_use]
    pub fn term_at(&self, index: u64) -> Option<u64> {
        self.span_of(index).map(|span| span.term)
    }

    fn span_of(&self, index: u64) -> Option<&Span> {
        self.spans.get(self.spans.partition_point(|span| span.last < index)).filter(|span| span.first <= index)
    }

    /// This entry and some of the next ones. Empty if the log lacks it.
    ///
    /// # Errors
    /// The file cannot be read, or was changed.
    pub fn entries_from(&self, index: u64) -> io::Result<VecDeque<LogEntry>> {
        let mut entries = VecDeque::new();
        let Some(span) = self.span_of(index) else { return Ok(entries) };
        let mut bytes = vec![0; usize::try_from(span.length).map_err(io::Error::other)?];
        span.file.0.read_exact_at(&mut bytes, span.offset)?;
        let mut rest = bytes.as_slice();
        while let Next::Record { record, length } = next(rest) {
            if let Some(Content::Entry(entry)) = record.content()
                && (index..=span.last).contains(&entry.index)
            {
                let data = Bytes::from(entry.data);
                entries.push_back(LogEntry { index: entry.index, request: Request::of(entry.kind, &data), data });
            }
            rest = &rest[length..];
        }
        let is_whole = entries.iter().map(|entry| entry.index).eq(index..=span.last);
        if is_whole { Ok(entries) } else { Err(io::Error::other("the copy of the log was changed")) }
    }

    /// Drops this entry and all later ones.
    pub(super) fn truncate(&mut self, index: u64) {
        self.spans.truncate(self.spans.partition_point(|span| span.first < index));
        if let Some(span) = self.spans.last_mut() {
            span.last = span.last.min(index - 1);
        }
        self.versions.split_off(&index);
    }

    /// A checksum of an entry with its term. Raft guarantees that two logs with the same entry agree on all earlier ones.
    #[must_use]
    pub fn fingerprint(&self, index: u64) -> Option<u32> {
        let term = crc32c::crc32c(&self.term_at(index)?.to_le_bytes());
        Some(crc32c::crc32c_append(term, &self.entries_from(index).ok()?.front()?.data))
    }

    /// This log, continued by that in the same member's later files. `None` if there is a gap.
    #[must_use]
    pub fn followed_by(mut self, mut later: Self) -> Option<Self> {
        if later.spans.is_empty() {
            return Some(self);
        }
        if self.last().index + 1 < later.first() {
            return None;
        }
        self.truncate(later.first());
        self.spans.append(&mut later.spans);
        self.versions.append(&mut later.versions);
        Some(self)
    }

    /// The same log with the earlier entries of those logs that overlap with it.
    #[must_use]
    pub fn extended(mut self, others: &[&Self]) -> Self {
        loop {
            let (first, own) = (self.first(), self.fingerprint(self.first()));
            let precedes = |other: &&&Self| other.first() < first && own.is_some() && other.fingerprint(first) == own;
            let Some(mut longer) = others.iter().find(precedes).map(|other| (*other).clone()) else { return self };
            longer.truncate(first);
            longer.spans.append(&mut self.spans);
            longer.versions.append(&mut self.versions);
            self = longer;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_only_version_in_a_restored_log_can_be_an_upgrade() {
        let file = Arc::new(Scratch(tempfile::tempfile().unwrap()));
        let spans = [(1, 1, 3), (2, 4, 9), (3, 10, 20)].map(|(term, first, last)| Span {
            file: file.clone(),
            offset: 0,
            length: 0,
            term,
            first,
            last,
        });
        for (is_restored, index, upgrade) in [(true, 8, None), (true, 15, Some(15)), (false, 15, None)] {
            let log = Log { spans: spans.to_vec(), versions: [(index, 7)].into(), is_restored };
            assert_eq!(log.upgrade(), upgrade);
        }
    }
}
