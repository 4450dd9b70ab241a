//! The records of a WAL file (etcd, `server/storage/wal`).
//!
//! A record begins with eight bytes in little-endian order. The low 56 bits are the length of the record, the top byte
//! tells the number of padding bytes behind it. A protobuf message follows: type (field 1), checksum (2), data (3).

/// The type of the record that holds the IDs of the member (field 1) and of its cluster (2).
pub(crate) const METADATA: u64 = 1;
/// The type of a record that holds a raft entry: type (field 1), term (2), index (3), data (4).
pub(crate) const ENTRY: u64 = 2;
/// The type of a record with the member's state: term (field 1), vote (2), committed index (3).
pub(crate) const STATE: u64 = 3;
/// The type of the first record, which has the checksum of the file before.
pub(crate) const CHECKSUM: u64 = 4;
/// The type of a record about a raft snapshot: index (field 1), term (2).
pub(crate) const SNAPSHOT: u64 = 5;

const HEADER_LENGTH: usize = 8;
/// The maximum length of a record in bytes. etcd refuses requests above 10 MiB.
const MAX_LENGTH: usize = 64 << 20;

/// The beginning of a part of a WAL file.
pub(crate) enum Next<'a> {
    /// A record, with the length in bytes up to the next one.
    Record { kind: u64, checksum: u32, data: &'a [u8], length: usize },
    /// The beginning of a record, or nothing.
    Incomplete,
    /// The zeros behind the last record: etcd allocates the file in advance.
    End,
    /// Anything else.
    Invalid,
}

pub(crate) fn next(bytes: &[u8]) -> Next<'_> {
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
    match Message::parse(record) {
        Some(record) if record.number(1) != 0 => {
            let length = HEADER_LENGTH + length + padding;
            Next::Record { kind: record.number(1), checksum: record.number(2) as u32, data: record.bytes(3), length }
        }
        _ => Next::Invalid,
    }
}

/// Encodes a record of type [`STATE`] that follows a record with this checksum.
pub(crate) fn state_record(checksum: u32, term: u64, committed: u64) -> Vec<u8> {
    let data = varints(&[1 << 3, term, 3 << 3, committed]);
    let checksum = crc32c::crc32c_append(checksum, &data).into();
    let record = [varints(&[1 << 3, STATE, 2 << 3, checksum, 3 << 3 | 2, data.len() as u64]), data].concat();
    let padding = record.len().next_multiple_of(8) - record.len();
    let header = record.len() as u64 | if padding > 0 { (0x80 | padding as u64) << 56 } else { 0 };
    [&header.to_le_bytes()[..], &record, &[0; 8][..padding]].concat()
}

fn varints(numbers: &[u64]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for mut number in numbers.iter().copied() {
        while number >= 0x80 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
    }
    bytes
}

/// A protobuf message of numbers and length-delimited fields. Unlike `prost` it also shows unknown fields.
#[derive(Clone, Copy)]
pub(crate) struct Message<'a>(&'a [u8]);

#[derive(Clone, Copy)]
enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Message<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut rest = bytes;
        while !rest.is_empty() {
            (_, _, rest) = split_field(rest)?;
        }
        Some(Self(bytes))
    }

    fn fields(self) -> impl Iterator<Item = (u64, Value<'a>)> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (number, value, after) = split_field(rest)?;
            rest = after;
            Some((number, value))
        })
    }

    pub(crate) fn field_numbers(self) -> impl Iterator<Item = u64> {
        self.fields().map(|(number, _)| number)
    }

    /// The value of a numeric field, 0 by default.
    pub(crate) fn number(self, field: u64) -> u64 {
        let values = self.fields().filter(|(number, _)| *number == field);
        values.fold(0, |last, (_, value)| if let Value::Number(number) = value { number } else { last })
    }

    /// The value of a length-delimited field, empty by default.
    pub(crate) fn bytes(self, field: u64) -> &'a [u8] {
        let values = self.fields().filter(|(number, _)| *number == field);
        values.fold(&[], |last, (_, value)| if let Value::Bytes(bytes) = value { bytes } else { last })
    }
}

/// The number and the value of the first field, and the bytes behind it.
fn split_field(bytes: &[u8]) -> Option<(u64, Value<'_>, &[u8])> {
    let (key, rest) = split_varint(bytes)?;
    let (number, rest) = split_varint(rest)?;
    match key & 7 {
        0 => Some((key >> 3, Value::Number(number), rest)),
        2 => {
            let (value, rest) = rest.split_at_checked(usize::try_from(number).ok()?)?;
            Some((key >> 3, Value::Bytes(value), rest))
        }
        _ => None,
    }
}

fn split_varint(mut bytes: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        bytes = rest;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((value, bytes));
        }
    }
    None
}
