//! The last client write in the data of a stopped member.
//!
//! etcd appends every raft entry to the newest of its WAL files before it acknowledges the entry.

use super::end::{LogEnd, LogPosition};
use super::fingerprints::{Fingerprints, LogRelation};
use super::record::{CHECKSUM, Content, ENTRY, Entry, Next, SECTOR, may_be_torn, next};
use prost::Message;

/// The fields of `InternalRaftRequest` that change no key (etcd, `api/etcdserverpb/raft_internal.proto`).
#[derive(Message)]
struct InternalRequest {
    #[prost(uint64, optional, tag = "1")]
    id: Option<u64>,
    #[prost(bytes = "vec", optional, tag = "10")]
    alarm: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "100")]
    header: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "1300")]
    cluster_version: Option<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "1301")]
    member_attributes: Option<Vec<u8>>,
}

/// A request to the v2 store.
#[derive(Message)]
struct V2Request {
    #[prost(bytes = "vec", tag = "3")]
    path: Vec<u8>,
}

/// The newest WAL file of a member, read in parts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Wal {
    pub end: LogEnd,
    /// The raft index at which the file begins.
    first: u64,
    /// The raft index of the last client write, or 0.
    last_write: u64,
    /// The beginning of a record that is not complete yet.
    rest: Vec<u8>,
    state: State,
    /// The checksum of the last record. Each one continues that of the one before.
    checksum: u32,
    is_damaged: bool,
    fingerprints: Fingerprints,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Reading,
    Complete,
    Damaged,
}

impl Wal {
    /// A file of this name (`0000000000000001-00000000000186a2.wal`) before its first part was read.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let (_, first) = name.strip_suffix(".wal")?.split_once('-')?;
        let first = u64::from_str_radix(first, 16).ok()?;
        Some(Self { first, end: LogEnd::before(first), ..Self::default() })
    }

    /// Reads the next part of the file; an empty one marks its end. Returns whether another part is needed.
    pub fn read(&mut self, part: &[u8]) -> bool {
        self.rest.extend_from_slice(part);
        let mut start = 0;
        while self.state == State::Reading {
            match next(&self.rest[start..]) {
                Next::Record { record, length } => {
                    let expected = crc32c::crc32c_append(self.checksum, &record.data);
                    let is_wrong = record.kind != CHECKSUM && record.checksum != expected;
                    self.is_damaged |= is_wrong && !may_be_torn(&self.rest[start..], length);
                    self.checksum = record.checksum;
                    let content = record.content();
                    self.end.add(&record, content.as_ref(), length);
                    if let Some(content) = &content
                        && !self.end.torn
                    {
                        self.fingerprints.add(content);
                    }
                    match content {
                        Some(Content::Entry(entry)) if is_client_write(&entry) => {
                            self.last_write = self.last_write.max(entry.index);
                        }
                        None if record.kind == ENTRY => self.state = State::Damaged,
                        _ => {}
                    }
                    start += length;
                }
                Next::Incomplete => break,
                Next::End => self.state = State::Complete,
                Next::Invalid => {
                    self.is_damaged |= !may_be_torn(&self.rest[start..], SECTOR);
                    self.state = State::Damaged;
                }
            }
        }
        self.rest.drain(..start);
        if part.is_empty() && self.state == State::Reading {
            self.state = if self.rest.is_empty() { State::Complete } else { State::Damaged };
        }
        self.state == State::Reading
    }

    /// Whether a record is invalid or has a wrong checksum, and etcd would not simply cut it off.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Compares this log with another member's, as far as both files reach back.
    #[must_use]
    pub fn relation_to(&self, other: &Self) -> LogRelation {
        match self.fingerprints.relation_to(&other.fingerprints) {
            // The damage hides the end of the log.
            LogRelation::Contained if self.is_damaged => LogRelation::Unknown,
            LogRelation::Ahead if other.is_damaged => LogRelation::Unknown,
            relation => relation,
        }
    }

    /// Whether the file has a client's write after this raft index.
    #[must_use]
    pub fn has_write_after(&self, index: u64) -> bool {
        self.last_write > index
    }

    /// Whether the log has got a write of a client since it ended at this place. A file that began later hides what came before.
    #[must_use]
    pub fn has_write_since(&self, end: LogPosition) -> bool {
        self.end.last() > end && (self.last_write > end.index || self.first > end.index.saturating_add(1))
    }

    /// Whether the member's data certainly contains no client write after this raft index.
    #[must_use]
    pub fn ends_by(&self, index: u64) -> bool {
        self.state == State::Complete && self.first <= index.saturating_add(1) && self.last_write <= index
    }
}

