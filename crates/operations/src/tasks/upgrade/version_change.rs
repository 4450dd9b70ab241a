//! Detects a pending change of version. The version of a member that does not answer is that of its active release.

use crate::tasks::{Decision, ObservedIn};
use diagnosis::cause::Obstacle;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::wal_head;
use model::cluster::{Cluster, SnapshotPlace};
use semver::Version;
use std::fmt;

/// A pending change of version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VersionChange {
    /// The oldest version that a member runs.
    pub from: Version,
    /// The inventory's version.
    pub to: Version,
}

impl VersionChange {
    /// Whether the cluster has to agree first: etcd refuses to start with an earlier minor version otherwise.
    fn is_downgrade(&self) -> bool {
        (self.to.major, self.to.minor) < (self.from.major, self.from.minor)
    }
}

impl fmt::Display for VersionChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd goes from {} to {}", self.from, self.to)
    }
}

/// The pending change of version, if a member has another version than the inventory's, even if it does not answer.
pub(crate) fn pending(cluster: &Cluster<'_>) -> Option<VersionChange> {
    let to = &cluster.inventory.version;
    let has_data = had_leader(cluster);
    let versions = cluster.versions().into_iter().filter(|member| member.answers || has_data);
    let versions = versions.map(|member| member.version);
    let from = versions.filter(|version| version != to).min()?;
    Some(VersionChange { from, to: to.clone() })
}

/// The oldest version of the members that answer, as a change to itself.
pub(crate) fn standing(cluster: &Cluster<'_>) -> Option<VersionChange> {
    let from = cluster.answering().min()?;
    Some(VersionChange { to: from.clone(), from })
}

/// The decision of a task that needs the members' data before `change`, if no member answers. `None` if one does.
pub(crate) fn unanswered(cluster: &Cluster<'_>, change: &VersionChange) -> Option<Result<Decision, TaskError>> {
    if cluster.answering().next().is_some() {
        return None;
    }
    if cluster.observed().any(|(_, facts)| facts.unit.runs() || facts.unit.comes_up()) {
        let reason = format!("no member answers, and their data must be compared and saved before {change}");
        return Some(Ok(Decision::unhealthy(reason, ObservedIn::Host)));
    }
    let consented = *cluster.local.snapshots == SnapshotPlace::Unwanted && !change.is_downgrade();
    if consented {
        return Some(Ok(Decision::Nothing));
    }
    Some(Err(Obstacle::NoneRuns { change: change.to_string() }.into()))
}

/// Whether the cluster ever had a leader. Without one, clients cannot have written anything.
fn had_leader(cluster: &Cluster<'_>) -> bool {
    cluster.observed().any(|(_, facts)| {
        let started = facts.config.environment.is_some() && facts.config.join.is_none();
        started || wal_head(facts).is_some_and(|head| head.had_leader)
    })
}
