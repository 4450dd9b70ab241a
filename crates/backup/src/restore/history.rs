//! Takes the history of runs from manifests, for hosts that do not have it.

use super::certificates::{decode, decrypt_all, is_same_cluster};
use crate::catalog::Catalog;
use crate::catalog::listing::BackupFilter;
use common::boxed;
use common::error::line;
use etcd::snapshot::Manifest;
use hosts::fleet::{Fleet, Note, TaskError, unpack_history};
use std::collections::BTreeMap;
use storage::StorageError;

/// Reads the history in the `restored` backup, and in the newest backup of each member: a member knows only its own log.
///
/// # Errors
/// The key for an encrypted history cannot be read. One damaged history is only a warning.
#[boxed(?Send)]
pub async fn read_history_of_backups(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    restored: &Manifest,
) -> Result<Vec<Note>, TaskError> {
    let mut manifests = list_newest_manifest_of_each_member(catalog, restored).await;
    manifests.push(restored.clone());

    let mut packed_by_member: Vec<(&str, Result<Vec<u8>, TaskError>)> = Vec::new();
    // `decrypt_all` keeps the order of these keys.
    let mut members_by_encrypted_history = BTreeMap::new();
    for manifest in &manifests {
        if !manifest.encrypted_history.is_empty() {
            members_by_encrypted_history.insert(manifest.encrypted_history.clone(), manifest.member.as_str());
        } else if !manifest.history.is_empty() {
            packed_by_member.push((&manifest.member, decode(&manifest.history).map_err(TaskError::from)));
        }
    }
    if !members_by_encrypted_history.is_empty() {
        let encrypted = members_by_encrypted_history.keys().cloned().collect();
        let decrypted = decrypt_all(encrypted, fleet.inventory.backup.identity.clone()).await?;
        packed_by_member.extend(members_by_encrypted_history.into_values().zip(decrypted));
    }

    let mut history = Vec::new();
    for (member, packed) in packed_by_member {
        match packed.and_then(|packed| Ok(unpack_history(&packed, member).map_err(StorageError::Io)?)) {
            Ok(notes) => history.extend(notes),
            Err(error) => {
                let problem = format!("the history in a backup of `{member}` cannot be read: {}", line(&error));
                catalog.workspace.notifier.warn(problem);
            }
        }
    }
    Ok(history)
}

async fn list_newest_manifest_of_each_member(catalog: &Catalog<'_>, restored: &Manifest) -> Vec<Manifest> {
    let listing = catalog.list(&catalog.discover_places().await, BackupFilter::NewestAndSomeOlder).await;
    let backups = listing.warn_of_failures(catalog.workspace.notifier, "a backup with a later history may be there");
    let mut manifests: Vec<Manifest> = backups.into_iter().filter_map(|backup| backup.manifest).collect();
    manifests.retain(|manifest| is_same_cluster(manifest, restored));
    manifests.sort_by_key(|manifest| manifest.taken);
    let mut newest_by_member = BTreeMap::new();
    for manifest in manifests {
        newest_by_member.insert(manifest.member.clone(), manifest);
    }
    newest_by_member.into_values().collect()
}
