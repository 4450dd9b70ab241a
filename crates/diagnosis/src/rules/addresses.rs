//! Hosts that have got a new address, which the inventory has already.

use super::data::needs_new_member;
use crate::cause::{Cause, ProcessFault};
use crate::command::Command;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{APPLIES_CHANGES, Fix, Remedy};
use model::cluster::HostNode;
use model::cluster::bootstrap::{Found, moved};
use model::desired::addresses::{has_place_of, peer_url};
use model::desired::config::value_of;
use model::inventory::Host;
use std::net::IpAddr;

/// Returns the address for which the host's member is set up, if the host has lost it and the inventory has changed nothing else
/// about that member's identity.
pub(super) fn find_old_address(node: &HostNode<'_>) -> Option<IpAddr> {
    let found = Found::on(node.host, node.facts);
    let old_address = found.lost_address?;
    // Another tool's options need not have the name that the inventory uses.
    let has_our_options = found.adopted.is_none();
    let is_renamed = has_our_options && found.configured_name() != Some(&node.host.name);
    let has_other_data_folder = moved(&found).iter().any(|error| error.problem.moves_data());
    if is_renamed || has_other_data_folder {
        return None;
    }
    let listeners = value_of(found.environment.as_deref()?, "ETCD_LISTEN_PEER_URLS")?;
    let is_bound_to_old_address = listeners.contains(found.configured_peer_url.as_deref()?);
    let is_healthy = node.member().is_some_and(|member| member.issue.is_none());
    // The host may never have had the old address itself: NAT leads from there to a member that listens on all addresses.
    if is_healthy && !is_bound_to_old_address {
        return None;
    }
    Some(old_address)
}

/// Adds the finding about the host's lost address to its other `findings`, and marks those as effects that follow from it.
pub(super) fn add_lost_address(
    observation: &Observation<'_>,
    node: &HostNode<'_>,
    old_address: IpAddr,
    findings: &mut Vec<Finding>,
) {
    let mut finding = Finding::of(node.host, Cause::AddressLost { old_address });
    if node.host.supervisor().gets_files_from_kubeadm() {
        // kubeadm has written the address into the manifests and the certificates of the whole control plane.
        findings.iter_mut().for_each(Finding::demote);
        let step = format!(
            "give the host {old_address} back, and write that into the inventory; or run `kubeadm reset` and `kubeadm join` there"
        );
        findings.push(finding.by_hand(ManualStep::RestoreAddress, step));
        return;
    }
    findings.iter_mut().filter(|other| is_ended_by_move(&other.cause)).for_each(Finding::demote);
    // A member that is rebuilt gets the new address anyway.
    if !findings.iter().any(Finding::is_fault) {
        finding = finding.next(choose_way_to_move(observation, node));
    }
    // With a quorum, the old address would not help a host without a member, and another member may have it by now.
    if observation.can_change_members() && needs_new_member(node) {
        findings.push(finding);
        return;
    }
    let step =
        format!("give the host {old_address} back, write that into the inventory, and run `etcd-ha explain` again");
    // Without a quorum, a deploy needs all members, and only a start shows whether a stopped member's data is intact.
    let is_deploy_uncertain = finding.fix().is_none() && observation.nodes().any(|other| other.facts.unit.stopped());
    let position = if is_deploy_uncertain { 0 } else { finding.remedies.len() };
    finding.remedies.insert(position, Remedy::Manual(ManualStep::RestoreAddress, step));
    findings.push(finding);
}

/// Whether a member with a lost address has this fault until it is started at its new address, and no other fix ends it.
fn is_ended_by_move(cause: &Cause) -> bool {
    match cause {
        Cause::Logged(signature) => !signature.needs_new_member,
        Cause::Stopped | Cause::Crashing | Cause::Frozen | Cause::NotEnabled => true,
        Cause::NotServing(_) | Cause::OutsideQuorum | Cause::NotAsked(_) | Cause::Loading => true,
        Cause::Process(ProcessFault::Suspended(_) | ProcessFault::Killed) => true,
        Cause::NoTls | Cause::NameNotCertified { .. } | Cause::CertificateExpired => true,
        _ => false,
    }
}

/// Returns the command that moves the host's member to its new address, if one can do that now.
fn choose_way_to_move(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Remedy> {
    let hosts = &node.cluster.inventory.hosts;
    if is_new_address_listed_for_other_member(node) || hosts.iter().any(|other| has_old_address_unseen(node, other)) {
        return None;
    }
    let is_only_member = node.cluster.members.as_ref().is_some_and(|health| health.voters() == 1);
    if is_only_member || observation.can_change_members() {
        return Some(Remedy::Repair(Fix::Move));
    }
    // The member list changes only with a quorum. For that, a deploy lets the members meet at their old addresses.
    let able_members = observation.nodes().filter(can_join_election).count();
    if able_members == hosts.len() && !observation.has_foreign_members() {
        return Some(Remedy::Choose(Command::DEPLOY, APPLIES_CHANGES.to_owned()));
    }
    None
}

/// Whether the member could vote once it reaches the others: it has its data, and no process that fails to answer.
fn can_join_election(node: &HostNode<'_>) -> bool {
    let answers = node.member().is_some_and(|member| member.probe.report.is_ok());
    !needs_new_member(node) && (answers || !node.facts.unit.ready())
}

/// Whether another member is still listed with the host's new peer URL. etcd refuses a URL that is in use, so that one moves first.
fn is_new_address_listed_for_other_member(node: &HostNode<'_>) -> bool {
    let Some(health) = node.cluster.members.as_deref() else { return false };
    let own_member = node.member().and_then(|member| member.id);
    let new_url = peer_url(node.host);
    health.list().iter().any(|member| Some(member.id) != own_member && has_place_of(&member.peer_urls, &new_url))
}

/// Whether `other` cannot be observed, and the inventory gives it the old peer URL of `node`. It is then unclear to which of the two
/// hosts the member with that URL belongs.
fn has_old_address_unseen(node: &HostNode<'_>, other: &Host) -> bool {
    let old_url = Found::on(node.host, node.facts).configured_peer_url;
    !node.cluster.node(other).is_observed() && has_place_of(old_url.as_slice(), &peer_url(other))
}
