//! Rewrites the raft files of `etcdutl snapshot restore`, so that the member begins at a higher raft index.
//!
//! Such a member looks like a follower that has received a snapshot from its leader. Its database needs the same index.

use super::record::{HardState, Next, SNAPSHOT, STATE, encode, next};
use prost::Message;
use std::io;

/// `walpb.Snapshot`, which points to a snapshot file.
#[derive(Message)]
struct SnapshotRecord {
    #[prost(uint64, required, tag = "1")]
    index: u64,
    #[prost(uint64, required, tag = "2")]
    term: u64,
    #[prost(bytes = "vec", optional, tag = "3")]
    voters: Option<Vec<u8>>,
}

/// `snappb.Snapshot`, the content of a snapshot file.
#[derive(Message)]
struct SnapshotFile {
    #[prost(uint32, required, tag = "1")]
    checksum: u32,
    #[prost(bytes = "vec", required, tag = "2")]
    snapshot: Vec<u8>,
}

/// `raftpb.Snapshot`
#[derive(Message)]
struct RaftSnapshot {
    #[prost(bytes = "vec", optional, tag = "1")]
    v2_store: Option<Vec<u8>>,
    #[prost(message, required, tag = "2")]
    metadata: SnapshotMetadata,
}

#[derive(Message)]
struct SnapshotMetadata {
    #[prost(bytes = "vec", required, tag = "1")]
    voters: Vec<u8>,
    #[prost(uint64, required, tag = "2")]
    index: u64,
    #[prost(uint64, required, tag = "3")]
    term: u64,
}

/// The new content of a restored member's raft files.
#[derive(Debug, PartialEq, Eq)]
pub struct RaisedFiles {
    /// The records of the log. They are no shorter than the old ones, so they can overwrite those.
    pub log: Vec<u8>,
    pub snapshot_name: String,
    pub snapshot: Vec<u8>,
    /// The index at which the member would have begun.
    pub former_index: u64,
}

/// Moves a restored member's log and its only snapshot file to `index`. `log` has all records, and some of the zeros behind them.
///
/// # Errors
/// The files are not those of a member that has never run, or have fields that the rewrite would lose.
pub fn raise_index(log: &[u8], snapshot_file: &[u8], index: u64) -> io::Result<RaisedFiles> {
    let mut file: SnapshotFile = decode_completely(snapshot_file)?;
    if file.checksum != crc32c::crc32c(&file.snapshot) {
        return Err(io::Error::other("the raft snapshot has a wrong checksum"));
    }
    let mut snapshot: RaftSnapshot = decode_completely(&file.snapshot)?;
    let former_index = std::mem::replace(&mut snapshot.metadata.index, index);
    file.snapshot = snapshot.encode_to_vec();
    file.checksum = crc32c::crc32c(&file.snapshot);
    Ok(RaisedFiles {
        log: rewrite_log(log, former_index, index)?,
        snapshot_name: format!("{:016x}-{index:016x}.snap", snapshot.metadata.term),
        snapshot: file.encode_to_vec(),
        former_index,
    })
}

/// Moves the committed index and the record of the snapshot from `former_index` to `index`, and renews all checksums.
fn rewrite_log(mut rest: &[u8], former_index: u64, index: u64) -> io::Result<Vec<u8>> {
    let mut new_log = Vec::new();
    let mut checksum = 0;
    let mut changed_kinds = Vec::new();
    while let Next::Record { mut record, length } = next(rest) {
        rest = &rest[length..];
        if record.kind == STATE {
            let mut state: HardState = decode_completely(&record.data)?;
            state.committed = index;
            record.data = state.encode_to_vec();
            changed_kinds.push(STATE);
        } else if record.kind == SNAPSHOT {
            let mut pointer: SnapshotRecord = decode_completely(&record.data)?;
            // Every log begins with an empty snapshot, which stays.
            if pointer.index == former_index {
                pointer.index = index;
                record.data = pointer.encode_to_vec();
                changed_kinds.push(SNAPSHOT);
            }
        }
        let next_checksum = crc32c::crc32c_append(checksum, &record.data);
        new_log.extend(encode(record.kind, checksum, record.data));
        checksum = next_checksum;
    }
    if !matches!(next(rest), Next::End) || changed_kinds != [STATE, SNAPSHOT] {
        return Err(io::Error::other("the log is not that of a new restore"));
    }
    Ok(new_log)
}

/// Decodes a message, and fails if encoding it again would give other bytes.
fn decode_completely<M: Message + Default>(bytes: &[u8]) -> io::Result<M> {
    let message = M::decode(bytes).map_err(io::Error::other)?;
    if message.encode_to_vec() != bytes {
        return Err(io::Error::other("a raft file has an unknown format"));
    }
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::Wal;

    /// What `snapshot restore` of each version has written for three members.
    const RESTORED: [(&[u8], &[u8]); 4] = [
        (include_bytes!("restored/3.4.wal"), include_bytes!("restored/3.4.raft-snapshot")),
        (include_bytes!("restored/3.5.wal"), include_bytes!("restored/3.5.raft-snapshot")),
        (include_bytes!("restored/3.6.wal"), include_bytes!("restored/3.6.raft-snapshot")),
        (include_bytes!("restored/3.7.wal"), include_bytes!("restored/3.7.raft-snapshot")),
    ];
    const HIGH: u64 = 179_915_485_500_000;

    #[test]
    fn only_the_index_changes() {
        for (log, snapshot) in RESTORED {
            let mut raised = raise_index(log, snapshot, HIGH).unwrap();
            assert_eq!(
                (raised.former_index, raised.snapshot_name.as_str()),
                (3, "0000000000000001-0000a3a1d69a5260.snap")
            );
            raised.log.resize(log.len(), 0);
            let mut read = Wal::named("0-0.wal").unwrap();
            read.read(&raised.log);
            assert_eq!((read.is_damaged(), read.end.last().index), (false, HIGH));

            let mut lowered = raise_index(&raised.log, &raised.snapshot, 3).unwrap();
            lowered.log.resize(log.len(), 0);
            assert!(lowered.log == log && lowered.snapshot == snapshot);
        }
    }

    #[test]
    fn unknown_files_are_not_rewritten() {
        let (log, snapshot) = RESTORED[2];
        let with_new_field = [snapshot, b"\x18\x01"].concat();
        let mut damaged = snapshot.to_vec();
        damaged[40] ^= 1;
        let of_running_member = include_bytes!("../identity/3.5.16.wal");
        for (log, snapshot) in [
            (log, &with_new_field[..]),
            (log, &damaged),
            (log, &[]),
            (&log[..200], snapshot),
            (of_running_member, snapshot),
        ] {
            assert!(raise_index(log, snapshot, HIGH).is_err());
        }
    }
}
