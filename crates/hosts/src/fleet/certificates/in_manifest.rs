//! Puts the revocations and the record of issued certificates into a backup's manifest, since a restore may find no host that has
//! them. The members do the same in `desired/backup_job/take.sh`.

use super::pki_record::{find_managed_hosts, merge_pki_records};
use crate::fleet::{Fleet, TaskError};
use common::error::line;
use data_encoding::BASE64;
use etcd::snapshot::Manifest;
use model::inventory::{BackupSettings, Host};
use pki::{Record, Revocations};
use storage::StorageError;
use storage::encryption::encrypt_bytes;

/// Adds what the PKI folder and the observed hosts know. A source that cannot be read is a warning, since a backup may be a rescue.
pub async fn add_certificates_to_manifest(fleet: &Fleet, backup_source: &Host, manifest: &mut Manifest) {
    let warn = |source: &str, reason: String| {
        fleet.warn("controller", format!("the backup may lack revocations and certificates of {source}: {reason}"));
    };
    // The folder may be an old copy, so at least one host has to be observed.
    if let Err(error) = fleet.facts_cache.get_or_observe(backup_source).await {
        warn(&format!("`{}`", backup_source.name), line(&error));
    }
    let mut record = merge_pki_records(&fleet.inventory, &fleet.facts_cache).await;
    let mut lists = Vec::new();
    match Record::of_clients(&fleet.inventory.pki) {
        Ok(record_of_folder) => record = record.merged(&record_of_folder),
        Err(error) => warn("the PKI folder", line(&error)),
    }
    // Root on the hosts is enough for a backup, and the run says itself that the folder does not load.
    if let Ok(pki) = fleet.controller.pki().await {
        // The serial numbers beside this list may include those of the hosts, which await a signature.
        lists.extend(Revocations::parse(pki.revocations().der.clone()));
    }
    for (_, facts) in find_managed_hosts(&fleet.inventory, &fleet.facts_cache).await {
        lists.extend(Revocations::parse(facts.tls.revocation_list.clone()));
    }
    if let Some(list) = choose_most_complete_list(&lists) {
        manifest.revoked = BASE64.encode(&list.der);
    }
    manifest.pki_record = BASE64.encode(record.lines_beyond(&Record::default()).as_bytes());
}

/// Chooses the list that includes most of the others, and of several such lists the longest. So one host cannot displace the
/// revocations with a long list of its own.
fn choose_most_complete_list(lists: &[Revocations]) -> Option<&Revocations> {
    let count_included =
        |list: &Revocations| lists.iter().filter(|other| other.serials.is_subset(&list.serials)).count();
    lists.iter().max_by_key(|list| (count_included(list), list.serials.len()))
}

/// Encrypts the manifest's record and its history for the recipients of backups. They have the names of clients and of people.
///
/// # Errors
/// There is no valid recipient.
pub fn encrypt_record_in_manifest(settings: &BackupSettings, manifest: &mut Manifest) -> Result<(), TaskError> {
    let fields = [
        (&mut manifest.pki_record, &mut manifest.encrypted_pki_record),
        (&mut manifest.history, &mut manifest.encrypted_history),
    ];
    for (plain_field, encrypted_field) in fields {
        let encoded = std::mem::take(plain_field);
        if encoded.is_empty() {
            continue;
        }
        let plain = BASE64.decode(encoded.as_bytes()).map_err(|error| StorageError::Damaged(error.to_string()))?;
        *encrypted_field = BASE64.encode(&encrypt_bytes(&settings.recipients, &plain)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_with_all_revocations_is_chosen() {
        // Each letter is a serial number.
        let parse = |text: &str| Revocations { der: text.into(), serials: text.chars().map(String::from).collect() };
        for (what, lists, expected) in [
            ("no lists", vec![], None),
            ("nothing is revoked", vec!["", ""], Some("")),
            ("the folder is an old copy", vec!["a", "ab", "ab"], Some("ab")),
            ("the rollout has not begun", vec!["abc", "ab", "ab"], Some("abc")),
            ("one host has missed it", vec!["ab", "a", "ab"], Some("ab")),
            ("one host lies with a long list", vec!["ab", "uvwxyz", "ab"], Some("ab")),
        ] {
            let lists: Vec<Revocations> = lists.into_iter().map(parse).collect();
            assert_eq!(choose_most_complete_list(&lists), expected.map(parse).as_ref(), "{what}");
        }
    }
}
