//! Compares the PKI folder with what the hosts have, and keeps their record of it.

use crate::fleet::scripts::AppendPkiRecordScript;
use crate::fleet::{Controller, FactsCache, HostHandle, MemberCredentials, TaskError};
use crate::host::Script;
use etcd::snapshot::Manifest;
use futures::future::join_all;
use model::cluster::bootstrap::Found;
use model::desired::sha256;
use model::host::{HostFacts, Installation, has_lost_certificates};
use model::inventory::{Host, Inventory};
use pki::{Connected, Pki, PkiError, Record, Rotation};
use std::collections::BTreeSet;
use std::sync::Arc;
use time::OffsetDateTime;

/// What the hosts are to record about the PKI folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PkiRecordScope {
    /// The client certificates that were issued.
    Clients,
    /// Also that the record begins now, since the cluster is new.
    ClientsOfNewCluster,
    /// Also the CA rotation that is under way.
    ClientsAndRotation,
}

/// Whether an observed member has another CA file than the PKI folder would give it. If the folder is lost, any CA counts.
pub(super) async fn does_any_member_ca_differ_from_folder(controller: &Controller, facts_cache: &FactsCache) -> bool {
    let observed_hosts = facts_cache.observed_hosts().await;
    let trusted_digests: Vec<&str> = observed_hosts.iter().filter_map(|(_, facts)| facts.trusted_ca()).collect();
    if trusted_digests.is_empty() {
        return false;
    }
    match controller.pki().await {
        Ok(pki) => trusted_digests.iter().any(|digest| *digest != sha256(pki.ca_pem())),
        Err(TaskError::Pki(error)) => error.is_of_lost_files(),
        // Any other failure to load the folder says nothing about its CA.
        Err(_) => false,
    }
}

/// Returns the observed hosts on which etcd-ha, with its current file layout, has set up a member of this cluster.
/// Only those hosts keep a record of the clients.
pub(super) async fn find_managed_hosts<'a>(
    inventory: &Inventory,
    facts_cache: &'a FactsCache,
) -> Vec<(&'a Host, Arc<HostFacts>)> {
    let mut hosts = facts_cache.observed_hosts().await;
    hosts.retain(|(host, facts)| {
        is_configured_for_cluster(host, facts, &inventory.cluster) && has_current_layout(facts)
    });
    hosts
}

/// Whether the host's etcd files, if it has any, are arranged as this version of etcd-ha arranges them.
fn has_current_layout(facts: &HostFacts) -> bool {
    let is_from_other_tool = !facts.supervisor().uses_our_files();
    let is_from_old_etcd_ha = facts.installation() == Installation::Layout1;
    !(is_from_other_tool || is_from_old_etcd_ha)
}

/// Whether etcd's environment file on the host names the cluster `cluster_name`.
pub(super) fn is_configured_for_cluster(host: &Host, facts: &HostFacts, cluster_name: &str) -> bool {
    if facts.config.environment.is_none() {
        return false;
    }
    let member_files = Found::on(host, facts);
    member_files.cluster_name() == Some(cluster_name)
}

/// Whether an observed host has certificates that etcd-ha has installed for this cluster.
pub async fn has_certificates_on_hosts(inventory: &Inventory, facts_cache: &FactsCache) -> bool {
    find_managed_hosts(inventory, facts_cache).await.iter().any(|(_, facts)| facts.trusted_ca().is_some())
}

/// Merges the observed hosts' records of client certificates and CA rotations.
pub async fn merge_pki_records(inventory: &Inventory, facts_cache: &FactsCache) -> Record {
    let hosts = find_managed_hosts(inventory, facts_cache).await;
    let records: Vec<&Record> = hosts.iter().map(|(_, facts)| &facts.tls.pki_record).collect();
    Record::agreed_by(&records)
}

