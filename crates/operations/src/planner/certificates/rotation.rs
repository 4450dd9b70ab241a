//! The passes of `certs rotate-ca`.
//!
//! A stage of a rotation begins only after a pass of the same run has brought all members to the one before. So every member's
//! certificates are always of a CA that all others trust, wherever a run was interrupted.

use super::checks::{
    is_blocked_by_expiry, is_controller_locked_out, needs_new_ca_to_remove_members, require_trust_change_reaches_all,
};
use super::rollout::{
    Rollout, find_reason_for_outage, plan_pki_change_or_rollout, plan_rollout, refuse_unwanted_outage,
};
use super::{has_external_certificates, plan_pki_folder_change};
use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Edit};
use crate::planner::planning::Planning;
use crate::tasks::ChangePki;
use diagnosis::refusal::{CertificateObstacle, REMOVE_CERTIFICATES, RotationObstacle};
use model::cluster::Cluster;
use model::host::HostFacts;
use model::inventory::{Host, Inventory, without_certificates};
use pki::Stage;
use std::sync::Arc;

const NO_ROTATION_NOTE: &str = "No rotation of the CA is under way.\n";

/// Plans `certs rotate-ca`, which begins a rotation of the CA or goes on with one. It pauses at the stage `Clients`, in which the
/// members trust both CAs, so that the user can give the clients their new files.
pub(super) fn plan_start_of_rotation(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    rollout: Rollout,
) -> Result<Vec<Draft>, Halt> {
    match cluster.local.rotation {
        None => Ok(vec![plan_pki_change_or_rollout(cluster, evidence, &rollout, ChangePki::Enter(Stage::Trust))?]),
        Some(Stage::Abort) => Err(RotationObstacle::Aborting.into()),
        // No client works with expired certificates, so there is no reason to pause then.
        Some(Stage::Clients) if !is_blocked_by_expiry(cluster) => {
            require_trust_change_reaches_all(cluster, &rollout.inventory.hosts)?;
            Ok(vec![plan_rollout(cluster, evidence, &rollout)?])
        }
        Some(stage) => plan_next_rotation_stage(inventory, cluster, evidence, rollout, stage),
    }
}

/// Plans `certs rotate-ca --finish`, in which the members change to the new CA and drop the old one. Refuses while the clients' new
/// files are not written yet, and during an abort.
pub(super) fn plan_finish_of_rotation(
    planning: &mut Planning<'_>,
    inventory: &Inventory,
    rollout: Rollout,
) -> Result<Vec<Draft>, Halt> {
    let cluster = planning.cluster;
    match cluster.local.rotation {
        None => {
            planning.remarks.push(Remark::Note(NO_ROTATION_NOTE.to_owned()));
            Ok(Vec::new())
        }
        Some(Stage::Abort) => Err(RotationObstacle::Aborting.into()),
        Some(Stage::Trust) => Err(RotationObstacle::ClientFilesMissing.into()),
        Some(stage) => plan_next_rotation_stage(inventory, cluster, planning.evidence, rollout, stage),
    }
}

/// Plans `certs rotate-ca --abort`, after which the members trust only the old CA again. Refuses once they have begun to switch to
/// certificates of the new CA.
pub(super) fn plan_abort_of_rotation(
    planning: &mut Planning<'_>,
    inventory: &Inventory,
    rollout: Rollout,
) -> Result<Vec<Draft>, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let Some(stage) = cluster.local.rotation else {
        planning.remarks.push(Remark::Note(NO_ROTATION_NOTE.to_owned()));
        return Ok(Vec::new());
    };
    if matches!(stage, Stage::Switch | Stage::Drop) {
        return Err(RotationObstacle::Switching.into());
    }
    // An abort takes several calls of the planner. The first only records it in the PKI folder; later ones update the members.
    let record_abort = ChangePki::Enter(Stage::Abort);
    if !evidence.has_changed_pki(&record_abort) {
        return Ok(vec![plan_pki_change_or_rollout(cluster, evidence, &rollout, record_abort)?]);
    }
    continue_rotation_without_ending_pause(inventory, cluster, evidence, rollout, stage)
}

/// Plans the next passes of a CA rotation that is at `stage`. A rotation that has paused for clients to get their new files stays
/// paused, since its next stage would switch the members to the new CA.
fn continue_rotation_without_ending_pause(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    rollout: Rollout,
    stage: Stage,
) -> Result<Vec<Draft>, Halt> {
    let is_paused = stage == Stage::Clients;
    if is_paused {
        // This plans `rotate-ca` without `--finish`, which goes no further than the pause.
        return plan_start_of_rotation(inventory, cluster, evidence, rollout);
    }
    plan_next_rotation_stage(inventory, cluster, evidence, rollout, stage)
}

