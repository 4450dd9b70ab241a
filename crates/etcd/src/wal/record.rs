//! The records of a WAL file (etcd, `server/storage/wal`).
//!
//! A record begins with eight bytes in little-endian order. The low 56 bits are the length of the record, the top byte
//! tells the number of padding bytes behind it. A [`Record`] in protobuf follows.

use prost::Message;

/// The types of records.
pub(crate) const METADATA: u64 = 1;
pub(crate) const ENTRY: u64 = 2;
pub(super) const STATE: u64 = 3;
/// The type of the first record, which has the checksum of the file before.
pub(crate) const CHECKSUM: u64 = 4;
pub(super) const SNAPSHOT: u64 = 5;

/// The number of bytes that a disk writes at once.
pub(super) const SECTOR: usize = 512;
const HEADER_LENGTH: usize = 8;
/// The maximum length of a record in bytes. etcd refuses requests above 10 MiB.
const MAX_LENGTH: usize = 64 << 20;

/// etcd writes a number even if it is 0, and so does `prost` if the field is `required`.
#[derive(Message)]
pub(crate) struct Record {
    #[prost(uint64, required, tag = "1")]
    pub kind: u64,
    #[prost(uint32, required, tag = "2")]
    pub checksum: u32,
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
}

#[derive(Message)]
pub(crate) struct Metadata {
    #[prost(uint64, tag = "1")]
    pub member: u64,
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
}

/// A raft entry.
#[derive(Message)]
pub(crate) struct Entry {
    #[prost(uint64, tag = "1")]
    pub kind: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub data: Vec<u8>,
}

/// The raft state of a member.
#[derive(Message)]
pub(crate) struct HardState {
    #[prost(uint64, required, tag = "1")]
    pub term: u64,
    #[prost(uint64, optional, tag = "2")]
    pub vote: Option<u64>,
    #[prost(uint64, required, tag = "3")]
    pub committed: u64,
}

/// The last entry of a raft snapshot.
#[derive(Message)]
pub(crate) struct Snapshot {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
}

/// The data of a record.
pub(crate) enum Content {
    Metadata(Metadata),
    Entry(Entry),
    State(HardState),
    Snapshot(Snapshot),
    Other,
}

impl Record {
    /// `None` if the data is damaged.
    pub(crate) fn content(&self) -> Option<Content> {
        let data = self.data.as_slice();
        let content = match self.kind {
            METADATA => Metadata::decode(data).map(Content::Metadata),
            ENTRY => Entry::decode(data).map(Content::Entry),
            STATE => HardState::decode(data).map(Content::State),
            SNAPSHOT => Snapshot::decode(data).map(Content::Snapshot),
            _ => <()>::decode(data).map(|()| Content::Other),
        };
        content.ok()
    }
}

/// The beginning of a part of a WAL file.
pub(crate) enum Next {
    /// A record, with the length in bytes up to the next one.
    Record { record: Record, length: usize },
    /// The beginning of a record, or nothing.
    Incomplete,
    /// The zeros behind the last record: etcd allocates the file in advance.
    End,
    /// Anything else.
    Invalid,
}

pub(crate) fn next(bytes: &[u8]) -> Next {
    let Some((header, rest)) = bytes.split_first_chunk::<HEADER_LENGTH>() else { return Next::Incomplete };
    let header = u64::from_le_bytes(*header);
    if header == 0 {
        return Next::End;
    }
    let length = usize::try_from(header & 0x00ff_ffff_ffff_ffff).unwrap_or(usize::MAX);
    if length > MAX_LENGTH {
        return Next::Invalid;
    }
    let padding = if header >> 63 == 1 { usize::from((header >> 56 & 0x7) as u8) } else { 0 };
    let Some((record, _)) = rest.split_at_checked(length).filter(|(_, rest)| rest.len() >= padding) else {
        return Next::Incomplete;
    };
    match Record::decode(record) {
        Ok(record) if record.kind != 0 => Next::Record { record, length: HEADER_LENGTH + length + padding },
        _ => Next::Invalid,
    }
}

/// Whether a power failure may have interrupted the write of the record with which `bytes` begin. etcd allocates the file in advance,
/// so there are zeros in the record or right behind it.
pub(super) fn may_be_torn(bytes: &[u8], length: usize) -> bool {
    bytes[..bytes.len().min(length + SECTOR)].windows(64).any(|run| run.iter().all(|byte| *byte == 0))
}

/// Encodes a record of type [`STATE`] that follows a record with this checksum.
pub(crate) fn state_record(checksum: u32, state: &HardState) -> Vec<u8> {
    encode(STATE, checksum, state.encode_to_vec())
}

/// Encodes a record of any type that follows a record with this checksum.
pub(crate) fn encode(kind: u64, checksum: u32, data: Vec<u8>) -> Vec<u8> {
    let record = Record { kind, checksum: crc32c::crc32c_append(checksum, &data), data }.encode_to_vec();
    let padding = record.len().next_multiple_of(8) - record.len();
    let header = record.len() as u64 | if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
    [&header.to_le_bytes()[..], &record, &[0; 8][..padding]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_encoded_as_real_members_wrote_them() {
        let files: [&[u8]; 4] = [
            include_bytes!("../identity/3.4.23.wal"),
            include_bytes!("../identity/3.4.23-without-quorum.wal"),
            include_bytes!("../identity/3.5.16.wal"),
            include_bytes!("../identity/3.5.16-without-quorum.wal"),
        ];
        for mut rest in files {
            let (mut checksum, mut states) = (0, 0);
            while let Next::Record { record, length } = next(rest) {
                assert_eq!(
                    record.encode_to_vec(),
                    rest[HEADER_LENGTH..][..usize::from(u16::from_le_bytes([rest[0], rest[1]]))]
                );
                if let Some(Content::State(state)) = record.content() {
                    assert_eq!(state_record(checksum, &state), rest[..length]);
                    states += 1;
                }
                (checksum, rest) = (record.checksum, &rest[length..]);
            }
            assert!(states > 0);
        }
    }

    #[test]
    fn damaged_records_are_invalid() {
        let huge_data = b"\x08\x02\x1a\xff\xff\xff\xff\xff\xff\xff\xff\x7f";
        let nested_groups = [&b"\x08\x02"[..], &[0x23; 100_000]].concat();
        for record in [&huge_data[..], &nested_groups, &[0x88; 16], b"\x0a\x00"] {
            assert!(matches!(next(&[&(record.len() as u64).to_le_bytes(), record].concat()), Next::Invalid));
        }
    }
}
