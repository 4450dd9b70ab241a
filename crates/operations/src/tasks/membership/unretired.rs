//! Hosts that were down when their members left the cluster. Their etcd and their backup job start again with the host.
//!
//! The inventory no longer has such a host, so a file in the state folder names it.

use futures::future::join_all;
use hosts::fleet::Fleet;
use model::cluster::bootstrap::Found;
use model::cluster::left_out::{entry_for, outside};
use model::host::OtherHost;
use model::inventory::{Host, Inventory};
use report::{Reporter, cluster_folder, state_folder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

/// A host that stays down is looked for only so long, since each attempt waits for a timeout.
const SOUGHT: Duration = Duration::from_secs(7 * 86_400);
const LIMIT: Duration = Duration::from_secs(10);

fn folder(inventory: &Inventory) -> Option<PathBuf> {
    Some(cluster_folder(&state_folder(|name| std::env::var_os(name))?, &inventory.cluster).join("unretired"))
}

pub(crate) fn note(inventory: &Inventory, host: &Host) -> io::Result<()> {
    let folder = folder(inventory).ok_or(io::ErrorKind::NotFound)?;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    fs::write(folder.join(&host.address), OtherHost::lines(&[OtherHost::of(host)]))
}

/// Whether the host still has a member of this cluster that may start. `None` if the host does not say.
async fn has_member(fleet: &Fleet, other: &OtherHost) -> Option<bool> {
    let host = entry_for(&fleet.inventory, other)?;
    let inventory = Inventory { hosts: vec![host.clone()], ..Inventory::clone(&fleet.inventory) };
    let own = Fleet::new(Arc::new(inventory), Reporter::new(Vec::new()), fleet.options.clone());
    let facts = tokio::time::timeout(LIMIT, own.facts(&host)).await;
    own.close().await;
    let facts = facts.ok()?.ok()?;
    Some(
        facts.has_wal()
            && !facts.is_retired()
            && Found::on(&host, &facts).cluster_name() == Some(&fleet.inventory.cluster),
    )
}

/// The noted hosts that are back with their members.
pub async fn returned(fleet: &Fleet) -> Vec<OtherHost> {
    // The folder exists only once a host was noted.
    let Some(Ok(files)) = folder(&fleet.inventory).map(fs::read_dir) else { return Vec::new() };
    let look = async |file: fs::DirEntry| {
        let noted = OtherHost::read(fs::read_to_string(file.path()).ok()?.trim());
        let host = outside(&fleet.inventory, noted).pop()?;
        let is_old = file.metadata().ok()?.modified().ok()?.elapsed().is_ok_and(|age| age > SOUGHT);
        match has_member(fleet, &host).await {
            Some(true) => return Some(host),
            None if !is_old => {}
            // A file that stays only costs another attempt.
            Some(false) | None => _ = fs::remove_file(file.path()),
        }
        None
    };
    join_all(files.flatten().map(look)).await.into_iter().flatten().collect()
}