/// Lists the clients with a certificate from the PKI folder that no observed host has recorded, so that a revocation from another copy
/// of the folder would miss it. `None` if no observed host keeps a record.
///
/// # Errors
/// The PKI folder cannot be read.
pub async fn list_unrecorded_clients(
    inventory: &Inventory,
    facts_cache: &FactsCache,
) -> Result<Option<BTreeSet<String>>, PkiError> {
    let hosts = find_managed_hosts(inventory, facts_cache).await;
    let Some((_, first_facts)) = hosts.first() else { return Ok(None) };
    let record_of_hosts = hosts.iter().fold(Record::default(), |all, (_, facts)| all.merged(&facts.tls.pki_record));
    let record_of_folder = Record::of_clients(&inventory.pki)?;
    Ok(Some(record_of_folder.list_clients_unknown_to(&record_of_hosts, &first_facts.tls.revoked)))
}

/// Lists the clients that `connect` has given endpoints, by the PKI folder and by the observed hosts' records.
///
/// # Errors
/// The PKI folder cannot be read.
pub async fn list_recorded_clients(
    inventory: &Inventory,
    facts_cache: &FactsCache,
) -> Result<Vec<Connected>, PkiError> {
    let hosts = find_managed_hosts(inventory, facts_cache).await;
    let records: Vec<&Record> = hosts.iter().map(|(_, facts)| &facts.tls.pki_record).collect();
    pki::list_recorded_clients(&inventory.pki, &records)
}

/// Whether a run with another copy of the PKI folder has aborted the CA rotation that is under way in this copy.
pub(super) async fn is_rotation_aborted_elsewhere(inventory: &Inventory, facts_cache: &FactsCache) -> bool {
    let Ok(Some(rotation)) = Rotation::read(&inventory.pki) else { return false };
    facts_cache.observe_all().await;
    merge_pki_records(inventory, facts_cache).await.is_aborted(&rotation.id)
}

/// Whether this machine's PKI folder has missed a change of the CA before `backup` was taken: the folder's CA is older than the
/// backup, yet the backup names a CA that the folder has never had. False if that cannot be told.
pub async fn is_pki_older_than_backup(
    inventory: &Inventory,
    controller: &Controller,
    credentials: &MemberCredentials,
    backup: &Manifest,
) -> bool {
    let loaded_pki = controller.pki().await;
    let Ok(current_and_former_ca_digests) = credentials.all_ca_digests().await else { return false };
    let Ok(pki) = loaded_pki else { return false };
    let Some(backup_ca_digest) = find_ca_digest(backup) else { return false };

    // If a member has certificates from elsewhere, the backup's CA need not come from this folder.
    does_folder_issue_all_certificates(inventory)
        && has_ca_older_than_backup(&pki, backup)
        && !current_and_former_ca_digests.contains(backup_ca_digest)
}

/// Whether all members get their certificates from the PKI folder, and none was adopted from another tool.
fn does_folder_issue_all_certificates(inventory: &Inventory) -> bool {
    inventory.hosts.iter().all(|host| host.tls.is_issued() && host.adopted.is_none())
}

/// Whether the PKI folder has a CA that became valid before `backup` was taken.
fn has_ca_older_than_backup(pki: &Pki, backup: &Manifest) -> bool {
    let folder_has_no_ca_yet = pki.creates_ca();
    if folder_has_no_ca_yet {
        return false;
    }
    pki::details(pki.ca_pem(), backup.taken).is_some_and(|ca| ca.not_before < backup.taken)
}

/// Returns the SHA-256 of the CA file that the cluster had at the time of `backup`. `None` if it is unknown, or there was no CA.
fn find_ca_digest(backup: &Manifest) -> Option<&str> {
    let digest = backup.ca.as_deref()?;
    // A cluster without a CA records the digest of an empty file.
    if digest == sha256("") { None } else { Some(digest) }
}

