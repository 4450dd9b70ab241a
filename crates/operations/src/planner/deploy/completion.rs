//! Completes the passes that apply the inventory: their effects on clients, their changed keys, and what their tasks have to know.

use super::peer_addresses::insert_peer_address_passes;
use crate::planner::evidence::Halt;
use crate::planner::guards::client_effects::check_client_effects_of_deploy;
use crate::planner::guards::client_networks::must_limit_clients;
use crate::planner::pass::Draft;
use crate::planner::planning::Planning;
use crate::request::Intent;
use crate::tasks::HostTaskKind;
use model::cluster::Cluster;
use model::desired::next_record::{Occasion, next_spec, present_state};
use model::host::HostFacts;
use model::inventory::{Host, Inventory, Treatment};

/// Completes the passes (playbook runs) of a deploy, or of the user's own playbook. Does nothing for other requests. It adds:
///
/// - the effects on clients, and the changed inventory keys, for the user to review;
/// - the deploy that the tasks belong to, for a later rollback;
/// - passes for checks and certificates, if members get new peer addresses;
/// - flags that tell tasks whether this run may write the user's files, or removes surplus members ("pruning").
pub(crate) fn complete_deploy_passes(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    if !matches!(request.intent, Intent::Deploy { .. } | Intent::Playbook(_)) {
        return Ok(());
    }
    if must_limit_clients(planning) {
        // An open port must not hold up a removal.
        for pass in passes.iter_mut().filter(|pass| pass.scope.leaving.is_none()) {
            pass.playbook.settings.must_close_firewall = true;
        }
    }
    attach_client_effects(planning, passes)?;
    attach_deploy_and_key_changes(cluster, passes);
    insert_peer_address_passes(&request.inventory, cluster, &planning.evidence.done, passes)?;
    let may_write_files = |task: &HostTaskKind| matches!(task, HostTaskKind::Command(_) | HostTaskKind::Copy(_));
    let files_may_follow = passes.iter().any(|pass| pass.playbook.build().has_task(may_write_files));
    for pass in passes {
        pass.playbook.settings.files_may_follow = files_may_follow;
        pass.playbook.settings.is_pruning = matches!(request.intent, Intent::Deploy { prune: true, .. });
    }
    Ok(())
}

/// Checks what the passes together take away from clients. The last pass that applies an inventory defines the end state; the
/// first one gets the list of effects, so that the user sees them before any change.
fn attach_client_effects(planning: &mut Planning<'_>, passes: &mut [Draft]) -> Result<(), Halt> {
    let Some(last_pass) = passes.iter().rfind(|pass| pass.applies_inventory()) else { return Ok(()) };
    let effects = check_client_effects_of_deploy(planning, last_pass)?;
    if let Some(first_pass) = passes.iter_mut().find(|pass| pass.applies_inventory()) {
        first_pass.client_effects = effects;
    }
    Ok(())
}

/// Adds two things to each pass that activates new configuration files on the members:
/// - the deploy that its tasks belong to, which the hosts record so that a rollback knows what to undo;
/// - the inventory keys (settings) whose values it changes on existing members.
fn attach_deploy_and_key_changes(cluster: &Cluster<'_>, passes: &mut [Draft]) {
    let mut applying_passes: Vec<&mut Draft> = passes.iter_mut().filter(|pass| pass.applies_inventory()).collect();
    if applying_passes.is_empty() {
        return;
    }
    let this_deploy = Occasion::Deploy(cluster.next_deploy());
    for pass in &mut applying_passes {
        pass.playbook.settings.occasion = Some(this_deploy.clone());
        pass.playbook.settings.records_backup_job = can_record_backup_job(pass);
    }
    for (host, facts) in cluster.observed() {
        let is_existing_member = facts.has_wal();
        if is_existing_member {
            attach_key_changes_of_host(cluster.inventory, host, facts, &this_deploy, &mut applying_passes);
        }
    }
}

/// Whether each host can record which backup job this deploy is going to install.
///
/// The job comes last, so an interrupted deploy may leave only the job to a second run. Without this record, that run would count
/// as a new deploy, and a rollback would no longer undo the first.
fn can_record_backup_job(pass: &Draft) -> bool {
    let playbook = pass.playbook.build();
    let installs_job = playbook.has_task(|task| matches!(task, HostTaskKind::ScheduleBackups(task) if !task.remove));
    // That check has read the credentials. Without it, each activation could run a command of theirs that fails.
    let has_read_credentials = playbook.has_task(|task| matches!(task, HostTaskKind::CheckBackupJob(_)));
    installs_job && has_read_credentials
}

/// Follows one member's spec (its values of all inventory keys) through the passes, and lists in each pass the keys that differ
/// from the pass before.
fn attach_key_changes_of_host(
    inventory: &Inventory,
    host: &Host,
    facts: &HostFacts,
    occasion: &Occasion,
    passes: &mut [&mut Draft],
) {
    let Some(state_on_host) = present_state(inventory, host, facts) else { return };
    let mut spec_before = state_on_host.deployed.spec.clone();
    for pass in passes {
        let Some(entry) = pass.find_planned_host(host) else { continue };
        let host_name = entry.name.clone();
        let spec_after = next_spec(occasion, &pass.scope.inventory, entry, Some(&state_on_host));
        for change in spec_before.changes_to(&spec_after) {
            // A forbidden change, such as another data folder, is not announced: a later check refuses it.
            // Users have a pass of their own, which compares the inventory with etcd itself.
            if change.is_about_users() {
                pass.user_key_changes.push((host_name.clone(), change));
            } else if change.treatment() != Treatment::Refused {
                pass.key_changes.push((host_name.clone(), change));
            }
        }
        spec_before = spec_after;
    }
}
