//! Turns a snapshot into a stored backup.

use crate::catalog::name::name_manual_backup;
use crate::catalog::{Catalog, Stored};
use crate::snapshot::Opened;
use crate::workspace::Workspace;
use common::boxed;
use etcd::snapshot::manifest::{ENCRYPTED, Manifest, Proof};
use hosts::fleet::{Fleet, TaskError, encrypt_backup_file, find_longest_revocation_list};
use model::inventory::{BackupSettings, Host, Place};
use std::path::Path;
use time::OffsetDateTime;

/// Makes the manifest of a snapshot that was just taken from `host`: the description that is stored beside the backup.
/// It has the CA's digest and the revoked certificates, since a restore may find no host that knows them.
pub(crate) async fn make_manifest(
    fleet: &Fleet,
    snapshot: &Opened,
    host: &Host,
    cluster_id: String,
    proof: Proof,
) -> Result<Manifest, TaskError> {
    let cluster = &fleet.inventory.cluster;
    let taken = OffsetDateTime::now_utc();
    let file = name_manual_backup(cluster, taken);
    Ok(Manifest {
        ca: Some(fleet.credentials.current_ca_digest().await?),
        revoked: find_longest_revocation_list(&fleet.inventory, &fleet.controller, &fleet.facts_cache, host).await,
        taken,
        proof,
        revision: Some(snapshot.contents.newest),
        keys: Some(snapshot.keys.count()),
        ..Manifest::new(file, cluster, cluster_id, &host.name, &snapshot.contents)
    })
}

/// Stores a new snapshot at each place, encrypted if the inventory says so. Returns the result for each place: a failure at one
/// does not stop the others. A snapshot without a manifest has no name, and is not stored.
///
/// # Errors
/// The snapshot cannot be encrypted.
#[boxed(?Send)]
pub async fn store_backup(
    catalog: &Catalog<'_>,
    snapshot: &Opened,
    places: &[Place],
) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
    let Some(mut manifest) = snapshot.manifest.clone() else { return Ok(Vec::new()) };
    let workspace = catalog.workspace;
    let backup_settings = &catalog.inventory.backup;
    let encrypted = workspace.folder.create_temporary()?;
    let mut file = snapshot.path.as_path();
    if !backup_settings.recipients.is_empty() {
        encrypt_and_update_manifest(backup_settings, workspace, file, encrypted.path(), &mut manifest).await?;
        file = encrypted.path();
    }
    Ok(catalog.add_backup(file, &manifest, places).await)
}

/// Encrypts `plain_file` into `encrypted_file`, and gives `manifest` the size, digest and name suffix of the encrypted backup.
async fn encrypt_and_update_manifest(
    settings: &BackupSettings,
    workspace: &Workspace<'_>,
    plain_file: &Path,
    encrypted_file: &Path,
    manifest: &mut Manifest,
) -> Result<(), TaskError> {
    let encryption = encrypt_backup_file(settings, plain_file, encrypted_file);
    let encryption_with_progress_bar =
        workspace.notifier.show_writing("encrypting", encrypted_file, manifest.size, encryption);
    (manifest.size, manifest.sha256) = encryption_with_progress_bar.await?;
    manifest.file += ENCRYPTED;
    Ok(())
}
