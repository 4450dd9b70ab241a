//! The restore of a backup.

use super::build_restore_pass;
use super::failure::describe_serving_cluster;
use super::inventory::{choose_inventory_for_data, choose_inventory_for_restore};
use super::record::{NewRestore, prepare_new_restore};
use super::traffic::describe_traffic_of_restore;
use super::version::{adopt_version_of_backup, with_implied_version};
use crate::planner::evidence::{Evidence, Halt, Origin, Snapshot, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::Draft;
use crate::planner::planning::Planning;
use backup::LATEST;
use diagnosis::refusal::{RecoveryObstacle, RestoreObstacle};
use diagnosis::undo::require_hosts;
use model::cluster::Cluster;
use model::cluster::left_out::retirement;
use model::cluster::restore::{Action, LastRestore, Restore};
use model::host::{RestoreRecord, Stage};
use model::inventory::Host;

const LOSS_SINCE_BACKUP: &str = "The cluster loses everything that was written since the backup.";
const WAYS_OF_SERVING_CLUSTER: &str = "If keys were only deleted, `etcd-ha undelete` or `backup put-back` brings them back without an outage.\n\
    Afterwards, `restore --undo` returns to the present data.";

/// The backup that the user wants to restore.
pub(super) struct RequestedBackup<'a> {
    /// `latest`, a name, a path or a URL. `None` means the backup of an interrupted restore.
    pub name: Option<&'a str>,
    /// Whether to restore although the last restore has the same data, or is unfinished.
    pub again: bool,
    /// Whether the backup may be that of another cluster.
    pub allows_other_cluster: bool,
}

/// Plans the pass that restores a backup, or that finishes an interrupted restore of it. The pass has the text on what will be
/// lost, which the user confirms.
pub(super) fn plan_restore_of_backup(
    planning: &mut Planning<'_>,
    wanted: &RequestedBackup<'_>,
    gone_hosts: &[Host],
) -> Result<Draft, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let restore = match find_restore_to_resume(cluster, evidence, wanted)? {
        Some(interrupted_restore) => interrupted_restore,
        None => prepare_restore_of_backup(planning, wanted, gone_hosts)?,
    };
    let inventory = choose_inventory_for_restore(planning, &restore);
    let inventory = with_implied_version(inventory, &restore.record.version)?;
    // The run has stored this comparison when it checked the backup against the members. A resumed restore may have none.
    let are_hosts_empty = are_all_hosts_empty(cluster);
    let comparison_with_cluster = match &evidence.of_snapshot.stakes {
        Some(stakes) if are_hosts_empty => stakes.describe_backup(),
        Some(stakes) => stakes.to_string(),
        None => String::new(),
    };
    let figures = comparison_with_cluster + &describe_traffic_of_restore(cluster, &restore);
    // A dry run asks for no confirmation, so it shows the figures as a note.
    if planning.request.dry_run && !figures.is_empty() {
        planning.remarks.push(Remark::Note(figures.clone()));
    }
    let loss = if are_hosts_empty { describe_empty_hosts(&inventory.hosts) } else { describe_loss(&restore.record) };
    let mut pass = build_restore_pass(restore, &inventory, &(figures + &loss))?;
    pass.restores_onto_empty_hosts = are_hosts_empty;
    Ok(pass)
}

/// Whether no host has a log, a database or a process of etcd. The caller has made sure that all hosts were observed.
fn are_all_hosts_empty(cluster: &Cluster<'_>) -> bool {
    cluster.observed().all(|(_, facts)| {
        let has_data = facts.has_wal() || facts.data_files.has_database_without_wal();
        !has_data && facts.process.is_none()
    })
}

/// Returns the text that the user confirms before a backup is restored onto empty hosts.
fn describe_empty_hosts(hosts: &[Host]) -> String {
    let hosts: Vec<String> = hosts.iter().map(|host| format!("{} ({})", host.name, host.address)).collect();
    format!(
        "Empty hosts:  {}\nThe restored cluster lacks everything that was written since the backup.",
        hosts.join(", ")
    )
}

/// Returns the text that the user confirms before a backup replaces data. The other ways need members that serve.
fn describe_loss(record: &RestoreRecord) -> String {
    let had_serving_members = record.serving > 0;
    if had_serving_members {
        return format!("{LOSS_SINCE_BACKUP}\n{WAYS_OF_SERVING_CLUSTER}");
    }
    LOSS_SINCE_BACKUP.to_owned()
}

