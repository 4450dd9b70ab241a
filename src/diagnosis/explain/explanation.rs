//! Combines the findings about hosts with those about the cluster.

use super::adopted::without_refused;
use super::finding::{Explanation, Finding};
use super::member::{Diagnosis, diagnose, unexplained};
use super::view::ClusterView;
use super::{certificates, clients, cluster, data, notices};
use crate::cluster::health::quorum;
use crate::inventory::Host;

/// Explains why a cluster is not healthy.
#[must_use]
pub fn explain(view: &ClusterView) -> Explanation {
    if let Some(finding) = cluster::restoring(view) {
        let findings = cluster::running(view).into_iter().chain([finding]).collect();
        return Explanation { summary: cluster::summary(view, false), findings };
    }
    if let Some(finding) = cluster::not_deployed(view).or_else(|| cluster::moved_away(view)) {
        return Explanation { summary: cluster::summary(view, false), findings: vec![finding] };
    }
    let members: Vec<(&Host, Diagnosis)> =
        view.hosts().map(|(host, found)| (host, diagnose(view, host, found))).collect();
    let faulty: Vec<&str> = members
        .iter()
        .filter(|(_, diagnosis)| matches!(diagnosis, Diagnosis::Faulty(_)))
        .map(|(host, _)| host.name.as_str())
        .collect();
    let others_suffice = members.len() - faulty.len() >= quorum(view.health.voters());
    let mut findings = Vec::new();
    findings.extend(cluster::no_quorum(view, &faulty));
    let unreachable = cluster::unreachable(view);
    let none_reached = unreachable.is_some();
    findings.extend(unreachable);
    for (host, diagnosis) in members {
        let is_faulty = matches!(diagnosis, Diagnosis::Faulty(_));
        match diagnosis {
            Diagnosis::Healthy | Diagnosis::CutOff => {}
            Diagnosis::Faulty(_) if none_reached => {}
            Diagnosis::Faulty(finding) => findings.push(finding),
            // It lacks only the quorum.
            Diagnosis::Waiting if !faulty.is_empty() && !others_suffice => {}
            Diagnosis::Waiting => findings.extend(unexplained(view, host)),
        }
        // A fault may also be the cause of a wrong certificate.
        if !is_faulty {
            findings.extend(certificates::served(view, host));
            findings.extend(certificates::half_revoked(view, host));
        }
    }
    findings.extend(cluster::problems(view));
    findings.extend(cluster::unexplained(view, &findings));
    findings.extend(cluster::backups(view));
    findings.extend(data::not_compared(view));
    findings.extend(clients::findings(view));
    let notices = notices::findings(view, &findings);
    findings.extend(notices);
    let mut findings: Vec<Finding> = findings.into_iter().map(|finding| without_refused(view, finding)).collect();
    findings.sort_by_key(|finding| finding.severity);
    let summary = cluster::summary(view, findings.is_empty());
    if !findings.is_empty() {
        findings.splice(0..0, cluster::running(view));
    }
    Explanation { summary, findings }
}

impl Explanation {
    /// The same with one more finding, if there is one.
    #[must_use]
    pub fn with(mut self, finding: Option<Finding>, view: &ClusterView) -> Self {
        self.findings.extend(finding.map(|finding| without_refused(view, finding)));
        Self { summary: cluster::summary(view, self.findings.is_empty()), ..self }
    }
}
