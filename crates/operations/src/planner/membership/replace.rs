//! The passes of `replace`: a new member on the same host, or on another one.

use super::{build_edit_after_leave, plan_leave};
use crate::planner::as_running::derive_running_inventory;
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::found_certificates::can_issue_certificates;
use crate::planner::pass::{Draft, Edit, Step};
use crate::planner::repair::{diagnose_own_writes, find_reason_to_compare_data};
use crate::playbook::{Extent, Playbook, Recipe};
use crate::request::NamedHost;
use model::cluster::Cluster;
use model::cluster::bootstrap::Found;
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth};
use model::cluster::own_writes::Suspicion;
use model::cluster::replacement::{Order, Refused, Replacement};
use model::host::{HostFacts, OtherHost};
use model::inventory::{Host, Inventory, with_address, with_host, without_certificates, without_host};
use std::slice;
use std::sync::Arc;

/// The move of a member to another host, with the inventory at each of its stages.
struct HostMove<'a> {
    /// Has an address only if the user has taken the host out of the inventory already.
    old_host: NamedHost,
    new_name: &'a str,
    /// The inventory's text with the new host, and still with the old one.
    text_with_both: String,
    /// The inventory's text after the move.
    final_text: String,
    final_inventory: Arc<Inventory>,
}

/// Plans a new member on the host `name`, in the place of its present one. Normally the join pass does it all. If the host's data
/// is intact but disputed (it may have writes that the others lack), there are three passes: prepare, leave, and join.
pub(super) fn plan_replacement_in_place(
    inventory: &Arc<Inventory>,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    name: &str,
) -> Result<Vec<Draft>, Halt> {
    let join = plan_join(inventory, cluster, name)?;
    if !has_intact_but_disputed_data(inventory, cluster, evidence, name)? {
        return Ok(vec![join]);
    }
    // The join refuses a host with intact data, so the old member leaves in a pass of its own.
    let mut preparation = plan_preparation_for_join(&join, name);
    preparation.playbook.settings.accepts_intact_data = true;
    let host = NamedHost { name: name.to_owned(), address: None };
    let leave = plan_leave(inventory, &host, Recipe::built_in("remove")?.without_health())?;
    Ok(vec![preparation, leave, join])
}

/// Plans the passes (playbook runs) that move the member on the host `old_name` to `new_host`: the new member joins and the old
/// one leaves, in the order that is safe for the cluster.
pub(super) fn plan_move_to_host(
    inventory: &Arc<Inventory>,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    old_name: &str,
    new_host: &NamedHost,
) -> Result<Vec<Draft>, Halt> {
    if inventory.host(&new_host.name).is_none() && new_host.address.is_none() {
        return Err(Refused::NoAddress(new_host.name.clone()).into());
    }
    evidence.require_members_and_hashes()?;
    // Without a member list, the old member cannot be found.
    let Some(health) = cluster.members.as_deref() else { return Err(Refused::NoHost(old_name.to_owned()).into()) };
    let order = choose_order_of_move(inventory, cluster, health, evidence, old_name, new_host)?;
    // If the old member has left already, as after an interrupted run, only the join remains.
    if order == Order::JoinOnly {
        return Ok(vec![plan_join(inventory, cluster, &new_host.name)?]);
    }
    let host_move = prepare_host_move(inventory, cluster, health, old_name, new_host)?;
    refuse_move_to_same_data(health, evidence, &host_move)?;
    if order == Order::JoinFirst {
        plan_join_then_leave(inventory, cluster, host_move)
    } else {
        plan_leave_then_join(inventory, cluster, host_move)
    }
}

/// Decides whether the new member joins before or after the old one leaves. Joining first lets the cluster spare a member all the
/// time, but needs an old member that serves: etcd adds no member while a voter is down.
fn choose_order_of_move(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    health: &ClusterHealth,
    evidence: &Evidence,
    old_name: &str,
    new_host: &NamedHost,
) -> Result<Order, Halt> {
    let replacement = Replacement {
        old: old_name,
        name: &new_host.name,
        address: new_host.address.as_deref(),
        serves: does_member_serve(inventory, health, evidence, old_name)?,
        stopped: is_member_only_stopped(inventory, cluster, evidence, old_name)?,
    };
    let order = replacement.order(inventory, health)?;
    Ok(order)
}

/// Works out the inventory at each stage of a member's move from the host `old_name` to `new_host`. Refuses if the inventory's
/// text cannot be edited that way.
fn prepare_host_move<'a>(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    health: &ClusterHealth,
    old_name: &str,
    new_host: &'a NamedHost,
) -> Result<HostMove<'a>, Halt> {
    let text_with_both = write_new_host_into_text(inventory, cluster, old_name, new_host).ok_or(Refused::NoPlace)?;
    // A host that keeps its name has only one entry, which must stay.
    let must_delete_old_entry = inventory.host(old_name).is_some() && new_host.name != old_name;
    let final_text = if must_delete_old_entry {
        without_host(&text_with_both, old_name).ok_or(Refused::NoPlace)?
    } else {
        text_with_both.clone()
    };
    let final_inventory = Arc::new(inventory.edited(&final_text)?);
    let old_host = NamedHost { name: old_name.to_owned(), address: find_address_outside_inventory(health, old_name) };
    Ok(HostMove { old_host, new_name: &new_host.name, text_with_both, final_text, final_inventory })
}

