//! The diagnosis, with the remedies that this machine can apply and has not tried yet.

use super::credentials::drop_fixes_needing_credentials;
use super::start_order::hold_back_older_logs;
use super::{choices, own_writes};
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::found_certificates::drop_fixes_needing_certificates;
use crate::planner::pass::Step;
use diagnosis::cause::Cause;
use diagnosis::finding::{Finding, Severity};
use diagnosis::observation::{hosts_to_relay, may_hide_quorum};
use diagnosis::remedy::{Fix, Remedy};
use diagnosis::{Details, Observation, diagnose};
use model::cluster::Cluster;
use model::desired::Membership;

/// A wait counts only until something else is tried.
fn has_tried(evidence: &Evidence, fix: Fix, subject: &str) -> bool {
    let is_it = |step: &Step| matches!(step, Step::Repair(tried, subjects) if *tried == fix && subjects.iter().any(|own| own == subject));
    let is_wait = |step: &&Step| matches!(step, Step::Repair(Fix::Wait, _));
    let mut done = evidence.done.iter().rev();
    if fix == Fix::Wait { done.take_while(is_wait).any(is_it) } else { done.any(is_it) }
}

/// `details` is what the command has read beyond the needs of a repair.
pub(crate) fn findings(cluster: &Cluster<'_>, evidence: &Evidence, mut details: Details) -> Result<Vec<Finding>, Halt> {
    // Without a unit on any host, the members are asked only on request.
    let has_no_unit = cluster.observed().all(|(_, facts)| facts.service.unit_text.is_none() && !facts.unit.runs());
    let is_new = matches!(cluster.membership, Some(Ok(Membership::Founding(_))));
    if has_no_unit && !is_new {
        evidence.require_members_and_hashes()?;
    } else {
        evidence.require_hashes()?;
    }
    let silent = hosts_to_relay(cluster);
    details.relayed = evidence
        .ask_for_answering_members(&silent)?
        .into_iter()
        .map(|(host, report)| (host.clone(), report.cloned()))
        .collect();
    if may_hide_quorum(cluster) {
        details.in_quorum = Some(evidence.ask_for_hosts_in_quorum()?.to_vec());
    }
    let mut findings = Vec::new();
    for finding in diagnose(&Observation::new(cluster, &details)) {
        let finding = if cluster.inventory.has_pods() {
            diagnosis::kubeadm::leave_files_to_kubeadm(cluster, finding)
        } else {
            drop_fixes_needing_certificates(cluster, finding)
        };
        let mut finding = drop_fixes_needing_credentials(cluster, finding);
        finding.remedies.retain(
            |remedy| !matches!(remedy, Remedy::Repair(fix) if has_tried(evidence, *fix, finding.subject.name())),
        );
        findings.push(finding);
    }
    own_writes::leave_own_writes_to_user(cluster, evidence, &mut findings)?;
    hold_back_older_logs(cluster, evidence, &mut findings)?;
    // The members that start first would decide which data clients get.
    let has_quorum = cluster.has_quorum();
    if !has_quorum && findings.iter().any(|finding| finding.cause == Cause::OwnWrites) {
        findings.iter_mut().filter(|finding| finding.fix().is_some()).for_each(Finding::postpone);
        findings.iter_mut().filter(|finding| finding.cause.is_of_quorum()).for_each(|finding| finding.remedies.clear());
        return Ok(findings);
    }
    choices::add(cluster, evidence, &mut findings)?;
    Ok(findings)
}

/// Whether a repair must not end with success while the finding lasts.
pub(super) fn blocks_success(cluster: &Cluster<'_>, finding: &Finding) -> bool {
    let host = finding.host().and_then(|name| cluster.inventory.host(name));
    if finding.severity == Severity::Effect || host.is_some_and(|host| cluster.is_pending(host)) {
        return false;
    }
    match &finding.cause {
        // Only the user can change those.
        Cause::BackupsFail | Cause::OldInventory { .. } | Cause::Outsider { serves: true } => false,
        // The last pass waits for the cluster's health.
        Cause::Disagreement | Cause::Unexplained { .. } => false,
        Cause::NotEnabled => host.is_some_and(|host| {
            cluster.node(host).facts().is_known_and(|facts| !facts.supervisor().forbids_changes_to_files())
        }),
        Cause::Moved(_) => true,
        cause => finding.is_fault() || cause.is_of_access(),
    }
}
