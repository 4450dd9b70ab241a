//! The logs from before restores. The hosts keep them with the old data until `restore --discard-old`, so reading them later costs
//! a restore no time.

use super::download::LogPlace;
use crate::session::Backups;
use common::shell::quote;
use etcd::identity::{ClusterId, read_wal_head};
use futures::future::join_all;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::restore::LastRestore;
use model::host::RESTORE_DATA;
use model::inventory::Host;

/// The logs of so many earlier clusters are searched, unless the user names one.
const SEARCHED: usize = 3;

impl<'a> Backups<'a> {
    async fn aside_on(&self, host: &'a Host) -> Result<Vec<(ClusterId, LogPlace<'a>)>, TaskError> {
        if !self.fleet.facts(host).await?.has_restore_files() {
            return Ok(Vec::new());
        }
        let (parent, below) = host.paths.wal.as_ref().map_or((&host.paths.data, "/wal"), |wal| (wal, "''"));
        let text = self
            .log_script(&LogPlace::of(host), &format!("put_aside {} {RESTORE_DATA} {below}", quote(parent)))
            .await?;
        let answer = self
            .fleet
            .connection(host)
            .await?
            .run(Script::read_only("find the logs from before restores", &text).printing_secrets())
            .await?;
        let read = |line: &str| {
            let (folder, head) = line.split_once(' ')?;
            u64::from_str_radix(folder.strip_prefix(RESTORE_DATA)?, 16).ok()?;
            let head = read_wal_head(&data_encoding::BASE64.decode(head.as_bytes()).ok()?)?;
            Some((head.cluster, LogPlace { host, aside: Some(folder.to_owned()) }))
        };
        Ok(String::from_utf8_lossy(&answer).lines().filter_map(read).collect())
    }

    /// Those of the hosts that answer, each host's newest first.
    pub(super) async fn logs_put_aside(&self) -> Vec<(ClusterId, LogPlace<'a>)> {
        join_all(self.fleet.inventory.hosts.iter().map(|host| self.aside_on(host)))
            .await
            .into_iter()
            .flatten()
            .flatten()
            .collect()
    }

    /// The IDs that the cluster had before restores, the newest first.
    pub(crate) async fn earlier_clusters(&self) -> Vec<ClusterId> {
        let mut ids = Vec::new();
        for (id, _) in self.logs_put_aside().await {
            if !ids.contains(&id) && ids.len() < SEARCHED {
                ids.push(id);
            }
        }
        ids
    }

    /// The first revision of a cluster, if the last restore has made that cluster.
    pub(super) async fn restored_at(&self, cluster_id: &str) -> Option<i64> {
        let facts = join_all(self.fleet.inventory.hosts.iter().map(|host| self.fleet.facts(host))).await;
        let last = LastRestore::on(facts.iter().flatten().map(|facts| &**facts))?;
        (ClusterId(last.record.cluster_id).to_string() == cluster_id).then_some(last.record.revision)
    }
}
