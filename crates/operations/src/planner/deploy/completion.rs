//! Completes the passes that apply the inventory: their effects on clients, their changed keys, and what their tasks have to know.

use super::peer_addresses::insert_peer_address_passes;
use crate::planner::evidence::Halt;
use crate::planner::guards::client_effects::check_client_effects_of_deploy;
use crate::planner::pass::Pass;
use crate::planner::planning::Planning;
use crate::playbook::{Playbook, Tasks};
use crate::request::Intent;
use crate::tasks::{ControllerTaskKind, HostTaskKind};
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
pub(crate) fn complete_deploy_passes(planning: &mut Planning<'_>, passes: &mut Vec<Pass>) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    if !matches!(request.intent, Intent::Deploy { .. } | Intent::Playbook(_)) {
        return Ok(());
    }
    attach_client_effects(planning, passes)?;
    attach_deploy_and_key_changes(cluster, passes);
    insert_peer_address_passes(&request.inventory, cluster, &planning.evidence.done, passes)?;
    tell_preflight_of_user_tasks(passes);
    if matches!(request.intent, Intent::Deploy { prune: true, .. }) {
        tell_tasks_of_pruning(passes);
    }
    Ok(())
}

/// Checks what the passes together take away from clients. The last pass that applies an inventory defines the end state; the
/// first one gets the list of effects, so that the user sees them before any change.
fn attach_client_effects(planning: &mut Planning<'_>, passes: &mut [Pass]) -> Result<(), Halt> {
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
fn attach_deploy_and_key_changes(cluster: &Cluster<'_>, passes: &mut [Pass]) {
    let mut applying_passes: Vec<&mut Pass> = passes.iter_mut().filter(|pass| pass.applies_inventory()).collect();
    if applying_passes.is_empty() {
        return;
    }
    let this_deploy = Occasion::Deploy(cluster.next_deploy());
    for pass in &mut applying_passes {
        pass.playbook.host_tasks_mut().for_each(|task| task.set_occasion(&this_deploy));
        record_backup_job_with_activation(&mut pass.playbook);
    }
    for (host, facts) in cluster.observed() {
        let is_existing_member = facts.has_wal();
        if is_existing_member {
            attach_key_changes_of_host(cluster.inventory, host, facts, &this_deploy, &mut applying_passes);
        }
    }
}

/// Has each host record which backup job this deploy is going to install.
///
/// The job comes last, so an interrupted deploy may leave only the job to a second run. Without this record, that run would count
/// as a new deploy, and a rollback would no longer undo the first.
fn record_backup_job_with_activation(playbook: &mut Playbook) {
    let installs_job = playbook.has_task(|task| matches!(task, HostTaskKind::ScheduleBackups(task) if !task.remove));
    // That check has read the credentials. Without it, each activation could run a command of theirs that fails.
    let has_read_credentials = playbook.has_task(|task| matches!(task, HostTaskKind::CheckBackupJob(_)));
    for task in playbook.host_tasks_mut() {
        if let HostTaskKind::Activate(activation) = task {
            activation.records_backup_job = installs_job && has_read_credentials;
        }
    }
}

/// Follows one member's spec (its values of all inventory keys) through the passes, and lists in each pass the keys that differ
/// from the pass before.
fn attach_key_changes_of_host(
    inventory: &Inventory,
    host: &Host,
    facts: &HostFacts,
    occasion: &Occasion,
    passes: &mut [&mut Pass],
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

/// Tells the preflight checks whether the user's playbook has `command` or `copy` tasks. Those may create the files that settings
/// name, so such a file need not exist yet.
fn tell_preflight_of_user_tasks(passes: &mut [Pass]) {
    let may_write_files = |task: &HostTaskKind| matches!(task, HostTaskKind::Command(_) | HostTaskKind::Copy(_));
    let files_may_follow = passes.iter().any(|pass| pass.playbook.has_task(may_write_files));
    for task in passes.iter_mut().flat_map(|pass| pass.playbook.host_tasks_mut()) {
        if let HostTaskKind::Preflight(preflight) = task {
            preflight.files_may_follow = files_may_follow;
        }
    }
}

/// Tells the tasks that compare the member list with the inventory that this run removes surplus members. They would otherwise
/// advise the user to do so.
fn tell_tasks_of_pruning(passes: &mut [Pass]) {
    for play in passes.iter_mut().flat_map(|pass| &mut pass.playbook.plays) {
        let Tasks::Controller(tasks) = &mut play.tasks else { continue };
        for named_task in tasks {
            if let ControllerTaskKind::CompareMembers(comparison) = &mut named_task.task {
                comparison.is_pruning = true;
            }
        }
    }
}
