//! The plan: what a run would change, found by the same checks as in a real run.

use crate::cluster::Change;
use crate::inventory::Inventory;
use crate::tasks::Summary;
use std::collections::BTreeSet;

/// All pending changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The changes, in the order in which a run would make them.
    pub pending: Vec<Pending>,
    /// The members that rolling plays would change, in that order.
    pub rolling: Vec<Rolling>,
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
    /// The gate's current answer: the margin, what it would wait for, or why it would refuse.
    pub gate: String,
    /// Whether that answer lets the turn begin.
    pub is_open: bool,
}

impl Plan {
    /// The changes that lead hosts which are as one inventory says to a later version. The checks cannot tell them yet: they judge
    /// the members by the version that they run now.
    #[must_use]
    pub fn of_upgrade(before: &Inventory, after: &Inventory) -> Self {
        let mut pending = Vec::new();
        for (old, new) in before.hosts.iter().zip(&after.hosts) {
            let mut add = |change, text: String| {
                pending.push(Pending {
                    host: new.name.clone(),
                    task: String::new(),
                    change,
                    summary: Summary::new(text),
                });
            };
            add(Change::Stage, format!("upload and unpack etcd {}", after.version));
            for name in old.settings.keys().chain(new.settings.keys()).collect::<BTreeSet<_>>() {
                let [old, new] = [old, new].map(|host| host.settings.get(name).map_or("default", String::as_str));
                if old != new {
                    add(Change::Activate, format!("{name}: {old} → {new}"));
                }
            }
            add(Change::Restart, "restart etcd, one member at a time".to_owned());
        }
        Self { pending, ..Self::default() }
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
