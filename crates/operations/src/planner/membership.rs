//! The passes in which members leave, join, or move to another host.

mod absent_voters;
pub(super) mod former_keys;
mod remove;
mod replace;

use self::absent_voters::{ReplacedHosts, count_voters_without_ssh, refuse_or_postpone_blocked_join};
use self::remove::plan_removal_pass;
use self::replace::{plan_move_to_host, plan_replacement_in_place};
use super::absent_hosts::plan_report_of_prevented_work;
use super::deploy::move_old::require_rolling_changes_possible;
use super::evidence::{Evidence, Halt};
use super::guards::adopted::{check_takeover_of_hosts, find_adopted_hosts};
use super::pass::{Draft, Edit, Step};
use super::take_over::{any_member_awaits_takeover, has_agreed_to_takeover, plan_remaining_takeover};
use crate::planner::planning::Planning;
use crate::playbook::Recipe;
use crate::request::{NamedHost, TakeOver};
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::inventory::{Host, Inventory, NoSuchHost, with_host, without_host};
use std::sync::Arc;

/// Plans the passes (playbook runs) of `etcd-ha remove`, in which the host's member leaves. With `forget`, the cluster only stops
/// looking for a former host that took no part in a restore.
///
/// If the user agrees, a takeover follows: members that another tool has set up (adopted ones) get etcd-ha's systemd unit.
pub(super) fn plan_remove(planning: &mut Planning<'_>, host: &NamedHost, forget: bool) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    // The planner may be called again once the whole removal has run. Only the takeover is left then.
    let is_later_call = !evidence.done.is_empty();
    if is_later_call {
        return plan_takeover_after_member_change(planning);
    }
    let mut passes = vec![plan_removal_pass(&request.inventory, cluster, evidence, host, forget)?];
    check_adopted_hosts_in_member_change(planning, &passes)?;
    schedule_takeover_of_other_members(request.take_over, cluster, evidence, &mut passes);
    Ok(passes)
}

/// Plans the passes (playbook runs) of `etcd-ha replace`: a new member takes the place of the one on the host `old_name`, on
/// `new_host` or else on the same host.
///
/// If the user agrees, a takeover follows: members that another tool has set up (adopted ones) get etcd-ha's systemd unit.
pub(super) fn plan_replace(
    planning: &mut Planning<'_>,
    old_name: &str,
    new_host: Option<&NamedHost>,
) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    // The planner may be called again once the whole replacement has run. Only the takeover is left then.
    let is_later_call = !evidence.done.is_empty();
    if is_later_call {
        return plan_takeover_after_member_change(planning);
    }
    let mut passes = match new_host {
        Some(new_host) => plan_move_to_host(&request.inventory, cluster, evidence, old_name, new_host)?,
        None => plan_replacement_in_place(&request.inventory, cluster, evidence, old_name)?,
    };
    let hosts = ReplacedHosts { old: old_name, new: new_host.map_or(old_name, |host| &host.name) };
    refuse_or_postpone_blocked_join(cluster, evidence, hosts, &mut passes)?;
    count_voters_without_ssh(cluster, evidence, hosts, &mut passes)?;
    check_adopted_hosts_in_member_change(planning, &passes)?;
    schedule_takeover_of_other_members(request.take_over, cluster, evidence, &mut passes);
    Ok(passes)
}

/// Plans the takeover of the adopted members that are left after a member has joined or left. A takeover restarts each of them,
/// which an unreachable host or a full database forbids. The run then ends as unhealthy, and says so.
fn plan_takeover_after_member_change(planning: &mut Planning<'_>) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    // The planner is also called again to revoke the certificates of the member that has left.
    if !has_agreed_to_takeover(request.take_over, planning.evidence) || !any_member_awaits_takeover(cluster) {
        return Ok(Vec::new());
    }
    if let Some(obstacle) = describe_obstacle_to_restarts(cluster) {
        let prevented_work = format!("the other members are not taken over: {obstacle}");
        return Ok(vec![plan_report_of_prevented_work(&request.inventory, cluster, prevented_work)]);
    }
    let takeover = plan_remaining_takeover(planning)?;
    Ok(Vec::from_iter(takeover))
}

/// Returns why the members cannot restart one after the other now, as a phrase for the user.
fn describe_obstacle_to_restarts(cluster: &Cluster<'_>) -> Option<String> {
    for host in &cluster.inventory.hosts {
        if !cluster.node(host).is_observed() && !cluster.is_pending(host) {
            return Some(format!("`{}` cannot be reached", host.name));
        }
    }
    if cluster.members.as_ref().is_some_and(|health| health.is_full()) {
        return Some("the database is full".to_owned());
    }
    None
}

