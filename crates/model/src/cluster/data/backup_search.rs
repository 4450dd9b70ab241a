//! The copies of the cluster's data that advice can name.

use std::fmt;
use time::OffsetDateTime;

/// The result of a quick search of all places for backups, and of the snapshots that commands keep on the controller.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BackupSearch {
    /// The copies that are worth a restore, the one that loses least first.
    pub best: Vec<DataCopy>,
    /// All usable copies that `latest` leaves out, the newest first.
    pub left_out: Vec<DataCopy>,
    /// The last backup before most keys were deleted on purpose. A put-back can return those.
    pub before_clean_up: Option<DataCopy>,
    /// Why there may be more.
    pub problem: Option<String>,
}

/// A backup or a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataCopy {
    /// Its path or URL.
    pub name: String,
    /// Its keys and its revision in words or, if those are unknown, its state.
    pub content: String,
    pub taken: Option<OffsetDateTime>,
    pub cluster: Option<u64>,
    /// The last raft entry that it contains.
    pub applied: Option<u64>,
    pub revision: Option<i64>,
    /// Whether only the controller's state folder has it, which `latest` does not search.
    pub is_left_out: bool,
    /// Why `restore latest` would not take it, if a newer backup is damaged or lacks data.
    pub doubt_about_newer: Option<String>,
}

impl DataCopy {
    /// Says how keys that were deleted after this copy come back, without the loss of later writes.
    #[must_use]
    pub fn offer_put_back(&self) -> String {
        let name = common::shell::quote(&self.name);
        format!("`etcd-ha backup put-back {name} --prefix PREFIX` recovers the deleted keys")
    }
}

/// The name, with what tells it from other copies.
impl fmt::Display for DataCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = self.cluster.map(|id| format!(", cluster {id:x}")).unwrap_or_default();
        write!(f, "{} ({}{cluster})", self.name, self.content)
    }
}

/// What the names of the stored backups show.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredBackups {
    /// Each bucket and backup host of the inventory.
    pub targets: Vec<(String, NewestAtTarget)>,
    /// The backups on the members that are not encrypted, although the inventory has `backup.encrypt`.
    pub plain: Vec<String>,
    /// For each of the members' folders that could not be searched for such backups, the reason.
    pub listing_errors: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NewestAtTarget {
    Taken(OffsetDateTime),
    None,
    /// The target could not be listed, for this reason.
    Unknown(String),
}
