//! Ends the keys of members that leave for good: their hosts lose our copies, and the other members refuse their certificates.
//!
//! None of this restarts a member, or fails a removal. `status` reports the keys that still work.

use crate::planner::certificates::{build_inventory_as_deployed, do_all_members_read_list, plan_pki_folder_change};
use crate::planner::evidence::Halt;
use crate::planner::guards::credentials::find_obstacle_to_signing;
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::request::Intent;
use crate::tasks::ChangePki;
use model::cluster::Cluster;
use model::cluster::former_members::{choose_command_to_revoke, list_working_keys};
use model::inventory::Host;
use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

/// Completes the passes in which members leave for good. Once all other passes have run, adds those that revoke their certificates.
pub(crate) fn end_keys_of_former_members(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let request = planning.request;
    let may_remove_members =
        matches!(request.intent, Intent::Remove { .. } | Intent::Replace { .. } | Intent::Deploy { .. });
    if !may_remove_members || request.inventory.has_pods() || !request.limit.is_empty() {
        return Ok(());
    }
    if passes.is_empty() {
        return plan_revocation(planning, passes);
    }
    let mut has_keys_to_revoke = list_working_keys(planning.cluster).values().any(|keys| !keys.serials.is_empty());
    for index in 0..passes.len() {
        let Some(host) = find_host_that_leaves_for_good(&passes[index], &passes[index + 1..]) else { continue };
        if may_delete_keys(planning, &host)? {
            passes[index].playbook.settings.deletes_keys = true;
        }
        if host.tls.is_issued() {
            passes[index].host_to_revoke = Some(Box::new(host));
            has_keys_to_revoke = true;
        }
    }
    if has_keys_to_revoke && let Some(last_pass) = passes.last_mut() {
        last_pass.decides_again = true;
    }
    Ok(())
}

/// Returns the host whose member leaves in `pass`, if it has certificates, and gets no new member in the `later` passes.
fn find_host_that_leaves_for_good(pass: &Draft, later: &[Draft]) -> Option<Host> {
    let Step::Leave(name) = &pass.step else { return None };
    let host = pass.scope.inventory.host(name).filter(|host| host.tls.has_certificates())?;
    let rejoins = |join: &Draft| matches!(join.step, Step::Join(_)) && join.find_planned_host(host).is_some();
    if later.iter().any(rejoins) { None } else { Some(host.clone()) }
}

/// Whether our copies of the keys on a leaving host can go: nothing needs them, and this machine could issue new ones.
fn may_delete_keys(planning: &Planning<'_>, host: &Host) -> Result<bool, Halt> {
    let cluster = planning.cluster;
    let facts = match cluster.inventory.hosts.iter().find(|known| known.is_at_place_of(host)) {
        Some(known) => cluster.node(known).facts().required().ok(),
        None => planning.evidence.ask_for_reachable_hosts(slice::from_ref(host))?.first().map(|(_, facts)| *facts),
    };
    // The removal of a dead host does not wait for the CA key.
    if facts.is_none() || may_undo_restore_onto(cluster, &host.name) {
        return Ok(false);
    }
    Ok(find_obstacle_to_signing(planning)?.is_none())
}

/// Whether the last restore can be undone, and the cluster from before it may have had a member with this name. Only a member that
/// answers, and that has no data from before, is known to have joined later.
fn may_undo_restore_onto(cluster: &Cluster<'_>, name: &str) -> bool {
    let has_joined_later = cluster.observed().any(|(host, facts)| {
        let is_member = cluster.node(host).listed().is_known_and(|member| member.is_some());
        host.name == name && is_member && !facts.can_undo_restore()
    });
    !has_joined_later && cluster.observed().any(|(_, facts)| facts.can_undo_restore())
}

/// Adds the passes that revoke the certificates of the members that have left, or says why their keys still work.
fn plan_revocation(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let mut names = BTreeSet::new();
    let file = planning.request.inventory.shell_path();
    for (name, keys) in list_working_keys(cluster) {
        if keys.has_unknown {
            planning.remarks.push(Remark::Warning(format!(
                "`{name}` may have certificates that no record knows, so its keys work until `etcd-ha certs rotate-ca -i {file}` has finished"
            )));
        }
        for serial in &keys.presented_serials {
            planning.remarks.push(Remark::Warning(format!(
                "the serial number {serial} of `{name}` is not revoked, since a member's certificate chain has it, too; that key works until `etcd-ha certs rotate-ca -i {file}` has finished"
            )));
        }
        if !keys.serials.is_empty() {
            names.insert(name);
        }
    }
    // In a preview, the hosts have not recorded the removals of this run.
    if cluster.inventory.hosts.iter().any(|host| host.tls.is_issued()) {
        names.extend(list_unrecorded_removals(cluster, &planning.evidence.done));
    }
    if names.is_empty() {
        return Ok(());
    }
    let mut commands = Vec::new();
    for name in &names {
        let (subcommand, argument) = choose_command_to_revoke(cluster, name);
        commands.push(format!("`{}`", format!("etcd-ha {subcommand} -i {file} {argument}").trim_end()));
    }
    let names = Vec::from_iter(names);
    let consequence = format!("the keys of {} work until {}", names.join(", "), commands.join(" and "));
    if let Some(obstacle) = find_obstacle_to_revocation(planning, &names)? {
        planning.remarks.push(Remark::Warning(format!("{consequence}: {obstacle}")));
        return Ok(());
    }
    let inventory = Arc::new(build_inventory_as_deployed(cluster));
    let revocation_in_folder = plan_pki_folder_change(&inventory, ChangePki::RevokeMembers(names));
    let mut rollout = Draft::new(Step::Certificates, Playbook::built_in("certs-in-place")?, &inventory);
    let members = cluster.observed().filter(|(host, facts)| facts.has_wal() && inventory.host(&host.name).is_some());
    rollout.limit = members.map(|(host, _)| host.name.clone()).collect();
    for mut pass in [revocation_in_folder, rollout] {
        // The rollout is the same whatever was revoked, so the planner need not be called between the two.
        pass.decides_again = false;
        pass.consequence_of_failure = Some(consequence.clone());
        passes.push(pass);
    }
    Ok(())
}

/// Lists the members that have left in the `done` steps, and whose removal no host has recorded.
fn list_unrecorded_removals(cluster: &Cluster<'_>, done: &[Step]) -> Vec<String> {
    let mut names = Vec::new();
    for step in done {
        let Step::Leave(name) = step else { continue };
        if !cluster.observed().any(|(_, facts)| facts.tls.pki_record.has_leaving_member(name)) {
            names.push(name.clone());
        }
    }
    names
}

/// Returns why the certificates of the former members with these `names` cannot be revoked now.
fn find_obstacle_to_revocation(planning: &Planning<'_>, names: &[String]) -> Result<Option<String>, Halt> {
    let cluster = planning.cluster;
    if names.iter().any(|name| may_undo_restore_onto(cluster, name)) {
        return Ok(Some("the undo of the last restore may need them".to_owned()));
    }
    if !do_all_members_read_list(cluster) {
        return Ok(Some("the members have to restart for their first revocation".to_owned()));
    }
    find_obstacle_to_signing(planning)
}
