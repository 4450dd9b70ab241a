//! What the probes of the members' ports have found.

use crate::cause::Cause;
use crate::certificates::{PortProblem, PortReport, next_steps};
use crate::finding::Finding;
use crate::observation::Observation;
use crate::probes::NARROW_HINT;
use model::cluster::HostNode;
use model::inventory::Host;
use pki::ServedFlaw;

/// Whether both ports of a running member serve valid certificates. etcd reads its certificates at every handshake, so
/// older log messages about them are outdated.
pub(super) fn are_valid(observation: &Observation<'_>, node: &HostNode<'_>) -> bool {
    let mut ports = observation.details.ports.iter().filter(|port| port.host == node.host.name).peekable();
    node.facts.unit.ready()
        && ports.peek().is_some()
        && ports.all(|port| port.outcome.is_ok() && urgent_problems(port).is_empty())
}

/// The finding if a port serves a wrong certificate, or accepts clients without one.
pub(super) fn wrong_certificate(observation: &Observation<'_>, host: &Host) -> Option<Finding> {
    let wrong =
        observation.details.ports.iter().filter(|port| port.host == host.name && !urgent_problems(port).is_empty());
    let problems: Vec<PortProblem> = wrong.clone().flat_map(urgent_problems).collect();
    if problems.is_empty() {
        return None;
    }
    let ports = wrong.clone().map(|port| format!("{} port {}", port.role, port.port)).collect::<Vec<_>>().join(" and ");
    // An otherwise valid certificate works even if it is not the one in the PKI folder.
    let finding =
        if problems.iter().all(|problem| matches!(problem, PortProblem::Certificate(ServedFlaw::Other { .. }))) {
            Finding::notice(Cause::ServesOtherCertificate { ports })
        } else if problems.contains(&PortProblem::AcceptsAnyone) {
            Finding::fault(Cause::AcceptsAnyone { ports })
        } else {
            Finding::fault(Cause::ServesWrongCertificate { ports })
        };
    let evidence = wrong
        .flat_map(|port| urgent_problems(port).into_iter().map(|problem| format!("{} port: {problem}", port.role)));
    Some(finding.on(host).because(evidence).next([observation.deploy(&next_steps(&problems).join("; "))]))
}

/// The problems of a port that answered, except those that can wait.
fn urgent_problems(port: &PortReport) -> Vec<PortProblem> {
    let answered = |problem: &PortProblem| !matches!(problem, PortProblem::NoAnswer(_) | PortProblem::Untested(_));
    port.problems().into_iter().filter(|problem| answered(problem) && !problem.can_wait()).collect()
}

/// The finding if only small packets pass between some hosts.
pub(super) fn small_mtu(observation: &Observation<'_>) -> Option<Finding> {
    let narrow = &observation.details.narrow;
    if narrow.is_empty() {
        return None;
    }
    let evidence = narrow.iter().map(|(from, to)| format!("{from} connects to {to}, but large packets do not arrive"));
    Some(Finding::fault(Cause::SmallMtu).because(evidence).outside(NARROW_HINT))
}
