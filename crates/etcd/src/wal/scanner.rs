//! Reads all WAL files of a member as they arrive, and keeps their intact records in one file.

use super::log::{Log, Span};
use super::record::{CHECKSUM, Content, Entry, Next, SECTOR, may_be_torn, next};
use super::request::{Effect, Request};
use crate::scratch::Scratch;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

/// About so many bytes of a log are in memory at once.
const SPAN: u64 = 1 << 20;
/// One large sync would hold up a member on the same disk.
const SYNCED_AT_ONCE: u64 = 32 << 20;
/// An entry that sets the version is shorter than this.
const VERSION_ENTRY: usize = 128;

/// How a file ends. The number is the offset of the first byte that cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileEnd {
    Complete,
    /// Within a record. That is normal for the newest file, while etcd writes or after a power cut.
    Torn(u64),
    Damaged(u64),
}

pub struct Scanner {
    copy: Arc<Scratch>,
    /// The number of intact bytes in all files, and in those before the present one.
    length: u64,
    start: u64,
    /// The beginning of a record that is not complete yet.
    rest: Vec<u8>,
    /// The checksum of the last record. Each one continues that of the one before.
    checksum: u32,
    /// The logs before gaps.
    earlier: Vec<Log>,
    log: Log,
}

impl Scanner {
    /// `copy` is an empty file that can be read and written. Its content can later be scanned like a WAL file.
    #[must_use]
    pub fn new(copy: File) -> Self {
        let (copy, log) = (Arc::new(Scratch(copy)), Log::default());
        Self { copy, length: 0, start: 0, rest: Vec::new(), checksum: 0, earlier: Vec::new(), log }
    }

    /// Reads the next part of a file; an empty one marks its end. After a result, the next part is the first of the next file.
    ///
    /// # Errors
    /// The copy cannot be written.
    pub fn read(&mut self, part: &[u8]) -> io::Result<Option<FileEnd>> {
        self.rest.extend_from_slice(part);
        let (offset, mut used) = (self.length, 0);
        let end = loop {
            let (rest, at) = (&self.rest[used..], self.length - self.start);
            let invalid = match next(rest) {
                Next::Record { record, length } => {
                    let is_continued = record.checksum == crc32c::crc32c_append(self.checksum, &record.data);
                    let is_beginning = record.kind == CHECKSUM && record.data.is_empty();
                    if let Some(content) = record.content().filter(|_| is_continued || is_beginning) {
                        if !is_continued {
                            self.mark_gap();
                        }
                        self.add(content, length as u64);
                        (self.checksum, self.length, used) =
                            (record.checksum, self.length + length as u64, used + length);
                        continue;
                    }
                    length
                }
                Next::Invalid => SECTOR,
                Next::Incomplete if !part.is_empty() => break None,
                Next::Incomplete if !rest.is_empty() => break Some(FileEnd::Torn(at)),
                Next::Incomplete | Next::End => break Some(FileEnd::Complete),
            };
            let can_tell = part.is_empty() || rest.len() >= invalid + SECTOR;
            break can_tell.then(|| if may_be_torn(rest, invalid) { FileEnd::Torn(at) } else { FileEnd::Damaged(at) });
        };
        self.copy.0.write_all_at(&self.rest[..used], offset)?;
        self.rest.drain(..used);
        if offset / SYNCED_AT_ONCE != self.length / SYNCED_AT_ONCE {
            self.copy.0.sync_data()?;
        }
        if end.is_some() {
            (self.start, self.rest) = (self.length, Vec::new());
        }
        Ok(end)
    }

    fn add(&mut self, content: Content, length: u64) {
        match content {
            Content::Entry(entry) => self.add_entry(entry, length),
            Content::Snapshot(snapshot) => match self.log.term_at(snapshot.index) {
                // No leader has the first term.
                Some(1) if snapshot.term == 1 => self.log.is_restored = true,
                // The leader has sent its database in place of entries that were never committed.
                Some(term) if term != snapshot.term => self.mark_gap(),
                _ => {}
            },
            _ => {}
        }
    }

    fn add_entry(&mut self, Entry { kind, term, index, data }: Entry, length: u64) {
        let is_next = self.log.last().index.checked_add(1) == Some(index);
        match self.log.term_at(index) {
            // An entry replaces all earlier ones from its index on.
            Some(_) => self.log.truncate(index),
            None if !is_next => self.mark_gap(),
            None => {}
        }
        let offset = self.length;
        match self.log.spans.last_mut().filter(|span| is_next && span.term == term && offset - span.offset < SPAN) {
            Some(span) => (span.last, span.length) = (index, offset + length - span.offset),
            None => {
                self.log.spans.push(Span { file: self.copy.clone(), offset, length, term, first: index, last: index })
            }
        }
        // A new cluster has the version 3.0 until its leader has heard from all members.
        if data.len() < VERSION_ENTRY
            && let Effect::Version(minor @ 1..) = Request::of(kind, &data.into()).effect
        {
            self.log.versions.insert(index, minor);
        }
    }

    fn mark_gap(&mut self) {
        self.earlier.extend(Some(std::mem::take(&mut self.log)).filter(|log| !log.spans.is_empty()));
    }

    /// The parts between the gaps, the newest last.
    #[must_use]
    pub fn finish(mut self) -> Vec<Log> {
        self.mark_gap();
        self.earlier
    }
}

#[cfg(test)]
mod tests;
