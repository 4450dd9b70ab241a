//! The certificates that the members' ports serve.

use super::view::ClusterView;
use crate::diagnosis::certificates::{PortProblem, PortReport, next_steps};
use crate::diagnosis::finding::{Finding, Severity};
use crate::inventory::Host;
use pki::ServedFlaw;

/// Whether both ports of a running member serve valid certificates. etcd reads its certificates at every handshake, so
/// older log messages about them are outdated.
pub(super) fn are_valid(view: &ClusterView, host: &Host) -> bool {
    let runs = view.host(host).is_some_and(|found| found.facts.unit.ready());
    let mut ports = ports(view, host).peekable();
    runs && ports.peek().is_some() && ports.all(|port| port.outcome.is_ok() && urgent_problems(port).is_empty())
}

/// The finding if a port serves a wrong certificate, or accepts clients without one.
pub(super) fn served(view: &ClusterView, host: &Host) -> Option<Finding> {
    let wrong: Vec<(&PortReport, Vec<PortProblem>)> = ports(view, host)
        .map(|port| (port, urgent_problems(port)))
        .filter(|(_, problems)| !problems.is_empty())
        .collect();
    let names: Vec<String> = wrong.iter().map(|(port, _)| format!("{} port {}", port.role, port.port)).collect();
    let names = names.join(" and ");
    let problems: Vec<PortProblem> = wrong.iter().flat_map(|(_, problems)| problems.clone()).collect();
    // An otherwise valid certificate works even if it is not the one in the PKI folder.
    let works = |problem: &PortProblem| matches!(problem, PortProblem::Certificate(ServedFlaw::Other { .. }));
    let (severity, cause) = if problems.is_empty() {
        return None;
    } else if problems.iter().all(works) {
        (Severity::Notice, format!("the certificate of its {names} is not the one in the PKI folder"))
    } else if problems.contains(&PortProblem::AcceptsAnyone) {
        (Severity::Fault, format!("its {names} accepts clients without a certificate"))
    } else {
        (Severity::Fault, format!("the certificate of its {names} is wrong, so new connections fail"))
    };
    let evidence = wrong
        .iter()
        .flat_map(|(port, problems)| problems.iter().map(|problem| format!("{} port: {problem}", port.role)));
    let next = view.remedy_or_deploy(host, &next_steps(&problems).join("; "));
    let finding = Finding::fault("certificate", cause).on(host).because(evidence).next(next);
    Some(Finding { severity, ..finding })
}

fn ports<'a>(view: &'a ClusterView, host: &'a Host) -> impl Iterator<Item = &'a PortReport> {
    view.ports.iter().filter(|port| port.host == host.name)
}

/// The problems of a port that answered, except those that can wait.
fn urgent_problems(port: &PortReport) -> Vec<PortProblem> {
    let answered = |problem: &PortProblem| !matches!(problem, PortProblem::NoAnswer(_) | PortProblem::Untested(_));
    port.problems().into_iter().filter(|problem| answered(problem) && !problem.can_wait()).collect()
}
