//! The recovery: the restore of the data of a survivor, which is a member that still has its data.

use super::inventory::{choose_inventory_for_data, choose_inventory_for_restore, warn_of_changed_settings};
use super::record::{NewRestore, prepare_new_restore};
use super::{LOSS_BY_RECOVERY, build_restore_pass};
use crate::planner::evidence::{Evidence, Halt, Origin, Snapshot, refused};
use crate::planner::guards::own_writes::warn_with_figures;
use crate::planner::next_pass::Remark;
use crate::planner::pass::Draft;
use crate::planner::planning::Planning;
use crate::planner::repair::find_own_writes;
use backup::restore::NewerBackupSearch;
use diagnosis::refusal::{RecoveryObstacle, Refusal, RestoreObstacle};
use diagnosis::survivors::best;
use etcd::version::can_bump_revision;
use hosts::fleet::{find_cluster_with_most_answers, survivors};
use model::cluster::bootstrap::split::Split;
use model::cluster::health::quorum;
use model::cluster::own_writes::{OwnWrites, Suspect, Suspicion};
use model::cluster::restore::{Action, LastRestore, Restore, Unfinished};
use model::cluster::transfer::Download;
use model::cluster::{Cluster, Fact, Survivor};
use model::host::RestoreRecord;
use model::inventory::{Host, Inventory};
use report::table;

/// The member whose data a recovery restores.
struct RecoverySource<'a> {
    host: &'a Host,
    /// Whether it has another history than the other members, and the user has chosen it against them.
    has_diverged: bool,
    is_damaged: bool,
}

/// Plans `etcd-ha recover`, which rebuilds the cluster from the data of one surviving member: `from_host`, or else the best one.
/// An interrupted recovery goes on instead.
pub(super) fn plan_recovery(
    planning: &mut Planning<'_>,
    from_host: Option<&str>,
    gone_hosts: &[Host],
) -> Result<Draft, Halt> {
    let restore = match find_recovery_to_resume(planning.cluster)? {
        Some(record) => Restore::of(Action::Restore, record.clone()),
        None => prepare_recovery(planning, from_host, gone_hosts)?,
    };
    let inventory = choose_inventory_for_restore(planning, &restore);
    build_restore_pass(restore, &inventory, LOSS_BY_RECOVERY)
}

/// Chooses the surviving member whose data the cluster gets, has that data copied, and prepares its restore.
fn prepare_recovery(
    planning: &mut Planning<'_>,
    from_host: Option<&str>,
    gone_hosts: &[Host],
) -> Result<Restore, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let source =
        choose_recovery_source(&request.inventory, cluster, evidence, from_host, gone_hosts, planning.remarks)?;
    warn_of_backups_on_gone_hosts(&request.inventory, gone_hosts, planning.remarks);
    // The user confirms before the data is copied, and has to know the changes by then.
    let no_snapshot_yet = None;
    let expected_inventory = choose_inventory_for_data(planning, no_snapshot_yet);
    warn_of_changed_settings(cluster, &expected_inventory, planning.remarks);

    let is_chosen_by_user = from_host.is_some();
    let download = choose_time_of_download(cluster, &expected_inventory, &source);
    let snapshot = ask_for_copy_of_source(evidence, &source, download, is_chosen_by_user, planning.remarks)?;
    // The size or the version of the copy may call for other settings.
    let inventory = &choose_inventory_for_data(planning, Some(snapshot));
    warn_of_changed_settings(cluster, inventory, planning.remarks);

    let new_restore =
        NewRestore { snapshot, inventory, is_recovery: true, restricts_users: false, gone_hosts, nonce: request.nonce };
    let mut restore = prepare_new_restore(planning, &new_restore)?;
    // A recovery takes the place of any unfinished restore.
    restore.supersedes = true;
    let is_staged = cluster.last_restore().is_some_and(|last| *last.record == restore.record);
    // The hosts compare records, so one that they have has to stay as it is.
    if !is_staged && !source.has_diverged {
        restore.record.former.survivor = Some(source.host.name.clone());
    }
    record_overruled_members(cluster, &source, &mut restore.record);
    Ok(restore)
}

