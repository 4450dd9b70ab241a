//! Combines the findings about hosts with those about the cluster.

use super::member::{Diagnosis, diagnose, unexplained};
use super::shown::Explanation;
use super::view::ClusterView;
use super::{certificates, clients, cluster, data, notices};
use crate::cluster::health::quorum;
use crate::diagnosis::finding::{EXPIRED, Finding, MOVED, Severity, Topic};
use crate::diagnosis::slow::{self, Evidence};
use crate::inventory::Host;

/// Explains why a cluster is not healthy.
#[must_use]
pub fn explain(view: &ClusterView) -> Explanation {
    // All others would follow from one of these.
    let root = cluster::restoring(view).or_else(|| cluster::not_deployed(view)).or_else(|| cluster::moved_away(view));
    let root = root.or_else(|| expired(view).filter(|_| !view.health.has_quorum()));
    let findings = root.map_or_else(|| findings(view), |root| vec![root]);
    let running = cluster::running(view).filter(|_| !findings.is_empty());
    Explanation::of(view, running.into_iter().chain(findings).collect())
}

impl Explanation {
    #[must_use]
    pub fn of(view: &ClusterView, findings: Vec<Finding>) -> Self {
        let running = view.hosts.iter().flatten().filter(|found| found.facts.unit.ready()).count();
        let is_unknown = !view.health.has_quorum() && running >= quorum(view.health.voters());
        let summary = match is_unknown && findings.iter().any(|finding| finding.kind == EXPIRED) {
            true => format!(
                "cluster {} is unhealthy: its members accept no new connections, and may still have a quorum",
                view.inventory.cluster
            ),
            false => cluster::summary(view, findings.is_empty()),
        };
        Self { summary, findings, file: view.inventory.shell_path(), past: None }
    }

    /// Adds the time line of a period. The causes of slowness come right after the faults.
    #[must_use]
    pub fn with_past(mut self, view: &ClusterView, evidence: Evidence) -> Self {
        let at =
            self.findings.iter().rposition(|finding| finding.severity == Severity::Fault).map_or(0, |last| last + 1);
        self.findings.splice(at..at, slow::findings(&evidence, &self.file));
        Self { past: Some(evidence), ..Self::of(view, self.findings) }
    }

    /// Adds a slowness that is going on.
    #[must_use]
    pub fn with_present(mut self, view: &ClusterView, evidence: &Evidence) -> Self {
        self.findings.extend(slow::ongoing(evidence, &self.file, !self.is_healthy()));
        Self::of(view, self.findings)
    }
}

/// The finding of `repair` if certificates of adopted members have expired.
fn expired(view: &ClusterView) -> Option<Finding> {
    let finding = view.advice.iter().find(|finding| finding.kind == EXPIRED)?;
    Some(Finding { remedies: finding.steps().cloned().collect(), ..finding.clone() })
}

fn findings(view: &ClusterView) -> Vec<Finding> {
    let members: Vec<(&Host, Diagnosis)> =
        view.hosts().map(|(host, found)| (host, diagnose(view, host, found))).collect();
    let faulty: Vec<&str> = members
        .iter()
        .filter(|(_, diagnosis)| matches!(diagnosis, Diagnosis::Faulty(_)))
        .map(|(host, _)| host.name.as_str())
        .collect();
    let others_suffice = members.len() - faulty.len() >= quorum(view.health.voters());
    // A repair knows more of their remedies.
    let mut findings: Vec<Finding> =
        view.advice.iter().filter(|finding| finding.topic == Topic::Credentials).cloned().collect();
    if findings.is_empty() {
        findings.extend(view.health.refusals().iter().map(|refusal| Finding::of_refusal(refusal, &view.health)));
    }
    findings.splice(..0, expired(view));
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
            // A pending move harms no member that serves.
            let severity = |finding: &Finding| if finding.kind == MOVED { Severity::Notice } else { finding.severity };
            findings
                .extend(view.complete_advice(host).map(|finding| Finding { severity: severity(&finding), ..finding }));
        }
    }
    findings.extend(cluster::problems(view));
    findings.extend(cluster::unexplained(view, &findings));
    findings.extend(cluster::backups(view));
    findings.extend(data::not_compared(view));
    findings.extend(clients::findings(view));
    let notices = notices::findings(view, &findings);
    findings.extend(notices);
    findings.sort_by_key(|finding| finding.severity);
    findings
}
