//! Hosts with the data of another member: clones, copies and swapped disks.

use super::data::{explain_delay_of_new_member, needs_new_member, with_new_member};
use crate::cause::{Cause, Misplacement};
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{Fix, Remedy};
use crate::unusable_data::name_data_folders;
use etcd::identity::MemberId;
use model::cluster::HostNode;
use model::cluster::bootstrap::misplaced::{can_stop_misplaced_member, find_misplaced_member, find_original_of_clone};
use model::cluster::bootstrap::{Found, wal_head};
use model::cluster::health::{ClusterHealth, Verdict};
use model::desired::addresses::{advertised_url, has_place_of};
use model::desired::config::value_of;

/// Returns the finding if the host has the data of a member that belongs on another host, the owner.
pub(super) fn diagnose_misplaced_data(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let health = node.cluster.members.as_deref()?;
    let member = wal_head(node.facts)?.member;
    if find_misplaced_member(health, &node.host.name) != Some(member) {
        return None;
    }
    let owner_name = health.hosts_by_id().remove(&member).unwrap_or_else(|| format!("member {member}"));
    let owner = observation.nodes().find(|other| other.host.name == owner_name);
    let cause = Cause::Misplaced(classify_misplacement(node, member, owner_name, owner.as_ref()));
    let evidence = format!("the write-ahead log in {} is that of member {member}", node.layout().wal);
    let finding = Finding::of(node.host, cause).because([evidence]);

    if health.has_undisputed_quorum() {
        let finding = with_new_member(observation, node, health, add_stop_if_running(finding, node));
        return Some(add_manual_removal_if_stuck(finding, node));
    }
    Some(add_steps_without_quorum(observation, finding, node, owner.as_ref(), health))
}

/// Tells how the data of `member` has got onto the host of `node`, by what the host on which it belongs has now.
/// `owner_node` is `None` if that host was not observed.
fn classify_misplacement(
    node: &HostNode<'_>,
    member: MemberId,
    owner: String,
    owner_node: Option<&HostNode<'_>>,
) -> Misplacement {
    let member_on_owner = owner_node.and_then(|owner_node| wal_head(owner_node.facts)).map(|log| log.member);
    let own_member = node.member().and_then(|health| health.id);
    if own_member.is_some() && member_on_owner == own_member {
        return Misplacement::Swapped { owner };
    }
    if is_clone(node) {
        return Misplacement::Cloned { owner };
    }
    if member_on_owner == Some(member) {
        return Misplacement::Copied { owner };
    }
    Misplacement::Moved { owner }
}

/// Whether the host's options have the name and the peer URL of another host of the inventory.
pub(super) fn is_clone(node: &HostNode<'_>) -> bool {
    find_original_of_clone(&Found::on(node.host, node.facts), node.cluster.inventory).is_some()
}

/// Adds the fix that stops the host's etcd, which has another member's data: two processes with one ID take each other's
/// messages. An etcd that crashes at each start does no such harm.
fn add_stop_if_running(finding: Finding, node: &HostNode<'_>) -> Finding {
    let runs_without_crashing = Found::on(node.host, node.facts).may_write();
    if runs_without_crashing {
        return finding.run([Fix::StopMisplaced]);
    }
    finding
}

/// If no command helps a host with another member's data yet, has the user move that data away, since it blocks the repair of the
/// other member. The caller has made sure that a quorum serves without that data.
fn add_manual_removal_if_stuck(finding: Finding, node: &HostNode<'_>) -> Finding {
    if !finding.remedies.is_empty() {
        return finding;
    }
    let folders = name_data_folders(node.host);
    let step = format!("stop etcd here, move {folders} to another folder, and run `etcd-ha explain` again");
    finding.by_hand(ManualStep::PutDataAside, step)
}

/// Adds the way out for a host with another member's data, if the remaining members are no quorum that could rebuild it.
/// `owner` is the host on which the data belongs, if it was observed.
fn add_steps_without_quorum(
    observation: &Observation<'_>,
    finding: Finding,
    node: &HostNode<'_>,
    owner: Option<&HostNode<'_>>,
    health: &ClusterHealth,
) -> Finding {
    let is_running = Found::on(node.host, node.facts).may_write();
    let votes_for_owner = is_running && !can_stop_misplaced_member(health, &node.host.name);
    match owner {
        // This host has the member's only or newest data.
        Some(owner) if votes_for_owner || needs_new_member(owner) => add_return_of_data(finding, node, owner),
        Some(_) if is_running => finding.run([Fix::StopMisplaced]),
        None if votes_for_owner => finding.by_hand(
            ManualStep::PutDataAside,
            format!(
                "the quorum depends on it, so first bring back the host on which that data belongs. If that host is gone \
                 permanently, stop etcd here, move {} to another folder, and run `etcd-ha explain` again",
name_data_folders(node.host)
            ),
        ),
        _ => finding.outside(explain_delay_of_new_member(observation, node)),
    }
}