/// Chooses the member whose data a recovery restores: `from_host`, or else the one with the newest raft log. Shows the user all
/// candidates, the choice, and what it may lose.
///
/// Refuses if the cluster needs no recovery, if only the user can choose, or if the chosen host has left the cluster.
fn choose_recovery_source<'a>(
    inventory: &Inventory,
    cluster: &Cluster<'a>,
    evidence: &Evidence,
    from_host: Option<&str>,
    gone_hosts: &[Host],
    remarks: &mut Vec<Remark>,
) -> Result<RecoverySource<'a>, Halt> {
    // Hashes show whether a member has diverged: whether it has writes that the majority lacks.
    evidence.require_hashes()?;
    refuse_unseen_quorum(cluster, evidence)?;
    let candidates = survivors(cluster, evidence.ask_for_raft_logs()?);
    remarks.push(Remark::Note(format_survivor_table(inventory, &candidates)));
    let diverged_host = find_diverged_source(cluster, evidence, from_host, remarks)?;
    let host = match diverged_host {
        // The user has named a diverged member, which is allowed even if the others have a quorum.
        Some(host) => host,
        // Refuses if no host has data, or if the cluster can be brought back without a loss.
        None => best(cluster, &candidates, gone_hosts.len(), from_host)?,
    };
    let is_damaged = candidates.iter().any(|survivor| survivor.host.name == host.name && survivor.damage.is_some());
    let source = RecoverySource { host, has_diverged: diverged_host.is_some(), is_damaged };
    refuse_retired_source(cluster, source.host)?;
    let name = &source.host.name;
    remarks.push(Remark::Note(format!(
        "The cluster gets the data of {name}. Writes that never reached {name} are lost, even if clients saw them succeed.\n"
    )));
    warn_of_newer_databases(evidence, &candidates, source.host, remarks)?;
    Ok(source)
}

/// Refuses a recovery if the members may have a quorum that this machine merely cannot see.
fn refuse_unseen_quorum(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    if let Some(why) = evidence.describe_unseen_quorum(cluster)? {
        return Err(refused(RestoreObstacle::UnseenQuorum { why }));
    }
    Ok(())
}

/// Returns the host that the user has named with `--from` if it has diverged (it has writes that the majority lacks), and shows
/// both histories. Otherwise `None`. Without `--from`, refuses if any host has diverged: only the user can choose a history.
fn find_diverged_source<'a>(
    cluster: &Cluster<'a>,
    evidence: &Evidence,
    from_host: Option<&str>,
    remarks: &mut Vec<Remark>,
) -> Result<Option<&'a Host>, Halt> {
    let lacks_majority = cluster.members.as_ref().is_some_and(|health| health.undecided().is_some());
    let are_separate_clusters = Split::of(cluster).is_some();
    // There is no majority from which a host could diverge.
    if lacks_majority || are_separate_clusters {
        return Ok(None);
    }
    let Some(name) = from_host else {
        refuse_if_any_host_has_diverged(cluster, evidence)?;
        return Ok(None);
    };
    let Some(host) = cluster.inventory.host(name) else { return Ok(None) };
    let OwnWrites::Found(histories) = find_own_writes(cluster, evidence, host)? else { return Ok(None) };
    remarks.push(Remark::Note(histories.describe().join("\n") + "\n"));
    Ok(Some(host))
}

/// Refuses if a host has writes that the majority lacks. Only the user can choose which of the two histories to keep.
fn refuse_if_any_host_has_diverged(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    for host in &cluster.inventory.hosts {
        if let OwnWrites::Found(_) = find_own_writes(cluster, evidence, host)? {
            return Err(RecoveryObstacle::MayHaveOwnWrites { host: host.name.clone() }.into());
        }
    }
    Ok(())
}

/// Refuses to recover from a host that has left the cluster, since the cluster went on without its data.
fn refuse_retired_source(cluster: &Cluster<'_>, host: &Host) -> Result<(), Halt> {
    let Fact::Known(facts) = cluster.node(host).facts() else { return Ok(()) };
    match Refusal::of_retired(host, facts) {
        Some(refusal) => Err(refusal.on(&host.name).into()),
        None => Ok(()),
    }
}

