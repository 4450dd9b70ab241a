//! Keeps the way back open across a restore and an upgrade, neither of which a replay can cross.

use super::bases::find_and_keep_base_backups;
use super::kept_bases::delete_unneeded_bases;
use super::logs::{Logs, MIN_REWIND_VERSION, Search};
use super::present::{find_log_holders, find_oldest_running_version};
use crate::catalog::Catalog;
use crate::catalog::name::name_as_base;
use crate::live::keys::LiveKeys;
use crate::snapshot::Opened;
use crate::take::{store_backup, take_backup};
use crate::workspace::Workspace;
use common::boxed;
use hosts::fleet::{Fleet, TaskError};
use rpc::MemberClient;
use semver::Version;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The leader compares the members' versions every four seconds.
const AGREEMENT_LIMIT: Duration = Duration::from_secs(15);
const POLLING_INTERVAL: Duration = Duration::from_millis(200);

/// Saves the members' write-ahead log, and the backup that it continues. An upgrade's own entries would soon displace the log.
/// Does nothing if the `running` version is too old for a rewind.
#[boxed(?Send)]
pub async fn save_log_before_upgrade(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    running: &Version,
) -> Result<(), TaskError> {
    if *running < MIN_REWIND_VERSION {
        return Ok(());
    }
    let search = Search::default();
    let mut logs = Logs::download_and_save(fleet, workspace, &search).await?;
    // Called only for its side effect: it copies the oldest backup that the log continues to this machine.
    find_and_keep_base_backups(&mut logs).await;
    Ok(())
}

/// Takes a base: the backup with which later replays of the write-ahead log begin. A replay cannot cross a restore or an upgrade,
/// so each needs a new one. Afterwards, it deletes the bases that are no longer needed.
/// Does nothing if etcd is too old for a rewind.
#[boxed(?Send)]
pub async fn take_new_base(fleet: &Fleet, workspace: &Workspace<'_>) -> Result<(), TaskError> {
    let hosts =
        find_log_holders(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, workspace.notifier).await.hosts;
    let running = find_oldest_running_version(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, &hosts).await;
    if running < MIN_REWIND_VERSION {
        return Ok(());
    }
    let member = LiveKeys::connect(&fleet.inventory, &fleet.clients, &fleet.health_cache).await?.client;
    // An upgrade ends with the change of the cluster version, so the backup has to come after that.
    wait_for_cluster_version(&member, running.minor).await;
    // The backup needs room once as a download, and once when it is stored.
    workspace.folder.require_space("the backup", 2 * member.size().await)?;
    let from_any_member = None;
    let mut backup = take_backup(fleet, workspace, from_any_member).await?;
    store_as_base(&Catalog::new(fleet, workspace), &mut backup).await?;
    delete_unneeded_bases(&Catalog::new(fleet, workspace)).await;
    Ok(())
}

/// Stores a new backup under the name and in the folder of a base: a backup on which the write-ahead log can be replayed.
async fn store_as_base(catalog: &Catalog<'_>, backup: &mut Opened) -> Result<(), TaskError> {
    if let Some(manifest) = &mut backup.manifest {
        manifest.file = name_as_base(&manifest.file);
    }
    for result in store_backup(catalog, backup, &[catalog.workspace.folder.base_place()]).await? {
        result?;
    }
    Ok(())
}

/// Waits until the members have agreed on this minor version, which they do a few seconds after an upgrade.
/// It gives up silently at the time limit, or if the member does not tell the version.
async fn wait_for_cluster_version(member: &MemberClient, minor: u64) {
    let deadline = Instant::now() + AGREEMENT_LIMIT;
    loop {
        let Ok(answer) = member.cluster_version().await else { return };
        let Ok(agreed) = answer.parse::<Version>() else { return };
        if agreed.minor == minor || Instant::now() >= deadline {
            return;
        }
        sleep(POLLING_INTERVAL).await;
    }
}