/// Returns the address that etcd's member list has for the member `name`, if the inventory no longer lists its host.
fn find_address_outside_inventory(health: &ClusterHealth, name: &str) -> Option<String> {
    let hosts_outside_inventory = health.unknown_hosts();
    hosts_outside_inventory.into_iter().find(|host| host.name == name).map(|host| host.address)
}

/// Returns the inventory's text with `new_host` in it: as a new entry or, if it keeps the name `old_name`, as the new address of
/// that entry. `None` if the text cannot be edited.
fn write_new_host_into_text(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    old_name: &str,
    new_host: &NamedHost,
) -> Option<String> {
    let text = inventory.written();
    let Some(new_address) = &new_host.address else {
        // The user may omit the address only for a host that the inventory has already.
        return Some(text.to_owned());
    };
    let Some(existing_entry) = inventory.host(&new_host.name) else {
        return with_host(text, &new_host.name, new_address);
    };
    if new_host.name != old_name {
        // The user has added the new host already.
        return Some(text.to_owned());
    }
    move_entry_to_address(text, cluster, existing_entry, new_address)
}

/// Returns the inventory's text with `new_address` as the host's address. `None` if the address cannot be edited.
///
/// The host's certificate files stay behind on the old machine. If etcd-ha can issue new ones, this tries to drop their paths.
fn move_entry_to_address(text: &str, cluster: &Cluster<'_>, host: &Host, new_address: &str) -> Option<String> {
    let moved_text = with_address(text, &host.name, new_address)?;
    if !can_issue_certificates(cluster, host) {
        return Some(moved_text);
    }
    let text_without_paths = without_certificates(&moved_text, |name| name == host.name);
    Some(text_without_paths.unwrap_or(moved_text))
}

/// Plans a move in which the new member joins before the old one leaves. Each pass writes its change into the inventory's file.
fn plan_join_then_leave(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    host_move: HostMove<'_>,
) -> Result<Vec<Draft>, Halt> {
    let HostMove { old_host, new_name, text_with_both, final_text, .. } = host_move;
    let inventory_with_both = Arc::new(inventory.edited(&text_with_both)?);
    let mut join = plan_join(&inventory_with_both, cluster, new_name)?;
    if text_with_both != inventory.written() {
        let by_hand = format!("add `{new_name}` to its `hosts` by hand");
        join.edit = Some(Edit { old: inventory.written().to_owned(), new: text_with_both, by_hand, notes: Vec::new() });
    }
    let mut leave = plan_leave(&inventory_with_both, &old_host, Playbook::built_in("remove")?)?;
    leave.edit = Some(build_edit_after_leave(&inventory_with_both, &old_host.name, final_text));
    Ok(vec![join, leave])
}

/// Plans a move in which the old member leaves before the new one joins. The new host is prepared first, so that a problem there
/// ends the run before the member list changes.
fn plan_leave_then_join(
    inventory: &Arc<Inventory>,
    cluster: &Cluster<'_>,
    host_move: HostMove<'_>,
) -> Result<Vec<Draft>, Halt> {
    let HostMove { old_host, new_name, final_text, final_inventory, .. } = host_move;
    let join = plan_join(&final_inventory, cluster, new_name)?;
    let preparation = plan_preparation_for_join(&join, new_name);
    let mut leave = plan_leave(inventory, &old_host, Recipe::built_in("remove")?.without_health())?;
    leave.scope.has_successor = true;
    leave.edit = Some(build_edit_after_leave(inventory, &old_host.name, final_text));
    Ok(vec![preparation, leave, join])
}

/// Plans the pass in which the host `name` gets a new member, with the version and the settings that the cluster runs. The host
/// may still have the data of a removed member.
fn plan_join(inventory: &Inventory, cluster: &Cluster<'_>, name: &str) -> Result<Draft, Halt> {
    let running = derive_running_inventory(inventory, cluster, Some(name));
    let playbook = Playbook::built_in("replace")?;
    let mut pass = Draft::new(Step::Join(name.to_owned()), playbook, &Arc::new(running.inventory)).limit_to_host(name);
    pass.warnings.extend(running.warning);
    Ok(pass)
}

/// Returns the first part of a join as a pass of its own: it checks the host, and gives it its files.
fn plan_preparation_for_join(join: &Draft, host_name: &str) -> Draft {
    let mut preparation = Draft { step: Step::Prepare(host_name.to_owned()), ..join.clone() };
    preparation.playbook.extent = Extent::Preparation;
    preparation
}

