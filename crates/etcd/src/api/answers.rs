//! What a member answers.

use crate::api::CallError;
use crate::identity::{ClusterId, MemberId};
use semver::Version;
use std::time::Duration;

/// etcd's name for the alarm of a full database.
pub const NOSPACE: &str = "NOSPACE";
/// etcd's name for the alarm of members with different data.
pub const CORRUPT: &str = "CORRUPT";
/// The revision of a cluster to which no client has written.
pub const REVISION_OF_NEW_CLUSTER: i64 = 1;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    pub member: MemberId,
    pub cluster: ClusterId,
    /// The version of the binary.
    pub version: String,
    /// The version of the data's format. etcd reports it since 3.6.
    pub storage: Option<Version>,
    /// The target version of a downgrade that is enabled.
    pub downgrade: Option<Version>,
    /// The leader that the member follows.
    pub leader: Option<MemberId>,
    pub term: u64,
    /// The index of the last committed raft entry.
    pub raft_index: u64,
    /// The index of the last applied raft entry.
    pub applied_index: u64,
    /// Whether the member is a learner, which has no vote.
    pub learner: bool,
    /// The size of the database file in bytes.
    pub db_size: u64,
    /// The used part of the database file in bytes. Defragmentation frees the rest.
    pub db_in_use: u64,
    /// The database size in bytes at which the member refuses writes. etcd reports it since 3.6.
    pub db_quota: Option<u64>,
    pub errors: Vec<String>,
}

/// An entry of the member list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    pub id: MemberId,
    /// The member's name; empty before its first start.
    pub name: String,
    pub peer_urls: Vec<String>,
    /// The member's client URLs; empty before its first start.
    pub client_urls: Vec<String>,
    pub learner: bool,
}

/// An alarm that a member has raised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    pub member: MemberId,
    /// `NOSPACE` or `CORRUPT`.
    pub kind: String,
}

/// The answers of one member to all calls of [`MemberClient::report`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    pub status: Status,
    /// The member list, sorted by ID.
    pub members: Result<Vec<Listed>, CallError>,
    /// The alarms of all members.
    pub alarms: Result<Vec<Alarm>, CallError>,
    /// The result of a linearizable read, which needs a leader and a quorum.
    pub read: Result<(), CallError>,
    /// The duration of the slowest call.
    pub round_trip: Duration,
    /// Whether the member refuses the client's password. The certificate may still be that of a user.
    pub wrong_password: bool,
    /// Whether the client is no user with the right to read keys. The other fields are true nevertheless.
    pub denied: bool,
}

/// Stands for a member whose ID these pages do not show.
pub const UNNAMED: MemberId = MemberId(0);

/// A hash of all keys of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyHash {
    pub hash: u32,
    /// The revision of the last compaction. Hashes are comparable only if it is the same.
    pub compacted: i64,
}

/// Whether a server accepted the client, with or without a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Admission {
    Granted,
    /// The server closed the connection, for this reason.
    Refused(String),
    /// The client closed the connection, for this reason.
    Unknown(String),
}
