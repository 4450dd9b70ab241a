//! What a host knows of the last restore.
//!
//! ```text
//! /etc/etcd/restore/{record,stage}      the restore, and how far this host has come
//! /etc/etcd/restore/failed              exists if the restore's own run has begun to undo it
//! /etc/etcd/restore/generation/         a copy of the generation from before
//! /etc/etcd/restore/low-index           exists if the data was staged without the record's raft index
//! /etc/etcd/restore/uncompared          marks a member whose data could not be compared
//! /etc/etcd/restore/opened              exists once the member was told to open to clients
//! /etc/etcd/restore.previous/           the same of the restore before, which counts again if this one stops no member
//! /etc/etcd/fence                       makes etcd listen for clients only where none of them looks
//! /var/lib/etcd/restore-ID/{new,old}    the restored data before the swap, and the old data after it
//! ```

use super::other_host::OtherHost;
use super::remembered::Remembered;
use common::error::{NewerFormat, StoredFormat};
use semver::Version;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use time::OffsetDateTime;

/// The beginning of the names of folders with restored or replaced data.
pub const RESTORE_DATA: &str = "restore-";

/// The format of the file `record`, which its key `format` has.
const FORMAT: StoredFormat = StoredFormat { name: "a restore record", version: 2 };

/// A restore. With it, any controller can finish or undo the restore, also without the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRecord {
    /// Each restore has a higher one than those before.
    pub number: u64,
    #[serde(with = "time::serde::rfc3339")]
    pub begun: OffsetDateTime,
    /// The backup's path or URL.
    pub source: String,
    /// Whether the data is a survivor's, which is only right as long as the cluster has no quorum.
    pub recovers: bool,
    /// The snapshot's SHA-256, and its size in bytes.
    pub sha256: String,
    pub size: u64,
    /// The release that restores and runs the data.
    pub version: Version,
    /// The token of the restored cluster, and the ID that follows from it.
    pub token: String,
    pub cluster_id: u64,
    /// The number of its members.
    pub members: usize,
    /// What is added to the revision. 0 if the release cannot do that.
    pub bump: i64,
    /// The first revision of the restored members, with the hash and the number of their keys there.
    pub revision: i64,
    pub hash: u32,
    pub keys: u64,
    /// The revision of their last compaction.
    pub compacted: i64,
    /// The number of members that served before.
    pub serving: usize,
    /// The cluster that the restore replaces. Older records lack it.
    #[serde(default)]
    pub former: Former,
    /// Whether the data is that from before the previous restore, which `source` describes then.
    #[serde(default)]
    pub undoes: bool,
    /// The raft index at which the members begin, so that no earlier login token waits for its own. `None` if no token can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_index: Option<u64>,
    #[serde(default)]
    pub users: RestoredUsers,
    #[serde(default)]
    pub compared_by: ComparedBy,
}

/// What restored members have to show before they open. Without a hash, the data has not left its host, and the record's `sha256`
/// is empty. The hash is then compared after the opening.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ComparedBy {
    /// The revision, the number of keys, and their hash.
    #[default]
    Hash,
    /// The revision and the number of keys.
    KeyCount,
    /// With authentication, etcd counts no keys without a login.
    Revision,
}

/// What becomes of the backup's users before the members open.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoredUsers {
    /// Whether they lose the access that the inventory lacks.
    pub follow_inventory: bool,
    /// Whether authentication was on before or, on empty hosts, is on in the inventory.
    pub need_auth: bool,
    /// The roles besides their own that declared clients had right before the restore, by user.
    pub former_roles: BTreeMap<String, Vec<String>>,
    /// The backup's users whose access has ended since.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub removed: BTreeSet<String>,
    /// The declared clients whose password on the controller was not accepted right before the restore. They keep the backup's.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub outdated_passwords: BTreeSet<String>,
}