/// Whether the member on the host `name` looks intact, but may have writes that the others lack. Such a member must not start,
/// since the leader could overwrite those writes.
fn has_intact_but_disputed_data(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    name: &str,
) -> Result<bool, Halt> {
    let Some(host) = inventory.host(name) else { return Ok(false) };
    let is_data_known_to_be_wrong = find_reason_to_compare_data(cluster, host) == Some(Suspicion::Differs);
    if is_data_known_to_be_wrong {
        return Ok(false);
    }
    let possible_own_writes = diagnose_own_writes(cluster, evidence, host)?;
    Ok(possible_own_writes.is_some())
}

/// Whether the member called `name` serves, as seen from this machine or from the other hosts, or will serve after an election.
fn does_member_serve(
    inventory: &Inventory,
    health: &ClusterHealth,
    evidence: &Evidence,
    name: &str,
) -> Result<bool, Halt> {
    if waits_for_election(health, name) {
        return Ok(true);
    }
    let Some(host) = inventory.host(name) else { return Ok(serves_outside_inventory(health, name)) };
    if health.has_wrong_data(name) {
        // The inventory's host does not hold this member's data, so the member can only run elsewhere.
        return Ok(serves_outside_inventory(health, name));
    }
    if health.member(name).is_some_and(MemberHealth::serves) {
        return Ok(true);
    }
    // This machine may be the only one that cannot reach the member, so the other hosts ask it.
    serves_as_seen_from_other_hosts(evidence, host)
}

/// Whether the member on the host `name` only lacks a leader, which the voters are electing. No member serves during an
/// election, so that is no sign of a broken member.
fn waits_for_election(health: &ClusterHealth, name: &str) -> bool {
    let is_electing = health.can_elect() && !health.proves_quorum();
    let lacks_leader = health.member(name).is_some_and(|member| member.issue == Some(HealthIssue::NoLeader));
    is_electing && lacks_leader
}

/// Whether a member called `name` serves on a host that the inventory does not list.
fn serves_outside_inventory(health: &ClusterHealth, name: &str) -> bool {
    health.unknown_hosts().iter().any(|host| host.name == name && host.serves)
}

/// Whether the member on `host` serves when the other hosts ask it for its status.
fn serves_as_seen_from_other_hosts(evidence: &Evidence, host: &Host) -> Result<bool, Halt> {
    let asked_members = [OtherHost::of(host)];
    let answers = evidence.ask_for_answering_members(&asked_members)?;
    let Some((_member, status_report)) = answers.first() else { return Ok(false) };
    match status_report {
        Some(report) => Ok(report.status.leader.is_some()),
        // The member has answered, but refused our credentials. It runs, so assume that it serves.
        None => Ok(true),
    }
}

/// Whether the member on the host `name` is stopped and has sound data, so that a plain start would bring it back.
fn is_member_only_stopped(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    name: &str,
) -> Result<bool, Halt> {
    let Some(host) = inventory.host(name) else { return Ok(false) };
    let Ok(facts) = cluster.facts.of(name).required() else { return Ok(false) };
    let is_ready_to_start = facts.unit.stopped() && has_sound_data(cluster, host, facts);
    if !is_ready_to_start {
        return Ok(false);
    }
    // A start could lose writes that only this member has.
    let may_have_own_writes = has_intact_but_disputed_data(inventory, cluster, evidence, name)?;
    Ok(!may_have_own_writes)
}

/// Whether the host's member has data that is neither damaged nor known to differ from the cluster's.
fn has_sound_data(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> bool {
    if !facts.has_wal() {
        return false;
    }
    let installed_member = Found::on(host, facts);
    if installed_member.is_lost() {
        return false;
    }
    let differs_from_cluster = cluster.members.as_ref().is_some_and(|health| health.has_wrong_data(&host.name));
    !differs_from_cluster
}

/// Refuses a move if the new host has the old member's data: it is the old host under another address, or a clone of it.
fn refuse_move_to_same_data(health: &ClusterHealth, evidence: &Evidence, host_move: &HostMove<'_>) -> Result<(), Halt> {
    let new_host = host_move.final_inventory.host(host_move.new_name).ok_or(Refused::NoPlace)?;
    let reached_hosts = evidence.ask_for_reachable_hosts(slice::from_ref(new_host))?;
    // An unreachable host cannot be judged here; the pass that sets it up will fail.
    let Some((_, facts)) = reached_hosts.first() else { return Ok(()) };
    let installed_member = Found::on(new_host, facts);
    let Some(wal_on_new_host) = installed_member.wal else { return Ok(()) };
    let old_name = &host_move.old_host.name;
    if health.list().iter().any(|member| member.name == *old_name && member.id == wal_on_new_host.member) {
        return Err(Refused::SameData(old_name.clone()).into());
    }
    Ok(())
}
