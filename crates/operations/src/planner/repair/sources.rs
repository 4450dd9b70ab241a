//! The one list of all sources of the cluster's data, ranked by what each loses.

use super::choices::silent;
use crate::planner::copies::{RestoreChoice, ask_for_backup_search, choose_newest_other_folder, list_restore_choices};
use crate::planner::evidence::{Evidence, Halt};
use common::text::some_of;
use diagnosis::command::{Command, Source};
use diagnosis::remedy::Remedy;
use diagnosis::survivors::best;
use hosts::fleet::survivors;
use model::cluster::bootstrap::strays::strays;
use model::cluster::health::quorum;
use model::cluster::{Cluster, DataCopy, Survivor};
use model::inventory::Host;

/// The kinds of sources, the one that loses least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The backups, if one has writes that no host's log has.
    LaterBackup,
    /// A quorum of disks under new systems.
    KeptDisks,
    /// The newest log, on a backup or an older database.
    LogOnOtherBase,
    Member,
    /// The newest log on another base, if a database without its log may have more.
    UncomparedLog,
    /// The backups, and the data folders that no member uses.
    Backup,
    MemberOfOtherCluster,
}

/// The choices if there is no quorum, or the members contradict each other.
pub(super) fn list_sources(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<Remedy>, Halt> {
    if evidence.describe_unseen_quorum(cluster)?.is_some() {
        return Ok(Vec::new());
    }
    let Some(without) = silent(cluster, evidence)? else { return Ok(Vec::new()) };
    let survivors = survivors(cluster, evidence.ask_for_readable_raft_logs()?);
    let restores = list_restores(cluster, without.clone(), evidence)?;
    let has_later_backup = evidence.ask_whether_backup_exists()?
        && ask_for_backup_search(cluster)?
            .best
            .first()
            .is_some_and(|copy| is_ahead_of_hosts(copy, cluster, &survivors));

    let mut sources = Vec::new();
    if has_quorum_of_kept_disks(cluster) && !has_later_backup {
        let loss = "installs etcd around the data, and loses nothing that those disks have".to_owned();
        sources.push((Rank::KeptDisks, Remedy::Choose(Command::TakeOver, loss)));
    } else {
        for (rank, from, loss) in list_recoveries(cluster, &survivors, evidence)? {
            let recover = Command::Restore(Source::Survivor(from.map(|host| host.name.clone())), without.clone());
            sources.push((rank, Remedy::Choose(recover, loss)));
        }
    }
    let rank_of_backups = if has_later_backup { Rank::LaterBackup } else { Rank::Backup };
    sources.extend(restores.into_iter().map(|restore| (rank_of_backups, restore)));
    sources.sort_by_key(|(rank, _)| *rank);
    Ok(sources.into_iter().map(|(_, remedy)| remedy).collect())
}

/// Whether a takeover can start enough members. It needs all hosts.
fn has_quorum_of_kept_disks(cluster: &Cluster<'_>) -> bool {
    let disks = cluster.list_kept_disks();
    let hosts = cluster.inventory.hosts.len();
    let is_one_cluster = disks.iter().all(|disk| disk.cluster == disks[0].cluster);
    cluster.has_only_kept_disks()
        && is_one_cluster
        && disks.len() >= quorum(hosts)
        && cluster.observed().count() == hosts
}

/// Whether the copy has later entries than all logs of its cluster, or is of a cluster that has replaced that of the kept disks.
fn is_ahead_of_hosts(copy: &DataCopy, cluster: &Cluster<'_>, survivors: &[Survivor<'_>]) -> bool {
    if cluster.has_only_kept_disks() && cluster.list_kept_disks().iter().all(|disk| disk.is_superseded_by(copy)) {
        return true;
    }
    let Some(applied) = copy.applied else { return false };
    let is_behind = |survivor: &Survivor<'_>| {
        let is_of_same_cluster = survivor.cluster.map(|id| id.0) == copy.cluster;
        is_of_same_cluster && !may_be_ahead_of_log(survivor) && survivor.last.is_some_and(|last| last.index < applied)
    };
    survivors.iter().all(is_behind)
}

/// Whether the member's database may have more than what is left of its log.
fn may_be_ahead_of_log(survivor: &Survivor<'_>) -> bool {
    survivor.has_database && survivor.damage.is_some()
}

