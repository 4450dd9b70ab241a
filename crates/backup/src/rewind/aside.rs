//! The logs from before restores. The hosts keep them with the old data until `restore --discard-old`, so reading them later costs
//! a restore no time.

use super::download::LogPlace;
use common::shell::quote;
use data_encoding::BASE64;
use etcd::identity::{ClusterId, read_wal_head};
use futures::future::join_all;
use hosts::fleet::{FactsCache, HostHandle, TaskError};
use hosts::host::Script;
use model::cluster::restore::LastRestore;
use model::host::RESTORE_DATA;
use model::inventory::Inventory;
use std::sync::Arc;

/// The logs of so many earlier clusters are searched, unless the user names one.
const MAX_EARLIER_CLUSTERS: usize = 3;

/// A write-ahead log that a restore has put aside.
pub(super) struct EarlierLog<'a> {
    pub cluster: ClusterId,
    pub place: LogPlace<'a>,
}

/// Finds the write-ahead logs that restores have put aside, on the hosts that answer. Each host's newest comes first.
pub(super) async fn find_earlier_logs<'a>(
    inventory: &'a Inventory,
    facts_cache: &'a FactsCache,
) -> Vec<EarlierLog<'a>> {
    let answers = join_all(inventory.hosts.iter().map(|host| find_earlier_logs_on(facts_cache.at(host)))).await;
    answers.into_iter().filter_map(Result::ok).flatten().collect()
}

/// Finds the write-ahead logs that restores have put aside on one host, the newest first.
pub(super) async fn find_earlier_logs_on(host: HostHandle<'_>) -> Result<Vec<EarlierLog<'_>>, TaskError> {
    if !host.facts().await?.has_restore_files() {
        return Ok(Vec::new());
    }
    let (searched_folder, log_subfolder) = match &host.paths.wal {
        Some(wal_folder) => (quote(wal_folder), "''"),
        None => (quote(&host.paths.data), "/wal"),
    };
    // The shell function `put_aside` lists the logs in the folders whose names begin with `RESTORE_DATA`.
    let call = format!("put_aside {searched_folder} {RESTORE_DATA} {log_subfolder}");
    let text = LogPlace::of(host).build_script(&call).await?;
    // The output has the first bytes of each log, which may contain values.
    let script = Script::read_only("find the logs from before restores", &text).printing_secrets();
    let answer = host.connection().await?.run(script).await?;
    Ok(String::from_utf8_lossy(&answer).lines().filter_map(|line| parse_earlier_log(host, line)).collect())
}

/// Parses a line with the folder of a restore and, in Base64, the first bytes of the log in it, which name its cluster.
fn parse_earlier_log<'a>(host: HostHandle<'a>, line: &str) -> Option<EarlierLog<'a>> {
    let (folder, encoded_head) = line.split_once(' ')?;
    // The name goes into later paths, so only a hexadecimal ID may follow the prefix.
    u64::from_str_radix(folder.strip_prefix(RESTORE_DATA)?, 16).ok()?;
    let head = read_wal_head(&BASE64.decode(encoded_head.as_bytes()).ok()?)?;
    Some(EarlierLog { cluster: head.cluster, place: LogPlace { host, aside: Some(folder.to_owned()) } })
}

/// Finds the last few IDs that the cluster had before restores, the newest first.
pub(super) async fn find_earlier_clusters(inventory: &Inventory, facts_cache: &FactsCache) -> Vec<ClusterId> {
    let mut ids = Vec::new();
    for log in find_earlier_logs(inventory, facts_cache).await {
        if !ids.contains(&log.cluster) {
            ids.push(log.cluster);
        }
    }
    ids.truncate(MAX_EARLIER_CLUSTERS);
    ids
}

/// Returns the revision at which the last restore started the cluster `cluster_id`; a restore gives the cluster a new ID.
/// `None` if no host that answers has a record of a restore, or if the last restore created another cluster.
pub(super) async fn find_restored_revision(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    cluster_id: &str,
) -> Option<i64> {
    let facts = join_all(inventory.hosts.iter().map(|host| facts_cache.get_or_observe(host))).await;
    let restore = LastRestore::on(facts.iter().flatten().map(Arc::as_ref))?;
    if ClusterId(restore.record.cluster_id).to_string() != cluster_id {
        return None;
    }
    Some(restore.record.revision)
}
