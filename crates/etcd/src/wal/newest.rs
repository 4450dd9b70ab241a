//! The last client write in the data of a stopped member.
//!
//! etcd appends every raft entry to the newest of its WAL files before it acknowledges the entry.

use super::end::LogEnd;
use super::record::{ENTRY, Message, Next, next};

/// The fields of `InternalRaftRequest` that change no key: ID, alarm, header, cluster version and member attributes
/// (etcd, `api/etcdserverpb/raft_internal.proto`).
const INTERNAL_FIELDS: [u64; 5] = [1, 10, 100, 1300, 1301];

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
                Next::Record { kind, checksum, data, length } => {
                    self.end.add(kind, checksum, data, length);
                    match Message::parse(data) {
                        _ if kind != ENTRY => {}
                        Some(entry) if is_client_write(entry) => self.last_write = self.last_write.max(entry.number(3)),
                        Some(_) => {}
                        None => self.state = State::Damaged,
                    }
                    start += length;
                }
                Next::Incomplete => break,
                Next::End => self.state = State::Complete,
                Next::Invalid => self.state = State::Damaged,
            }
        }
        self.rest.drain(..start);
        if part.is_empty() && self.state == State::Reading {
            self.state = if self.rest.is_empty() { State::Complete } else { State::Damaged };
        }
        self.state == State::Reading
    }

    /// Whether the member's data certainly contains no client write after this raft index.
    #[must_use]
    pub fn ends_by(&self, index: u64) -> bool {
        self.state == State::Complete && self.first <= index.saturating_add(1) && self.last_write <= index
    }
}

/// Whether a raft entry is a client's write, or unknown. etcd writes entries of its own: membership changes, an empty
/// one after each election, names of members, the cluster version, and requests for the list of alarms.
fn is_client_write(entry: Message<'_>) -> bool {
    const NORMAL: u64 = 0;
    let Some(request) = Message::parse(entry.bytes(4)) else { return entry.number(1) == NORMAL };
    // Up to 3.5, etcd also writes members and cluster version to its v2 store, below `/0/`.
    let is_internal =
        request.bytes(3).starts_with(b"/0/") || request.field_numbers().all(|field| INTERNAL_FIELDS.contains(&field));
    entry.number(1) == NORMAL && !is_internal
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
}
