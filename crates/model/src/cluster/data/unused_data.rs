//! The cluster's data that lies on its hosts, and that no member uses.

use super::backup_search::DataCopy;
use etcd::identity::{ClusterId, MemberId, WalHead, cluster_id};
use time::OffsetDateTime;

/// The result of a search of the hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnusedData {
    pub databases: Vec<UnusedDatabase>,
    /// Only those on hosts whose members have lost their own.
    pub logs: Vec<UnusedLog>,
    /// A sentence for each host or file that may have more.
    pub unread: Vec<String>,
}

/// A member's database, a snapshot, or an archive with one of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnusedDatabase {
    pub host: String,
    pub path: String,
    /// In seconds since the epoch. A copy may have the time of its copying.
    pub last_write: i64,
    /// `None` if only the addresses of its members connect it with the inventory.
    pub cluster: Option<ClusterId>,
    pub revision: i64,
    /// The last raft entry that it contains.
    pub index: u64,
}

/// A folder with a write-ahead log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnusedLog {
    pub host: String,
    pub folder: String,
    /// In seconds since the epoch.
    pub last_write: i64,
    pub cluster: ClusterId,
    pub last_entry: u64,
}

impl UnusedDatabase {
    /// The name by which commands open it like a backup.
    #[must_use]
    pub fn backup_name(&self) -> String {
        format!("{}:{}", self.host, self.path)
    }

    /// The folder with `snap` and `wal` or, for a database without one, the file.
    #[must_use]
    pub fn place(&self) -> &str {
        self.path.strip_suffix("/snap/db").unwrap_or(&self.path)
    }

    #[must_use]
    pub fn as_copy(&self) -> DataCopy {
        DataCopy {
            name: self.backup_name(),
            content: format!("revision {}", self.revision),
            taken: OffsetDateTime::from_unix_timestamp(self.last_write).ok(),
            cluster: self.cluster.map(|id| id.0),
            applied: Some(self.index),
            revision: Some(self.revision),
            is_left_out: true,
            doubt_about_newer: None,
        }
    }
}

/// A database stores the IDs of its `members`, but no cluster ID. This takes the cluster ID from a member's log, or else derives it
/// from the members' IDs. A derived ID is right only if the members never changed, so it has to be among the `known_clusters`.
#[must_use]
pub fn identify_cluster(members: &[MemberId], logs: &[WalHead], known_clusters: &[ClusterId]) -> Option<ClusterId> {
    if let Some(log) = logs.iter().find(|log| members.contains(&log.member)) {
        return Some(log.cluster);
    }
    let derived = cluster_id(members);
    known_clusters.contains(&derived).then_some(derived)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_belongs_to_the_cluster_of_its_members() {
        let members = [MemberId(1), MemberId(2)];
        let log_of = |member: u64| WalHead { member: MemberId(member), cluster: ClusterId(7), had_leader: true };
        let founded = cluster_id(&members);
        assert_eq!(identify_cluster(&members, &[log_of(2)], &[]), Some(ClusterId(7)));
        assert_eq!(identify_cluster(&members, &[log_of(3)], &[founded]), Some(founded));
        assert_eq!(identify_cluster(&members, &[log_of(3)], &[ClusterId(7)]), None);
    }
}
