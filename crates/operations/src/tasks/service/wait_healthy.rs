//! `wait_healthy`: waits until the member is healthy and has caught up.

use crate::tasks::check::compare_members::require_sound;
use crate::tasks::{Decision, HostTask, ObservedIn};
use diagnosis::why::crash_cause;
use etcd::journal::exit_reason;
use etcd::signature::Message;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::HostNode;
use model::cluster::gate::MAX_LAG;
use model::cluster::health::{HealthIssue, MemberHealth};
use model::host::HostFacts;
use std::time::Duration;

/// How long the process must stay the same after a restart, so that a member that crashes right after its start does
/// not count as healthy.
pub const STEADY: Duration = Duration::from_millis(150);

/// Wait until the member is healthy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitHealthy;

impl HostTask for WaitHealthy {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        readiness(node)
    }
}

/// Fails if etcd was started and has exited.
pub(super) fn crashed(node: &HostNode<'_>) -> Result<(), TaskError> {
    if node.facts.unit.crashed() { Err(unsteady(node)) } else { Ok(()) }
}

/// The error for a member that keeps crashing.
fn unsteady(node: &HostNode<'_>) -> TaskError {
    if let Some(pod) = node.facts.pod_of_kubelet() {
        let last_message = exit_reason(node.facts.service.journal.lines());
        return TaskError::Turn(TurnError::Crashed {
            state: pod.describe(node.facts.unit.runs()),
            last_message,
            unit: "kubelet".to_owned(),
        });
    }
    let state = node.facts.unit.describe();
    TaskError::Turn(TurnError::Crashed {
        state,
        last_message: exit_reason(node.facts.service.journal.lines()),
        unit: node.layout().unit,
    })
}

/// Whether the member has exited because another one takes it for removed. It will do so at every start.
pub(crate) fn was_turned_away(facts: &HostFacts) -> bool {
    crash_cause(facts).is_some_and(|cause| cause.message == Message::Removed)
}

/// Whether the member is healthy and has caught up, or what to wait for.
///
/// # Errors
/// It has crashed.
pub(crate) fn readiness(node: &HostNode<'_>) -> Result<Decision, TaskError> {
    crashed(node)?;
    let unit = &node.facts.unit;
    let wait = |reason: String, observed_in| Ok(Decision::unhealthy(reason, observed_in));
    if !unit.runs() {
        return wait("etcd does not run".to_owned(), ObservedIn::Host);
    }
    let Some(cluster) = node.cluster.members.as_deref() else { return Err(TaskError::unobserved(node.host)) };
    let Some(own) = node.member() else { return wait("the member is not known".to_owned(), ObservedIn::Cluster) };
    if own.issue.as_ref().is_some_and(HealthIssue::is_wrong_data) {
        require_sound(cluster)?;
    }
    // A full database does not block the change that gives it a higher quota. A learner stays one until someone promotes it.
    if let Some(issue) = own.issue.as_ref().filter(|issue| !issue.is_full() && **issue != HealthIssue::Learner) {
        return wait(format!("{issue} ({})", unit.describe()), ObservedIn::Cluster);
    }
    let applied =
        |member: &MemberHealth| member.probe.report.as_ref().ok().map_or(0, |report| report.status.applied_index);
    let front = cluster.members.iter().map(applied).max().unwrap_or_default();
    let lag = front.saturating_sub(applied(own));
    if lag > MAX_LAG {
        return wait(format!("catching up: {lag} raft entries behind"), ObservedIn::Cluster);
    }
    if !unit.ready() {
        return wait(format!("etcd serves, but systemd reports {}", unit.describe()), ObservedIn::Host);
    }
    let Some(disruption) = node.turn.and_then(|turn| turn.disruption) else { return Ok(Decision::Nothing) };
    if let Some(left) = disruption.front.checked_sub(applied(own)).filter(|left| *left > 0) {
        return wait(format!("catching up: {left} raft entries to go"), ObservedIn::Cluster);
    }
    if unit.restarts > disruption.restarts || (disruption.pid != 0 && unit.main_pid != disruption.pid) {
        return Err(unsteady(node));
    }
    if disruption.seen_for < STEADY {
        return wait("checking that it does not crash".to_owned(), ObservedIn::Host);
    }
    Ok(Decision::Nothing)
}
