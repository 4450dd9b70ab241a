//! A quorum that is lost or unknown.

use crate::cause::Cause;
use crate::finding::{Finding, Severity};
use crate::observation::{Observation, Quorum};
use crate::remedy::{CHECK_CREDENTIALS, Fix};
use crate::why::crash_cause;
use etcd::signature::{Message, Specificity};
use model::cluster::health::{ClusterHealth, quorum};
use model::host::HostFacts;

/// Whether the member may only lack the others.
fn may_only_wait(finding: &Finding) -> bool {
    match finding.cause {
        Cause::NotServing(_) => true,
        Cause::Logged(signature) => signature.specificity != Specificity::Cause && finding.fix() == Some(Fix::Wait),
        _ => false,
    }
}

/// The finding if too few members serve. It marks those of `of_hosts` that are its effects.
pub(super) fn finding(observation: &Observation<'_>, of_hosts: &mut [Finding]) -> Option<Finding> {
    let health = observation.health.as_deref()?;
    if health.has_quorum() || health.undecided().is_some() {
        return None;
    }
    let voters = health.voters();
    match observation.quorum() {
        Quorum::Present => {
            let finding = Finding::fault(Cause::TooFewServe { serving: health.serving(), voters });
            Some(if health.proves_quorum() { finding } else { finding.outside(CHECK_CREDENTIALS) })
        }
        Quorum::Unknown => Some(
            Finding::fault(Cause::QuorumUnknown).outside("check whether clients still work before you change anything"),
        ),
        Quorum::Lost => Some(lost(observation, health, of_hosts)),
    }
}

/// Whether the host has a database in which neither etcd nor an examination has found damage.
fn may_have_readable_database(facts: &HostFacts) -> bool {
    facts.may_have_database() && crash_cause(facts).is_none_or(|cause| cause.message != Message::BrokenDb)
}

fn lost(observation: &Observation<'_>, health: &ClusterHealth, of_hosts: &mut [Finding]) -> Finding {
    let voters = health.voters();
    let mut able = Vec::new();
    let mut missing = Vec::new();
    for host in &observation.cluster.inventory.hosts {
        let Some(member) = health.member(&host.name).filter(|member| health.votes(member)) else { continue };
        let mut faults = of_hosts.iter().filter(|finding| finding.host() == Some(&host.name) && finding.is_fault());
        if member.probe.report.is_ok() || faults.all(may_only_wait) {
            able.push(host.name.clone());
        } else {
            missing.push(host.name.clone());
        }
    }
    if able.len() >= quorum(voters) {
        return Finding::fault(Cause::NoLeader);
    }
    for finding in of_hosts.iter_mut().filter(|finding| may_only_wait(finding)) {
        finding.severity = Severity::Effect;
    }
    let is_voter = |id| health.list().iter().any(|member| member.id == id && !member.learner);
    missing.extend(health.outside().into_iter().filter(|(id, _)| is_voter(*id)).map(|(_, host)| host.to_string()));
    let mut finding = Finding::fault(Cause::NoQuorum { able: able.len(), voters });
    // Only its start shows whether a stopped member's data can be read, and a single member has no other that could overwrite it.
    let needs_only_start = voters == 1 && of_hosts.iter().any(|finding| finding.fix() == Some(Fix::Start));
    if !needs_only_start && observation.nodes().any(|node| may_have_readable_database(node.facts)) {
        let keep = if able.is_empty() { String::new() } else { format!(", and do not restart {}", able.join(", ")) };
        finding =
            finding.outside(format!("first save the data{keep}:")).next([observation.line("backup", "--unconfirmed")]);
    }
    let lacking = quorum(voters) - able.len();
    let which = if lacking < missing.len() { format!("{lacking} of ") } else { String::new() };
    finding.outside(format!("bring back {which}{}; leave every data dir as it is", missing.join(", ")))
}
