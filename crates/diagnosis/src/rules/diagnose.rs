//! Applies all rules, and decides which findings come first.

use super::adopted_units::replace_unsafe_starts;
use super::lockouts::diagnose_lockouts;
use super::{
    access, addresses, admission, adopted_certificates, alarms, clients, credentials, data, host, journals, links,
    logged, member_list, misplaced, names, notices, pods, ports, process, quorum, root_causes, upkeep,
};
use crate::cause::Cause;
use crate::finding::{Finding, Severity};
use crate::observation::Observation;
use model::cluster::HostNode;
use model::cluster::health::Verdict;
use model::inventory::Host;

/// All that is wrong with a cluster, the most important first.
#[must_use]
pub fn diagnose(observation: &Observation<'_>) -> Vec<Finding> {
    let hosts = observation.cluster.inventory.hosts.iter();
    let mut of_hosts: Vec<Finding> = hosts.flat_map(|host| of_host(observation, host)).collect();
    let mut findings = root_causes::findings(observation);
    if findings.is_empty() {
        replace_unsafe_starts(observation, &mut of_hosts);
        findings = with_faults_of_cluster(observation, of_hosts);
    } else {
        // A restore gives the members the inventory's addresses.
        let is_restoring = observation.cluster.unfinished_restore().is_some();
        let has_pods = observation.cluster.inventory.has_pods();
        for finding in &mut of_hosts {
            // No command can start a pod before its host has the manifest's address again.
            let is_lost_address_of_pod = has_pods && matches!(finding.cause, Cause::AddressLost { .. });
            if !is_lost_address_of_pod && (is_restoring || !is_move(finding)) {
                finding.demote();
            }
        }
        findings.extend(of_hosts);
        findings.extend(member_list::rivals(observation));
    }
    settle_moves_first(&mut findings);
    misplaced::put_return_of_data_first(&mut findings);
    findings.extend(clients::findings(observation));
    findings.extend(links::report_closed_client_ports(observation));
    findings.extend(notices::findings(observation));
    findings.extend(admission::list_notices(observation));
    findings.extend(pods::list_notices(observation));
    findings.extend(upkeep::findings(observation));
    findings.sort_by_key(|finding| finding.severity);
    if !findings.is_empty() {
        findings.splice(..0, notices::other_run(observation));
    }
    findings
}

fn is_move(finding: &Finding) -> bool {
    matches!(finding.cause, Cause::Moved(_)) && finding.severity != Severity::Effect
}

/// A fix would use the inventory's addresses and folders, so none runs while they differ from a member's.
fn settle_moves_first(findings: &mut [Finding]) {
    if !findings.iter().any(is_move) {
        return;
    }
    for finding in findings.iter_mut().filter(|finding| !is_move(finding)) {
        if finding.cause.is_of_quorum() { finding.remedies.clear() } else { finding.postpone() }
    }
}

fn with_faults_of_cluster(observation: &Observation<'_>, mut of_hosts: Vec<Finding>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(adopted_certificates::finding(observation.cluster));
    findings.extend(diagnose_lockouts(observation.cluster));
    findings.extend(credentials::findings(observation));
    findings.extend(member_list::old_inventory(observation));
    if let Some(finding) = root_causes::not_founded(observation) {
        of_hosts.iter_mut().for_each(Finding::postpone);
        findings.push(finding);
    } else {
        findings.extend(quorum::finding(observation, &mut of_hosts));
    }
    findings.extend(of_hosts);
    findings.extend(member_list::findings(observation));
    findings.extend(alarms::findings(observation));
    findings.extend(ports::small_mtu(observation));
    links::add_broken_links(observation, &mut findings);
    names::add_unresolved_names(observation, &mut findings);
    if let Some(health) = &observation.health
        && health.verdict != Verdict::Healthy
        && !findings.iter().any(Finding::is_fault)
    {
        findings.push(
            Finding::fault(Cause::Unexplained { summary: health.summary() }).next([observation.line("status", "")]),
        );
    }
    findings
}

fn of_host(observation: &Observation<'_>, host: &Host) -> Vec<Finding> {
    let cluster = observation.cluster;
    let Ok(facts) = cluster.facts.of(&host.name).required() else { return vec![access::finding(observation, host)] };
    let node = &HostNode { cluster, host, facts, turn: None, probe: None };
    if let Some(finding) = access::without_root(node).or_else(|| member_list::pending(observation, node)) {
        return vec![finding];
    }
    let mut findings = of_member(observation, node);
    add_changes_of_identity(observation, node, &mut findings);
    if misplaced::runs_on_other_host(observation, node) && !data::needs_new_member(node) {
        findings.iter_mut().for_each(Finding::postpone);
    }
    findings.extend(misplaced::diagnose_overwritten_entry(node));
    if !findings.iter().any(Finding::is_fault) {
        findings.extend(journals::of_healthy_member(observation, node));
    }
    // Another fault may be the cause of a wrong certificate.
    if findings.iter().all(|finding| !finding.is_fault() || matches!(finding.cause, Cause::NotServing(_))) {
        findings.extend(ports::wrong_certificate(observation, host));
    }
    if facts.service.is_kept_down
        && let Some(first) = findings.first_mut()
    {
        first
            .evidence
            .push("etcd stays down since the host's boot, because a newer cluster has replaced its own".to_owned());
    }
    let has_fault = findings.iter().any(Finding::is_fault);
    findings.extend(host::closed_ports(node, has_fault));
    findings
}

/// Adds a finding if the host's member has another name, address, port or folder than the inventory. Marks the host's other
/// `findings` as effects if they follow from that difference.
fn add_changes_of_identity(observation: &Observation<'_>, node: &HostNode<'_>, findings: &mut Vec<Finding>) {
    // The options of a clone were never those of this host, and its new member gets others.
    if misplaced::is_clone(node) && data::needs_new_member(node) {
        return;
    }
    if let Some(old_address) = addresses::find_old_address(node) {
        addresses::add_lost_address(observation, node, old_address, findings);
        return;
    }
    // After an edit of the inventory, the member only seems lost or broken, since the inventory points to the wrong place.
    let moved = member_list::moved(node);
    if moved.is_some() || member_list::is_registered_elsewhere(node) {
        findings.iter_mut().for_each(Finding::demote);
    }
    findings.extend(moved);
}

/// The faults of a member, in the order in which they have to be dealt with. Only the first one has fixes.
fn of_member(observation: &Observation<'_>, node: &HostNode<'_>) -> Vec<Finding> {
    let mut findings = host::obstacles(observation, node);
    findings.extend(data::unclear(node));
    let is_data_unknown =
        findings.iter().any(|finding| matches!(finding.cause, Cause::NotMounted | Cause::UnclearData(_)));
    let mut of_data = data::finding(observation, node);
    if is_data_unknown {
        of_data.iter_mut().for_each(Finding::demote);
    }
    if of_data.is_some() {
        findings.extend(logged::diagnose_port_of_new_member(observation, node));
    }
    findings.extend(of_data);
    findings.extend(member_list::retired(node));
    findings.extend(host::rewritten_unit(node));
    if findings.is_empty() {
        findings
            .extend(process::finding(observation, node).map(|finding| journals::refine(observation, node, finding)));
    }
    findings.extend(host::before_next_start(observation, node));
    if findings.is_empty() {
        findings.extend(pods::diagnose_parked_api_server(observation, node));
    }
    // A mere notice must not take the fix from a fault.
    findings.sort_by_key(|finding| finding.severity == Severity::Notice);
    findings.iter_mut().skip(1).for_each(Finding::postpone);
    findings
}