/// Warns of each damaged member whose database has writes that `chosen_host` lacks. A recovery ranks members by their raft logs, so
/// one with a damaged log comes last even if its database is the newest.
fn warn_of_newer_databases(
    evidence: &Evidence,
    survivors: &[Survivor<'_>],
    chosen_host: &Host,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    let damaged_survivors = survivors.iter().filter(|survivor| survivor.damage.is_some());
    for survivor in damaged_survivors.filter(|survivor| survivor.has_database) {
        let name = &survivor.host.name;
        if *name == chosen_host.name {
            continue;
        }
        let pair_to_compare =
            Suspect { host: survivor.host.clone(), other: chosen_host.clone(), suspicion: Suspicion::Differs };
        if let OwnWrites::Found(histories) = evidence.ask_for_own_writes(pair_to_compare)? {
            let warning = format!("the database of {name} may be newer; `--from {name}` takes that one");
            warn_with_figures(warning, &histories.describe(), remarks);
        }
    }
    Ok(())
}

/// Decides whether clients have to wait for the controller's copy. A member that stays alone can be staged from its own copy.
fn choose_time_of_download(cluster: &Cluster<'_>, inventory: &Inventory, source: &RecoverySource<'_>) -> Download {
    let Fact::Known(facts) = cluster.node(source.host).facts() else { return Download::BeforeStaging };
    let stays_alone = inventory.hosts.len() == 1;
    // The copy has to belong to the user that stages it.
    let runs_our_unit = facts.supervisor().starts_by_our_unit();
    // Only a raised revision gives the member a hash that stays the same while clients write.
    let raises_revision = can_bump_revision(&inventory.version);
    let is_in_doubt = source.is_damaged || source.has_diverged;
    if stays_alone && runs_our_unit && raises_revision && !is_in_doubt {
        Download::AfterOpening
    } else {
        Download::BeforeStaging
    }
}

/// Returns a copy of the data of `source`, the member from which the cluster is recovered. Refuses if a backup is newer than the
/// copy, since restoring that would lose less. If the user has chosen the member, a newer backup is only a warning.
fn ask_for_copy_of_source<'e>(
    evidence: &'e Evidence,
    source: &RecoverySource<'_>,
    download: Download,
    is_chosen_by_user: bool,
    remarks: &mut Vec<Remark>,
) -> Result<&'e Snapshot, Halt> {
    let origin = Origin::Survivor(source.host.clone().into(), download);
    if source.has_diverged {
        // The backups are of another history, so their revisions say nothing about which is newer.
        return evidence.ask_for_snapshot(origin);
    }
    // The data's revision is known only once it is copied, so the first search gives an estimate.
    let unknown_revision = None;
    let estimate = evidence.ask_for_newer_backup(source.host, unknown_revision)?;
    require_complete_search(estimate, source.host, is_chosen_by_user, remarks)?;
    remarks.extend(estimate.newer_backup.as_deref().map(suggest_restore_of_backup));

    let copy = evidence.ask_for_snapshot(origin)?;
    let search = evidence.ask_for_newer_backup(source.host, Some(copy.newest))?;
    require_complete_search(search, source.host, is_chosen_by_user, remarks)?;
    let Some(why) = &search.newer_backup else { return Ok(copy) };
    if is_chosen_by_user {
        remarks.push(suggest_restore_of_backup(why));
        return Ok(copy);
    }
    Err(refused(RestoreObstacle::NewerBackup { why: why.clone(), name: source.host.name.clone() }))
}

/// Refuses if a place that could not be listed may have a newer backup. If the user has chosen the survivor, that is only a warning.
fn require_complete_search(
    search: &NewerBackupSearch,
    survivor: &Host,
    is_chosen_by_user: bool,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    if search.unreadable_places.is_empty() {
        return Ok(());
    }
    let obstacle =
        RestoreObstacle::BackupsNotListed { why: search.unreadable_places.join("; "), name: survivor.name.clone() };
    if !is_chosen_by_user {
        return Err(refused(obstacle));
    }
    remarks.push(Remark::Warning(obstacle.to_string()));
    Ok(())
}

