//! Hosts with new systems and old data disks. No file says whose data that is, so the member lists in the databases have to.

use super::copies::{ask_for_backup_search, restore};
use super::evidence::{Halt, refused};
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use super::planning::Planning;
use crate::playbook::{Playbook, Recipe};
use crate::request::{Intent, TakeOver};
use diagnosis::refusal::KeptDiskObstacle;
use etcd::snapshot::StoredCluster;
use model::cluster::bootstrap::misplaced::list_misplaced_data;
use model::cluster::health::quorum;
use model::cluster::kept_disks::DiskOnHost;
use model::desired::addresses::{has_place_of, peer_url};
use model::desired::kept_version::release_for_data;
use semver::Version;
use std::sync::Arc;

/// Returns the disk that was written last, if the request is to install etcd around the disks.
pub(super) fn find_disk_to_take_over<'a>(planning: &Planning<'a>) -> Option<DiskOnHost<'a>> {
    let has_consent = planning.request.take_over != TakeOver::No;
    if !has_consent || !planning.cluster.has_only_kept_disks() {
        return None;
    }
    planning.cluster.list_kept_disks().first().copied()
}

/// Plans the pass that starts a member with each disk. With `prune`, an ordinary deploy follows.
pub(super) fn plan_takeover_of_disks(
    planning: &mut Planning<'_>,
    newest_disk: &DiskOnHost<'_>,
    playbook: &Playbook,
    prune: bool,
) -> Result<Draft, Halt> {
    let inventory = &planning.request.inventory;
    let has_all_hosts = planning.cluster.observed().count() == inventory.hosts.len();
    if !has_all_hosts || !planning.request.limit.is_empty() {
        return Err(refused(KeptDiskObstacle::NotAllHosts));
    }
    let disks = planning.cluster.list_kept_disks();
    if disks.iter().any(|disk| disk.cluster != newest_disk.cluster) {
        return Err(refused(KeptDiskObstacle::SeveralClusters));
    }
    if let Some(problem) = list_misplaced_data(&planning.cluster.found(), None).into_iter().next() {
        return Err(refused(problem));
    }
    let Some(database) = find_own_database(planning, newest_disk)? else {
        return Err(refuse_unproven_disk(newest_disk, Vec::new()));
    };
    let voters = database.members.iter().filter(|member| !member.learner).count();
    if disks.len() < quorum(voters) {
        return Err(refused(KeptDiskObstacle::NoQuorum { disks: disks.len(), voters }));
    }
    let copies = &ask_for_backup_search(planning.cluster)?.best;
    if let Some(copy) = copies.iter().find(|copy| newest_disk.is_superseded_by(copy)) {
        return Err(refused(KeptDiskObstacle::LaterBackup { copy: copy.to_string(), restore: restore(copy) }));
    }
    let release = choose_release(database.version.as_ref(), &inventory.version)?;
    if release != inventory.version && !prune {
        planning.remarks.push(Remark::Warning(format!(
            "the data needs etcd {release}, so the members get that; the next deploy leads to {}",
            inventory.version
        )));
    }
    // The cluster is healthy only after the removals.
    let recipe = Recipe { checks_health: !prune, ..Recipe::from(playbook.clone()) };
    let mut pass = Draft::new(Step::TakeOver, recipe, &Arc::new(inventory.at(release)));
    pass.scope.kept_cluster = Some(newest_disk.cluster);
    pass.decides_again = prune;
    Ok(pass)
}

/// Keeps the minor version of the data. etcd would take a later one for an upgrade of all members at once.
fn choose_release(version_of_data: Option<&Version>, desired: &Version) -> Result<Version, Halt> {
    let Some(version_of_data) = version_of_data else { return Ok(desired.clone()) };
    match release_for_data(version_of_data, desired) {
        Some(release) => Ok(release),
        None => Err(refused(KeptDiskObstacle::UnsupportedVersion(version_of_data.clone()))),
    }
}

/// Keeps a restore from putting another cluster's data aside. A database that cannot be read is no reason to refuse a rescue.
pub(super) fn refuse_restore_over_foreign_disks(planning: &Planning<'_>) -> Result<(), Halt> {
    if !matches!(planning.request.intent, Intent::Restore { .. }) {
        return Ok(());
    }
    let found = planning.cluster.found();
    for disk in planning.cluster.list_kept_disks() {
        let is_recorded_elsewhere = found.iter().any(|other| other.recorded() == Some(disk.cluster));
        if is_recorded_elsewhere {
            continue;
        }
        let copies = &ask_for_backup_search(planning.cluster)?.best;
        let has_backup = copies.iter().any(|copy| copy.cluster == Some(disk.cluster.0));
        if !has_backup {
            find_own_database(planning, &disk)?;
        }
    }
    Ok(())
}

/// Returns the newest database on the kept disks of that disk's cluster, or `None` if none can be read. A database counts only if it
/// lists its own host as a member. Refuses if those that can be read list only other hosts.
fn find_own_database<'e>(planning: &Planning<'e>, disk: &DiskOnHost<'_>) -> Result<Option<&'e StoredCluster>, Halt> {
    let all_disks = planning.cluster.list_kept_disks();
    let databases = planning.evidence.ask_for_databases()?;
    let mut own_databases = Vec::new();
    let mut other_urls = Vec::new();
    for same_cluster in all_disks.iter().filter(|other| other.cluster == disk.cluster) {
        let Some(database) = databases.get(&same_cluster.host.name) else { continue };
        let urls: Vec<String> = database.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        if has_place_of(&urls, &peer_url(same_cluster.host)) {
            own_databases.push(database);
        } else {
            other_urls = urls;
        }
    }
    if own_databases.is_empty() && !other_urls.is_empty() {
        return Err(refuse_unproven_disk(disk, other_urls));
    }
    Ok(own_databases.into_iter().max_by_key(|database| database.index))
}

fn refuse_unproven_disk(disk: &DiskOnHost<'_>, peer_urls: Vec<String>) -> Halt {
    let host = disk.host.name.clone();
    refused(KeptDiskObstacle::NotProvenOurs { host, data_dir: disk.host.paths.data.clone(), peer_urls })
}
