//! How far back a rewind reaches, judged by the beginning of the log and by manifests. `timeline` reads everything.

use super::bases::manifest_if_of_cluster;
use super::download::LogPlace;
use super::logs::MIN_REWIND_VERSION;
use super::present::{LogHolders, find_log_holders, find_oldest_running_version};
use crate::catalog::member_folders::Unreachable;
use crate::catalog::{Catalog, Stored};
use crate::workspace::{StateFolder, Workspace};
use common::boxed;
use common::error::line;
use etcd::snapshot::manifest::Manifest;
use etcd::wal::Log;
use futures::future::join_all;
use hosts::fleet::{Fleet, HostHandle, TaskError, read_cluster_from_database};
use model::cluster::bootstrap::Found;
use model::cluster::{Reach, UnusedData, UnusedDatabase};
use model::inventory::{Host, Place};
use semver::Version;
use std::collections::BTreeSet;
use std::time::Duration;

/// The beginning of a member's log.
#[derive(Debug, Clone, Copy)]
struct Start {
    /// A base needs the entries up to this one.
    required_index: u64,
    /// The log has all writes after this time, in seconds since the epoch.
    time: i64,
}

/// Computes how far back a rewind reaches, given where each member's write-ahead log starts.
/// A log with all writes reaches the cluster's creation. Any other reaches the oldest backup on which it can be replayed.
fn compute_reach<'a>(mut starts: Vec<Start>, backups: impl Iterator<Item = &'a Manifest>, running_minor: u64) -> Reach {
    // The median is what a majority has. The earliest start can mislead: a member that has caught up by a snapshot keeps old
    // files before a gap.
    starts.sort_by_key(|start| start.required_index);
    let Some(&median_start) = starts.get(starts.len() / 2) else { return Reach::Unknown };
    let has_all_writes = median_start.required_index == 0;
    if has_all_writes {
        return Reach::Creation;
    }
    let usable_backups =
        backups.filter(|backup| may_be_of_version(backup, running_minor) && reaches_log_start(backup, median_start));
    let oldest_time = usable_backups.map(|backup| backup.taken).min();
    oldest_time.map_or(Reach::Nothing, Reach::Backup)
}

/// Whether a backup was taken under this minor version of etcd, or does not tell its version.
fn may_be_of_version(backup: &Manifest, minor: u64) -> bool {
    /// A new cluster has version 3.0 until it knows the versions of all members.
    const UNDECIDED_MINOR: u64 = 0;
    let Some(text) = &backup.cluster_version else { return true };
    let Ok(version) = text.parse::<Version>() else { return true };
    version.minor == minor || version.minor == UNDECIDED_MINOR
}

/// Whether a backup is new enough to leave no gap before the start of a write-ahead log.
fn reaches_log_start(backup: &Manifest, log_start: Start) -> bool {
    if let Some(applied_index) = backup.applied {
        return applied_index >= log_start.required_index;
    }
    // The manifest lacks the index. Every backup has the first entry; for later entries, the time decides.
    let needs_only_first_entry = log_start.required_index == 1;
    needs_only_first_entry || backup.taken.unix_timestamp() > log_start.time
}

/// Where the members' logs begin.
struct LogStarts {
    cluster_id: String,
    /// The minor version that the members run.
    minor: u64,
    starts: Vec<Start>,
}

/// Estimates how far back a rewind reaches, without downloading a log or a backup. `limit` is the time limit for the hosts, and
/// for each place with backups.
#[boxed(?Send)]
pub async fn estimate_reach(fleet: &Fleet, catalog: &Catalog<'_>, limit: Duration) -> Reach {
    let usual_places = catalog.places.searched_with_snapshots();
    let estimate = estimate_with_places(fleet, catalog, &usual_places, limit).await;
    if estimate != Reach::Nothing {
        return estimate;
    }
    // No backup in the usual places fits the log. The hosts may have more in folders that the inventory no longer names.
    // Asking for those costs a round trip, so it is the last resort.
    let asking_hosts = catalog.add_member_folders(usual_places.clone(), Unreachable::Skip);
    let Ok(all_places) = tokio::time::timeout(limit, asking_hosts).await else { return Reach::Unknown };
    if all_places == usual_places {
        return Reach::Nothing;
    }
    estimate_with_places(fleet, catalog, &all_places, limit).await
}

/// Estimates how far back a rewind reaches, from the beginning of the members' logs and the manifests at `places`.
/// `Unknown` if the hosts do not answer within `limit`, or their etcd is too old for a rewind.
async fn estimate_with_places(fleet: &Fleet, catalog: &Catalog<'_>, places: &[Place], limit: Duration) -> Reach {
    let asking_hosts = tokio::time::timeout(limit, find_log_starts(fleet, catalog.workspace));
    let (log_starts, backups_by_place) = tokio::join!(asking_hosts, catalog.sample_backups_with_timeout(places, limit));
    let Ok(Some(LogStarts { cluster_id, minor, starts })) = log_starts else { return Reach::Unknown };
    let has_silent_place = backups_by_place.iter().any(Option::is_none);
    let received_lists = backups_by_place.iter().flatten();
    let backups = received_lists.flatten();
    let manifests = backups.filter_map(|backup| manifest_if_of_cluster(backup, &cluster_id));
    let estimate = compute_reach(starts, manifests, minor);
    // A place that did not answer may have the backup that the log continues.
    if estimate == Reach::Nothing && has_silent_place {
        return Reach::Unknown;
    }
    estimate
}

