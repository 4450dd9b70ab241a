//! The hosts of the former cluster that take no part in a restore. Their members must not run beside the restored cluster.

use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use diagnosis::refusal::RestoreObstacle;
use etcd::api::Report;
use etcd::identity::ClusterId;
use model::cluster::Cluster;
use model::cluster::bootstrap::Found;
use model::cluster::health::ClusterHealth;
use model::cluster::left_out::{entry_for, host_of};
use model::cluster::restore::{Action, Restore};
use model::host::OtherHost;
use model::inventory::{Host, Inventory};

/// Refuses a restore if etcd runs on one of these hosts, which take no part in it. That member could be part of a quorum that the
/// other hosts cannot see.
pub(super) fn require_no_running_member(evidence: &Evidence, left_out_hosts: &[Host]) -> Result<(), Halt> {
    for (host, facts) in evidence.ask_for_reachable_hosts(left_out_hosts)? {
        let member = Found::on(host, facts);
        if member.runs {
            return Err(refused(RestoreObstacle::NotGone {
                name: host.name.clone(),
                service: host.service.to_string(),
            }));
        }
    }
    Ok(())
}

/// Checks the hosts that the user has declared gone with `--without`, so that a restore leaves them out.
///
/// - Refuses the restore if a member still answers on one of them.
/// - Warns of those that cannot be reached. This cannot wait for the plan, since a recovery asks the user before it has one.
pub(super) fn check_hosts_declared_gone(planning: &mut Planning<'_>, gone_hosts: &[Host]) -> Result<(), Halt> {
    let evidence = planning.evidence;
    // An `OtherHost` identifies a host without an entry in the inventory.
    let gone_hosts: Vec<OtherHost> = gone_hosts.iter().map(OtherHost::of).collect();
    if let Some(host) = find_answering_member(planning.cluster.members.as_deref(), evidence, &gone_hosts)? {
        // This selects the hint for a host that was declared gone, rather than deleted from the inventory.
        let is_named_on_command_line = true;
        let obstacle = RestoreObstacle::LeftOutAnswers { host: host.to_string(), is_named: is_named_on_command_line };
        return Err(refused(obstacle));
    }
    warn_of_unreachable_hosts(evidence, &gone_hosts, planning.remarks);
    Ok(())
}

/// Returns the first of `hosts` on which an etcd member answers that is not one of the inventory's members.
pub(super) fn find_answering_member(
    health: Option<&ClusterHealth>,
    evidence: &Evidence,
    hosts: &[OtherHost],
) -> Result<Option<OtherHost>, Halt> {
    for (host, report) in evidence.ask_for_answering_members(hosts)? {
        // A member that refuses our credentials sends no report, but it runs.
        let Some(report) = report else { return Ok(Some(host.clone())) };
        // One of the inventory's members may answer on a second address.
        if is_from_inventory_member(health, report) {
            continue;
        }
        // The name in `hosts` may be made up, so etcd's own entry is preferred.
        let listed_host = find_own_host_in_member_list(report);
        return Ok(Some(listed_host.unwrap_or_else(|| host.clone())));
    }
    Ok(None)
}

/// Whether the member that sent `report` has also answered the health check of the inventory's hosts.
fn is_from_inventory_member(health: Option<&ClusterHealth>, report: &Report) -> bool {
    let Some(health) = health else { return false };
    let member_id = report.status.member;
    health.reports().any(|(_, known_report)| known_report.status.member == member_id)
}

/// Returns the name and address that etcd's member list has for the member that sent `report`.
fn find_own_host_in_member_list(report: &Report) -> Option<OtherHost> {
    let own_id = report.status.member;
    let mut listed_members = report.members.iter().flatten();
    let own_entry = listed_members.find(|member| member.id == own_id)?;
    host_of(own_entry)
}

/// Notes in `restore` which former members take no part in it, so that it disables their etcd where it can. The user has either
/// declared those hosts gone (`gone_hosts`), or deleted them from the inventory.
pub(super) fn add_left_out_hosts(
    planning: &mut Planning<'_>,
    inventory: &Inventory,
    gone_hosts: &[Host],
    restore: &mut Restore,
) -> Result<(), Halt> {
    let evidence = planning.evidence;
    let deleted_members = check_hosts_deleted_from_inventory(planning, inventory, gone_hosts, restore)?;
    let former_members = [gone_hosts, &deleted_members].concat();
    restore.to_disable = find_hosts_to_disable(&inventory.cluster, evidence, &former_members)?;
    restore.left_out.extend(gone_hosts.iter().map(OtherHost::of));
    // An undo or a cancellation readmits the hosts that were left out, as far as it can reach them.
    if restore.action != Action::Restore {
        restore.stay_retired = find_unreachable_outsiders(inventory, evidence, &restore.record.former.left_out)?;
    }
    Ok(())
}

