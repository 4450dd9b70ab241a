//! Reads what says who has access: the hosts' record of certificates, and etcd's users.

use crate::Hosts;
use common::error::line;
use futures::future::join_all;
use hosts::fleet::users::{read_common_names, read_user_table, read_user_table_as_backup_job};
use hosts::fleet::{Fleet, list_recorded_clients, merge_pki_records};
use model::cluster::Cluster;
use model::users::access::{AccessFacts, list_clients_without_user};
use pki::Record;

/// What could be read, and a sentence for each source that could not.
pub struct AccessSurvey {
    /// `None` if no host has answered.
    pub facts: Option<AccessFacts>,
    pub unread: Vec<String>,
}

pub async fn survey_access(all_hosts: &Hosts) -> AccessSurvey {
    let fleet = &all_hosts.fleet;
    let hosts = &fleet.inventory.hosts;
    let mut unread = Vec::new();
    for (host, observed) in hosts.iter().zip(join_all(hosts.iter().map(|host| fleet.facts(host))).await) {
        if let Err(error) = observed {
            unread.push(format!("the record of {}: {}", host.name, line(&error)));
        }
    }
    if unread.len() == hosts.len() {
        return AccessSurvey { facts: None, unread };
    }
    let mut facts = read_recorded_certificates(fleet, &mut unread).await;
    let mut table = Box::pin(read_user_table(fleet)).await;
    // If this fails, too, the first error says what this machine lacks.
    if table.is_err()
        && let Some(Ok(table_of_job)) = Box::pin(read_user_table_as_backup_job(fleet)).await
    {
        table = Ok(table_of_job);
    }
    match table {
        Ok(table) => facts.table = Some(table),
        Err(error) => unread.push(format!("etcd's users: {}", line(&error))),
    }
    if all_hosts.find_record_gap(false).await.is_some() {
        unread.push("certificates that no host has recorded, which the members may accept".to_owned());
    }
    AccessSurvey { facts: Some(facts), unread }
}

/// Finds the clients that etcd's authentication keeps out. Calls no member unless the cluster serves, and a certificate was issued.
pub(crate) async fn find_clients_without_user(
    fleet: &Fleet,
    cluster: &Cluster<'_>,
    unexamined: &mut Vec<String>,
) -> Vec<String> {
    let has_quorum = cluster.has_quorum();
    if !has_quorum {
        return Vec::new();
    }
    // Other findings say so if the PKI folder cannot be read.
    let mut facts = read_recorded_certificates(fleet, &mut Vec::new()).await;
    if facts.record.list_client_certificates().is_empty() {
        return Vec::new();
    }
    match read_user_table(fleet).await {
        Ok(table) => facts.table = Some(table),
        Err(error) => unexamined.push(format!("etcd's users ({})", line(&error))),
    }
    list_clients_without_user(cluster.inventory, &facts, cluster.local.begun)
}

/// Collects what the observed hosts and the PKI folder know, and adds a sentence to `unread` for each source that fails.
async fn read_recorded_certificates(fleet: &Fleet, unread: &mut Vec<String>) -> AccessFacts {
    let mut facts = AccessFacts { common_names: read_common_names(&fleet.inventory), ..AccessFacts::default() };
    for host in &fleet.inventory.hosts {
        let Some(observed) = fleet.last_facts(host).await else { continue };
        facts.revoked.extend(observed.tls.revoked.iter().cloned());
    }
    facts.record = merge_pki_records(&fleet.inventory, &fleet.facts_cache).await;
    match Record::of_clients(&fleet.inventory.pki) {
        Ok(record_of_folder) => facts.record = facts.record.merged(&record_of_folder),
        Err(error) => unread.push(format!("the PKI folder's clients: {}", line(&error))),
    }
    match list_recorded_clients(&fleet.inventory, &fleet.facts_cache).await {
        Ok(connected) => facts.connected = connected,
        Err(error) => unread.push(format!("the clients' endpoints: {}", line(&error))),
    }
    facts
}
