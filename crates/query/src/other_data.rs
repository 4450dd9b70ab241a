//! Reads the databases of the data folders that no member uses.

use crate::Hosts;
use common::error::line;
use diagnosis::finding::Finding;
use diagnosis::other_data::{OtherData, report_other_data};
use hosts::fleet::{Fleet, TaskError, read_cluster_and_revisions_from_file};
use model::host::{DataFolder, HostFacts};
use model::inventory::Host;

/// Returns a notice for each folder that may have writes which the cluster lacks, and warns of those that cannot be compared.
/// Asks no host that was not observed before, and none without such a folder.
pub async fn find_other_data(hosts: &Hosts) -> Vec<Finding> {
    let fleet = &hosts.fleet;
    let mut notices = Vec::new();
    for host in &fleet.inventory.hosts {
        let Some(facts) = fleet.last_facts(host).await else { continue };
        if !facts.unit.ready() {
            continue;
        }
        for folder in &facts.data_files.other_folders {
            match compare_with_member(fleet, host, &facts, folder).await {
                Ok(notice) => notices.extend(notice),
                Err(error) => fleet.warn(&host.name, format!("`{}` was not compared: {}", folder.path(), line(&error))),
            }
        }
    }
    notices
}

/// `None` if the folder's database is damaged, or has nothing new.
async fn compare_with_member(
    fleet: &Fleet,
    host: &Host,
    facts: &HostFacts,
    folder: &DataFolder,
) -> Result<Option<Finding>, TaskError> {
    let connection = fleet.connection(host).await?;
    let Some((_, revisions)) = read_cluster_and_revisions_from_file(&connection, &folder.database).await? else {
        return Ok(None);
    };
    let member = fleet.member(host).await?;
    let live_revision =
        member.revision().await.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
    let other = OtherData { host, facts, folder, revision: revisions.current };
    Ok(report_other_data(&fleet.inventory, &other, live_revision))
}
