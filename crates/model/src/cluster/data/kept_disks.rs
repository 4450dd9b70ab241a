//! The members' data on hosts whose systems were installed anew.

use crate::cluster::bootstrap::wal_head;
use crate::cluster::{Cluster, DataCopy};
use crate::inventory::Host;
use etcd::identity::ClusterId;

/// A kept disk with a readable log.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DiskOnHost<'a> {
    pub host: &'a Host,
    pub cluster: ClusterId,
    /// In seconds since the epoch.
    pub last_write: i64,
}

impl DiskOnHost<'_> {
    /// Whether the copy is of a cluster that has replaced this disk's, as a restore does.
    #[must_use]
    pub fn is_superseded_by(&self, copy: &DataCopy) -> bool {
        let is_of_other_cluster = copy.cluster.is_some_and(|id| id != self.cluster.0);
        is_of_other_cluster && copy.taken.is_some_and(|taken| taken.unix_timestamp() >= self.last_write)
    }
}

impl<'a> Cluster<'a> {
    /// The kept disks, the one that was written last first.
    #[must_use]
    pub fn list_kept_disks(&self) -> Vec<DiskOnHost<'a>> {
        let mut disks = Vec::new();
        for (host, facts) in self.observed() {
            if let Some(disk) = facts.kept_disk()
                && let Some(head) = wal_head(facts)
            {
                disks.push(DiskOnHost { host, cluster: head.cluster, last_write: disk.last_write });
            }
        }
        disks.sort_by_key(|disk| std::cmp::Reverse(disk.last_write));
        disks
    }

    /// Whether there are kept disks, and no host has a member's configuration or process.
    #[must_use]
    pub fn has_only_kept_disks(&self) -> bool {
        let has_member = self.found().iter().any(|found| found.recorded().is_some() || found.runs);
        !has_member && !self.inventory.has_pods() && !self.list_kept_disks().is_empty()
    }
}
