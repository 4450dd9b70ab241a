//! Compares the data that no member uses with that of a serving cluster.

use crate::Hosts;
use common::error::line;
use diagnosis::finding::Finding;
use diagnosis::other_data::{LiveData, report_other_data};
use etcd::api::REVISION_OF_NEW_CLUSTER;
pub use hosts::fleet::SearchFor;
use hosts::fleet::{Fleet, TaskError};
use operations::existing;

/// The copies that may have writes which the cluster lacks.
#[derive(Default)]
pub struct OtherData {
    pub notices: Vec<Finding>,
    /// The highest revision of all unused copies.
    pub revision: Option<i64>,
    /// A sentence for each host or file that could not be examined.
    pub unread: Vec<String>,
}

/// Searches the hosts that were observed before.
pub async fn find_other_data(hosts: &Hosts, wanted: SearchFor) -> OtherData {
    match compare_with_cluster(hosts, wanted).await {
        Ok(other_data) => other_data,
        Err(error) => {
            let unread = vec![format!("the hosts were not searched: {}", line(&error))];
            OtherData { unread, ..OtherData::default() }
        }
    }
}

async fn compare_with_cluster(hosts: &Hosts, mut wanted: SearchFor) -> Result<OtherData, TaskError> {
    let fleet = &hosts.fleet;
    let Some(live) = read_live_data(fleet).await? else { return Ok(OtherData::default()) };
    if live.revision == REVISION_OF_NEW_CLUSTER {
        wanted = SearchFor::Everything;
    }
    let unused = existing::search_hosts(fleet, wanted).await;
    Ok(OtherData {
        notices: report_other_data(&fleet.inventory, &unused.databases, live),
        revision: unused.databases.iter().map(|database| database.revision).max(),
        unread: unused.unread,
    })
}

/// `None` if no member serves.
async fn read_live_data(fleet: &Fleet) -> Result<Option<LiveData>, TaskError> {
    let health = fleet.health_cache.get().await?;
    for (probe, report) in health.reports() {
        let Some(host) = fleet.inventory.host(&probe.host) else { continue };
        if !health.member(&host.name).is_some_and(|member| member.serves()) {
            continue;
        }
        let member = fleet.member(host).await?;
        let revision =
            member.revision().await.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
        return Ok(Some(LiveData { cluster: report.status.cluster, revision }));
    }
    Ok(None)
}
