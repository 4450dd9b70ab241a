//! Why the hosts' data directories do not fit together, and what to do about it.

use crate::host::DataFile;
use common::error::{ExitStatus, Explain};
use etcd::identity::{ClusterId, MemberId};
use std::fmt;

pub(super) const DATA_DIR: &str = "data dir";
pub(super) const WAL_DIR: &str = "write-ahead log";

/// The step before data is moved. Most units start etcd again and again, and one that finds no data serves an empty cluster.
const STOP_FIRST: &str = "stop and disable any unit of etcd there";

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
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DataProblem {
    #[error("is not empty, but is no etcd data dir")]
    NotEtcd,
    #[error("holds a member of cluster {0} that etcd-ha did not set up")]
    Foreign(ClusterId),
    /// The environment file is missing, but the member belongs to the same cluster as that of another host.
    #[error("holds a member of cluster {cluster}, as that of `{other_host}` does, but its etcd.conf is gone")]
    Unrecorded { cluster: ClusterId, other_host: String },
    #[error("belongs to cluster {cluster}, but that of `{other_host}` to cluster {other}")]
    Different { cluster: ClusterId, other_host: String, other: ClusterId },
    #[error("holds the data of member {member}, as that of `{other_host}` does")]
    SameMember { member: MemberId, other_host: String },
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
    Removed { member: MemberId, cluster: ClusterId, advice: Option<String> },
    #[error("has no member any more: the host was removed from its cluster")]
    Retired,
    #[error("belongs to cluster {cluster}, but the other members to cluster {live}")]
    Stray { cluster: ClusterId, live: ClusterId },
}

impl DataProblem {
    /// Whether the inventory has another folder for the member's data.
    pub(crate) fn moves_data(&self) -> bool {
        matches!(self, Self::Moved { what: DATA_DIR | WAL_DIR, .. })
    }
}

impl BootstrapError {
    /// Whether the problem is about the host `name`.
    #[must_use]
    pub fn concerns(&self, name: &str) -> bool {
        self.host == name || matches!(&self.problem, DataProblem::SameMember { other_host, .. } if other_host == name)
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

impl Explain for BootstrapError {
    fn hint(&self) -> Option<String> {
        let Self { host, data_dir, problem } = self;
        Some(match problem {
            DataProblem::Gone(_) => format!(
                "check that the data disk is mounted at `{data_dir}`; if the data is gone, `etcd-ha restore latest` restores a backup. \
                 To create a new, empty cluster instead, remove the link `active` from every host's config folder, and run again"
            ),
            DataProblem::Mismatch(_) => format!(
                "if the cluster was restored from a snapshot, run `etcd-ha deploy` first: it records the new ID. Otherwise \
                 `{data_dir}` on `{host}` may be the only good copy of another cluster's data"
            ),
            DataProblem::OtherName { was, .. } => {
                format!(
                    "check that this is the right inventory; if only the name was changed, set `cluster` to `{was}`"
                )
            }
            DataProblem::Moved { what, was, .. } if problem.moves_data() => format!(
                "set the inventory's {what} to `{was}` again: a deploy does not move a member. To get another folder, move one \
                 host at a time, and only once the one before is back: `etcd-ha remove HOST`, add the host again with the new \
                 `paths` under that host, then `etcd-ha replace HOST`"
            ),
            DataProblem::Moved { what, was, .. } => {
                format!("set the inventory's {what} to `{was}` again: a deploy does not move a member")
            }
            DataProblem::NotEtcd => format!(
                "a deploy never deletes data: look at `{data_dir}` on `{host}`. Set another `paths.data`; or {STOP_FIRST}, and \
                 then move the folder aside"
            ),
            DataProblem::Retired => STALE_INVENTORY.to_owned(),
            DataProblem::Stray { .. } => {
                format!("`etcd-ha replace {host}` puts that data aside, and has the other members send theirs")
            }
            DataProblem::Different { .. } => format!(
                "leave every data dir as it is, and check the addresses in the inventory: `{host}` may be a host of another \
                 cluster. If all hosts are this cluster's, `etcd-ha recover --from HOST` gives them the data of that one"
            ),
            DataProblem::Foreign(_) => format!(
                "to keep that cluster, `etcd-ha adopt` writes an inventory for it, with which `restore` works, too; a deploy never \
                 deletes data: if the member on `{host}` is no longer needed, {STOP_FIRST}, then move `{data_dir}` aside and \
                 run again"
            ),
            DataProblem::Unrecorded { other_host, .. } => format!(
                "leave `{data_dir}` on `{host}` as it is, and restore `active/etcd.conf` in its config folder; without a \
                 backup, copy that of `{other_host}` (`active` links to a folder in `generations`). The next deploy writes \
                 the rest"
            ),
            DataProblem::Abandoned(_) => format!(
                "no data was ever written to it: {STOP_FIRST}, then move `{data_dir}` on `{host}` aside and run again, \
                 or restore the inventory"
            ),
            DataProblem::SameMember { .. } => {
                format!("do not start either: one of the data dirs is a copy; {STOP_FIRST}, then move the copy aside")
            }
            DataProblem::Lost { quorum: false, .. } => format!(
                "leave every data dir as it is. If the disk is not mounted, mount it at `{data_dir}`; `etcd-ha explain` says \
                 which members to bring back first"
            ),
            DataProblem::Lost { quorum: true, .. } => format!(
                "if the disk is not mounted, mount it; if the data is gone, `etcd-ha replace {host}` has the other members send \
                 it again"
            ),
            DataProblem::Removed { advice: Some(advice), .. } => advice.clone(),
            DataProblem::Removed { .. } => format!(
                "`etcd-ha replace {host}` puts the old data aside, and adds a new member; or take the host out of the inventory"
            ),
        })
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Refused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_stops_the_unit_before_it_moves_data() {
        let twin = DataProblem::SameMember { member: MemberId(1), other_host: "b".to_owned() };
        for problem in
            [DataProblem::NotEtcd, DataProblem::Foreign(ClusterId(1)), DataProblem::Abandoned(String::new()), twin]
        {
            let hint = BootstrapError { host: "a".to_owned(), data_dir: "/data".to_owned(), problem }.hint().unwrap();
            assert!(hint.split_once(" move ").unwrap().0.contains("stop and disable"), "{hint}");
        }
    }
}
