//! Members that run, but whose hosts cannot connect to each other.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Observation;
use crate::probes::BrokenLink;
use crate::remedy::Remedy;
use etcd::signature::Specificity;

const ADVICE: &str = "check the routes (`ip route get ADDRESS`), VPNs and firewalls between these hosts";

/// Names a broken link as the cause for each member at its ends that fails without a more precise cause. If `findings` has no
/// fault, adds a notice instead: a link between two followers is not missed until one of them leads.
pub(super) fn add_broken_links(observation: &Observation<'_>, findings: &mut Vec<Finding>) {
    // The port of a member that hangs can seem closed although the network works.
    let links: Vec<&BrokenLink> =
        observation.details.broken_links.iter().filter(|link| is_known_to_listen(observation, &link.to)).collect();
    if links.is_empty() {
        return;
    }
    if !findings.iter().any(Finding::is_fault) {
        let evidence = links.into_iter().map(describe_link);
        findings.push(Finding::notice(Cause::BrokenLink).because(evidence).outside(ADVICE));
        return;
    }
    for finding in findings.iter_mut().filter(|finding| could_follow_from_broken_link(finding)) {
        let host_name = finding.subject.name();
        let own_links = links.iter().copied().filter(|link| link.from == host_name || link.to == host_name);
        let mut evidence: Vec<String> = own_links.map(describe_link).collect();
        if evidence.is_empty() {
            continue;
        }
        if matches!(finding.cause, Cause::Logged(_)) {
            // This cause is right, and scripts may match its kind.
            *finding = finding.clone().because(evidence).outside(ADVICE);
        } else {
            evidence.push(finding.cause.to_string());
            // Those words are for an unknown cause.
            finding
                .remedies
                .retain(|remedy| !matches!(remedy, Remedy::Outside(_) | Remedy::IfFixFails(_) | Remedy::Manual(..)));
            *finding = finding.clone().refined_by(Finding::fault(Cause::BrokenLink).because(evidence).outside(ADVICE));
        }
    }
}

/// Whether the member on this host has told this machine its status, or waits for its quorum with an open peer port.
fn is_known_to_listen(observation: &Observation<'_>, host_name: &str) -> bool {
    let Some(node) = observation.nodes().find(|node| node.host.name == host_name) else { return false };
    if observation.member(node.host).is_some_and(|member| member.probe.report.is_ok()) {
        return true;
    }
    let facts = node.facts;
    let is_starting = facts.unit.comes_up() && !facts.unit.keeps_crashing() && !facts.runtime.is_halted();
    is_starting && facts.network.listening.contains(&node.host.peer_port)
}

/// Returns one notice for all client ports that other hosts do not reach. It is no fault, since a firewall may admit only clients.
pub(super) fn report_closed_client_ports(observation: &Observation<'_>) -> Option<Finding> {
    let mut hosts = Vec::new();
    let mut evidence = Vec::new();
    for link in &observation.details.closed_client_ports {
        if !hosts.contains(&link.to) {
            hosts.push(link.to.clone());
            evidence.push(format!("from {} to {}: {}", link.from, link.to, link.reason));
        }
    }
    if hosts.is_empty() {
        return None;
    }
    let step = "unless a firewall should admit only the clients, open that port; this has the commands:";
    let notice = Finding::notice(Cause::ClientPortClosed { hosts }).because(evidence).outside(step);
    Some(notice.next([observation.line("check", "--no-disk")]))
}

/// Whether the finding is a fault that says only that a member does not serve, or that its peers cannot connect to it.
fn could_follow_from_broken_link(finding: &Finding) -> bool {
    if !finding.is_fault() {
        return false;
    }
    match finding.cause {
        Cause::NotServing(_) | Cause::OutsideQuorum => true,
        Cause::Logged(signature) => signature.specificity == Specificity::Effect,
        _ => false,
    }
}

fn describe_link(link: &BrokenLink) -> String {
    format!("{} does not reach the peer port of {}: {}", link.from, link.to, link.reason)
}