/// Completes each observed host's record of issued certificates, from the other hosts and the PKI folder. Users with another
/// copy of the folder learn from this record what their copy lacks. Returns the number of hosts with the complete record.
///
/// # Errors
/// The PKI folder cannot be read, or a host cannot be written to.
pub async fn update_pki_records(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    scope: PkiRecordScope,
) -> Result<usize, TaskError> {
    let hosts = find_managed_hosts(inventory, facts_cache).await;
    if hosts.is_empty() {
        return Ok(0);
    }
    let record_of_hosts = merge_pki_records(inventory, facts_cache).await;
    let begins = scope == PkiRecordScope::ClientsOfNewCluster && record_of_hosts.is_empty();
    let mut complete_record =
        record_of_hosts.merged(&Record::of_clients(&inventory.pki)?).with_endpoints_of_folder(&inventory.pki)?;
    // A cluster without certificates has no record.
    if begins && !complete_record.is_empty() {
        complete_record.note_beginning(OffsetDateTime::now_utc());
    }
    for (host, facts) in hosts.iter().filter(|(host, _)| host.tls.is_issued()) {
        complete_record.note_member(&inventory.pki, &host.name, &facts.tls.own_certificates())?;
    }
    // The record of a restore does not last.
    if hosts.iter().any(|(_, facts)| has_lost_certificates(facts)) {
        complete_record.note_loss();
    }
    // If `scope` asks for it, the record also names the CA rotation that is under way.
    if let Some(rotation) = Rotation::read(&inventory.pki)?
        && scope == PkiRecordScope::ClientsAndRotation
    {
        complete_record = complete_record.with_rotation(&rotation);
    }
    spread_record(facts_cache, &hosts, &complete_record).await?;
    Ok(hosts.len())
}

/// Records on the hosts that stay that the member on `leaving` is about to be removed, with all its known certificates.
/// After a kill, any controller can then revoke those.
///
/// # Errors
/// The PKI folder cannot be read, or a host cannot be written to.
pub async fn record_leaving_member(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    leaving: &Host,
) -> Result<(), TaskError> {
    facts_cache.observe_all().await;
    let mut hosts = find_managed_hosts(inventory, facts_cache).await;
    let mut certificates = pki::list_cached_certificates(&inventory.pki, &leaving.name, &leaving.address)?;
    let mut record = merge_pki_records(inventory, facts_cache).await;
    let may_have_others = match hosts.iter().find(|(host, _)| host.name == leaving.name) {
        Some((_, facts)) => {
            certificates.extend(facts.tls.own_certificates());
            false
        }
        None => !record.knows_member(&leaving.name) && !is_cache_current(inventory, &hosts)?,
    };
    record.note_member(&inventory.pki, &leaving.name, &certificates)?;
    record.note_leaving(&leaving.name, &leaving.address, may_have_others);
    hosts.retain(|(host, _)| host.name != leaving.name);
    spread_record(facts_cache, &hosts, &record).await
}

/// Whether the PKI folder has the certificates that the members on these hosts use. If not, another copy has issued later ones.
fn is_cache_current(inventory: &Inventory, hosts: &[(&Host, Arc<HostFacts>)]) -> Result<bool, PkiError> {
    let leaves =
        |certificates: Vec<String>| Vec::from_iter(certificates.iter().map(|text| pki::only_certificates(text)));
    for (host, facts) in hosts.iter().filter(|(host, _)| host.tls.is_issued()) {
        let cached = pki::list_cached_certificates(&inventory.pki, &host.name, &host.address)?;
        if leaves(cached) != leaves(facts.tls.own_certificates()) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Gives each of the hosts the lines of `record` that it lacks.
async fn spread_record(
    facts_cache: &FactsCache,
    hosts: &[(&Host, Arc<HostFacts>)],
    record: &Record,
) -> Result<(), TaskError> {
    let mut updates = Vec::new();
    for (host, facts) in hosts {
        let missing_lines = record.lines_beyond(&facts.tls.pki_record);
        updates.push(append_to_pki_record(facts_cache.at(host), missing_lines));
    }
    join_all(updates).await.into_iter().collect()
}

/// Appends `lines` to the host's record of issued certificates. Does not contact the host if there are none.
async fn append_to_pki_record(host: HostHandle<'_>, lines: String) -> Result<(), TaskError> {
    if lines.is_empty() {
        return Ok(());
    }
    let script = AppendPkiRecordScript { config: &host.paths.config, added: &lines }.text();
    let connection = host.connection().await?;
    connection.run(Script::new("record the certificates", &script)).await?;
    host.mark_facts_outdated().await;
    Ok(())
}
