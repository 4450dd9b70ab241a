//! Points to the backups of a cluster that has no data, or may have lost it.

use crate::planner::copies::{list_command, restore};
use backup::choose::{find_copies_with_data, find_unused_data};
use backup::member_folders::Unreachable;
use backup::{Catalog, Workspace};
use common::error::line;
use diagnosis::Observation;
use diagnosis::cause::Cause;
use diagnosis::finding::Finding;
use diagnosis::remedy::Remedy;
use etcd::snapshot::StoredCluster;
use hosts::fleet::{Fleet, SearchFor, TaskError, read_cluster_from_database};
use model::cluster::bootstrap::has_member;
use model::cluster::{BackupSearch, UnusedData};
use model::inventory::Host;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the hosts may take to name their folders with backups, and each place to list them.
const USUAL_LIMIT: Duration = Duration::from_secs(4);
/// The same before the deploy of a new cluster, which is refused if the search fails.
const LIMIT_BEFORE_NEW_CLUSTER: Duration = Duration::from_secs(30);

/// Searches all places for copies of the data.
async fn search(fleet: &Fleet, limit: Duration, unreachable: Unreachable) -> BackupSearch {
    let Some(workspace) = Workspace::from_environment(&fleet.inventory.cluster, &drop) else {
        return BackupSearch::default();
    };
    let catalog = Catalog::new(fleet, &workspace);
    let mut places = catalog.places.searched_with_snapshots();
    let mut problem_with_hosts = None;
    // Even a host with a new system may have kept its disk with backups.
    match tokio::time::timeout(limit, catalog.add_member_folders(places.clone(), unreachable)).await {
        Ok(all_places) => places = all_places,
        Err(_) => problem_with_hosts = Some("the hosts could not be searched for backups of this cluster".to_owned()),
    }
    let found = find_copies_with_data(&catalog, &fleet.inventory, &places, limit).await;
    BackupSearch { problem: found.problem.or(problem_with_hosts), ..found }
}

/// Whether the run is a deploy to hosts that all answer, and of which none has a member.
async fn would_create_cluster(fleet: &Fleet) -> bool {
    for host in &fleet.inventory.hosts {
        let is_empty = fleet.last_facts(host).await.is_some_and(|facts| !has_member(&facts));
        if !is_empty {
            return false;
        }
    }
    fleet.options.may_create_cluster
}

/// Searches for backups, and stores the result for later observations. Returns whether there is a backup, or may be one in a place
/// that could not be searched.
pub(crate) async fn search_and_store_backups(fleet: &Fleet) -> bool {
    let found = if would_create_cluster(fleet).await {
        search(fleet, LIMIT_BEFORE_NEW_CLUSTER, Unreachable::Report).await
    } else {
        search(fleet, USUAL_LIMIT, Unreachable::Skip).await
    };
    let may_have_backup = !found.best.is_empty() || found.problem.is_some();
    *fleet.backup_search.lock().await = Some(found);
    may_have_backup
}

/// Searches the observed hosts for data that no member uses.
pub async fn search_hosts(fleet: &Fleet, wanted: SearchFor) -> UnusedData {
    let Some(workspace) = Workspace::from_environment(&fleet.inventory.cluster, &drop) else {
        let reason = "the hosts were not searched for data, since this machine has no state folder";
        return UnusedData { unread: vec![reason.to_owned()], ..UnusedData::default() };
    };
    find_unused_data(fleet, &Catalog::new(fleet, &workspace), wanted).await
}

/// Reads the databases of the observed members that are not ready, by host. Leaves out those that are missing or damaged, and
/// adds a sentence to `unread` for each one that cannot be read.
pub(crate) async fn read_databases(fleet: &Fleet, unread: &mut Vec<String>) -> BTreeMap<String, StoredCluster> {
    let mut databases = BTreeMap::new();
    for host in &fleet.inventory.hosts {
        let Some(facts) = fleet.last_facts(host).await else { continue };
        if facts.unit.ready() || !facts.may_have_database() {
            continue;
        }
        match read_database(fleet, host).await {
            Ok(Some(stored)) => _ = databases.insert(host.name.clone(), stored),
            Ok(None) => {}
            Err(error) => unread.push(format!("the database of {} was not read: {}", host.name, line(&error))),
        }
    }
    databases
}

async fn read_database(fleet: &Fleet, host: &Host) -> Result<Option<StoredCluster>, TaskError> {
    let connection = fleet.connection(host).await?;
    Ok(read_cluster_from_database(&connection, &host.paths.data).await?)
}

/// The notice of `explain`, if no host has data, or the cluster was never written to. A lost quorum has its own choices.
/// There is none if a copy on the hosts, whose revision is `unused_revision`, has more than the backups.
pub async fn finding(fleet: &Fleet, observation: &Observation<'_>, unused_revision: Option<i64>) -> Option<Finding> {
    let cluster = observation.cluster;
    let serves = observation.health.as_ref().is_some_and(|health| health.can_elect());
    let is_empty = if serves {
        let (probe, _) = cluster.members.as_ref()?.reports().next()?;
        // The notice is only for a cluster that is known to be empty.
        fleet.member(cluster.inventory.host(&probe.host)?).await.ok()?.revision().await.ok()? == 1
    } else {
        !cluster.observed().any(|(_, facts)| facts.has_data())
    };
    if !is_empty {
        return None;
    }
    let list = Remedy::Shell(list_command(&fleet.inventory));
    let found = search(fleet, USUAL_LIMIT, Unreachable::Skip).await;
    let Some(best) = found.best.first() else {
        if serves {
            return None;
        }
        let problem = found.problem?;
        return Some(Finding::notice(Cause::BackupsUnknown { error: problem }).next([list]));
    };
    if best.revision.is_some() && unused_revision > best.revision {
        return None;
    }
    let lead = "if no member has the data any more, restore a backup; that also sets up empty hosts:";
    let notice = Finding::notice(Cause::BackupsExist { is_empty: serves }).because([format!("there is {best}")]);
    Some(notice.next([list, Remedy::run(lead, restore(best))]))
}