/// A recovery: its rank, the host for `--from`, and what it loses.
type Recovery<'a> = (Rank, Option<&'a Host>, String);

fn list_recoveries<'a>(
    cluster: &Cluster<'a>,
    survivors: &[Survivor<'a>],
    evidence: &Evidence,
) -> Result<Vec<Recovery<'a>>, Halt> {
    let mut recoveries = Vec::new();
    if let Some(host) = find_newest_log_without_database(survivors, evidence)? {
        let name = &host.name;
        let loss = format!(
            "loses the writes that the log of {name} lacks; it applies that log to a backup or an older database"
        );
        let rank = if survivors.iter().any(may_be_ahead_of_log) { Rank::UncomparedLog } else { Rank::LogOnOtherBase };
        recoveries.push((rank, Some(host), loss));
    }
    let has_intact = survivors.iter().any(|survivor| survivor.damage.is_none());
    if has_intact && best(cluster, survivors, 0, None).is_ok() {
        recoveries.push((Rank::Member, None, "loses the writes that only the lost members had".to_owned()));
        return Ok(recoveries);
    }
    let hosts_of_other_clusters = strays(&cluster.found());
    for survivor in survivors {
        // A database with a damaged or shorter log still has more than a backup.
        let is_usable = if has_intact { survivor.damage.is_none() } else { survivor.has_database };
        if !is_usable {
            continue;
        }
        let name = &survivor.host.name;
        recoveries.push(match hosts_of_other_clusters.get(name) {
            Some(other) => (
                Rank::MemberOfOtherCluster,
                Some(survivor.host),
                format!("replaces this cluster's data with that of cluster {other}"),
            ),
            None => (Rank::Member, Some(survivor.host), format!("loses the writes that {name} lacks")),
        });
    }
    Ok(recoveries)
}

/// Finds the newest log that lacks a usable database, but has another base. It must be newer than all logs that have a database.
fn find_newest_log_without_database<'a>(
    survivors: &[Survivor<'a>],
    evidence: &Evidence,
) -> Result<Option<&'a Host>, Halt> {
    let is_one_cluster = survivors.windows(2).all(|pair| pair[0].cluster == pair[1].cluster);
    if !is_one_cluster {
        return Ok(None);
    }
    let (with_database, mut without_database): (Vec<&Survivor<'a>>, Vec<_>) =
        survivors.iter().partition(|survivor| survivor.has_database);
    let newest_with_database = with_database.iter().filter_map(|survivor| survivor.last).max();
    without_database.retain(|survivor| survivor.last > newest_with_database);
    if without_database.is_empty() {
        return Ok(None);
    }
    let hosts = without_database.iter().map(|survivor| survivor.host.clone()).collect();
    let hosts_with_base = evidence.ask_for_hosts_with_base_for_log(hosts)?;
    without_database.retain(|survivor| hosts_with_base.contains(&survivor.host.name));
    Ok(without_database.into_iter().max_by_key(|survivor| survivor.last).map(|survivor| survivor.host))
}

/// The restores of backups and snapshots, the one that loses least first.
pub(super) fn list_restores(
    cluster: &Cluster<'_>,
    without: Vec<String>,
    evidence: &Evidence,
) -> Result<Vec<Remedy>, Halt> {
    let has_other_folder = choose_newest_other_folder(cluster).is_some();
    if evidence.ask_whether_backup_exists()? || has_other_folder {
        let mut restores = Vec::new();
        for choice in list_restore_choices(cluster)? {
            let (source, loss) = match choice {
                RestoreChoice::Latest => (Source::Latest, "loses the writes since the last backup".to_owned()),
                RestoreChoice::LeftOut { source, loss } => (source, loss),
            };
            restores.push(Remedy::Choose(Command::Restore(source, without.clone()), loss));
        }
        return Ok(restores);
    }
    let unread = cluster.inventory.hosts.iter().filter(|host| !cluster.node(host).is_observed());
    let unread: Vec<String> = unread.map(|host| host.name.clone()).collect();
    let lead = if unread.is_empty() {
        "no backup was found; if you have one elsewhere:".to_owned()
    } else {
        format!("no backup was found (not searched: {}); if you have one:", some_of(&unread))
    };
    Ok(vec![Remedy::run(lead, Command::Restore(Source::File { again: false }, without))])
}