/// Checks the hosts that a restore leaves out because the user has deleted them from the inventory. Returns those that still have
/// data of the cluster, and refuses if one of these runs etcd. Skips `gone_hosts`, which have been checked already.
fn check_hosts_deleted_from_inventory(
    planning: &mut Planning<'_>,
    inventory: &Inventory,
    gone_hosts: &[Host],
    restore: &Restore,
) -> Result<Vec<Host>, Halt> {
    let evidence = planning.evidence;
    let mut deleted_hosts = restore.left_out.clone();
    deleted_hosts.retain(|deleted| gone_hosts.iter().all(|gone| gone.address != deleted.address));
    let former_cluster_id = restore.record.former.cluster_id.map(ClusterId);
    let deleted_members =
        find_former_members(inventory, planning.cluster, evidence, &deleted_hosts, former_cluster_id)?;
    require_no_running_member(evidence, &deleted_members)?;
    warn_of_unreachable_hosts(evidence, &deleted_hosts, planning.remarks);
    Ok(deleted_members)
}

/// Returns those of the hosts that can be reached, and have a member of the cluster `cluster_name` that could start again.
fn find_hosts_to_disable(cluster_name: &str, evidence: &Evidence, hosts: &[Host]) -> Result<Vec<Host>, Halt> {
    let mut hosts_to_disable = Vec::new();
    for (host, facts) in evidence.ask_for_reachable_hosts(hosts)? {
        let member = Found::on(host, facts);
        if member.cluster_name() == Some(cluster_name) {
            hosts_to_disable.push(host.clone());
        }
    }
    Ok(hosts_to_disable)
}

/// Looks at hosts that the inventory lacks, and returns those that can be reached and have data of the former cluster. If that
/// cluster's ID is unknown, any member's data counts.
fn find_former_members(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    hosts: &[OtherHost],
    former_cluster_id: Option<ClusterId>,
) -> Result<Vec<Host>, Halt> {
    // To connect to a host, the run needs an entry with the inventory's common settings.
    let entries: Vec<Host> = hosts.iter().filter_map(|host| entry_for(inventory, host)).collect();
    let mut former_members = Vec::new();
    for (host, facts) in evidence.ask_for_reachable_hosts(&entries)? {
        let member_state = Found::on(host, facts);
        let Some(cluster_id) = member_state.cluster() else { continue };
        let is_of_former_cluster = former_cluster_id.is_none_or(|former_id| former_id == cluster_id);
        // A host of the inventory may answer on a second address.
        let is_in_inventory = cluster.observed().any(|(_, known)| known.system.machine_id == facts.system.machine_id);
        if is_of_former_cluster && !is_in_inventory {
            former_members.push(host.clone());
        }
    }
    Ok(former_members)
}

/// Returns those of the hosts that the inventory lacks, and that cannot be reached.
fn find_unreachable_outsiders(
    inventory: &Inventory,
    evidence: &Evidence,
    hosts: &[OtherHost],
) -> Result<Vec<OtherHost>, Halt> {
    let mut outsiders = hosts.to_vec();
    outsiders.retain(|host| inventory.hosts.iter().all(|entry| entry.address != host.address));
    // `ask_for_reachable_hosts` has the run try to connect to each host.
    // The outcomes land in `evidence`, where `was_host_reached` reads them.
    let entries: Vec<Host> = outsiders.iter().filter_map(|host| entry_for(inventory, host)).collect();
    evidence.ask_for_reachable_hosts(&entries)?;
    outsiders.retain(|host| !was_host_reached(evidence, host));
    Ok(outsiders)
}

/// Whether this run has observed a host outside of the inventory.
fn was_host_reached(evidence: &Evidence, host: &OtherHost) -> bool {
    evidence.hosts.iter().any(|(tried_host, facts)| tried_host.address == host.address && facts.is_some())
}

/// Warns of the hosts that a restore leaves out and cannot reach, since their members may start again with the old data.
fn warn_of_unreachable_hosts(evidence: &Evidence, left_out_hosts: &[OtherHost], remarks: &mut Vec<Remark>) {
    let unreachable_hosts = left_out_hosts.iter().filter(|host| !was_host_reached(evidence, host));
    let names: Vec<String> = unreachable_hosts.map(|host| format!("`{}`", host.name)).collect();
    let owner = match names.len() {
        0 => return,
        1 => "its",
        _ => "their",
    };
    remarks.push(Remark::Warning(format!(
        "{} cannot be reached, so {owner} etcd cannot be disabled; if it still runs or starts again, there may be two clusters",
        names.join(", ")
    )));
}
