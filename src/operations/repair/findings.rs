//! All that is wrong with a cluster, with the remedies.

use super::deployed::is_pending;
use super::{credentials, members, quorum, suspects};
use crate::cluster::Cluster;
use crate::cluster::bootstrap::BootstrapError;
use crate::cluster::left_out::outside;
use crate::desired::Membership;
use crate::diagnosis::command::Command;
use crate::diagnosis::finding::{Finding, Fix, OWN_WRITES, Remedy, Topic};
use crate::host::HostFacts;
use crate::operations::evidence::{Evidence, Halt};
use crate::operations::found_certificates;
use crate::operations::pass::Step;
use common::error::Explain as _;

/// A wait counts only until something else is tried.
fn has_tried(evidence: &Evidence, fix: Fix, subject: &str) -> bool {
    let is_it = |step: &Step| matches!(step, Step::Repair(tried, subjects) if *tried == fix && subjects.iter().any(|own| own == subject));
    let is_wait = |step: &&Step| matches!(step, Step::Repair(Fix::Wait, _));
    let mut done = evidence.done.iter().rev();
    if fix == Fix::Wait { done.take_while(is_wait).any(is_it) } else { done.any(is_it) }
}

/// The findings, without the remedies that this run has tried.
pub(in crate::operations) fn findings(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<Finding>, Halt> {
    // Without a unit on any host, the members are asked only on request.
    let has_no_unit = cluster.observed().all(|(_, facts)| facts.unit_text.is_none() && !facts.unit.runs());
    let is_new = matches!(cluster.membership, Some(Ok(Membership::Founding(_))));
    evidence.require_hashes(has_no_unit && !is_new)?;
    let hosts = cluster.inventory.hosts.iter();
    if let Some(unfinished) = cluster.unfinished_restore() {
        let obstacles = hosts.filter_map(|host| members::obstacle(cluster, host));
        return Ok(obstacles.chain([quorum::restoring(cluster, &unfinished, evidence)?]).collect());
    }
    if is_new {
        return Ok(vec![quorum::without_data(cluster, evidence)?]);
    }
    // A host that the restore could not reach has no mark, but the same data.
    let has_successor =
        |facts: &HostFacts| outside(cluster.inventory, facts.successors.clone()).len() < facts.successors.len();
    let retired = cluster.observed().filter(|(_, facts)| !has_successor(facts));
    let retired: Vec<Finding> = retired.filter_map(|(host, facts)| members::retired(host, facts)).collect();
    if !retired.is_empty() && !cluster.members.as_ref().is_some_and(|members| members.has_quorum()) {
        return Ok(retired);
    }
    let in_use = cluster.observed().filter(|(host, _)| !is_pending(cluster, host));
    let moves: Vec<Finding> = in_use.filter_map(|(host, facts)| members::moves(host, facts)).collect();
    if !moves.is_empty() {
        return Ok(moves);
    }
    let expired = found_certificates::finding(cluster);
    // All else that this machine sees follows from that.
    if found_certificates::is_shut(cluster) {
        return Ok(untried(evidence, Vec::from_iter(expired)));
    }
    let Some(members) = cluster.members.as_deref() else { return Ok(untried(evidence, without_answers(cluster))) };
    let hosts = hosts.filter(|host| !is_pending(cluster, host));
    let findings = hosts
        .flat_map(|host| {
            let fault = members::finding(cluster, members, host);
            [members::closed_ports(cluster, host, fault.is_some()), fault]
        })
        .flatten()
        .chain(quorum::others(members));
    let findings = findings.map(|finding| found_certificates::limited(cluster, finding));
    let findings = expired
        .into_iter()
        .chain(credentials::findings(cluster, members))
        .chain(findings.map(|finding| credentials::limited(cluster, members, finding)));
    let mut findings = untried(evidence, findings.collect());
    suspects::leave_own_writes_to_user(cluster, evidence, &mut findings)?;
    // The members that start first would decide which data clients get.
    if !members.has_quorum() && findings.iter().any(|finding| finding.kind == OWN_WRITES) {
        findings.retain(|finding| finding.fix().is_none());
        return Ok(findings);
    }
    let is_lost = quorum::is_lost(cluster, members);
    for finding in findings.iter_mut().filter(|finding| is_lost && finding.fix() == Some(Fix::Wait)) {
        // It only lacks the others.
        finding.remedies.clear();
    }
    let is_stuck = !members.has_quorum() && findings.iter().all(|finding| finding.fix().is_none());
    if is_lost || is_stuck || members.undecided().is_some() {
        findings.push(quorum::beyond_repair(cluster, members, evidence)?);
    }
    Ok(findings)
}

fn untried(evidence: &Evidence, mut findings: Vec<Finding>) -> Vec<Finding> {
    for Finding { subject, remedies, .. } in &mut findings {
        remedies.retain(|remedy| !matches!(remedy, Remedy::Repair(fix) if has_tried(evidence, *fix, subject)));
    }
    findings
}

/// The findings if the controller has no certificate to ask the members with.
fn without_answers(cluster: &Cluster<'_>) -> Vec<Finding> {
    let problems = cluster.membership.iter().filter_map(|membership| membership.as_ref().err()).flatten();
    let outside = |error: &BootstrapError| {
        Finding::new(Topic::Other, error.to_string()).outside(error.hint().unwrap_or_default())
    };
    let certificates = Finding::new(Topic::Other, "this machine has no valid certificates to ask the members with");
    let certificates = certificates
        .run([Fix::RenewCertificates])
        .outside("put back the PKI folder with which the cluster was created");
    problems.map(outside).chain([certificates]).collect()
}

/// Whether the remedy of the finding changes files of an installation that is not taken over.
pub(super) fn needs_takeover(cluster: &Cluster<'_>, finding: &Finding) -> bool {
    let mut foreign = cluster.observed().filter(|(_, facts)| facts.installation().is_foreign());
    match finding.fix() {
        Some(Fix::RenewFound) => foreign.next().is_some(),
        Some(Fix::RestoreFiles | Fix::Revoke | Fix::Remove | Fix::Rebuild) => {
            foreign.any(|(host, _)| host.name == finding.subject)
        }
        _ => false,
    }
}

/// Leaves the remedies to the user that need a takeover.
pub(in crate::operations) fn without_takeover(cluster: &Cluster<'_>, findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| needs_takeover(cluster, finding)) {
        let fix = finding.fix().map(Fix::describe).unwrap_or_default();
        let loss = format!("loses nothing, but takes the members over; it will {fix}");
        finding.remedies = vec![Remedy::Choose(Command::TakingOver(Command::Repair.into()), loss)];
    }
}
