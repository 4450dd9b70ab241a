//! The last entries of a log, from bytes that begin anywhere.

use super::log::LogEntry;
use super::record::{Content, Next, next};
use super::request::Request;
use prost::bytes::Bytes;

/// Whether a record begins here whose checksum the next record continues.
fn is_record(bytes: &[u8]) -> bool {
    let Next::Record { record: first, length } = next(bytes) else { return false };
    matches!(next(&bytes[length..]), Next::Record { record, .. } if record.checksum == crc32c::crc32c_append(first.checksum, &record.data))
}

/// The entries, the oldest first. Records are aligned to eight bytes, and so must be the beginning of `bytes`.
#[must_use]
pub fn last_entries(bytes: &[u8]) -> Vec<LogEntry> {
    let mut rest = (0..bytes.len()).step_by(8).map(|at| &bytes[at..]).find(|rest| is_record(rest)).unwrap_or_default();
    let mut entries: Vec<LogEntry> = Vec::new();
    while let Next::Record { record, length } = next(rest) {
        if let Some(Content::Entry(entry)) = record.content() {
            // An entry replaces all earlier ones from its index on.
            entries.truncate(entries.partition_point(|earlier| earlier.index < entry.index));
            if entries.last().is_some_and(|last| last.index + 1 != entry.index) {
                entries.clear();
            }
            let data = Bytes::from(entry.data);
            entries.push(LogEntry { index: entry.index, request: Request::of(entry.kind, &data), data });
        }
        rest = &rest[length..];
    }
    entries
}
