//! Refuses edits of the inventory's keys that cannot change once a member exists.

use crate::planner::evidence::{Halt, refused};
use crate::planner::pass::Pass;
use diagnosis::fitness::{find_spec_with_other_config, list_edited_paths};
use diagnosis::refusal::ChangeObstacle;
use model::cluster::Cluster;
use model::cluster::bootstrap::{Found, has_member};
use model::host::{HostFacts, HostLayout};
use model::inventory::{Host, KeyChange, MemberSpec};

/// Refuses an inventory whose `paths.config` or `service` was edited after the deploy. etcd-ha finds a member by those keys, and
/// would take its own member for that of another cluster.
pub(crate) fn refuse_edits_that_hide_members(cluster_name: &str, cluster: &Cluster<'_>) -> Result<(), Halt> {
    const WHY: &str = "it would leave the member behind";
    for (host, facts) in cluster.observed() {
        let is_member_found = facts.config.environment.is_some() && facts.service.unit_text.is_some();
        if is_member_found {
            continue;
        }
        // If `paths.data` has changed, too, only the spec shows that the member is ours.
        if let Some(deployed) = find_spec_with_other_config(host, facts).filter(|spec| spec.cluster == cluster_name) {
            let edits = list_edited_paths(host, deployed);
            if edits.len() > 1 {
                return Err(refused(ChangeObstacle::FixedKeys { host: host.name.clone(), edits }));
            }
            return Err(refuse_key_change(host, "paths.config", &deployed.paths.config, &host.paths.config, WHY));
        }
        if let Some(old_folder) = find_former_config_folder(host, facts) {
            return Err(refuse_key_change(host, "paths.config", old_folder, &host.paths.config, WHY));
        }
        if let Some(old_service) = find_former_service_name(cluster_name, host, facts) {
            return Err(refuse_key_change(host, "service", old_service, &host.service, WHY));
        }
    }
    Ok(())
}

/// Returns the configuration folder in the systemd unit of the host's member, if the member has run and the inventory names
/// another folder.
fn find_former_config_folder<'a>(host: &Host, facts: &'a HostFacts) -> Option<&'a str> {
    let unit_text = facts.service.unit_text.as_deref()?;
    let folder_in_unit = HostLayout::config_folder_in(unit_text)?;
    let was_only_set_up = facts.neighbours.never_started.is_some();
    let has_run = facts.has_wal() && !was_only_set_up;
    if has_run && folder_in_unit != host.paths.config {
        return Some(folder_in_unit);
    }
    None
}

/// Returns the service name with which the host's member was deployed, if the user has since changed `service` in the inventory.
/// The member then shows up among the other etcd services on its machine.
fn find_former_service_name<'a>(cluster_name: &str, host: &Host, facts: &'a HostFacts) -> Option<&'a str> {
    let other_services = &facts.neighbours;
    for deploy_record in &other_services.specs {
        let Some(newest_state) = deploy_record.states.first() else { continue };
        let deployed = &newest_state.deployed.spec;
        let is_still_installed = other_services.units.contains_key(&format!("{}.service", deployed.service));
        if is_still_installed && is_same_member(cluster_name, host, deployed) {
            return Some(&deployed.service);
        }
    }
    None
}

/// Whether a member that is deployed on the host's machine is the one that the inventory means. Two different members on one
/// machine could share neither a port nor a data folder.
fn is_same_member(cluster_name: &str, host: &Host, deployed: &MemberSpec) -> bool {
    if deployed.cluster != cluster_name {
        return false;
    }
    let shares_port = deployed.peer_port == host.peer_port || deployed.client_port == host.client_port;
    shares_port || deployed.paths.data == host.paths.data
}

/// Refuses passes (playbook runs) that would rename a deployed cluster to `desired_name`.
///
/// If any member was deployed with that cluster name already, this does not count as a renaming.
pub(crate) fn refuse_renaming_of_cluster(
    desired_name: &str,
    cluster: &Cluster<'_>,
    passes: &[Pass],
) -> Result<(), Halt> {
    if !passes.iter().any(Pass::is_part_of_deploy) {
        return Ok(());
    }
    let mut deployed_names = Vec::new();
    for (host, facts) in cluster.observed().filter(|(_, facts)| has_member(facts)) {
        let installed_member = Found::on(host, facts);
        if let Some(name) = installed_member.cluster_name() {
            deployed_names.push((host, name.to_owned()));
        }
    }
    if deployed_names.iter().any(|(_, name)| name == desired_name) {
        return Ok(());
    }
    let Some((host, old_name)) = deployed_names.first() else { return Ok(()) };
    Err(refuse_key_change(host, "cluster", old_name, desired_name, "its backups and its history go by that name"))
}

/// Builds the refusal to change an inventory key of `host` from `old_value` to `new_value`. `why` is the reason for the user.
fn refuse_key_change(host: &Host, key: &str, old_value: &str, new_value: &str, why: &str) -> Halt {
    let change = KeyChange { key: key.to_owned(), old: Some(old_value.to_owned()), new: Some(new_value.to_owned()) };
    refused(ChangeObstacle::FixedKey {
        host: host.name.clone(),
        key: key.to_owned(),
        change: change.to_string(),
        why: why.to_owned(),
        old: old_value.to_owned(),
    })
}
