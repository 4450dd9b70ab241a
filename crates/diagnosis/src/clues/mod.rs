//! Evidence for faults that have no rule: what has changed since a member last started, and how it differs from those that serve.
//!
//! No remedy depends on it. It has no line of any file, and values only of limits and of options without secrets.

mod changes;
mod differences;
mod inputs;
mod obstacles;
mod paths;
mod state;
#[cfg(test)]
mod tests;

pub use changes::OwnRun;
pub use inputs::{Input, list_inputs};
pub use paths::PathStates;
pub use state::StartState;

use crate::cause::{Cause, ProcessFault};
use crate::finding::Finding;
use crate::observation::Observation;
use changes::ChangeList;
use differences::Difference;
use model::cluster::Cluster;
use model::host::HostFacts;
use model::inventory::Host;
use serde_json::{Value, json};

/// The text has at most so many differences. JSON has all.
const SHOWN_DIFFERENCES: usize = 5;

/// What a member's start depends on, as its host has it now.
#[derive(Debug, Clone, Default)]
pub struct StartInputs {
    pub state: StartState,
    pub inputs: Vec<Input>,
    pub paths: PathStates,
    /// The runs of etcd-ha that have changed the host.
    pub runs: Vec<OwnRun>,
}

/// Whether the host has or had a member, and that member does not serve.
#[must_use]
pub fn needs_clues(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> bool {
    let has_member = facts.unit.is_loaded() || facts.data.is_some() || facts.config.active.is_some();
    let were_members_asked = cluster.members.is_some();
    let seems_to_serve = if were_members_asked { cluster.node(host).serves() } else { facts.unit.ready() };
    has_member && !seems_to_serve
}

/// The evidence below one finding.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Clues {
    /// The files that are missing or closed, one sentence each.
    pub obstacles: Vec<String>,
    changes: ChangeList,
    differences: Vec<Difference>,
}

impl Clues {
    /// Collects the evidence for a finding about a host. If the member serves, or the cause is certain, that is only the changes.
    pub fn of(observation: &Observation<'_>, finding: &Finding) -> Option<Self> {
        let cluster = observation.cluster;
        let node = observation.nodes().find(|node| finding.host() == Some(&node.host.name))?;
        let own = observation.details.start_inputs.get(&node.host.name)?;
        if !needs_clues(cluster, node.host, node.facts) {
            let changes = changes::list_changes(&node, own).keep_only_if_since_last_ready();
            return Some(Self { obstacles: Vec::new(), changes, differences: Vec::new() });
        }
        if !finding.is_fault() {
            return None;
        }
        if has_certain_cause(finding) {
            let changes = changes::list_changes(&node, own).keep_only_if_since_last_ready();
            return Some(Self {
                obstacles: obstacles::describe_skipped_start(&node, own),
                changes,
                differences: Vec::new(),
            });
        }
        let mut serving = Vec::new();
        for other in observation.nodes().filter(|other| cluster.node(other.host).serves()) {
            if let Some(inputs) = observation.details.start_inputs.get(&other.host.name) {
                serving.push((other, inputs));
            }
        }
        Some(Self {
            obstacles: obstacles::list_obstacles(&node, own),
            changes: changes::list_changes(&node, own),
            differences: differences::list_differences(&node, own, &serving),
        })
    }

    pub fn describe_changes(&self) -> Vec<String> {
        self.changes.describe()
    }

    pub fn describe_differences(&self) -> Vec<String> {
        let mut lines: Vec<String> =
            self.differences.iter().take(SHOWN_DIFFERENCES).map(Difference::describe).collect();
        if self.differences.len() > SHOWN_DIFFERENCES {
            lines.push(format!("`-o json` has {} more", self.differences.len() - SHOWN_DIFFERENCES));
        }
        lines
    }

    /// Adds the two lists to a finding's JSON object.
    pub fn add_to_json(&self, finding: &mut Value) {
        self.changes.add_to_json(finding);
        finding["differences"] = json!(self.differences.iter().map(Difference::to_json).collect::<Vec<_>>());
    }
}

/// Whether the finding says what to correct. A message of etcd or systemd does not: it names no file that has the wrong value.
fn has_certain_cause(finding: &Finding) -> bool {
    let is_only_symptom = matches!(
        finding.cause,
        Cause::Crashing
            | Cause::NotServing(_)
            | Cause::NotReady
            | Cause::NotManaged
            | Cause::NoTls
            | Cause::Frozen
            | Cause::OutsideQuorum
            | Cause::FilesMissing
            | Cause::UnitInvalid
            | Cause::Logged(_)
            | Cause::NoPermission { .. }
            | Cause::Process(ProcessFault::Killed)
    );
    let is_at_limit = matches!(finding.cause, Cause::Process(fault) if fault.is_resource_limit());
    !is_only_symptom && !is_at_limit
}
