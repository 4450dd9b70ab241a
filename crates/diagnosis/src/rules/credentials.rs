//! This machine's credentials. That the members refuse them says nothing about the cluster.

use crate::cause::Cause;
use crate::command::Command;
use crate::finding::{Finding, Severity, Subject};
use crate::observation::{Observation, Quorum};
use crate::remedy::{Fix, NEW_CA, Remedy};
use model::cluster::health::AccessDenial;

pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let refusals = observation.cluster.members.iter().flat_map(|members| members.refusals());
    refusals.map(|refusal| finding(observation, &refusal)).collect()
}

fn finding(observation: &Observation<'_>, refusal: &AccessDenial) -> Finding {
    let cluster = observation.cluster;
    let has_quorum = observation.quorum() == Quorum::Present;
    let finding = Finding::fault(Cause::Credentials { refusal: refusal.clone(), has_quorum });
    match (refusal, cluster.unfit_folder()) {
        (AccessDenial::Rights, _) if observation.details.lacks_password => {
            let step = "the health needs no login; other commands need the password that `auth.password` names";
            Finding { severity: Severity::Notice, ..finding }.outside(step)
        }
        (AccessDenial::Admin { .. } | AccessDenial::Rights, Some(pki)) if !pki.new_ca => finding.outside(format!(
            "the PKI folder does not fit the members' CA{}. Get the current PKI folder; if that is lost, move this one away",
            pki.since()
        )),
        (AccessDenial::Rights, Some(pki)) => {
            finding.outside(refusal.remedy()).choose(Command::NewCa { supersedes: cluster.has_other_rotation(pki) }, NEW_CA)
        }
        (AccessDenial::Admin { has_ca_key: true, .. }, unfit) => {
            finding.run(unfit.is_none().then_some(Fix::RenewCertificates)).if_fix_fails("get the current PKI folder")
        }
        _ => finding.outside(refusal.remedy()),
    }
}

/// The findings if the controller has no certificate to ask the members with.
pub(super) fn missing(observation: &Observation<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for error in observation.cluster.membership.iter().filter_map(|membership| membership.as_ref().err()).flatten() {
        let finding = Finding::fault(Cause::UnclearData(error.problem.clone())).next([Remedy::hint_of(error.clone())]);
        findings.push(Finding { subject: Subject::Host(error.host.clone()), ..finding });
    }
    let why = observation.details.not_asked.as_deref().unwrap_or("this machine has no valid certificates for them");
    let finding = Finding::fault(Cause::NoCredentials).because([why.to_owned()]);
    findings.push(
        finding
            .run([Fix::RenewCertificates])
            .if_fix_fails("put back the PKI folder with which the cluster was created"),
    );
    findings
}
