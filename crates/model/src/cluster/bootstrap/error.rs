//! Why the hosts' data directories do not fit together.

use crate::host::DataFile;
use etcd::identity::{ClusterId, MemberId};
use std::fmt;

pub(super) const DATA_DIR: &str = "data dir";
pub(super) const WAL_DIR: &str = "write-ahead log";

/// What to do if the inventory has only hosts that were removed.
pub const STALE_INVENTORY: &str =
    "this inventory may be an old copy, and the cluster may run on other hosts by now: get the current inventory";

/// Why the data directory of a host does not fit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapError {
    pub host: String,
    pub data_dir: String,
    pub problem: DataProblem,
}

/// What a member with a write-ahead log lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    NoDatabase,
    UnreadableLog,
    /// An examination has found it.
    Within(DataFile),
}

impl Damage {
    /// What the data directory has: `no database`.
    #[must_use]
    pub fn describe(self) -> &'static str {
        match self {
            Self::NoDatabase => "no database",
            Self::UnreadableLog | Self::Within(DataFile::Log) => "a damaged write-ahead log",
            Self::Within(DataFile::Database) => "a damaged database",
        }
    }
}

/// What is wrong with a data directory.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "data.")]
pub enum DataProblem {
    #[error("is not empty, but is no etcd data dir")]
    NotEtcd,
    #[error("holds a member of cluster {0} that etcd-ha did not set up")]
    Foreign(ClusterId),
    /// No host has a configuration that names the cluster.
    #[error("holds a member of cluster {0}, and the host has no unit or configuration for it")]
    KeptDisk(ClusterId),
    /// The environment file is missing, but the member belongs to the same cluster as that of another host.
    #[error("holds a member of cluster {cluster}, as that of `{other_host}` does, but its etcd.conf is gone")]
    Unrecorded { cluster: ClusterId, other_host: String },
    #[error("belongs to cluster {cluster}, but that of `{other_host}` to cluster {other}")]
    Different { cluster: ClusterId, other_host: String, other: ClusterId },
    #[error("holds the data of member {member}, as that of `{other_host}` does")]
    SameMember { member: MemberId, other_host: String },
    /// The member list shows that the data belongs elsewhere: on the host `owner`, if the inventory has that host.
    #[error("holds the data of member {member}, which belongs on {}", .owner.as_deref().unwrap_or("another host"))]
    OtherMember { member: MemberId, owner: Option<String> },
    /// The inventory has other members now. Contains those of the first deploy.
    #[error("is left from a bootstrap that never had a quorum, with other members ({0})")]
    Abandoned(String),
    /// The inventory has a new value for a setting that must not change.
    #[error("its member was set up with {what} `{was}`, the inventory says `{now}`")]
    Moved { what: &'static str, was: String, now: String },
    #[error("its member was set up for cluster `{was}`, the inventory is of cluster `{now}`")]
    OtherName { was: String, now: String },
    /// No host has data of the cluster.
    #[error("is empty, but its etcd.conf says that it belonged to cluster {0}")]
    Gone(ClusterId),
    #[error("belongs to cluster {0}, its etcd.conf to another")]
    Mismatch(ClusterId),
    /// `quorum` says whether the other members can send the data again.
    #[error(
        "has {}, but cluster {cluster} has a member for this host",
        .damage.map_or("no write-ahead log", Damage::describe)
    )]
    Lost { cluster: ClusterId, quorum: bool, damage: Option<Damage> },
    #[error("holds member {member}, which was removed from cluster {cluster}")]
    Removed { member: MemberId, cluster: ClusterId, forced_by: Option<String> },
    #[error("has no member any more: the host was removed from its cluster")]
    Retired,
    #[error("belongs to cluster {cluster}, but the other members to cluster {live}")]
    Stray { cluster: ClusterId, live: ClusterId },
}

impl DataProblem {
    /// Whether the inventory has another folder for the member's data.
    pub fn moves_data(&self) -> bool {
        matches!(self, Self::Moved { what: DATA_DIR | WAL_DIR, .. })
    }
}

impl BootstrapError {
    /// Whether the problem is about the host `name`.
    #[must_use]
    pub fn concerns(&self, name: &str) -> bool {
        match &self.problem {
            _ if self.host == name => true,
            DataProblem::SameMember { other_host, .. } => other_host == name,
            DataProblem::OtherMember { owner, .. } => owner.as_deref() == Some(name),
            _ => false,
        }
    }
}

impl std::error::Error for BootstrapError {}

impl fmt::Display for BootstrapError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, data_dir, problem } = self;
        match problem {
            DataProblem::Moved { .. } | DataProblem::OtherName { .. } => write!(f, "host `{host}`: {problem}"),
            _ => write!(f, "host `{host}`: data dir `{data_dir}` {problem}"),
        }
    }
}
