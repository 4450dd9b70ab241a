//! Finds hosts with the data of another member of the same cluster, as after cloning a machine or swapping two disks.
//!
//! etcd takes its identity from its data, so it runs as that other member. It also writes the name from its own options into that
//! member's entry in the member list. Only the peer URLs in the list are therefore reliable.

use super::error::{BootstrapError, DataProblem};
use super::found::Found;
use crate::cluster::health::{ClusterHealth, HealthIssue, MemberProbe};
use crate::desired::addresses::{has_place_of, peer_url};
use crate::inventory::{Host, Inventory};
use etcd::api::{CallError, Listed, Report};
use etcd::identity::{ClusterId, MemberId};
use std::collections::BTreeMap;

/// What is known about the member that belongs on a host.
struct HostIdentity<'a> {
    name: &'a str,
    /// `None` if the host was not observed.
    found: Option<&'a Found>,
    /// The listed member with the host's peer URL.
    own_member: Option<MemberId>,
}

/// Discards the answers from hosts with another member's data, so that no member counts twice. Also corrects the names that such
/// hosts have written into the member list. `found` describes the observed hosts.
#[must_use]
pub fn set_apart_misplaced(mut probes: Vec<MemberProbe>, found: &[Found]) -> Vec<MemberProbe> {
    let Some(report) = choose_report_with_member_list(&probes) else { return probes };
    let member_list = report.members.as_deref().unwrap_or_default();
    let mut hosts: Vec<HostIdentity<'_>> =
        probes.iter().map(|probe| identify_host(probe, &probes, found, member_list)).collect();
    for position in 0..hosts.len() {
        let host = &hosts[position];
        if host.own_member.is_some_and(|member| belongs_to_other_host(member, host, &hosts, member_list)) {
            hosts[position].own_member = None;
        }
    }
    let true_names = find_overwritten_names(member_list, &hosts);
    let misplaced_members: Vec<Option<MemberId>> =
        hosts.iter().map(|host| find_member_of_other_host(host, &hosts, report.status.cluster, member_list)).collect();

    for (probe, misplaced_member) in probes.iter_mut().zip(misplaced_members) {
        if let Some(member) = misplaced_member {
            probe.report = Err(CallError::Misplaced(member));
        }
        correct_names_in_answer(probe, &true_names);
    }
    probes
}

/// Chooses the answer with the most current member list. A member without a leader may have an old one.
fn choose_report_with_member_list(probes: &[MemberProbe]) -> Option<&Report> {
    let reports = probes.iter().filter_map(|probe| probe.report.as_ref().ok());
    let reports_with_list = reports.filter(|report| report.members.as_ref().is_ok_and(|list| !list.is_empty()));
    reports_with_list.max_by_key(|report| (report.status.leader.is_some(), report.status.applied_index))
}

/// Finds the listed member that belongs on the probed host. The peer URL in the host's own options counts first, since the
/// inventory may have a new one.
fn identify_host<'a>(
    probe: &'a MemberProbe,
    all_probes: &[MemberProbe],
    all_found: &'a [Found],
    member_list: &[Listed],
) -> HostIdentity<'a> {
    let found = all_found.iter().find(|found| found.host == probe.host);
    let mut own_member = find_member_at(member_list, &probe.peer_url);
    if let Some(found) = found
        && let Some(configured_url) = &found.configured_peer_url
    {
        let is_clone = all_probes.iter().any(|other| has_options_of_other_host(found, &other.host, &other.peer_url));
        let configured_member = find_member_at(member_list, configured_url);
        // If the host has got a new address, the member that is listed there may belong to the previous holder of that address.
        let is_address_inherited = found.lost_address.is_some() && !is_only_holder(found, own_member, all_found);
        if !is_clone && (configured_member.is_some() || is_address_inherited) {
            own_member = configured_member;
        }
    }
    HostIdentity { name: &probe.host, found, own_member }
}

/// Whether `host` has the data of `member`, and no other observed host has.
fn is_only_holder(host: &Found, member: Option<MemberId>, all_hosts: &[Found]) -> bool {
    let has_data = |found: &Found| found.wal.is_some_and(|log| Some(log.member) == member);
    has_data(host) && all_hosts.iter().filter(|other| has_data(other)).count() == 1
}

/// Returns the ID of the listed member with this peer URL.
fn find_member_at(member_list: &[Listed], peer_url: &str) -> Option<MemberId> {
    let member = member_list.iter().find(|member| has_place_of(&member.peer_urls, peer_url))?;
    Some(member.id)
}

/// Whether the options on a host have both the name and the peer URL of another host, as on a clone of that machine.
fn has_options_of_other_host(found: &Found, other_name: &str, other_peer_url: &str) -> bool {
    found.host != other_name
        && found.configured_name() == Some(other_name)
        && has_place_of(found.configured_peer_url.as_slice(), other_peer_url)
}

/// Returns the inventory's host whose name and peer URL are in the options on the host of `found`, if that is another host.
#[must_use]
pub fn find_original_of_clone<'i>(found: &Found, inventory: &'i Inventory) -> Option<&'i Host> {
    inventory.hosts.iter().find(|other| has_options_of_other_host(found, &other.name, &peer_url(other)))
}

