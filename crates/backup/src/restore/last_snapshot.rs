//! Completes the snapshot from before a restore. Clients write between that snapshot and the stop, and only the data that the hosts
//! have put aside has those writes.

use super::survivor::{find_newest_data_put_aside, salvage_member_files};
use crate::snapshot::Opened;
use crate::take::salvage::delete_working_copy;
use crate::workspace::Workspace;
use common::boxed;
use common::error::ExitStatus;
use etcd::identity::ClusterId;
use etcd::snapshot::manifest::manifest_name;
use etcd::snapshot::{ENCRYPTED, Manifest, SnapshotError, SnapshotStore, file_name};
use hosts::fleet::{
    Fleet, TaskError, add_certificates_to_manifest, encrypt_backup_file, encrypt_record_in_manifest, on_disk,
};
use model::cluster::restore::{Action, Restore};
use model::inventory::Host;
use semver::Version;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

/// The data that a restore or its undo has taken out of service.
struct ReplacedData {
    cluster: ClusterId,
    /// Where it is now, below each host's data folder.
    folder: String,
    /// The hosts that have it, each with the name of the release that wrote it.
    releases_by_host: BTreeMap<String, String>,
}

impl ReplacedData {
    /// `None` if no host has data that clients could write to.
    async fn find(fleet: &Fleet, restore: &Restore) -> Option<Self> {
        let record = &restore.record;
        let is_undo = restore.action == Action::Undo;
        let mut releases_by_host = BTreeMap::new();
        for host in &fleet.inventory.hosts {
            let Some(facts) = fleet.last_facts(host).await else { continue };
            let Some(own) = facts.restores.last.as_ref().filter(|own| own.record == *record) else { continue };
            if is_undo && own.was_opened {
                releases_by_host.insert(host.name.clone(), record.version.to_string());
            } else if !is_undo && own.has_old && record.former.served.contains(&host.name) {
                releases_by_host.insert(host.name.clone(), own.old_release.clone());
            }
        }
        if releases_by_host.is_empty() {
            return None;
        }
        let (cluster, part) = if is_undo { (record.cluster_id, "new") } else { (record.former.cluster_id?, "old") };
        Some(Self { cluster: ClusterId(cluster), folder: format!("{}/{part}", record.folder()), releases_by_host })
    }
}

/// Returns the path of a snapshot in `folder` that has every write of the data that `restore` has put aside. If none has, a new
/// snapshot takes the place of this run's `own_snapshot`. `None` if there is no such data.
///
/// # Errors
/// The data cannot be copied, or the folder cannot be written.
#[boxed(?Send)]
pub async fn complete_last_snapshot(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    folder: &Path,
    restore: &Restore,
    own_snapshot: Option<PathBuf>,
) -> Result<Option<PathBuf>, TaskError> {
    let Some(replaced) = ReplacedData::find(fleet, restore).await else { return Ok(None) };
    let (log, files) =
        find_newest_data_put_aside(&fleet.inventory, &fleet.facts_cache, &replaced.folder, &replaced.releases_by_host)
            .await?;
    let store = SnapshotStore::new(folder.to_owned());
    let stored = on_disk(&files.host, move || store.list()).await?;
    if let Some(complete) = stored.iter().find(|manifest| manifest.has_all_writes_of(replaced.cluster, &log)) {
        return Ok(Some(folder.join(&complete.file)));
    }
    let earlier = stored.into_iter().find(|manifest| Some(folder.join(&manifest.file)) == own_snapshot);

    let salvaged = salvage_member_files(workspace, &files, &log).await;
    let deleted = delete_working_copy(&files).await;
    let snapshot = salvaged?;
    deleted?;
    if let Some(doubt) = &snapshot.warning {
        return Err(TaskError::Problems { problems: vec![doubt.clone()], hint: None, exit: ExitStatus::Failed });
    }
    let release = replaced.releases_by_host.get(&files.host.name).and_then(|release| release.parse().ok());
    let version = release.or(snapshot.keys.version.clone()).unwrap_or(fleet.inventory.version.clone());
    let mut manifest = describe_snapshot(fleet, &snapshot, &files.host, replaced.cluster, version).await;
    manifest.applied = Some(log.end.last().index);
    save_in_place_of(fleet, &files.host, folder, &snapshot, manifest, earlier).await.map(Some)
}

async fn describe_snapshot(
    fleet: &Fleet,
    snapshot: &Opened,
    host: &Host,
    cluster: ClusterId,
    version: Version,
) -> Manifest {
    let version = Version::new(version.major, version.minor, version.patch);
    let suffix = if fleet.inventory.backup.recipients.is_empty() { "" } else { ENCRYPTED };
    let file = file_name(OffsetDateTime::now_utc(), &version, &version) + suffix;
    let contents = &snapshot.contents;
    let mut manifest = Manifest::of_run(file, &fleet.inventory.cluster, cluster.to_string(), &host.name, contents);
    (manifest.from, manifest.to) = (Some(version.clone()), Some(version));
    manifest.cluster_version = snapshot.keys.version.as_ref().map(ToString::to_string);
    manifest.client_keys = Some(snapshot.keys.count());
    manifest.ca = fleet.last_facts(host).await.and_then(|facts| facts.trusted_ca().map(String::from));
    add_certificates_to_manifest(fleet, host, &mut manifest).await;
    manifest
}

/// Saves the snapshot in `folder`, encrypted if backups are. The `earlier` one is deleted once the new one is on the disk.
async fn save_in_place_of(
    fleet: &Fleet,
    host: &Host,
    folder: &Path,
    snapshot: &Opened,
    mut manifest: Manifest,
    earlier: Option<Manifest>,
) -> Result<PathBuf, TaskError> {
    let settings = &fleet.inventory.backup;
    let store = SnapshotStore::new(folder.to_owned());
    let draft = on_disk(host, move || store.create()).await?;
    let is_encrypted = manifest.file.ends_with(ENCRYPTED);
    if is_encrypted {
        encrypt_record_in_manifest(settings, &mut manifest)?;
        (manifest.size, manifest.sha256) = encrypt_backup_file(settings, &snapshot.path, draft.path()).await?;
    }
    let (plain_path, folder) = (snapshot.path.clone(), folder.to_owned());
    let save = move || {
        let failed = |source| SnapshotError::Write { path: folder.clone(), source };
        if !is_encrypted {
            copy_content(&plain_path, draft.path()).map_err(failed)?;
        }
        let Some(earlier) = earlier else { return draft.save(&manifest) };
        let path = draft.save_beside(&manifest)?;
        let store = SnapshotStore::new(folder.clone());
        store.delete(&earlier.file).map_err(failed)?;
        store.delete(&manifest_name(&earlier.file)).map_err(failed)?;
        Ok(path)
    };
    on_disk(host, save).await
}

/// Copies into an existing file, which keeps its mode.
fn copy_content(from: &Path, to: &Path) -> io::Result<()> {
    io::copy(&mut File::open(from)?, &mut File::options().write(true).open(to)?)?;
    Ok(())
}
