//! Takes the revocations and the record of issued certificates from manifests, for hosts that do not have them.

use crate::catalog::Catalog;
use crate::catalog::listing::BackupFilter;
use crate::catalog::store::run_on_blocking_thread;
use crate::workspace::Notifier;
use common::boxed;
use common::error::line;
use data_encoding::BASE64;
use etcd::snapshot::manifest::Manifest;
use hosts::fleet::{Fleet, TaskError, has_certificates_on_hosts, is_pki_older_than_backup, merge_pki_records};
use pki::Record;
use std::collections::BTreeSet;
use storage::encryption::{decrypt_bytes, read_private_key};
use storage::{SecretSource, StorageError};

const OMITTED_REVOCATIONS: &str = "an earlier release has left the revocation list out of the newest backup, so revoked certificates \
    work again unless the PKI folder has the current `crl.der`; `etcd-ha certs rotate-ca` locks them out";

/// The kinds of lines that a restore does not take from a backup's record. They describe the former hosts, or could lift a refusal or
/// start a revocation, and anyone who can write to a backup target can change a manifest.
const LINES_OF_FORMER_HOSTS: [&str; 8] =
    ["leaving", "expires", "endpoints", "begun", "finished", "aborted", "since", "lost"];

/// What the manifests of a backup and of the later ones say about the cluster's certificates.
#[derive(Debug, Default)]
pub struct CertificatesOfBackups {
    /// The certificates that were issued. Empty if the hosts have their own record from the time of the backup.
    pub record: Record,
    /// Whether a backup shows a CA that is later than the PKI folder's.
    pub has_later_ca: bool,
}

/// Gives the controller the revocations of the `restored` backup and, if the hosts are new since then, of the cluster's later
/// backups. A backup that `is_foreign` counts only on such hosts, and only if it had this CA.
///
/// # Errors
/// The cluster's CAs are unknown. A record that cannot be read is only a warning.
#[boxed(?Send)]
pub async fn take_certificates_from_backups(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    restored: &Manifest,
    is_foreign: bool,
) -> Result<CertificatesOfBackups, TaskError> {
    let Fleet { inventory, controller, credentials, .. } = fleet;
    let own_cas = credentials.all_ca_digests().await?;
    let has_own_ca = |manifest: &Manifest| manifest.ca.as_ref().is_some_and(|ca| own_cas.contains(ca));
    let are_hosts_new = do_hosts_lack_record_of(fleet, restored).await;
    let mut found = CertificatesOfBackups::default();
    if is_foreign && !(are_hosts_new && has_own_ca(restored)) {
        return Ok(found);
    }
    let mut manifests = vec![restored.clone()];
    if are_hosts_new {
        manifests.extend(list_later_manifests(catalog, restored).await);
        // Each list includes the earlier ones.
        if manifests.iter().max_by_key(|manifest| manifest.taken).is_some_and(|newest| newest.revoked_omitted) {
            fleet.warn("controller", OMITTED_REVOCATIONS.to_owned());
        }
    }
    for manifest in &manifests {
        controller.remember_revocation_list(None, &manifest.revocation_list()).await;
        // The snapshot from before a change is needed to roll that change back, so its CA refuses nothing.
        if !manifest.is_of_run() {
            found.has_later_ca |= is_pki_older_than_backup(inventory, controller, credentials, manifest).await;
        }
    }
    if are_hosts_new {
        // The members will refuse all certificates of another CA.
        manifests.retain(has_own_ca);
        found.record = read_records(&manifests, inventory.backup.identity.as_ref(), catalog.workspace.notifier).await;
    }
    Ok(found)
}

/// Whether the hosts lack their record of certificates from the time of the backup. A cluster without TLS needs no such record.
async fn do_hosts_lack_record_of(fleet: &Fleet, backup: &Manifest) -> bool {
    let Fleet { inventory, facts_cache, .. } = fleet;
    if !inventory.serves_https() {
        return false;
    }
    if !has_certificates_on_hosts(inventory, facts_cache).await {
        return true;
    }
    merge_pki_records(inventory, facts_cache).await.begins_after(backup.taken)
}

async fn list_later_manifests(catalog: &Catalog<'_>, restored: &Manifest) -> Vec<Manifest> {
    let mut places = catalog.discover_places().await;
    places.extend(catalog.workspace.folder.snapshot_places());
    let listing = catalog.list(&places, BackupFilter::NewestAndSomeOlder).await;
    let backups = listing.warn_of_failures(catalog.workspace.notifier, "a backup with later revocations may be there");
    let mut manifests: Vec<Manifest> = backups.into_iter().filter_map(|backup| backup.manifest).collect();
    manifests.retain(|manifest| is_same_cluster(manifest, restored) && manifest.taken > restored.taken);
    manifests
}

