//! Finds the data that restores have put aside, and whose last writes are in no snapshot on this machine.

use super::aside::find_earlier_logs_on;
use crate::take::salvage::MemberFiles;
use crate::workspace::Workspace;
use common::boxed;
use etcd::identity::ClusterId;
use hosts::fleet::{Fleet, TaskError, on_disk, read_wal_in_folder};
use model::host::Stage;
use model::inventory::Host;
use std::collections::BTreeSet;

/// Returns the paths of data that restores have put aside, and whose last writes no snapshot is known to have. Hosts that have it at the same path count once.
///
/// # Errors
/// A host or the folder of the snapshots cannot be read.
#[boxed(?Send)]
pub async fn find_unsaved_old_data(fleet: &Fleet, workspace: &Workspace<'_>) -> Result<Vec<String>, TaskError> {
    let mut paths = BTreeSet::new();
    for host in &fleet.inventory.hosts {
        let store = workspace.folder.snapshots_of_runs();
        let snapshots = on_disk(host, move || store.list()).await?;
        for (cluster, folder) in list_data_put_aside(fleet, host).await? {
            // No program runs here, so the release does not matter.
            let files = MemberFiles::put_aside(&folder, fleet.at(host), "");
            let log = read_wal_in_folder(fleet.at(host), &files.wal).await?;
            let is_saved =
                log.is_some_and(|log| snapshots.iter().any(|snapshot| snapshot.has_all_writes_of(cluster, &log)));
            if !is_saved {
                paths.insert(format!("{}/{folder}", host.paths.data));
            }
        }
    }
    Ok(paths.into_iter().collect())
}

/// Lists the folders below the host's data folder that clients have written to, each with its cluster.
async fn list_data_put_aside(fleet: &Fleet, host: &Host) -> Result<Vec<(ClusterId, String)>, TaskError> {
    let facts = fleet.facts(host).await?;
    let restores = facts.restores.last.iter().chain(&facts.restores.previous);
    let mut found = Vec::new();
    for log in find_earlier_logs_on(fleet.at(host)).await? {
        let Some(folder) = log.place.aside else { continue };
        let is_recovered =
            restores.clone().any(|own| own.record.folder() == folder && own.record.former.is_recovered(&host.name));
        if !is_recovered {
            found.push((log.cluster, format!("{folder}/old")));
        }
    }
    for undone in restores.filter(|own| own.stage == Stage::Undone && own.was_opened && own.has_data) {
        found.push((ClusterId(undone.record.cluster_id), format!("{}/new", undone.record.folder())));
    }
    Ok(found)
}
