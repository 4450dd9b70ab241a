//! The pass that replaces the data of all members: with a backup, with that of a survivor, or with that from before a restore.

pub(crate) mod failure;
mod from_backup;
mod inventory;
mod left_out;
mod logins;
pub(super) mod record;
mod recover;
mod remembered;
mod side_effects;
mod traffic;
mod undo;
mod users;
pub(super) mod v2_keys;
mod version;

use self::from_backup::{RequestedBackup, plan_restore_of_backup};
use self::left_out::{add_left_out_hosts, check_hosts_declared_gone, require_no_running_member};
use self::recover::plan_recovery;
use self::remembered::{announce_and_record, announce_before_copy};
use self::traffic::describe_traffic_of_recovery;
use self::undo::{plan_discarding_of_old_data, plan_undo};
use super::evidence::{Evidence, Halt, Need, Origin, refused};
use super::next_pass::Remark;
use super::pass::{Draft, Edit, Step};
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::request::Data;
use diagnosis::refusal::RestoreObstacle;
use model::cluster::left_out::left_out;
use model::cluster::restore::{Action, Restore};
use model::cluster::{Cluster, Fact};
use model::host::{RestoreRecord, Stage};
use model::inventory::{Host, Inventory, without_host};
use std::sync::Arc;

/// For how long the same command counts as the rerun of a restore. Later, it may come from an old copy of the inventory.
const RERUN_WITHIN: time::Duration = time::Duration::DAY;
const LOSS_SINCE_RESTORE: &str = "The cluster loses everything that was written since that restore.";
const LOSS_BY_RECOVERY: &str = "This stops all members. Writes that only the other members had are gone after this.";

impl Origin {
    /// What the user has to agree to before a copy is made on a host.
    pub(crate) fn loss(&self) -> Option<String> {
        match self {
            Self::Backup(_) => None,
            Self::Survivor(..) => Some(LOSS_BY_RECOVERY.to_owned()),
            Self::Before(record, _) => {
                Some(format!("This stops all members, and undoes {record}.\n{LOSS_SINCE_RESTORE}"))
            }
        }
    }
}

/// Plans the pass that gives all hosts of the inventory the requested data. `gone_hosts` are former members that the user has
/// declared gone: they take no part, so they must not run or start again with the old data.
pub(super) fn plan_restore(planning: &mut Planning<'_>, data: &Data, gone_hosts: &[Host]) -> Result<Draft, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let inventory = &request.inventory;
    require_no_running_member(evidence, gone_hosts)?;
    let replaces_current_data = !matches!(data, Data::Current);
    if replaces_current_data {
        require_all_hosts_observed(cluster)?;
    }
    // An earlier run may have been killed after it restored the data, but before it deleted `gone_hosts` from the inventory.
    if let Some(record) = find_recent_restore_without(cluster, gone_hosts)
        && has_restored_requested_data(evidence, record, data)?
    {
        return Ok(plan_only_inventory_edit(inventory, record, gone_hosts, planning.remarks));
    }
    check_hosts_declared_gone(planning, gone_hosts)?;

    let planned = plan_pass_for_data(planning, data, gone_hosts);
    if let Err(Halt::Needs(Need::Snapshot(origin @ (Origin::Survivor(..) | Origin::Before(..))))) = &planned {
        announce_before_copy(planning, origin)?;
        if let Origin::Survivor(survivor, _) = origin {
            planning.remarks.extend(describe_traffic_of_recovery(cluster, survivor).map(Remark::Note));
        }
    }
    let mut pass = planned?;
    if let Some(restore) = &mut pass.scope.restore {
        restore.keeps_backup_users = request.keeps_backup_users;
        announce_and_record(planning, &pass.scope.inventory, restore)?;
        add_left_out_hosts(planning, inventory, gone_hosts, restore)?;
        // An undo or a cancellation leaves the inventory's file as it is.
        if restore.action == Action::Restore {
            pass.edit = build_edit_without_hosts(inventory, gone_hosts);
        }
    }
    Ok(pass)
}

/// Plans the pass that leaves the cluster with the requested data: a backup, the data of a surviving member, the data from before
/// the last restore, or only the current data.
fn plan_pass_for_data(planning: &mut Planning<'_>, data: &Data, gone_hosts: &[Host]) -> Result<Draft, Halt> {
    match data {
        Data::Backup { name, again, other_cluster } => {
            let wanted = RequestedBackup { name: name.as_deref(), again: *again, allows_other_cluster: *other_cluster };
            plan_restore_of_backup(planning, &wanted, gone_hosts)
        }
        Data::Survivor { from } => plan_recovery(planning, from.as_deref(), gone_hosts),
        Data::Before { allow_outage } => plan_undo(planning, *allow_outage, gone_hosts),
        Data::Current => plan_discarding_of_old_data(planning, &planning.request.inventory),
    }
}

/// Builds the pass that carries out, undoes or cancels a restore, which is an outage. `loss` is the text that the user confirms.
pub(super) fn build_restore_pass(restore: Restore, inventory: &Arc<Inventory>, loss: &str) -> Result<Draft, Halt> {
    let record = &restore.record;
    let playbook_name = match restore.action {
        Action::Undo => "restore-undo",
        Action::Cancel => "restore-cancel",
        // An undo that restores the earlier data like a backup, instead of swapping the data folders back.
        Action::Restore if record.undoes => "restore-return",
        Action::Restore => "restore",
    };
    let step = Step::Restore { action: restore.action, number: record.number, sha256: record.sha256.clone() };
    let mut pass = Draft::new(step, Playbook::built_in(playbook_name)?, inventory);
    pass.outage = true;
    pass.loss = Some(loss.to_owned());
    pass.scope.restore = Some(restore);
    Ok(pass)
}