/// Checks passes in which members join or leave, for a cluster with adopted hosts: those that another tool has set up.
///
/// Refuses a new member if an adopted host runs an etcd that is too old for rolling changes. Also, etcd-ha takes over the
/// management of each adopted host that joins or leaves, so the user has to agree, and the host has to be fit for that.
fn check_adopted_hosts_in_member_change(planning: &mut Planning<'_>, passes: &[Draft]) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let sets_up_new_member = passes.iter().any(|pass| pass.stages_config());
    if sets_up_new_member {
        require_rolling_changes_possible(&planning.request.inventory, cluster)?;
    }
    let mut joining_or_leaving_hosts = Vec::new();
    for pass in passes {
        // `Prepare` writes the files of a host that joins in a later pass.
        if let Step::Leave(name) | Step::Join(name) | Step::Prepare(name) = &pass.step {
            joining_or_leaving_hosts.push(name.clone());
        }
    }
    let mut hosts_to_take_over = find_adopted_hosts(cluster);
    hosts_to_take_over.retain(|(host, _)| joining_or_leaving_hosts.contains(&host.name));
    check_takeover_of_hosts(planning, &hosts_to_take_over)
}

/// Schedules another round of planning after the last pass, to take over the adopted hosts (those that another tool has set up)
/// that these passes skip. Does so only if the user has agreed to a takeover.
fn schedule_takeover_of_other_members(
    take_over: TakeOver,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    passes: &mut [Draft],
) {
    if !has_agreed_to_takeover(take_over, evidence) {
        return;
    }
    let covers_all_adopted_hosts =
        find_adopted_hosts(cluster).iter().all(|(host, _)| is_target_of_any_pass(host, passes));
    if covers_all_adopted_hosts {
        return;
    }
    if let Some(last_pass) = passes.last_mut() {
        last_pass.decides_again = true;
    }
}

/// Whether some pass names the host among those that it is limited to.
fn is_target_of_any_pass(host: &Host, passes: &[Draft]) -> bool {
    passes.iter().any(|pass| pass.limit.contains(&host.name))
}

/// Plans the pass in which the host's member leaves the cluster by `playbook`. The inventory may lack the host.
pub(super) fn plan_leave(
    inventory: &Arc<Inventory>,
    host: &NamedHost,
    playbook: impl Into<Recipe>,
) -> Result<Draft, Halt> {
    let inventory = include_leaving_host(inventory, host)?;
    let mut pass = Draft::new(Step::Leave(host.name.clone()), playbook, &inventory).limit_to_host(&host.name);
    pass.scope.leaving = Some(host.name.clone());
    Ok(pass)
}

/// Returns an inventory that has the host whose member leaves, so that the run can connect to it. A missing host is added by its
/// address, with the settings that all hosts have. Refuses an address that contradicts the inventory.
fn include_leaving_host(inventory: &Arc<Inventory>, host: &NamedHost) -> Result<Arc<Inventory>, Halt> {
    let name = &host.name;
    if let Some(entry) = inventory.host(name) {
        refuse_contradicting_address(host, entry)?;
        return Ok(inventory.clone());
    }
    let extended_text = host.address.as_ref().and_then(|address| with_host(inventory.written(), name, address));
    let Some(extended_text) = extended_text else { return Err(NoSuchHost::among(inventory, name).into()) };
    Ok(Arc::new(inventory.edited(&extended_text)?))
}

/// Refuses if the user has given an address for a host, and the host's `entry` in the inventory has another one.
fn refuse_contradicting_address(requested: &NamedHost, entry: &Host) -> Result<(), Halt> {
    let NamedHost { name, address: Some(requested_address) } = requested else { return Ok(()) };
    if *requested_address != entry.address {
        let problem = format!("`{name}` has the address {} in the inventory", entry.address);
        let hint =
            "to remove another member with that name, use its ID as the name: `etcd-ha etcdctl member list` shows it";
        return Err(TaskError::problem(ExitStatus::Usage, problem, hint).into());
    }
    Ok(())
}

/// Builds the edit that gives the inventory's file `new_text` after the member of the host `name` has left. If the new text still
/// has that host, the host has only moved to another address.
fn build_edit_after_leave(inventory: &Inventory, name: &str, new_text: String) -> Edit {
    let path = inventory.path.display();
    let note = if has_removable_entry(&new_text, name) {
        format!("changed the address of {name} in {path}")
    } else {
        format!("removed {name} from {path}")
    };
    Edit {
        old: inventory.written().to_owned(),
        new: new_text,
        by_hand: format!("remove `{name}` from its `hosts` by hand"),
        notes: vec![note],
    }
}

/// Whether the inventory's text has an entry for the host, in a form that etcd-ha can remove.
fn has_removable_entry(inventory_text: &str, host_name: &str) -> bool {
    without_host(inventory_text, host_name).is_some()
}
