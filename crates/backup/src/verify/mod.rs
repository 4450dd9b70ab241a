//! Verifies backups: by their checksums, by a comparison with the members, and by a trial restore.

mod drill;
pub(crate) mod proof;

pub use drill::run_drill;

use crate::catalog::open::VerifyError;
use crate::catalog::store::Store;
use crate::catalog::{Catalog, Stored};
use crate::snapshot::Opened;
use crate::workspace::Notifier;
use common::boxed;
use common::error::line;
use etcd::snapshot::manifest::{Manifest, Proof};
use hosts::fleet::{Fleet, TaskError};
use proof::{MemberCheck, prove_without_members};

/// The result of verifying one copy of a backup.
pub struct Verification {
    pub proof: Proof,
    /// `None` if the copy cannot be read.
    pub opened: Option<Opened>,
}

/// Whether findings are written to the manifests at the backups' places.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManifestUpdates {
    Write,
    /// For a dry run.
    Skip,
}

/// Verifies a copy as far as possible, and notes the result in its manifest.
///
/// # Errors
/// The copy cannot be fetched or decrypted. A damaged one is no error.
#[boxed(?Send)]
pub async fn verify_copy(fleet: &Fleet, catalog: &Catalog<'_>, copy: &mut Stored) -> Result<Verification, TaskError> {
    let store = catalog.store_at(&copy.place);
    verify_in_store(fleet, catalog.workspace.notifier, &store, copy, ManifestUpdates::Write).await
}

/// Notes in the manifests of a backup's `copies` that its trial restore has passed.
pub async fn note_passed_drill(catalog: &Catalog<'_>, copies: Vec<Stored>, time: time::OffsetDateTime) {
    for copy in copies {
        let Some(mut manifest) = copy.manifest else { continue };
        manifest.drill_passed = Some(time);
        write_manifest_or_warn(catalog.workspace.notifier, &catalog.store_at(&copy.place), &manifest).await;
    }
}

/// Verifies a backup in `store`, and updates its manifest: always in memory, and in the store if `updates` says so.
pub(crate) async fn verify_in_store(
    fleet: &Fleet,
    notifier: Notifier<'_>,
    store: &Store<'_>,
    backup: &mut Stored,
    updates: ManifestUpdates,
) -> Result<Verification, TaskError> {
    let manifest_before = backup.manifest.clone();
    // This also changes `backup.manifest`: it fills in the revision, the number of keys, and whether the private key fits.
    let result = examine_backup(fleet, notifier, store, backup).await;
    let Some(manifest) = &mut backup.manifest else { return result };
    if let Ok(Verification { proof, .. }) = &result {
        record_proof(manifest, proof);
    }
    // Even a failed examination may have changed the manifest.
    let has_changed = manifest_before.as_ref() != Some(&*manifest);
    if has_changed && updates == ManifestUpdates::Write {
        write_manifest_or_warn(notifier, store, manifest).await;
    }
    result
}

/// Stores a manifest after a verification. A failed write leaves the verification valid, so it is only a warning.
async fn write_manifest_or_warn(notifier: Notifier<'_>, store: &Store<'_>, manifest: &Manifest) {
    if let Err(error) = store.write_manifest(manifest).await {
        notifier.warn(format!("the result is not noted in the manifest: {}", line(&error)));
    }
}

/// Notes the result of a verification in the manifest. A mere checksum is the weakest result, and never replaces an earlier one.
fn record_proof(manifest: &mut Manifest, proof: &Proof) {
    let has_earlier_result = manifest.proof != Proof::Unverified;
    if *proof == Proof::Checksum && has_earlier_result {
        return;
    }
    manifest.set_proof(proof.clone());
}

/// Compares a backup's file with the checksum in its manifest, without decrypting it. A mismatch is a result, not an error.
async fn verify_checksum_only(store: &Store<'_>, backup: &Stored) -> Result<Proof, TaskError> {
    let is_marked_damaged = !backup.entry().is_usable();
    let checked_file = store.fetch_and_check_digest(backup).await;
    match checked_file {
        // The earlier verdict stays: a file with the right checksum can still contain damaged data.
        Ok(_) if is_marked_damaged => Ok(backup.proof()),
        Ok(_) => Ok(Proof::Checksum),
        Err(error) => accept_damage_as_result(error),
    }
}

/// Opens a backup, and compares it with the members. Of an encrypted one without its key, only the checksum can be checked.
/// Damage is a result, not an error.
async fn examine_backup(
    fleet: &Fleet,
    notifier: Notifier<'_>,
    store: &Store<'_>,
    backup: &mut Stored,
) -> Result<Verification, TaskError> {
    if backup.manifest.is_some() && store.lacks_key_for(backup) {
        let proof = verify_checksum_only(store, backup).await?;
        return Ok(Verification { proof, opened: None });
    }
    let opened = match store.open_backup(backup).await {
        Ok(opened) => opened,
        Err(error) => return Ok(Verification { proof: accept_damage_as_result(error)?, opened: None }),
    };
    let proof = renew_proof(fleet, notifier, &opened).await.or_else(accept_damage_as_result)?;
    Ok(Verification { proof, opened: Some(opened) })
}

/// Turns damage into the result of a verification. A verification that did not finish stays an error.
fn accept_damage_as_result(error: VerifyError) -> Result<Proof, TaskError> {
    match error {
        VerifyError::Damaged { reason, kind, .. } => Ok(Proof::Damaged { reason, kind: Some(kind) }),
        VerifyError::Unfinished(error) => Err(error),
    }
}

/// Returns the proof, the result of verification, that a stored backup's manifest should have now. Unless members have confirmed
/// the backup before, it is compared with those that still have its revision. Fails if they contradict it.
pub(crate) async fn renew_proof(fleet: &Fleet, notifier: Notifier<'_>, backup: &Opened) -> Result<Proof, VerifyError> {
    // Without a manifest the backup's cluster is unknown, so no member can be asked.
    let Some(manifest) = &backup.manifest else { return Ok(prove_without_members(notifier, backup).await?) };
    let old_proof = &manifest.proof;
    // The file is unchanged, so an earlier comparison still holds. A difference now would be damage on the members' side.
    if old_proof.is_confirmed() {
        return Ok(old_proof.clone());
    }
    let check = MemberCheck { fleet, notifier, source: &manifest.member, cluster_id: &manifest.cluster_id };
    let new_proof = check.prove_stored(backup).await?;
    // Only a member's confirmation clears an earlier finding of damaged data.
    if reports_damaged_data(old_proof) && !new_proof.is_confirmed() {
        return Ok(old_proof.clone());
    }
    Ok(new_proof)
}

/// Whether a verification has found damage in a backup's data. A wrong size or checksum does not count: a new copy repairs that.
fn reports_damaged_data(proof: &Proof) -> bool {
    let is_wrong_size_or_checksum = proof.is_mismatch();
    matches!(proof, Proof::Damaged { .. }) && !is_wrong_size_or_checksum
}
