//! What the user has agreed to, and whether that covers a pass. The cluster may have changed since the question.

use super::outcome::Outcome;
use crate::planner::evidence::{Evidence, Origin};
use crate::planner::pass::{Pass, Step};
use model::cluster::Change;
use semver::Version;

pub(crate) enum Consent {
    /// The user wants no questions.
    All,
    Plans(Shown),
    /// This copy, and the restore of it.
    Copy(Origin),
}

/// The contents of the plans that the user has confirmed.
#[derive(Default)]
pub(crate) struct Shown {
    steps: Vec<Step>,
    changes: Vec<ShownChange>,
}

#[derive(PartialEq)]
struct ShownChange {
    host: String,
    change: Change,
    /// The version that its pass installs.
    version: Version,
    /// What the plan has said about a change of users. Consent to one such change is no consent to another.
    summary: Option<String>,
}

/// The changes that a member or a client notices. Which member leads may change at any time.
fn changes_in(preview: &Outcome) -> Vec<ShownChange> {
    use Change::{Confirm, Fetch, Harmless, MoveLeadership, Stage};
    let mut changes = Vec::new();
    for planned in &preview.passes {
        let version = &planned.pass.scope.inventory.version;
        for pending in &planned.plan.pending {
            if !matches!(pending.change, Confirm | Fetch | Harmless | MoveLeadership | Stage) {
                changes.push(ShownChange {
                    host: pending.host.clone(),
                    change: pending.change,
                    version: version.clone(),
                    summary: if pending.change == Change::Users { Some(pending.summary.text.clone()) } else { None },
                });
            }
        }
    }
    changes
}

impl Consent {
    pub fn to(preview: &Outcome) -> Self {
        let mut consent = Self::Plans(Shown::default());
        consent.add(preview);
        consent
    }

    /// Adds a preview that the user has confirmed. No question comes with an empty plan.
    pub fn add(&mut self, preview: &Outcome) {
        let Self::Plans(shown) = self else { return };
        let steps = preview.passes.iter().map(|planned| planned.pass.step.clone());
        shown.steps.extend(steps.filter(|step| !step.repairs() || !preview.run.plan.is_empty()));
        shown.changes.extend(changes_in(preview));
    }

    /// Whether the pass is a remedy or a takeover, or loses a member or data, and the user has not been asked about it.
    pub fn lacks_step(&self, pass: &Pass, evidence: &Evidence) -> bool {
        let needs_consent =
            pass.step.repairs() || matches!(pass.step, Step::TakeOver | Step::Leave(_) | Step::Restore { .. });
        match self {
            Self::All => false,
            Self::Plans(shown) => needs_consent && !shown.steps.contains(&pass.step),
            Self::Copy(agreed) => evidence.snapshot.as_ref().is_none_or(|(origin, _)| origin != agreed),
        }
    }

    /// Whether the preview changes a member in a way that the confirmed plans have left out.
    pub fn lacks_changes(&self, preview: &Outcome) -> bool {
        let Self::Plans(shown) = self else { return false };
        changes_in(preview).iter().any(|change| !shown.changes.contains(change))
    }
}
