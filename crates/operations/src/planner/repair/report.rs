//! What a repair tells the user about its findings. The run words them after it has checked their advice.

use crate::planner::guards::adopted::refuse_without_takeover;
use common::error::ExitStatus;
use diagnosis::cause::Cause;
use diagnosis::finding::{Finding, Severity};
use diagnosis::refusal::{Joint, Refusal};
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::inventory::Inventory;

/// The findings with which a repair ends, because it has no fix for them.
#[derive(Debug)]
pub struct RepairChoices {
    pub findings: Vec<Finding>,
    /// The headline, if only a takeover would help.
    missing_takeover: Option<Refusal>,
}

impl RepairChoices {
    pub(super) fn new(cluster: &Cluster<'_>, findings: Vec<Finding>, lacks_takeover: bool) -> Self {
        let missing_takeover = if lacks_takeover { Some(refuse_without_takeover(cluster)) } else { None };
        Self { findings, missing_takeover }
    }

    /// Builds the error that ends the repair. It says whether a takeover is missing, the cluster is unhealthy, or only this machine
    /// has a problem, and lists what the user can do.
    pub(crate) fn into_error(self, inventory: &Inventory) -> TaskError {
        let advice = describe_findings(inventory, &self.findings).concat();
        let hint = format!("`repair` risks no data. Choose a step, then run it again:\n{}", advice.trim_end());
        if let Some(refusal) = self.missing_takeover {
            return refusal.text(Joint::Also, hint).into();
        }
        let problem = if self.findings.iter().any(is_fault_of_cluster) {
            "the cluster is not healthy yet: take one of the steps below"
        } else {
            "the repair cannot go on from this machine: take one of the steps below"
        };
        TaskError::problem(ExitStatus::Unhealthy, problem, hint)
    }
}

/// Returns a text for each finding, except for those that are only the effect of another one.
pub(crate) fn describe_findings(inventory: &Inventory, findings: &[Finding]) -> Vec<String> {
    let inventory_file = inventory.shell_path();
    let causes = findings.iter().filter(|finding| finding.severity != Severity::Effect);
    causes.map(|finding| finding.text(&inventory_file)).collect()
}

/// Whether the finding is a fault of the cluster, and not of this machine's credentials or network.
fn is_fault_of_cluster(finding: &Finding) -> bool {
    let is_about_this_machine =
        matches!(finding.cause, Cause::Credentials { .. } | Cause::NoCredentials | Cause::NoHostReached { .. });
    finding.is_fault() && !is_about_this_machine
}
