//! The changes of a run. Those of a preview are the plan.

use crate::tasks::Summary;
use model::cluster::Change;
use std::collections::BTreeSet;

/// All pending changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes, in the order in which a run would make them.
    pub pending: Vec<Pending>,
    /// The members that rolling plays would change, in that order.
    pub rolling: Vec<Rolling>,
    /// Why the gate would wait before it opens. A preview assumes that each of these waits ends, which the run may not find.
    pub waits: BTreeSet<String>,
    /// The number of voters now, and after each member that joins or leaves. Empty if that does not change.
    pub votes: Vec<usize>,
}

/// A pending change on one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pending {
    /// The host, or `controller`.
    pub host: String,
    /// The task that would make the change.
    pub task: String,
    /// Its effect.
    pub change: Change,
    /// The change in words.
    pub summary: Summary,
}

/// A member that a rolling play would change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rolling {
    /// The host.
    pub host: String,
    /// The gate's answer: the margin, what it would wait for, or why it would refuse.
    pub gate: String,
    /// Whether that answer lets the turn begin.
    pub is_open: bool,
}

impl Plan {
    /// Adds changes. A preview does not see the effect of those that touch no member, and may find them again.
    pub(super) fn add(&mut self, changes: impl IntoIterator<Item = Pending>) {
        for change in changes {
            if !self.repeats(&change) {
                self.pending.push(change);
            }
        }
    }

    /// Whether the plan has this change already, and once is enough.
    #[must_use]
    pub fn repeats(&self, change: &Pending) -> bool {
        matches!(change.change, Change::Harmless | Change::Stage) && self.pending.contains(change)
    }

    /// Whether a member joins.
    #[must_use]
    pub fn changes_endpoints(&self) -> bool {
        self.pending.iter().any(|one| matches!(one.change, Change::AddMember | Change::Promote))
    }

    /// Whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The hosts with pending changes, in the order of their first change.
    #[must_use]
    pub fn hosts(&self) -> Vec<&str> {
        let mut hosts: Vec<&str> = Vec::new();
        for pending in &self.pending {
            if !hosts.contains(&pending.host.as_str()) {
                hosts.push(&pending.host);
            }
        }
        hosts
    }
}
