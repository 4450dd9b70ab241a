//! Turns a snapshot into a stored backup.

use super::encode::encode_backup;
use crate::catalog::name::name_manual_backup;
use crate::catalog::{Catalog, Stored};
use crate::snapshot::Opened;
use common::boxed;
use etcd::snapshot::manifest::{Manifest, Proof};
use hosts::fleet::{Fleet, TaskError, add_certificates_to_manifest, add_history_to_manifest};
use model::inventory::{Host, Place};
use time::OffsetDateTime;

/// Makes the manifest of a snapshot that was just taken from `host`: the description that is stored beside the backup.
/// It has the CA's digest, and the issued and the revoked certificates, since a restore may find no host that knows them.
pub(crate) async fn make_manifest(
    fleet: &Fleet,
    snapshot: &Opened,
    host: &Host,
    cluster_id: String,
    proof: Proof,
    taken: OffsetDateTime,
) -> Result<Manifest, TaskError> {
    let cluster = &fleet.inventory.cluster;
    let file = name_manual_backup(cluster, taken);
    let mut manifest = Manifest {
        ca: Some(fleet.credentials.current_ca_digest().await?),
        taken,
        proof,
        revision: Some(snapshot.contents.newest),
        keys: Some(snapshot.keys.count()),
        ..Manifest::new(file, cluster, cluster_id, &host.name, &snapshot.contents)
    };
    add_certificates_to_manifest(fleet, host, &mut manifest).await;
    add_history_to_manifest(fleet, &mut manifest).await;
    manifest.cluster_version = find_release_of_snapshot(fleet, host, snapshot).await;
    Ok(manifest)
}

/// Returns the release that the member on `host` runs, which a restore onto empty hosts installs again. If that is unknown, or the
/// data is of another minor version, the result is the data's minor version with the patch 0.
async fn find_release_of_snapshot(fleet: &Fleet, host: &Host, snapshot: &Opened) -> Option<String> {
    let minor_version = snapshot.keys.version.as_ref()?;
    let Some(facts) = fleet.last_facts(host).await else { return Some(minor_version.to_string()) };
    // Only a member that another tool has started reports its version this way.
    let version_of_adopted_member = facts.service.started.as_ref().and_then(|started| started.version.clone());
    match version_of_adopted_member.or(facts.active_version()) {
        Some(release) if release.minor == minor_version.minor => Some(release.to_string()),
        _ => Some(minor_version.to_string()),
    }
}

/// Stores a new snapshot at each place, compressed and encrypted if the inventory says so. Returns the result for each place: a failure at one
/// does not stop the others. A snapshot without a manifest has no name, and is not stored.
///
/// # Errors
/// The snapshot cannot be compressed or encrypted.
#[boxed(?Send)]
pub async fn store_backup(
    catalog: &Catalog<'_>,
    snapshot: &Opened,
    places: &[Place],
) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
    let Some(manifest) = snapshot.manifest.clone() else { return Ok(Vec::new()) };
    let mut settings = catalog.inventory.backup.clone();
    // The copies that a restore or an upgrade keeps on this machine stay uncompressed, since the user waits for that command.
    let folder = &catalog.workspace.folder;
    if places.iter().all(|place| *place == folder.base_place() || folder.snapshot_places().contains(place)) {
        settings.compress = false;
    }
    let encoded = encode_backup(&settings, catalog.workspace, snapshot, manifest).await?;
    Ok(catalog.add_backup(&encoded.file.path, &encoded.manifest, places).await)
}