/// Builds a pass that does nothing on the hosts.
fn build_empty_pass(playbook_name: &str, inventory: &Arc<Inventory>) -> Draft {
    Draft::new(Step::Play, Playbook::new(playbook_name, Vec::new()), inventory)
}

/// Refuses a restore if a host of the inventory does not answer. It could come back with the old data.
fn require_all_hosts_observed(cluster: &Cluster<'_>) -> Result<(), Halt> {
    let mut silent_hosts = Vec::new();
    let mut problems = Vec::new();
    for node in cluster.nodes() {
        let Some(host) = node.host() else { continue };
        if let Fact::Unknown(why) = node.facts() {
            silent_hosts.push(host.name.clone());
            problems.push(why.to_string());
        }
    }
    if silent_hosts.is_empty() {
        return Ok(());
    }
    Err(refused(RestoreObstacle::SilentHosts { hosts: silent_hosts, problems }))
}

/// Returns the record of a recent, successful restore that has left out all of `gone_hosts`. `None` if `gone_hosts` is empty.
fn find_recent_restore_without<'c>(cluster: &'c Cluster<'_>, gone_hosts: &[Host]) -> Option<&'c RestoreRecord> {
    if gone_hosts.is_empty() {
        return None;
    }
    let record = find_recent_successful_restore(cluster)?;
    let facts_of_hosts = cluster.observed().map(|(_, facts)| facts);
    let left_out_hosts = left_out(cluster.inventory, facts_of_hosts);
    let is_left_out = |host: &Host| left_out_hosts.iter().any(|other| other.address == host.address);
    if gone_hosts.iter().all(is_left_out) { Some(record) } else { None }
}

/// Returns the record of the last restore, if it is recent and complete, and the cluster has a quorum now.
fn find_recent_successful_restore<'c>(cluster: &'c Cluster<'_>) -> Option<&'c RestoreRecord> {
    let has_quorum = cluster.members.as_ref().is_some_and(|health| health.has_undisputed_quorum());
    if !has_quorum {
        return None;
    }
    let last_restore = cluster.last_restore()?;
    let now = cluster.local.begun;
    let is_recent = now - last_restore.record.begun < RERUN_WITHIN;
    if is_recent && last_restore.is_at(Stage::Done) { Some(last_restore.record) } else { None }
}

/// Whether the recorded restore has put the requested data in place, so that the request only repeats its command. With `--again`,
/// the user always wants a new restore.
fn has_restored_requested_data(evidence: &Evidence, record: &RestoreRecord, requested: &Data) -> Result<bool, Halt> {
    Ok(match requested {
        Data::Backup { again: true, .. } | Data::Current => false,
        Data::Backup { name: Some(name), .. } => {
            let snapshot = evidence.ask_for_snapshot(Origin::Backup(name.clone()))?;
            snapshot.sha256 == record.sha256
        }
        // Without a name, the user wants to finish the last restore, whatever its backup.
        Data::Backup { name: None, .. } => !record.undoes,
        Data::Survivor { .. } => record.recovers,
        Data::Before { .. } => record.undoes,
    })
}

/// Plans all that is left of a completed restore: deleting `gone_hosts` from the inventory's file. Tells the user so.
fn plan_only_inventory_edit(
    inventory: &Arc<Inventory>,
    record: &RestoreRecord,
    gone_hosts: &[Host],
    remarks: &mut Vec<Remark>,
) -> Draft {
    remarks.push(Remark::Warning(format!(
        "{record} is complete already, so only the inventory changes; `etcd-ha restore FILE --again` restores once more"
    )));
    let mut pass = build_empty_pass("restore", inventory);
    pass.edit = build_edit_without_hosts(inventory, gone_hosts);
    pass
}

/// Builds the edit that deletes `gone_hosts` from the inventory's file after a restore. `None` if `gone_hosts` is empty.
fn build_edit_without_hosts(inventory: &Inventory, gone_hosts: &[Host]) -> Option<Edit> {
    if gone_hosts.is_empty() {
        return None;
    }
    let old_text = inventory.written().to_owned();
    let mut new_text = old_text.clone();
    let mut notes = Vec::new();
    for Host { name, .. } in gone_hosts {
        match without_host(&new_text, name) {
            Some(shorter_text) => new_text = shorter_text,
            // The entry cannot be deleted automatically, for example because other entries refer to it.
            None => notes.push(describe_manual_deletion(name)),
        }
        // After a failed deletion, this note follows the request to delete the entry, and holds once the user has done so.
        notes.push(format!(
            "{name} is no longer in the inventory; `etcd-ha status` looks for it until `etcd-ha remove {name}` retires it"
        ));
    }
    // The user sees these steps only if the file cannot be written.
    let manual_steps: Vec<String> = gone_hosts.iter().map(|host| describe_manual_deletion(&host.name)).collect();
    Some(Edit { old: old_text, new: new_text, by_hand: manual_steps.join("; "), notes })
}

/// Returns the text that asks the user to delete a host from the inventory's file.
fn describe_manual_deletion(host_name: &str) -> String {
    format!("delete `{host_name}` from the inventory's `hosts`")
}