/// Whether two backups are of the same cluster. Besides the name, either the ID or the CA has to match: a restore changes the ID,
/// and a rotation changes the CA.
pub(super) fn is_same_cluster(one: &Manifest, other: &Manifest) -> bool {
    one.cluster == other.cluster && (one.cluster_id == other.cluster_id || one.ca == other.ca)
}

/// Merges the issued certificates of the manifests' records. Warns if one of them cannot be read.
pub(crate) async fn read_records(
    manifests: &[Manifest],
    identity: Option<&SecretSource>,
    notifier: Notifier<'_>,
) -> Record {
    let plain: BTreeSet<&String> = manifests.iter().map(|manifest| &manifest.pki_record).collect();
    let mut texts: Vec<Result<Vec<u8>, TaskError>> = plain.into_iter().map(|text| Ok(decode(text)?)).collect();
    let mut encrypted: BTreeSet<String> =
        manifests.iter().map(|manifest| manifest.encrypted_pki_record.clone()).collect();
    encrypted.remove("");
    if !encrypted.is_empty() {
        match decrypt_all(encrypted, identity.cloned()).await {
            Ok(decrypted) => texts.extend(decrypted),
            Err(error) => texts.push(Err(error)),
        }
    }
    let mut record = Record::default();
    let mut problems = BTreeSet::new();
    for text in texts {
        match text {
            Ok(text) => add_issued_certificates(&mut record, &String::from_utf8_lossy(&text)),
            Err(error) => _ = problems.insert(line(&error)),
        }
    }
    for problem in problems {
        notifier.warn(format!("a backup's record of issued certificates cannot be read: {problem}"));
    }
    record
}

/// Decrypts each record. Reads the private key only once, since its command may ask the user.
pub(super) async fn decrypt_all(
    records: BTreeSet<String>,
    identity: Option<SecretSource>,
) -> Result<Vec<Result<Vec<u8>, TaskError>>, TaskError> {
    run_on_blocking_thread(move || {
        let no_key = || StorageError::Decrypt("the inventory has no `backup.encrypt.identity`".to_owned());
        let private_key = read_private_key(&identity.ok_or_else(no_key)?)?;
        Ok(records.iter().map(|text| Ok(decrypt_bytes(&private_key, &decode(text)?)?)).collect())
    })
    .await
}

pub(super) fn decode(text: &str) -> Result<Vec<u8>, StorageError> {
    BASE64.decode(text.as_bytes()).map_err(|error| StorageError::Damaged(error.to_string()))
}

fn add_issued_certificates(record: &mut Record, text: &str) {
    for line in text.lines() {
        let kind = line.split(' ').next().unwrap_or_default();
        if !LINES_OF_FORMER_HOSTS.contains(&kind) {
            record.add(line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workspace::Notice;
    use std::cell::RefCell;

    fn manifest(key: &str, value: &str) -> Manifest {
        let json = serde_json::json!({ "file": "", "cluster": "prod", "cluster_id": "1", "member": "a",
            "taken": "2026-12-24T00:00:00Z", "size": 1, "sha256": "", key: value });
        serde_json::from_value(json).unwrap()
    }

    #[tokio::test]
    async fn only_the_issued_certificates_of_readable_records_count() {
        let plain = |text: &str| manifest("pki_record", &BASE64.encode(text.as_bytes()));
        let rotation = "0".repeat(64);
        let forged = format!("finished {rotation}\nbegun {rotation} {rotation}\nexpires 01 5\nsince 1\nlost\nrm -r /");
        for (what, second, expected, warning) in [
            ("a later certificate", plain("issued app 01\nissued web 02\n"), "issued app 01\nissued web 02\n", ""),
            ("a backup of an earlier release", manifest("ca", "1"), "issued app 01\n", ""),
            ("lines that would lift a refusal", plain(&forged), "issued app 01\n", ""),
            ("a damaged record", manifest("pki_record", "?"), "issued app 01\n", "cannot be read"),
            ("no key", manifest("encrypted_pki_record", "YWdl"), "issued app 01\n", "`backup.encrypt.identity`"),
        ] {
            let warnings = RefCell::new(String::new());
            let tell = |notice| {
                if let Notice::Warning(text) = notice {
                    warnings.borrow_mut().push_str(&text);
                }
            };
            let record = read_records(&[plain("issued app 01\n"), second], None, Notifier { tell: &tell }).await;
            assert_eq!(record.lines_beyond(&Record::default()), expected, "{what}");
            let warnings = warnings.take();
            assert!(warnings.contains(warning) && warnings.is_empty() == warning.is_empty(), "{what}: {warnings}");
        }
    }
}