/// Warns that the hosts which take no part were not searched for backups, if the members have taken any.
fn warn_of_backups_on_gone_hosts(inventory: &Inventory, gone_hosts: &[Host], remarks: &mut Vec<Remark>) {
    if gone_hosts.is_empty() || inventory.backup.schedule.is_none() {
        return;
    }
    let names: Vec<&str> = gone_hosts.iter().map(|host| host.name.as_str()).collect();
    remarks
        .push(Remark::Warning(format!("the backups on {} were not searched, and one may be newer", names.join(", "))));
}

/// Builds the warning that the restore of a backup may lose less data than a recovery.
fn suggest_restore_of_backup(why: &str) -> Remark {
    Remark::Warning(format!("{why}; `etcd-ha restore` may lose less"))
}

/// A recovery normally stops if the other members have a quorum, or if their logs grow. If the user has chosen `source` against
/// those members, this notes in the record that neither is a reason to stop.
fn record_overruled_members(cluster: &Cluster<'_>, source: &RecoverySource<'_>, record: &mut RestoreRecord) {
    let others_have_quorum = cluster.members.as_ref().is_some_and(|health| health.has_undisputed_quorum());
    if source.has_diverged && others_have_quorum {
        record.former.is_overruled = true;
        // The others take writes until they stop, and the user has given those up.
        record.former.logs.clear();
    }
    // If the hosts form separate clusters, choosing `source` overrules all clusters but its own.
    if let Some(separate_clusters) = Split::of(cluster) {
        overrule_other_sides(record, &separate_clusters, source.host, cluster);
    }
}

/// Notes that the user has chosen the side of `survivor`, so that neither a quorum nor new writes of another side stop the recovery.
fn overrule_other_sides(record: &mut RestoreRecord, split: &Split, survivor: &Host, cluster: &Cluster<'_>) {
    record.former.logs.retain(|host, _| split.side_of(host) == split.side_of(&survivor.name));
    // If equally many members answer for each side, no side can pass for the cluster's quorum.
    record.former.is_overruled = cluster.members.as_deref().and_then(find_cluster_with_most_answers).is_some();
}

/// Returns the record of an interrupted recovery that can go on, or `None` if a new recovery has to begin. Fails if the
/// interrupted work is an undo or the restore of a backup: the user has to finish that first.
fn find_recovery_to_resume<'a>(cluster: &'a Cluster<'_>) -> Result<Option<&'a RestoreRecord>, Unfinished> {
    let Some(last_restore) = cluster.last_restore() else { return Ok(None) };
    let Some(unfinished) = last_restore.unfinished() else { return Ok(None) };
    if needs_new_recovery(cluster, &last_restore) {
        return Ok(None);
    }
    let is_recovery = last_restore.record.recovers && !unfinished.undoing;
    if is_recovery { Ok(Some(last_restore.record)) } else { Err(unfinished) }
}

/// Whether an unfinished restore cannot lead to a quorum any more: too few of its hosts are left, or too many have lost the
/// restored data after it was verified.
fn needs_new_recovery(cluster: &Cluster<'_>, unfinished_restore: &LastRestore<'_>) -> bool {
    let has_too_few_hosts = unfinished_restore.is_stranded();
    let was_verified = unfinished_restore.allows_another();
    let hosts_with_data = cluster.observed().filter(|(_, facts)| facts.has_data()).count();
    has_too_few_hosts || (was_verified && hosts_with_data < quorum(unfinished_restore.record.members))
}

/// Formats a table of the hosts: first the survivors, which still have a member's data, and then those without data.
fn format_survivor_table(inventory: &Inventory, survivors: &[Survivor<'_>]) -> String {
    let row = |host: &str, last_entry: &str, data: &str| vec![host.to_owned(), last_entry.to_owned(), data.to_owned()];
    let mut rows = vec![row("HOST", "LAST LOG ENTRY", "DATA")];
    for survivor in survivors {
        let last_entry = match survivor.last {
            Some(entry) => format!("term {}, index {}", entry.term, entry.index),
            None => "unreadable".to_owned(),
        };
        rows.push(row(&survivor.host.name, &last_entry, survivor.damage.unwrap_or("present")));
    }
    for host in &inventory.hosts {
        let has_data = survivors.iter().any(|survivor| survivor.host.name == host.name);
        if !has_data {
            rows.push(row(&host.name, "-", "none; check that the data disk is mounted"));
        }
    }
    table(&rows) + "\n"
}
