//! Reads what says who has access: the hosts' record of certificates, and etcd's users.

use crate::Hosts;
use common::error::line;
use futures::future::join_all;
use hosts::fleet::users::{read_user_table, read_user_table_as_backup_job};
use hosts::fleet::{list_recorded_clients, merge_pki_records};
use model::users::access::AccessFacts;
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
    let mut facts = AccessFacts::default();
    let mut unread = Vec::new();
    for (host, observed) in hosts.iter().zip(join_all(hosts.iter().map(|host| fleet.facts(host))).await) {
        match observed {
            Ok(observed) => facts.revoked.extend(observed.tls.revoked.iter().cloned()),
            Err(error) => unread.push(format!("the record of {}: {}", host.name, line(&error))),
        }
    }
    if unread.len() == hosts.len() {
        return AccessSurvey { facts: None, unread };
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