/// Returns the listed member whose data is on `host`, if that member belongs elsewhere.
fn find_member_of_other_host(
    host: &HostIdentity<'_>,
    all_hosts: &[HostIdentity<'_>],
    cluster: ClusterId,
    member_list: &[Listed],
) -> Option<MemberId> {
    let log = host.found?.wal?;
    let is_listed = log.cluster == cluster && member_list.iter().any(|member| member.id == log.member);
    if !is_listed || host.own_member == Some(log.member) {
        return None;
    }
    let is_claimed = all_hosts.iter().any(|other| other.own_member == Some(log.member));
    if is_claimed || host.own_member.is_some() || belongs_to_other_host(log.member, host, all_hosts, member_list) {
        return Some(log.member);
    }
    // No URL matches, as in the middle of a move to another address.
    None
}

/// Whether `member` belongs on another host, although `holder` has its data or its address. That is so if the holder's own member
/// was removed, and either the options of another host name `member`, or a host without SSH has no other member left.
fn belongs_to_other_host(
    member: MemberId,
    holder: &HostIdentity<'_>,
    all_hosts: &[HostIdentity<'_>],
    member_list: &[Listed],
) -> bool {
    if !holder.found.is_some_and(|found| was_configured_member_removed(found, member_list)) {
        return false;
    }
    let is_claimed = |listed: &Listed| all_hosts.iter().any(|host| host.own_member == Some(listed.id));
    let are_other_members_claimed = member_list.iter().all(|listed| listed.id == member || is_claimed(listed));
    for other in all_hosts.iter().filter(|other| other.name != holder.name) {
        let may_be_owner = match other.found {
            Some(_) => other.own_member == Some(member),
            None => other.own_member.is_none() && are_other_members_claimed,
        };
        if may_be_owner {
            return true;
        }
    }
    false
}

/// Whether the member list has lost the member for which the host is set up.
fn was_configured_member_removed(found: &Found, member_list: &[Listed]) -> bool {
    let Some(configured_url) = &found.configured_peer_url else { return false };
    // A member that moves is listed with its new URL while the files with that URL are still staged.
    find_member_at(member_list, configured_url).is_none() && !found.has_staged_files
}

/// Returns the true name of each listed member whose entry has the name of another host.
fn find_overwritten_names(member_list: &[Listed], hosts: &[HostIdentity<'_>]) -> BTreeMap<MemberId, String> {
    let mut true_names = BTreeMap::new();
    for member in member_list {
        let Some(named_host) = hosts.iter().find(|host| host.name == member.name) else { continue };
        if named_host.own_member == Some(member.id) {
            continue;
        }
        // A renaming in the inventory also looks like this. But then the host's options have another name, and no name is doubled.
        let runs_with_that_name = named_host.found.and_then(Found::configured_name) == Some(named_host.name);
        let is_name_listed_twice = member_list.iter().any(|other| other.name == member.name && other.id != member.id);
        if (runs_with_that_name || is_name_listed_twice)
            && let Some(owner) = hosts.iter().find(|host| host.own_member == Some(member.id))
        {
            true_names.insert(member.id, owner.name.to_owned());
        }
    }
    true_names
}

/// Gives these members their true names in the member list of one answer.
fn correct_names_in_answer(probe: &mut MemberProbe, true_names: &BTreeMap<MemberId, String>) {
    let Ok(Report { members: Ok(member_list), .. }) = &mut probe.report else { return };
    for member in member_list {
        if let Some(name) = true_names.get(&member.id) {
            member.name.clone_from(name);
        }
    }
}

/// Returns the member whose data is on the host, if that member belongs on another host.
#[must_use]
pub fn find_misplaced_member(health: &ClusterHealth, host_name: &str) -> Option<MemberId> {
    match health.member(host_name)?.issue {
        Some(HealthIssue::Misplaced(member)) => Some(member),
        _ => None,
    }
}

/// Whether the host has another member's data, and its etcd can stop without costing the quorum. The quorum depends on that etcd
/// if it votes in the place of a member that is down.
#[must_use]
pub fn can_stop_misplaced_member(health: &ClusterHealth, host_name: &str) -> bool {
    let Some(member) = find_misplaced_member(health, host_name) else { return false };
    // The true member's reads may fail while the copy takes some of its messages, so following a leader has to suffice.
    let true_member_votes =
        health.reports().any(|(_, report)| report.status.member == member && report.status.leader.is_some());
    let others_are_a_quorum = health.has_quorum();
    // Members that merely cannot be asked may have a quorum.
    let some_member_lacks_leader = health.members.iter().any(|other| other.issue == Some(HealthIssue::NoLeader));
    let is_quorum_lost = some_member_lacks_leader && !health.proves_quorum();
    true_member_votes || others_are_a_quorum || is_quorum_lost
}

/// Returns a problem for each host with another member's data. Without a member list, only two hosts with the data of one member
/// are noticed, and it is unknown which of them has the copy.
#[must_use]
pub fn list_misplaced_data(found: &[Found], health: Option<&ClusterHealth>) -> Vec<BootstrapError> {
    let mut problems = Vec::new();
    let mut first_holders: BTreeMap<(ClusterId, MemberId), &str> = BTreeMap::new();
    for host in found {
        let Some(log) = host.wal else { continue };
        let member = log.member;
        if let Some(health) = health
            && find_misplaced_member(health, &host.host) == Some(member)
        {
            let owner = health.hosts_by_id().remove(&member);
            problems.push(host.error(DataProblem::OtherMember { member, owner }));
            continue;
        }
        let first_holder = *first_holders.entry((log.cluster, member)).or_insert(&host.host);
        if first_holder != host.host {
            problems.push(host.error(DataProblem::SameMember { member, other_host: first_holder.to_owned() }));
        }
    }
    problems
}

#[cfg(test)]
mod tests;