/// Names those of the `hosts` whose log can be applied to something: to an older database on a host, to a backup, or to nothing because
/// it has all writes. A log that cannot be checked gets a sentence in `unread`, and counts, too:
/// `recover` checks it again before it changes anything.
#[boxed(?Send)]
pub async fn find_hosts_with_base_for_log(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    hosts: &[Host],
    unused: &UnusedData,
    unread: &mut Vec<String>,
) -> BTreeSet<String> {
    const LISTING_LIMIT: Duration = Duration::from_secs(4);
    let lists = catalog.sample_backups_with_timeout(&catalog.discover_places().await, LISTING_LIMIT).await;
    let has_silent_place = lists.iter().any(Option::is_none);
    let backups: Vec<_> = lists.into_iter().flatten().flatten().collect();
    let mut names = BTreeSet::new();
    for host in hosts {
        let may_have_base = match has_base_for_log(fleet, catalog, host, &backups, unused).await {
            Ok(has_base) => has_base || has_silent_place,
            Err(error) => {
                unread.push(format!("the log of {} was not checked: {}", host.name, line(&error)));
                true
            }
        };
        if may_have_base {
            names.insert(host.name.clone());
        }
    }
    names
}

async fn has_base_for_log(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    host: &Host,
    backups: &[Stored],
    unused: &UnusedData,
) -> Result<bool, TaskError> {
    let facts = fleet.facts(host).await?;
    let version = find_oldest_running_version(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, &[host]).await;
    let folder = &catalog.workspace.folder;
    let Some(start) = find_log_start(folder, fleet.at(host), version.minor).await? else {
        return Ok(false);
    };
    if facts.may_have_database() {
        let connection = fleet.connection(host).await?;
        let database = read_cluster_from_database(&connection, &host.paths.data).await?;
        if database.is_some_and(|database| database.index > 0 && database.index >= start.required_index) {
            return Ok(true);
        }
    }
    let Some(cluster_id) = Found::on(host, &facts).cluster() else { return Ok(false) };
    if version < MIN_REWIND_VERSION {
        return Ok(false);
    }
    let is_base =
        |database: &UnusedDatabase| database.cluster == Some(cluster_id) && database.index >= start.required_index;
    if unused.databases.iter().any(is_base) {
        return Ok(true);
    }
    let cluster_id = cluster_id.to_string();
    let manifests = backups.iter().filter_map(|backup| manifest_if_of_cluster(backup, &cluster_id));
    Ok(compute_reach(vec![start], manifests, version.minor) != Reach::Nothing)
}

/// Finds out where each member's write-ahead log begins, and skips unreadable logs.
/// `None` if the members' etcd is too old for a rewind.
async fn find_log_starts(fleet: &Fleet, workspace: &Workspace<'_>) -> Option<LogStarts> {
    let LogHolders { cluster_id, hosts } =
        find_log_holders(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, workspace.notifier).await;
    let version = find_oldest_running_version(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, &hosts).await;
    if version < MIN_REWIND_VERSION {
        return None;
    }
    let answers =
        join_all(hosts.into_iter().map(|host| find_log_start(&workspace.folder, fleet.at(host), version.minor))).await;
    Some(LogStarts { cluster_id, minor: version.minor, starts: answers.into_iter().flatten().flatten().collect() })
}

/// Finds where the write-ahead log on `host` begins: returns the last entry that a backup must contain for the log to continue
/// it, and a time after which the log has all writes. `None` if the log is empty.
async fn find_log_start(
    folder: &StateFolder,
    host: HostHandle<'_>,
    running_minor: u64,
) -> Result<Option<Start>, TaskError> {
    let place = LogPlace::of(host);
    let files = place.list_files().await?;
    let Some(oldest_file) = files.first() else { return Ok(None) };
    // A file's name has the index of its first entry. Older files were purged, so a backup must have all entries before that.
    if oldest_file.first > 0 {
        return Ok(Some(Start { required_index: oldest_file.first - 1, time: oldest_file.modified }));
    }
    // Each member's first file is named with index 0, so only its content shows whether it has all writes.
    let Some(first_entries) = place.read_first_entries(folder, oldest_file).await? else {
        return Ok(None);
    };
    Ok(Some(Start { required_index: find_required_index(&first_entries, running_minor), time: oldest_file.modified }))
}

/// Returns the index up to which a backup must have the entries, for a replay of `log` on it. With 0, no backup is needed.
fn find_required_index(log: &Log, running_minor: u64) -> u64 {
    const FIRST_ENTRY: u64 = 1;
    let required_index = log.earliest_base();
    let began_under_other_version = log.minor().is_some_and(|minor| minor != running_minor);
    if began_under_other_version {
        // A replay cannot cross a change of version, so even a complete log needs a backup.
        return required_index.max(FIRST_ENTRY);
    }
    required_index
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{backup, minute};

    #[test]
    fn the_oldest_backup_that_most_logs_continue_counts() {
        let manifest = |at, applied, version: Option<&str>| Manifest {
            applied,
            cluster_version: version.map(str::to_owned),
            ..backup("a:5:4", at).manifest.unwrap()
        };
        let backups =
            [manifest(1, Some(10), Some("3.5.0")), manifest(2, Some(20), Some("3.6.14")), manifest(4, None, None)];
        for (what, starts, want) in [
            ("no host answers", &[][..], Reach::Unknown),
            ("a new member", &[(30, 9), (0, 9), (0, 9)], Reach::Creation),
            ("a member that was down for long", &[(30, 9), (0, 9), (30, 9)], Reach::Nothing),
            ("an upgrade", &[(5, 9)], Reach::Backup(minute(2))),
            ("a manifest of an earlier release", &[(21, 3)], Reach::Backup(minute(4))),
            ("the log was purged", &[(21, 5)], Reach::Nothing),
        ] {
            let start = |(index, at): &(u64, i64)| Start { required_index: *index, time: minute(*at).unix_timestamp() };
            assert_eq!(compute_reach(starts.iter().map(start).collect(), backups.iter(), 6), want, "{what}");
        }
    }
}