/// Adds the manual step that moves the data on the host of `node` back to `owner`, the host on which it belongs.
fn add_return_of_data(finding: Finding, node: &HostNode<'_>, owner: &HostNode<'_>) -> Finding {
    let holder_name = &node.host.name;
    let owner_name = &owner.host.name;
    let movement = if matches!(finding.cause, Cause::Misplaced(Misplacement::Swapped { .. })) {
        format!("swap their disks or their {} back", name_data_folders(node.host))
    } else {
        format!("put any data of {owner_name} aside, move {} to {owner_name}", name_data_folders(node.host))
    };
    let is_swapped = matches!(finding.cause, Cause::Misplaced(Misplacement::Swapped { .. }));
    let condition = if is_swapped { "" } else { "if that is the member's newest data, and no older copy, " };
    let step = format!(
        "{condition}this loses nothing: stop etcd on {holder_name} and {owner_name}, {movement}, and run `etcd-ha explain` again"
    );
    finding.by_hand(ManualStep::ReturnData, step)
}

/// If a quorum needs data to return to its host, drops the other findings' advice
/// to leave all data where it is.
pub(super) fn put_return_of_data_first(findings: &mut [Finding]) {
    let mut remedies = findings.iter().flat_map(|finding| &finding.remedies);
    if !remedies.any(|remedy| matches!(remedy, Remedy::Manual(ManualStep::ReturnData, _))) {
        return;
    }
    for finding in findings {
        if matches!(finding.cause, Cause::TooFewServe { .. }) {
            finding.demote();
        } else if finding.cause.is_of_quorum() {
            finding.remedies.clear();
        } else if is_unusable_data(&finding.cause) {
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Outside(_)));
        }
    }
}

/// Whether the cause is that a host's data is lost, damaged or not its own.
fn is_unusable_data(cause: &Cause) -> bool {
    match cause {
        Cause::LogLost { .. } | Cause::DatabaseLost { .. } | Cause::DataTooOld { .. } => true,
        Cause::LogDamaged { .. } | Cause::DatabaseDamaged | Cause::OtherCluster(_) | Cause::Misplaced(_) => true,
        Cause::Logged(signature) => signature.needs_new_member,
        _ => false,
    }
}

/// Whether an etcd on another host runs with the data of this host's member. The member must not start beside it.
pub(super) fn runs_on_other_host(observation: &Observation<'_>, node: &HostNode<'_>) -> bool {
    let Some(health) = node.cluster.members.as_deref() else { return false };
    let Some(own_member) = node.member().and_then(|member| member.id) else { return false };
    observation.nodes().any(|other| {
        find_misplaced_member(health, &other.host.name) == Some(own_member)
            && Found::on(other.host, other.facts).may_write()
    })
}

/// Returns the notice if another host has run with this member's data, and has left its own client URL in the member's entry.
/// Clients that read the member list miss the member until it starts again.
pub(super) fn diagnose_overwritten_entry(node: &HostNode<'_>) -> Option<Finding> {
    let health = node.cluster.members.as_deref()?;
    if health.verdict != Verdict::Healthy {
        return None;
    }
    let own_member = node.member()?.id?;
    let listed_urls = &health.list().iter().find(|member| member.id == own_member)?.client_urls;
    let own_urls = value_of(node.facts.config.environment.as_deref()?, "ETCD_ADVERTISE_CLIENT_URLS")?;
    if own_urls.split(',').any(|url| has_place_of(listed_urls, url)) {
        return None;
    }
    let mut other_hosts = node.cluster.inventory.hosts.iter().filter(|other| other.name != node.host.name);
    let other = other_hosts.find(|other| has_place_of(listed_urls, &advertised_url(other)))?;
    Some(Finding::notice(Cause::ListedAsOther { other: other.name.clone() }).on(node.host).run([Fix::Republish]))
}