/// Whether a raft entry is a client's write, or unknown. etcd writes entries of its own: membership changes, an empty
/// one after each election, names of members, the cluster version, and requests for the list of alarms.
fn is_client_write(entry: &Entry) -> bool {
    const NORMAL: u64 = 0;
    let data = entry.data.as_slice();
    // `prost` skips unknown fields, so a request with any other field gets shorter.
    let is_internal = InternalRequest::decode(data).is_ok_and(|request| request.encoded_len() == data.len());
    // Up to 3.5, etcd also writes members and cluster version to its v2 store, below `/0/`.
    let is_internal = is_internal || V2Request::decode(data).is_ok_and(|request| request.path.starts_with(b"/0/"));
    entry.kind == NORMAL && !is_internal
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &str = "0000000000000000-0000000000000000.wal";

    /// A record with a raft entry.
    fn record(index: u8, content: &[u8]) -> Vec<u8> {
        let mut entry = vec![0x08, 0, 0x10, 2, 0x18, index, 0x22, u8::try_from(content.len()).unwrap()];
        entry.extend(content);
        let mut record = vec![0x08, 2, 0x10, 1, 0x1a, u8::try_from(entry.len()).unwrap()];
        record.extend(entry);
        let padding = (8 - record.len() % 8) % 8;
        let mark = if padding == 0 { 0 } else { 0x80 | padding as u64 };
        let mut bytes = (record.len() as u64 | mark << 56).to_le_bytes().to_vec();
        bytes.extend(record);
        bytes.resize(bytes.len() + padding, 0);
        bytes
    }

    fn wal(name: &str, bytes: &[u8], part: usize) -> Wal {
        let mut wal = Wal::named(name).unwrap();
        let more = bytes.chunks(part).all(|part| wal.read(part));
        if more {
            wal.read(&[]);
        }
        wal
    }

    #[test]
    fn last_client_write_is_found() {
        // A put, a delete, an election, and a request for the list of alarms.
        let mut bytes =
            [record(5, b"\x22\x01k"), record(6, b"\x2a\x01k"), record(7, b""), record(8, b"\x52\0")].concat();
        for zeros in [0, 64] {
            bytes.resize(bytes.len() + zeros, 0);
            for part in [1, 7, 8, 4096] {
                let wal = wal(NAME, &bytes, part);
                assert_eq!([4, 5, 6, 7].map(|index| wal.ends_by(index)), [false, false, true, true], "{part}");
            }
        }
    }

    #[test]
    fn only_known_requests_are_internal() {
        for (what, request, is_write) in [
            ("a header and a cluster version", &b"\xa2\x06\x02\x08\x01\xa2\x51\0"[..], false),
            ("an ID of 0 and member attributes", b"\x08\0\xaa\x51\0", false),
            ("a header and a put", b"\xa2\x06\x02\x08\x01\x22\0", true),
            ("a header and an unknown field", b"\xa2\x06\0\xfa\x7f\0", true),
            ("a member in the v2 store", b"\x1a\x04/0/m\x50\0", false),
            ("a key in the v2 store", b"\x1a\x04/1/k\x50\0", true),
        ] {
            assert_eq!(wal(NAME, &record(5, request), 4096).last_write == 5, is_write, "{what}");
        }
    }

    #[test]
    fn incomplete_and_damaged_files_prove_nothing() {
        let bytes = [record(9, b"?"), vec![0; 8]].concat();
        let first = |first: u64| wal(&format!("0000000000000001-{first:016x}.wal"), &bytes, 4096);
        // The previous file may hold the entries in between.
        assert!(first(10).ends_by(9) && !first(11).ends_by(9));
        assert!(!Wal::named(NAME).unwrap().ends_by(9));
        for broken in [&bytes[..20], &[0xff; 64], &[1, 0, 0, 0, 0, 0, 0, 0, 0xff]] {
            assert!(!wal(NAME, broken, 4096).ends_by(u64::MAX), "{broken:?}");
        }
        for name in ["", "0.wal", "0-x.wal", "0-1.tmp"] {
            assert_eq!(Wal::named(name), None, "{name}");
        }
    }

    /// The file contains a bootstrap, an election, the member's name, the cluster version and requests for alarms.
    #[test]
    fn file_of_a_real_member_is_read() {
        // The recording ends within a record.
        let bytes = &include_bytes!("../identity/3.5.16.wal")[..1016];
        let wal = wal(NAME, bytes, 4096);
        assert_eq!((wal.last_write, wal.state), (0, State::Complete));
    }

    #[test]
    fn a_changed_byte_is_damage_and_a_torn_end_is_not() {
        let whole = &include_bytes!("../identity/3.5.16.wal")[..1016];
        let is_damaged = |bytes: &[u8]| wal(NAME, &[bytes, &[0; 1024]].concat(), 4096).is_damaged();
        assert!((0..=whole.len()).all(|end| !is_damaged(&whole[..end])));
        let mut changed = whole.to_vec();
        changed[whole.windows(4).position(|word| word == b"http").unwrap()] ^= 1;
        assert!(is_damaged(&changed));
        changed[16..64].fill(0xff);
        assert!(is_damaged(&changed));
    }
}