/// The cluster before a restore, as far as it was known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Former {
    /// Whether it had a quorum, and the user chose the data of a member that it had outvoted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_overruled: bool,
    pub cluster_id: Option<u64>,
    /// Its voters.
    pub members: Vec<OtherHost>,
    /// The hosts whose members served.
    pub served: Vec<String>,
    /// Its hosts that take no part in the restore.
    pub left_out: Vec<OtherHost>,
    /// For a recovery: the term and the index at which each host's log ended before the survivor was copied.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logs: BTreeMap<String, (u64, u64)>,
    /// For a recovery: the survivor's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivor: Option<String>,
    #[serde(default, skip_serializing_if = "Remembered::is_empty")]
    pub remembered: Remembered,
}

impl Former {
    /// Whether a recovery has kept all writes of this host: its log ended no later than the survivor's.
    #[must_use]
    pub fn is_recovered(&self, host: &str) -> bool {
        let end_of_survivor = self.survivor.as_ref().and_then(|survivor| self.logs.get(survivor));
        !self.is_overruled && self.logs.get(host).is_some_and(|end| Some(end) <= end_of_survivor)
    }
}

impl RestoreRecord {
    /// The text of the file `record`.
    #[must_use]
    pub fn text(&self) -> String {
        let mut json = serde_json::json!(self);
        json["format"] = FORMAT.version.into();
        json.to_string()
    }

    /// Whether the controller gets its copy of the data, and compares the hash, only after the opening.
    #[must_use]
    pub fn is_copied_afterwards(&self) -> bool {
        self.compared_by != ComparedBy::Hash
    }

    /// The name of the restore's folder beside the member's data.
    #[must_use]
    pub fn folder(&self) -> String {
        format!("{RESTORE_DATA}{:x}", self.cluster_id)
    }
}

impl std::fmt::Display for RestoreRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.undoes {
            return write!(f, "the undo of {}", self.source.escape_debug());
        }
        let (date, hour, minute) = (self.begun.date(), self.begun.hour(), self.begun.minute());
        write!(f, "the restore of `{}` from {date} {hour:02}:{minute:02} UTC", self.source.escape_debug())
    }
}

/// How far a host has come with a restore. It only moves forward.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    Staging,
    /// The restored data lies beside the member's, which still serves.
    Staged,
    /// The old member is being stopped, or its data is being swapped.
    Stopped,
    /// The member has the restored data, behind the fence.
    Swapped,
    /// All members were verified, so the fence may open.
    Verified,
    Done,
    /// The restored member is being stopped, or its data is being swapped back.
    Undoing,
    Undone,
}

/// A restore on one host.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct HostRestore {
    pub record: RestoreRecord,
    pub stage: Stage,
    /// Whether its folders are there. A disk may be lost, or not mounted.
    pub has_data: bool,
    /// Whether they have the data from before.
    pub has_old: bool,
    /// Whether the restore has failed, so that its own run began to undo it.
    #[serde(default)]
    pub has_failed: bool,
    /// Whether it has staged the data without the record's raft index, since that index could not be written on some host.
    #[serde(default)]
    pub has_low_index: bool,
    /// Whether its member was told to open to clients. Unlike the stage, this outlasts an undo.
    #[serde(default)]
    pub was_opened: bool,
    /// The name of the release from before. Empty until the member is stopped, and on a new host.
    pub old_release: String,
    /// The environment file from before, in Base64.
    pub old_environment: String,
}

/// A restore on a host that this program cannot read. It may be unfinished, so it does not count as absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadRestore {
    /// Its folder, below that of the configuration.
    pub folder: String,
    format: Option<u64>,
}

impl HostRestore {
    /// Parses what a host says of the restore in `folder`.
    pub fn read(folder: &str, text: &str) -> Result<Self, UnreadRestore> {
        let json: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
        let format = json["record"]["format"].as_u64();
        let restore = FORMAT.check(folder, format).ok().and_then(|()| serde_json::from_value(json).ok());
        restore.ok_or_else(|| UnreadRestore { folder: folder.to_owned(), format })
    }
}

impl UnreadRestore {
    /// # Errors
    /// A newer etcd-ha has written the record in this config folder. Otherwise the record is damaged.
    pub fn check_format(&self, config: &str) -> Result<(), NewerFormat> {
        FORMAT.check(format_args!("{config}/{}/record", self.folder), self.format)
    }
}
