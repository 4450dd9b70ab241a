//! What a finding says about `repair` comes from the preview of `repair`.

use super::answers::Knowledge;
use super::preview::{DryRun, find_endless_wait, preview_command};
use crate::planner::evidence::Halt;
use crate::planner::pass::Step;
use crate::run::outcome::{Outcome, Planned};
use common::error::line;
use diagnosis::cause::Cause;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use model::cluster::Change;

/// What the preview of `repair` does about one finding.
enum Treatment {
    Applies(Fix),
    /// The member fails at each start, and the repair would only start it once more.
    OnlyStarts {
        /// Whether a run compares the member's certificates and keys with their originals, which no preview of advice does.
        checks_tls_files: bool,
    },
    /// The preview ends before the finding's turn, since the result of an earlier fix cannot be foreseen.
    ComesLater,
    /// Each fix that it tries fails. This is the reason for the first.
    Fails(String),
    LeavesAlone,
}

/// Makes each finding promise only the fix that the preview of `repair` applies to it.
pub(super) fn align_fixes_with_preview(findings: &mut [Finding], known: Knowledge<'_>) -> Result<(), Halt> {
    if !findings.iter().any(Finding::has_active_fix) {
        return Ok(());
    }
    // If the repair is refused as a whole, the check of each finding's commands says so.
    let DryRun::Ended(preview) = preview_command(&Command::Repair, known)? else { return Ok(()) };
    if preview.passes.is_empty() {
        return Ok(());
    }
    for finding in findings.iter_mut().filter(|finding| finding.has_active_fix()) {
        let mut treatment = find_treatment(&preview, finding);
        if matches!(treatment, Treatment::Applies(_)) && would_only_start_again(&preview, finding, known) {
            let mut own_facts = known.cluster.observed().filter(|(host, _)| finding.host() == Some(&host.name));
            let checks_tls_files =
                own_facts.any(|(host, facts)| host.tls.has_certificates() && facts.config.active.is_some());
            treatment = Treatment::OnlyStarts { checks_tls_files };
        }
        replace_fixes(finding, treatment);
    }
    Ok(())
}

/// Whether the member of a finding keeps failing, and the repair changes nothing on its host before the next start.
fn would_only_start_again(preview: &Outcome, finding: &Finding, known: Knowledge<'_>) -> bool {
    let mut hosts = known.cluster.observed();
    let Some((host, facts)) = hosts.find(|(host, _)| finding.host() == Some(&host.name)) else { return false };
    let is_killed_once = facts.unit.was_killed_while_ready();
    if !facts.unit.fails_to_start() || facts.unit.stopped() || is_killed_once {
        return false;
    }
    let pending = preview.passes.iter().flat_map(|planned| &planned.plan.pending);
    let mut changes = pending.filter(|pending| pending.host == host.name).map(|pending| pending.change);
    changes.all(|change| matches!(change, Change::Start | Change::Restart | Change::StartDependents))
}

/// Looks through the passes of a previewed repair for those that concern the finding's host, or its cluster-wide fault.
fn find_treatment(preview: &Outcome, finding: &Finding) -> Treatment {
    let mut first_failure = None;
    for planned in &preview.passes {
        let Some(fix) = find_fix_for(planned, finding) else { continue };
        let Some(failure) = find_failure_for(planned, finding.subject.name()) else { return Treatment::Applies(fix) };
        first_failure.get_or_insert(failure);
    }
    match first_failure {
        Some(failure) => Treatment::Fails(failure),
        None if preview.is_whole() => Treatment::LeavesAlone,
        None => Treatment::ComesLater,
    }
}

/// Returns the fix that this pass of a repair applies, if the pass is meant for the finding.
fn find_fix_for(planned: &Planned, finding: &Finding) -> Option<Fix> {
    let Step::Repair(fix, subjects) = &planned.pass.step else { return None };
    let has_same_subject = subjects.iter().any(|subject| subject == finding.subject.name());
    if has_same_subject && *fix != Fix::Wait && finding.remedies.contains(&Remedy::Repair(*fix)) {
        return Some(*fix);
    }
    None
}

/// Returns why a previewed pass does not help this host. A failure on another host counts only if this one gets no change.
fn find_failure_for(planned: &Planned, host_name: &str) -> Option<String> {
    if let Some(own_failure) = planned.failures.get(host_name) {
        return Some(own_failure.clone());
    }
    match planned.failures.values().next() {
        Some(_) if planned.plan.hosts().contains(&host_name) => None,
        Some(other_failure) => Some(other_failure.clone()),
        None => find_endless_wait(&planned.plan).map(|wait| line(&wait)),
    }
}

/// Replaces the fixes among the finding's remedies by one sentence on what the previewed repair does.
fn replace_fixes(finding: &mut Finding, treatment: Treatment) {
    let is_fix = |remedy: &Remedy| matches!(remedy, Remedy::Repair(_));
    let Some(position) = finding.remedies.iter().position(is_fix) else { return };
    let action = finding.fix().map(Fix::describe).unwrap_or_default();
    finding.remedies.retain(|remedy| !is_fix(remedy));
    match treatment {
        Treatment::Applies(fix) => finding.remedies.insert(position, Remedy::Repair(fix)),
        Treatment::OnlyStarts { checks_tls_files } => {
            let lead = if checks_tls_files {
                "`repair` fixes no other cause here than a damaged TLS file; once the cause is gone, it starts the member:"
            } else {
                "`repair` cannot remove the cause; once that is gone, it starts the member:"
            };
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::IfFixFails(_)));
            finding.remedies.push(Remedy::run(lead, Command::Repair));
        }
        Treatment::ComesLater => {
            let lead = format!("after its other fixes, repair tries to {action}:");
            finding.remedies.insert(position, Remedy::run(lead, Command::Repair));
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::IfFixFails(_)));
        }
        // The drop-in is the reason for the refusal, and the finding's steps delete it.
        Treatment::Fails(_) if finding.cause == Cause::ProgramReplaced => {
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::IfFixFails(_)));
            finding.remedies.insert(position, Remedy::REPAIR);
        }
        Treatment::Fails(why) => {
            finding.remedies.insert(position, Remedy::text(format!("`repair` would help, but is refused: {why}")));
        }
        Treatment::LeavesAlone => {}
    }
}

/// Prepares the findings for the announcement by `repair` itself: a fix that fails in the preview is not promised.
pub(super) fn withdraw_failing_fixes(findings: &mut [Finding], known: Knowledge<'_>) -> Result<(), Halt> {
    // A preview begins a new repair, which would try again what the present one has tried.
    let has_begun = !known.evidence.done.is_empty();
    if has_begun || !findings.iter().any(Finding::has_active_fix) {
        return Ok(());
    }
    let DryRun::Ended(preview) = preview_command(&Command::Repair, known)? else { return Ok(()) };
    for finding in findings {
        let treatment = find_treatment(&preview, finding);
        if matches!(treatment, Treatment::Fails(_)) {
            replace_fixes(finding, treatment);
        } else if finding.fix() == Some(Fix::RestoreFiles) && would_only_start_again(&preview, finding, known) {
            replace_fixes(finding, Treatment::Applies(Fix::Start));
        }
    }
    Ok(())
}