/// Plans the passes that bring all members to `stage` of a CA rotation, and then move the PKI folder on to the next stage.
fn plan_next_rotation_stage(
    user_inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    mut rollout: Rollout,
    stage: Stage,
) -> Result<Vec<Draft>, Halt> {
    require_trust_change_reaches_all(cluster, &rollout.inventory.hosts)?;
    let next_change = choose_change_after(stage);
    // If the members would fail their health check at this stage, only the folder moves on. They get a later stage at once.
    if must_skip_rollout_of_stage(cluster, stage) {
        refuse_unwanted_outage(cluster, rollout.allow_outage)?;
        return Ok(vec![plan_pki_folder_change(&rollout.inventory, next_change)]);
    }
    // Once the old CA is dropped, etcd-ha issues all certificates.
    let inventory_edit =
        if stage == Stage::Drop { stop_using_external_certificates(user_inventory, &mut rollout)? } else { None };
    let mut rollout_pass = plan_rollout(cluster, evidence, &rollout)?;
    rollout_pass.edit = inventory_edit;
    Ok(vec![rollout_pass, plan_pki_folder_change(&rollout.inventory, next_change)])
}

/// Returns the change of the PKI folder that is due once `stage` of a CA rotation is complete.
fn choose_change_after(stage: Stage) -> ChangePki {
    match stage {
        Stage::Trust => ChangePki::Enter(Stage::Clients),
        Stage::Clients => ChangePki::Enter(Stage::Switch),
        Stage::Switch => ChangePki::Enter(Stage::Drop),
        Stage::Drop | Stage::Abort => ChangePki::EndRotation,
    }
}

/// Makes `rollout` ignore the user's own certificate files, and returns the edit that removes their paths from the
/// inventory's file. `None` if the inventory names no such files.
fn stop_using_external_certificates(user_inventory: &Inventory, rollout: &mut Rollout) -> Result<Option<Edit>, Halt> {
    if !has_external_certificates(user_inventory) {
        return Ok(None);
    }
    let edit = build_edit_without_certificates(user_inventory)?;
    for host in &mut Arc::make_mut(&mut rollout.inventory).hosts {
        host.tls.files = None;
    }
    Ok(Some(edit))
}

/// Whether the members would fail their health check at this stage of a CA rotation, so that they get a later stage at once.
/// Expired certificates are fixed only by the last stage. A locked-out controller gets its new admin certificate after `Trust`.
fn must_skip_rollout_of_stage(cluster: &Cluster<'_>, stage: Stage) -> bool {
    match stage {
        Stage::Trust => is_blocked_by_expiry(cluster) || is_controller_locked_out(cluster),
        Stage::Clients | Stage::Switch => is_blocked_by_expiry(cluster),
        Stage::Drop | Stage::Abort => false,
    }
}

/// Builds the edit that removes every `certificates` key from the inventory's file. Refuses if the file would still name external
/// certificates afterwards.
fn build_edit_without_certificates(inventory: &Inventory) -> Result<Edit, Halt> {
    let old_text = inventory.written();
    let Some(new_text) = without_certificates(old_text, |_any_host| true) else {
        return Err(refused(CertificateObstacle::InventoryNamesOthers));
    };
    let all_are_removed = inventory.edited(&new_text).is_ok_and(|edited| !has_external_certificates(&edited));
    if !all_are_removed {
        return Err(refused(CertificateObstacle::InventoryNamesOthers));
    }
    let note = format!("removed `certificates` from {}: etcd-ha issues them now", inventory.path.display());
    Ok(Edit { old: old_text.to_owned(), new: new_text, by_hand: REMOVE_CERTIFICATES.to_owned(), notes: vec![note] })
}

/// Leaves hosts that are silent or have no data out of a CA rotation, with a warning. This happens only if the user cannot remove
/// their members first, because that needs the admin certificate of the new CA.
pub(super) fn skip_unremovable_dead_members(cluster: &Cluster<'_>, rollout: &mut Rollout, remarks: &mut Vec<Remark>) {
    if !must_removals_wait_for_rotation(cluster) {
        return;
    }
    let hosts = &mut Arc::make_mut(&mut rollout.inventory).hosts;
    let dead_hosts = hosts.extract_if(.., |host| !cluster.node(host).facts().is_known_and(HostFacts::has_data));
    for Host { name, .. } in dead_hosts {
        remarks.push(Remark::Warning(format!(
            "`{name}` does not get the new CA; afterwards, use `etcd-ha replace {name}` or `etcd-ha remove {name}`"
        )));
        rollout.skips_dead_members = true;
    }
}

/// Whether this machine can remove members only after a rotation has made the cluster trust a new CA.
fn must_removals_wait_for_rotation(cluster: &Cluster<'_>) -> bool {
    // At the stage `Clients`, this machine has an admin certificate of the new CA, which the members may not trust yet.
    let members_lack_new_ca = cluster.local.rotation == Some(Stage::Clients) && is_controller_locked_out(cluster);
    needs_new_ca_to_remove_members(cluster) || members_lack_new_ca
}

/// Tells the user if a CA rotation will restart all members at once. A dry run makes no new CA, so its plan ends before that step.
pub(super) fn announce_outage_of_rotation(cluster: &Cluster<'_>, remarks: &mut Vec<Remark>) {
    if find_reason_for_outage(cluster).is_none() {
        return;
    }
    let mut note = "All members restart at once, and no client is served for some seconds.".to_owned();
    if is_blocked_by_expiry(cluster) {
        note += " They then trust only the new CA, so all clients need new files.";
    }
    remarks.push(Remark::Note(note + "\n"));
}