/// Returns the interrupted restore that the request goes on with: the user has named no backup, or one with the same data.
/// `None` if there is no such restore, if it is being undone, or if the named backup has to be restored from the start.
fn find_restore_to_resume(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    wanted: &RequestedBackup<'_>,
) -> Result<Option<Restore>, Halt> {
    let Some(last_restore) = cluster.last_restore() else { return Ok(None) };
    let Some(unfinished) = last_restore.unfinished() else { return Ok(None) };
    if unfinished.undoing || must_begin_anew(cluster, &last_restore, wanted) {
        return Ok(None);
    }
    if let Some(name) = wanted.name
        && !is_backup_of_restore(evidence, name, last_restore.record)?
    {
        return Ok(None);
    }
    // Refuses if too few of the restore's hosts are left for a quorum.
    require_hosts(&last_restore)?;
    Ok(Some(Restore::of(Action::Restore, last_restore.record.clone())))
}

/// Whether the recorded restore was made from this backup, or from a copy of it under another name.
fn is_backup_of_restore(evidence: &Evidence, backup_name: &str, record: &RestoreRecord) -> Result<bool, Halt> {
    if backup_name == record.source {
        return Ok(true);
    }
    let backup = evidence.ask_for_snapshot(Origin::Backup(backup_name.to_owned()))?;
    Ok(backup.sha256 == record.sha256)
}

/// Whether a named backup has to be restored from the start, because the unfinished restore cannot go on: too few of its hosts are
/// left for a quorum, or the user says `--again` and a host lacks the restored data.
fn must_begin_anew(cluster: &Cluster<'_>, unfinished_restore: &LastRestore<'_>, wanted: &RequestedBackup<'_>) -> bool {
    if wanted.name.is_none() {
        return false;
    }
    let has_too_few_hosts = unfinished_restore.is_stranded();
    let lacks_restored_data = !cluster.has_all_restored_data(unfinished_restore.record);
    has_too_few_hosts || (wanted.again && lacks_restored_data)
}

/// Decides what becomes of an unfinished restore when the user begins a new one.
///
/// Returns its record if it is given up, because the user says `--again` or because it cannot go on. Returns `None` if there is
/// no unfinished restore, or if it is as good as complete. Otherwise refuses: the user has to complete or undo it first.
fn find_restore_to_give_up<'c>(
    cluster: &'c Cluster<'_>,
    wanted: &RequestedBackup<'_>,
) -> Result<Option<&'c RestoreRecord>, Halt> {
    let Some(last_restore) = cluster.last_restore() else { return Ok(None) };
    let Some(unfinished_error) = last_restore.unfinished() else { return Ok(None) };
    if wanted.again || must_begin_anew(cluster, &last_restore, wanted) {
        return Ok(Some(last_restore.record));
    }
    // Its data is verified and no undo has begun, so a new restore can follow it like a completed one.
    let is_as_good_as_complete = last_restore.allows_another();
    if is_as_good_as_complete {
        return Ok(None);
    }
    Err(unfinished_error.into())
}

/// Checks that the wanted backup may replace the cluster's data, and prepares a new restore of it.
fn prepare_restore_of_backup(
    planning: &mut Planning<'_>,
    wanted: &RequestedBackup<'_>,
    gone_hosts: &[Host],
) -> Result<Restore, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let given_up_restore = find_restore_to_give_up(cluster, wanted)?;
    if let Some(record) = given_up_restore {
        planning.remarks.push(Remark::Warning(format!("this gives up {record}, which cannot be undone afterwards")));
    }
    // Without a name, the user wants to resume a restore, and the caller has found none.
    let Some(backup_name) = wanted.name else { return Err(RecoveryObstacle::NothingToContinue.into()) };
    let snapshot = planning.evidence.ask_for_snapshot(Origin::Backup(backup_name.to_owned()))?;
    check_backup_may_be_restored(planning, wanted, snapshot)?;

    let inventory = choose_inventory_for_data(planning, Some(snapshot));
    let inventory = &adopt_version_of_backup(inventory, cluster, snapshot)?;
    let restricts_users = !request.keeps_backup_users;
    let new_restore =
        NewRestore { snapshot, inventory, is_recovery: false, restricts_users, gone_hosts, nonce: request.nonce };
    let mut restore = prepare_new_restore(planning, &new_restore)?;
    restore.supersedes = given_up_restore.is_some();
    if !restore.supersedes {
        restore.old_cluster = describe_serving_cluster(cluster, &restore.record);
    }
    Ok(restore)
}

