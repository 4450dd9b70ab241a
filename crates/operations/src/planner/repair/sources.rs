//! The one list of all sources of the cluster's data, ranked by what each loses.

use super::choices::silent;
use crate::planner::copies::{
    RestoreChoice, ask_for_backup_search, ask_for_unused_data, choose_unused_copy, list_restore_choices,
};
use crate::planner::evidence::{Evidence, Halt};
use common::text::some_of;
use diagnosis::command::{Command, Source};
use diagnosis::remedy::Remedy;
use diagnosis::survivors::best;
use etcd::identity::ClusterId;
use hosts::fleet::survivors;
use model::cluster::bootstrap::strays::strays;
use model::cluster::health::quorum;
use model::cluster::{Cluster, DataCopy, Survivor};

/// The kinds of sources, the one that loses least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The restores, if a copy has writes that no member's data has.
    LaterCopy,
    /// A quorum of disks under new systems.
    KeptDisks,
    Member,
    /// The backups, and the databases that no member uses.
    Copy,
    MemberOfOtherCluster,
}

/// A `recover` from one member's data.
struct Recovery {
    rank: Rank,
    /// The host for `--from`.
    from: Option<String>,
    cluster: Option<ClusterId>,
    /// The last raft entry that it brings back, if that is known.
    last_entry: Option<u64>,
    loss: String,
}

