//! Checks the advice that the planner proposes in the findings of a repair.

use super::answers::Knowledge;
use super::commands::drop_refused;
use super::repair_sentences::withdraw_failing_fixes;
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::next_pass::Next;
use diagnosis::finding::Finding;
use diagnosis::remedy::Remedy;
use model::cluster::Cluster;

/// Returns the planner's result without the commands that would be refused, and without the promise of a fix that would fail. The
/// passes stay as they are. If a preview lacks a fact, the result is only the question for it.
pub(crate) fn check_findings_of_repair(mut proposal: Next, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    match remove_failing_advice(&mut proposal, Knowledge { cluster, evidence }) {
        Ok(()) => proposal,
        Err(halt) => Next { passes: Err(halt), findings: Vec::new(), remarks: Vec::new() },
    }
}

fn remove_failing_advice(proposal: &mut Next, known: Knowledge<'_>) -> Result<(), Halt> {
    // A repair that ends with choices for the user has its findings in that halt, and promises no fix.
    if let Err(Halt::LeftToUser(choices)) = &mut proposal.passes {
        return drop_refused_choices(&mut choices.findings, known);
    }
    drop_refused_choices(&mut proposal.findings, known)?;
    withdraw_failing_fixes(&mut proposal.findings, known)
}

/// Checks the commands that the findings without an automatic fix advise, and drops those that would be refused.
fn drop_refused_choices(findings: &mut [Finding], known: Knowledge<'_>) -> Result<(), Halt> {
    for finding in findings {
        if finding.fix().is_none() && !advises_another_repair(finding) {
            drop_refused(finding, known.cluster, known.evidence)?;
        }
    }
    Ok(())
}

/// Whether the finding advises to run `repair` again. A preview of that would only come back to the same finding.
fn advises_another_repair(finding: &Finding) -> bool {
    finding.remedies.iter().any(|remedy| matches!(remedy, Remedy::Run(command, _) if command.is_repair()))
}