/// Refuses a backup that is probably not the one that the user means. `snapshot` is the content of the `wanted` backup.
fn check_backup_may_be_restored(
    planning: &mut Planning<'_>,
    wanted: &RequestedBackup<'_>,
    snapshot: &Snapshot,
) -> Result<(), Halt> {
    let cluster = planning.cluster;
    refuse_changed_latest_backup(cluster, wanted, snapshot)?;
    refuse_repeat_of_completed_restore(cluster, wanted, snapshot)?;
    if !wanted.allows_other_cluster {
        require_backup_of_this_cluster(snapshot)?;
        refuse_return_to_replaced_ca(cluster, snapshot)?;
    }
    warn_of_retired_hosts(cluster, planning.remarks);
    // No member may contradict the snapshot.
    planning.evidence.require_proof()
}

/// Refuses `restore latest` if an interrupted or failed restore was of another backup than `latest` means now. The old members
/// still serve, so they may since have backed up the very data that the user wants to get rid of.
fn refuse_changed_latest_backup(
    cluster: &Cluster<'_>,
    wanted: &RequestedBackup<'_>,
    snapshot: &Snapshot,
) -> Result<(), Halt> {
    if wanted.name != Some(LATEST) {
        return Ok(());
    }
    let Some(last_restore) = cluster.last_restore() else { return Ok(()) };
    let is_other_backup = last_restore.record.sha256 != snapshot.sha256;
    if last_restore.is_only_staged() && is_other_backup {
        return Err(refused(RestoreObstacle::LatestChanged {
            restore: last_restore.record.to_string(),
            backup: snapshot.name.clone(),
        }));
    }
    // The mark of a failure stays for months, and must not be in the way once the cluster is down.
    let has_quorum = cluster.has_quorum();
    if last_restore.has_failed && is_other_backup && has_quorum {
        return Err(refused(RestoreObstacle::LatestChangedSinceFailure {
            restore: last_restore.record.to_string(),
            failed_backup: last_restore.record.source.clone(),
            backup: snapshot.name.clone(),
        }));
    }
    Ok(())
}

/// Refuses to restore the same backup into a working cluster a second time, which would drop what clients have written since.
/// `--again` overrides this check.
fn refuse_repeat_of_completed_restore(
    cluster: &Cluster<'_>,
    wanted: &RequestedBackup<'_>,
    snapshot: &Snapshot,
) -> Result<(), Halt> {
    if wanted.again {
        return Ok(());
    }
    let Some(last_restore) = cluster.last_restore() else { return Ok(()) };
    let is_same_backup = last_restore.record.sha256 == snapshot.sha256;
    let has_quorum = cluster.has_quorum();
    if is_same_backup && last_restore.is_at(Stage::Done) && has_quorum {
        return Err(refused(RestoreObstacle::Complete { restore: last_restore.record.to_string() }));
    }
    Ok(())
}

/// Refuses a backup that was taken of another cluster.
fn require_backup_of_this_cluster(snapshot: &Snapshot) -> Result<(), Halt> {
    if let Some(why) = &snapshot.foreign {
        return Err(refused(RestoreObstacle::OtherCluster { backup: snapshot.name.clone(), why: why.clone() }));
    }
    Ok(())
}

/// Refuses a restore that would bring back a replaced CA, and so let that CA's clients back in. This happens if no host has a CA
/// any more, and the CA on this machine is older than one that the backups show.
fn refuse_return_to_replaced_ca(cluster: &Cluster<'_>, snapshot: &Snapshot) -> Result<(), Halt> {
    let is_local_ca_outdated = snapshot.has_later_ca;
    let all_hosts_lack_ca = cluster.observed().all(|(_, facts)| facts.trusted_ca().is_none());
    if is_local_ca_outdated && all_hosts_lack_ca {
        return Err(refused(RestoreObstacle::EarlierCa));
    }
    Ok(())
}

/// Warns before a restore onto hosts that have left the cluster. The cluster may live on elsewhere.
fn warn_of_retired_hosts(cluster: &Cluster<'_>, remarks: &mut Vec<Remark>) {
    for (host, facts) in cluster.observed() {
        let Some((why, _advice)) = retirement(host, facts) else { continue };
        let name = &host.name;
        remarks.push(Remark::Warning(format!(
            "host `{name}`: {why}; if this inventory is an old copy, this restore makes a second cluster"
        )));
    }
}