/// The choices if there is no quorum, or the members contradict each other.
pub(super) fn list_sources(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<Remedy>, Halt> {
    if evidence.describe_unseen_quorum(cluster)?.is_some() {
        return Ok(Vec::new());
    }
    let Some(without) = silent(cluster, evidence)? else { return Ok(Vec::new()) };
    let survivors = survivors(cluster, evidence.ask_for_readable_raft_logs()?);
    let restores = list_restores(cluster, without.clone(), evidence)?;
    let recoveries = list_recoveries(cluster, &survivors, evidence)?;
    let has_later_copy = list_latest_copies(cluster, evidence)?.iter().any(|copy| is_ahead(copy, cluster, &recoveries));

    let mut sources = Vec::new();
    if has_quorum_of_kept_disks(cluster) && !has_later_copy {
        let loss = "installs etcd around the data, and loses nothing that those disks have".to_owned();
        sources.push((Rank::KeptDisks, Remedy::Choose(Command::TakeOver, loss)));
    } else {
        for recovery in recoveries {
            let recover = Command::Restore(Source::Survivor(recovery.from), without.clone());
            sources.push((recovery.rank, Remedy::Choose(recover, recovery.loss)));
        }
    }
    let rank_of_copies = if has_later_copy { Rank::LaterCopy } else { Rank::Copy };
    sources.extend(restores.into_iter().map(|restore| (rank_of_copies, restore)));
    sources.sort_by_key(|(rank, _)| *rank);
    let mut remedies: Vec<Remedy> = evidence.cluster.unread_sources.iter().map(Remedy::text).collect();
    remedies.extend(sources.into_iter().map(|(_, remedy)| remedy));
    Ok(remedies)
}

/// The best backup, and the best of the databases that no member uses.
pub(super) fn list_latest_copies(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<DataCopy>, Halt> {
    let mut copies = Vec::from_iter(choose_unused_copy(cluster)?);
    if evidence.ask_whether_backup_exists()? {
        copies.extend(ask_for_backup_search(cluster)?.best.first().cloned());
    }
    Ok(copies)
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

/// Whether the copy loses less than all that is left in the members' folders.
fn is_ahead(copy: &DataCopy, cluster: &Cluster<'_>, recoveries: &[Recovery]) -> bool {
    if cluster.has_only_kept_disks() && cluster.list_kept_disks().iter().all(|disk| disk.is_superseded_by(copy)) {
        return true;
    }
    let mut recoveries_of_this_cluster = recoveries.iter().filter(|recovery| recovery.rank == Rank::Member);
    recoveries_of_this_cluster.all(|recovery| has_later_entries(copy, recovery))
}

/// False if the two are of different clusters, or a position is unknown.
fn has_later_entries(copy: &DataCopy, recovery: &Recovery) -> bool {
    let (Some(applied), Some(last_entry)) = (copy.applied, recovery.last_entry) else { return false };
    copy.cluster == recovery.cluster.map(|id| id.0) && applied > last_entry
}

/// The recoveries, the one that loses least first.
fn list_recoveries(
    cluster: &Cluster<'_>,
    survivors: &[Survivor<'_>],
    evidence: &Evidence,
) -> Result<Vec<Recovery>, Halt> {
    let mut recoveries = list_recoveries_from_intact_members(cluster, survivors);
    let has_intact = !recoveries.is_empty();
    let end_of_intact_logs = recoveries.iter().filter_map(|recovery| recovery.last_entry).max();
    for survivor in survivors.iter().filter(|survivor| survivor.damage.is_some() && survivor.has_database) {
        // A database can be ahead of what is left of its log.
        let database = evidence.ask_for_databases()?.get(&survivor.host.name);
        let mut recovery = recover_from(cluster, survivor);
        recovery.last_entry = recovery.last_entry.max(database.map(|database| database.index));
        if !has_intact || recovery.last_entry > end_of_intact_logs {
            insert_before_shorter(&mut recoveries, recovery);
        }
    }
    if let Some(survivor) = find_newest_log_without_database(survivors, evidence)? {
        let name = &survivor.host.name;
        let loss = format!(
            "loses the writes that the log of {name} lacks; it applies that log to a backup or an older database"
        );
        insert_before_shorter(&mut recoveries, Recovery { loss, ..recover_from(cluster, survivor) });
    }
    Ok(recoveries)
}

/// Puts the recovery before the first one of its cluster that ends earlier, or else last.
fn insert_before_shorter(recoveries: &mut Vec<Recovery>, recovery: Recovery) {
    let is_shorter = |other: &Recovery| other.cluster == recovery.cluster && other.last_entry < recovery.last_entry;
    let position = recoveries.iter().position(is_shorter).unwrap_or(recoveries.len());
    recoveries.insert(position, recovery);
}

/// One recovery if `recover` can choose among the members by itself, and else one for each.
fn list_recoveries_from_intact_members(cluster: &Cluster<'_>, survivors: &[Survivor<'_>]) -> Vec<Recovery> {
    let intact = survivors.iter().filter(|survivor| survivor.damage.is_none());
    let mut recoveries: Vec<Recovery> = intact.map(|survivor| recover_from(cluster, survivor)).collect();
    if best(cluster, survivors, 0, None).is_ok() && !recoveries.is_empty() {
        let loss = "loses the writes that only the lost members had".to_owned();
        return vec![Recovery { rank: Rank::Member, from: None, loss, ..recoveries.remove(0) }];
    }
    recoveries
}

fn recover_from(cluster: &Cluster<'_>, survivor: &Survivor<'_>) -> Recovery {
    let name = &survivor.host.name;
    let mut recovery = Recovery {
        rank: Rank::Member,
        from: Some(name.clone()),
        cluster: survivor.cluster,
        last_entry: survivor.last.map(|last| last.index),
        loss: format!("loses the writes that {name} lacks"),
    };
    if let Some(other) = strays(&cluster.found()).get(name) {
        recovery.rank = Rank::MemberOfOtherCluster;
        recovery.loss = format!("replaces this cluster's data with that of cluster {other}");
    }
    recovery
}

/// Finds the newest log that lacks a usable database, but has another base. It must be newer than all logs that have a database.
fn find_newest_log_without_database<'s, 'a>(
    survivors: &'s [Survivor<'a>],
    evidence: &Evidence,
) -> Result<Option<&'s Survivor<'a>>, Halt> {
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
    Ok(without_database.into_iter().max_by_key(|survivor| survivor.last))
}

/// The restores of backups and snapshots, the one that loses least first.
pub(super) fn list_restores(
    cluster: &Cluster<'_>,
    without: Vec<String>,
    evidence: &Evidence,
) -> Result<Vec<Remedy>, Halt> {
    let mut restores: Vec<Remedy> = ask_for_unused_data(cluster)?.unread.iter().map(Remedy::text).collect();
    if evidence.ask_whether_backup_exists()? || choose_unused_copy(cluster)?.is_some() {
        for choice in list_restore_choices(cluster)? {
            let (source, loss) = match choice {
                RestoreChoice::Latest => (Source::Latest, "loses the writes since the last backup".to_owned()),
                RestoreChoice::LeftOut { source, loss } => (source, loss),
            };
            restores.push(Remedy::Choose(Command::Restore(source, without.clone()), loss));
        }
        if let Some(older) = &ask_for_backup_search(cluster)?.before_clean_up {
            let offer = older.offer_put_back();
            restores.push(Remedy::text(format!(
                "most keys were deleted more than a day before the newest backup was taken; after the restore, {offer}"
            )));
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
    restores.push(Remedy::run(lead, Command::Restore(Source::File { again: false }, without)));
    Ok(restores)
}
