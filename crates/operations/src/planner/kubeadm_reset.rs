//! Keeps a new member's data out of the folder that `kubeadm reset` empties, even on a node whose etcd is external.

use crate::planner::evidence::{Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Edit, Step};
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::request::{Intent, Request};
use diagnosis::refusal::ChangeObstacle;
use model::cluster::Cluster;
use model::cluster::restore::Action;
use model::desired::config::values;
use model::host::HostFacts;
use model::inventory::{Host, Inventory, states_data_path, with_data_path};
use std::slice;
use std::sync::Arc;

const FOLDER_OF_KUBEADM: &str = "/var/lib/etcd";
const SAFE_FOLDER: &str = "/var/lib/etcd-ha";
/// The systemd unit that mounts a disk at kubeadm's folder.
const MOUNT_UNIT: &str = "var-lib-etcd.mount";

/// Refuses a deploy that sets a member up with that folder on a host with kubeadm. An existing member's folder cannot change.
pub(crate) fn refuse_data_folder_of_kubeadm(request: &Request, cluster: &Cluster<'_>) -> Result<(), Halt> {
    if !matches!(request.intent, Intent::Deploy { .. }) || request.inventory.is_of_kubeadm() {
        return Ok(());
    }
    for (host, facts) in cluster.observed() {
        let is_within_limit = request.limit.is_empty() || request.limit.contains(&host.name);
        let gets_new_member = is_within_limit && facts.is_new() && facts.config.join.is_none();
        if gets_new_member && facts.programs.has_kubeadm && host.paths.data == FOLDER_OF_KUBEADM {
            let folder = FOLDER_OF_KUBEADM.to_owned();
            return Err(refused(ChangeObstacle::DataFolderOfKubeadm { host: host.name.clone(), folder }));
        }
    }
    Ok(())
}

/// Gives the new members of a replacement or a restore another folder where a deploy would refuse, since a rescue must not wait for an
/// edit. The passes write that folder into the inventory's file.
pub(crate) fn avoid_data_folder_of_kubeadm(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let request = planning.request;
    if !matches!(request.intent, Intent::Replace { .. } | Intent::Restore { .. }) || request.inventory.is_of_kubeadm() {
        return Ok(());
    }
    let mut moved_hosts = Vec::new();
    for host in passes.iter().flat_map(list_hosts_with_new_member) {
        if needs_safe_folder(planning, host)? {
            moved_hosts.push(host.clone());
        }
    }
    if moved_hosts.is_empty() {
        return Ok(());
    }
    for pass in passes.iter_mut() {
        move_data_in_pass(pass, &moved_hosts)?;
    }
    let names: Vec<&str> = moved_hosts.iter().map(|host| host.name.as_str()).collect();
    let names = names.join(", ");
    planning.remarks.push(Remark::Note(format!(
        "`kubeadm reset` empties {FOLDER_OF_KUBEADM}, so the inventory gets `paths.data: {SAFE_FOLDER}` for {names}\n"
    )));
    // The file is written first. After a kill, every command then finds the data.
    let old = request.inventory.written().to_owned();
    let new = move_data_in_text(&request.inventory, &old, &moved_hosts)?;
    if new != old {
        let by_hand = format!("set `paths.data: {SAFE_FOLDER}` for {names}, and run the same command again");
        let mut edit_pass =
            Draft::new(Step::Play, Playbook::new("Choose the data folders", Vec::new()), &request.inventory);
        edit_pass.edit = Some(Edit { old, new, by_hand, notes: Vec::new() });
        passes.insert(0, edit_pass);
    }
    Ok(())
}

fn list_hosts_with_new_member(pass: &Draft) -> Vec<&Host> {
    let inventory = &pass.scope.inventory;
    match &pass.step {
        Step::Join(name) => Vec::from_iter(inventory.host(name)),
        Step::Restore { action: Action::Restore, .. } => inventory.hosts.iter().collect(),
        _ => Vec::new(),
    }
}

/// Whether the host has kubeadm, and nothing but the default puts its new member's data into kubeadm's folder.
fn needs_safe_folder(planning: &Planning<'_>, host: &Host) -> Result<bool, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    if host.paths.data != FOLDER_OF_KUBEADM || states_data_path(request.inventory.written(), &host.name) {
        return Ok(false);
    }
    let facts = match cluster.inventory.hosts.iter().find(|known| known.is_at_place_of(host)) {
        Some(known) => cluster.node(known).facts().required().ok(),
        None => evidence.ask_for_reachable_hosts(slice::from_ref(host))?.first().map(|(_, facts)| *facts),
    };
    Ok(facts.is_some_and(|facts| facts.programs.has_kubeadm && is_free_to_choose_folder(facts)))
}

fn is_free_to_choose_folder(facts: &HostFacts) -> bool {
    let configured_folder = facts.config.environment.as_deref().and_then(|text| values(text).remove("data-dir"));
    // A run that was killed before it wrote the inventory has chosen already.
    if configured_folder.as_deref() == Some(SAFE_FOLDER) {
        return true;
    }
    let is_mounted = facts.mounts.space.get(FOLDER_OF_KUBEADM).is_some_and(|space| space.mount == FOLDER_OF_KUBEADM);
    let mounts_at_boot = facts.mounts.at_boot.contains(FOLDER_OF_KUBEADM) || facts.mounts.at_boot.contains(MOUNT_UNIT);
    let is_untouched = facts.is_new() && facts.config.join.is_none() && facts.data.is_none();
    is_untouched && !is_mounted && !mounts_at_boot
}

fn move_data_in_pass(pass: &mut Draft, moved_hosts: &[Host]) -> Result<(), Halt> {
    let mut inventory = Inventory::clone(&pass.scope.inventory);
    if let Some(edit) = &mut pass.edit {
        edit.old = move_data_in_text(&inventory, &edit.old, moved_hosts)?;
        edit.new = move_data_in_text(&inventory, &edit.new, moved_hosts)?;
    }
    for host in &mut inventory.hosts {
        if moved_hosts.iter().any(|moved| moved.is_at_place_of(host)) {
            SAFE_FOLDER.clone_into(&mut host.paths.data);
        }
    }
    pass.scope.inventory = Arc::new(inventory);
    Ok(())
}

/// Sets the folder for those of `moved_hosts` that the text has. Refuses if that would not be the only change.
fn move_data_in_text(inventory: &Inventory, text: &str, moved_hosts: &[Host]) -> Result<String, Halt> {
    let mut text = text.to_owned();
    for moved in moved_hosts {
        let mut expected_hosts = inventory.edited(&text)?.hosts;
        for host in expected_hosts.iter_mut().filter(|host| host.name == moved.name && host.address == moved.address) {
            SAFE_FOLDER.clone_into(&mut host.paths.data);
        }
        let edited_text = with_data_path(&text, &moved.name, &moved.address, SAFE_FOLDER).unwrap_or_default();
        if !inventory.edited(&edited_text).is_ok_and(|edited| edited.hosts == expected_hosts) {
            let folder = FOLDER_OF_KUBEADM.to_owned();
            return Err(refused(ChangeObstacle::DataFolderOfKubeadm { host: moved.name.clone(), folder }));
        }
        text = edited_text;
    }
    Ok(text)
}
