//! What becomes of the data that a restore has put aside: the cluster returns to it, or it is deleted.

use super::inventory::warn_of_changed_settings;
use super::record::{NewRestore, prepare_new_restore};
use super::{LOSS_SINCE_RESTORE, build_empty_pass, build_restore_pass};
use crate::planner::evidence::{Halt, Need, Origin, or_ask, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::request::Request;
use crate::tasks::DiscardOldData;
use common::error::ExitStatus;
use diagnosis::cause::Cause;
use diagnosis::refusal::{Joint, Refusal};
use diagnosis::undo::{Undo, former_inventory, undo};
use model::cluster::Cluster;
use model::cluster::gate::why_keep_old_data;
use model::cluster::restore::{Action, LastRestore, Restore};
use model::host::{HostFacts, RestoreRecord};
use model::inventory::{Host, Inventory};
use std::collections::BTreeMap;
use std::sync::Arc;

const LOWER_REVISION_WARNING: &str = "this undo cannot raise the revision, so clients that have seen the restored data miss all further changes. \
    Restart them afterwards: for Kubernetes, all API servers, controller managers, schedulers, kubelets and operators";
const AUTH_AND_VERSION_NOTE: &str =
    "Authentication, users, passwords and the version return to those from before that restore.\n";

/// Plans `restore --undo`, which returns to the data from before the last restore. How it does that depends on how far that restore
/// has come. With `allow_outage`, the cluster may be down afterwards.
pub(super) fn plan_undo(planning: &mut Planning<'_>, allow_outage: bool, gone_hosts: &[Host]) -> Result<Draft, Halt> {
    let cluster = planning.cluster;
    let undo_method = undo(cluster, allow_outage)?;
    let mut pass = plan_pass_for_undo(planning, undo_method, gone_hosts)?;
    skip_snapshot_without_login(cluster, &mut pass, planning.remarks);
    Ok(pass)
}

/// Takes the last snapshot out of an undo if only the unreadable password would allow it. The hosts keep the restored data anyway.
fn skip_snapshot_without_login(cluster: &Cluster<'_>, pass: &mut Draft, remarks: &mut Vec<Remark>) {
    let is_denied = cluster.members.as_ref().is_some_and(|health| health.denial().is_some());
    if cluster.local.password_problem.is_none() || !is_denied {
        return;
    }
    pass.playbook.takes_snapshots = false;
    let warning = "without the password, no last snapshot is taken; the present data stays on the hosts";
    remarks.push(Remark::Warning(warning.to_owned()));
}

fn plan_pass_for_undo(planning: &mut Planning<'_>, undo_method: Undo, gone_hosts: &[Host]) -> Result<Draft, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let has_restore_failed = cluster.last_restore().is_some_and(|restore| restore.has_failed);
    match undo_method {
        // Nothing is left to undo.
        Undo::Done => Ok(build_empty_pass("restore-undo", &request.inventory)),
        // The restore has not stopped any member yet.
        Undo::Cancel(record) => {
            let loss = "This deletes only the staged files.";
            let shortfall = explain_unfinished_earlier_restore(request, cluster, &record);
            let mut pass = build_restore_pass(Restore::of(Action::Cancel, record), &request.inventory, loss)?;
            pass.shortfall = shortfall;
            Ok(pass)
        }
        // An earlier undo was interrupted.
        Undo::Resume(record) => {
            let inventory = Arc::new(former_inventory(cluster, &record.version));
            build_restore_pass(Restore::of(Action::Restore, record), &inventory, LOSS_SINCE_RESTORE)
        }
        // The restore's own run has begun the undo, but has not completed it on all hosts.
        Undo::SwapBack { record, .. } if has_restore_failed => {
            let loss = "This finishes the undo of a failed restore. No client has used the restored data, so no write is lost.";
            build_restore_pass(Restore::of(Action::Undo, record), &request.inventory, loss)
        }
        // Each host uses its old data folder again.
        Undo::SwapBack { record, lowers: lowers_revision } => {
            planning.remarks.push(Remark::Note(AUTH_AND_VERSION_NOTE.to_owned()));
            if lowers_revision {
                planning.remarks.push(Remark::Warning(LOWER_REVISION_WARNING.to_owned()));
            }
            build_restore_pass(Restore::of(Action::Undo, record), &request.inventory, LOSS_SINCE_RESTORE)
        }
        // One host's old data is restored like a backup.
        Undo::Restore { record, inventory, holders } => {
            let old_data = DataBeforeRestore { replaced_by: record, inventory: Arc::from(inventory), holders };
            plan_restore_of_replaced_data(planning, old_data, gone_hosts)
        }
    }
}

/// Says why the cluster may stay down, if the `cancelled` restore was to take the place of an unfinished one.
fn explain_unfinished_earlier_restore(
    request: &Request,
    cluster: &Cluster<'_>,
    cancelled: &RestoreRecord,
) -> Option<Refusal> {
    let mut facts_after_cancel: Vec<HostFacts> = cluster.observed().map(|(_, facts)| facts.clone()).collect();
    for facts in &mut facts_after_cancel {
        // Where the last record is that of the cancelled restore, or is missing, the previous restore counts again.
        if facts.restores.last.as_ref().is_none_or(|last| last.record == *cancelled) {
            facts.restores.last = facts.restores.previous.take();
        }
    }
    let unfinished = LastRestore::on(facts_after_cancel.iter())?.unfinished()?;
    let file = request.inventory.shell_path();
    let hint = format!("the cluster may be down; `etcd-ha explain -i {file}` says how to go on");
    Some(Refusal::of(Cause::Restoring(unfinished)).text(Joint::Also, hint).with_exit(ExitStatus::Unhealthy))
}

/// The data that a restore has put aside on the hosts.
struct DataBeforeRestore {
    /// The restore that has replaced the data.
    replaced_by: RestoreRecord,
    /// The inventory with the version and the settings from before that restore.
    inventory: Arc<Inventory>,
    /// The hosts that have the data, each with the name of its etcd release.
    holders: BTreeMap<String, String>,
}

/// Undoes a restore by planning a second one, whose snapshot is a copy of the data that the first has put aside.
fn plan_restore_of_replaced_data(
    planning: &mut Planning<'_>,
    old_data: DataBeforeRestore,
    gone_hosts: &[Host],
) -> Result<Draft, Halt> {
    let DataBeforeRestore { replaced_by: first_restore, inventory, holders } = old_data;
    announce_restore_of_old_data(planning.cluster, &inventory, planning.remarks);
    let description_of_first_restore = first_restore.to_string();
    let snapshot = planning.evidence.ask_for_snapshot(Origin::Before(first_restore.into(), holders))?;
    let new_restore = NewRestore {
        snapshot,
        inventory: &inventory,
        is_recovery: false,
        restricts_users: false,
        gone_hosts,
        nonce: planning.request.nonce,
    };
    let mut second_restore = prepare_new_restore(planning, &new_restore)?;
    second_restore.record.undoes = true;
    second_restore.record.source = description_of_first_restore;
    build_restore_pass(second_restore, &inventory, LOSS_SINCE_RESTORE)
}

/// Tells the user what changes besides the keys if an undo restores the old data with `former_inventory`.
fn announce_restore_of_old_data(cluster: &Cluster<'_>, former_inventory: &Inventory, remarks: &mut Vec<Remark>) {
    remarks.push(Remark::Note(AUTH_AND_VERSION_NOTE.to_owned()));
    warn_of_changed_settings(cluster, former_inventory, remarks);
    let note = "The data from before is restored like a backup, so the revision rises.\n";
    remarks.push(Remark::Note(note.to_owned()));
}

/// Plans the deletion of the data that earlier restores have put aside. All hosts delete at the same time, so this refuses in
/// advance if any of them still needs its old data.
pub(super) fn plan_discarding_of_old_data(
    planning: &mut Planning<'_>,
    inventory: &Arc<Inventory>,
) -> Result<Draft, Halt> {
    let cluster = planning.cluster;
    if let Some(unfinished_restore) = cluster.unfinished_restore() {
        return Err(unfinished_restore.into());
    }
    for host in &cluster.inventory.hosts {
        let may_have_old_data = cluster.node(host).facts().is_unknown_or(HostFacts::has_restore_files);
        let member = cluster.members.as_ref().and_then(|health| health.member(&host.name));
        if may_have_old_data && let Some(why) = why_keep_old_data(member) {
            return Err(refused(DiscardOldData::refusal(host, why).on(&host.name)));
        }
    }
    let mut pass = Draft::new(Step::Play, Playbook::built_in("restore-discard")?, inventory);
    pass.loss = Some("This deletes the old data permanently.".to_owned());
    let unsaved_folders = or_ask(planning.evidence.cluster.unsaved_old_data.as_ref(), || Need::UnsavedOldData)?;
    if !unsaved_folders.is_empty() {
        let folders = unsaved_folders.join(", ");
        planning
            .remarks
            .push(Remark::Warning(format!("{folders} may have writes that no snapshot on this machine has")));
        pass.loss = Some("This deletes the old data permanently, and so the only copy of those writes.".to_owned());
    }
    Ok(pass)
}
