//! When a host of the inventory was no member of the cluster.

use super::evidence::{Evidence, REPORT_DELAY};
use crate::slow::evidence::Span;
use etcd::symptom::Symptom;

/// A member logs its removal up to so many seconds late.
const REMOVAL_DELAY: f64 = 2.0;

/// The times from each removal of this host's member until etcd is ready there again, or the period ends.
pub(super) fn absences(evidence: &Evidence, host: usize) -> Vec<Span> {
    let own = &evidence.hosts[host];
    let mut absences: Vec<Span> = Vec::new();
    for end in own
        .bursts
        .iter()
        .filter(|burst| matches!(burst.symptom, Symptom::Removed | Symptom::Crashed | Symptom::Stopping))
    {
        if absences.last().is_some_and(|absence| absence.has(end.first)) {
            continue;
        }
        let ready = own.bursts.iter().find(|burst| burst.symptom == Symptom::Ready && burst.first > end.first);
        let down = Span(end.first, ready.map_or(evidence.period.1, |burst| burst.first));
        if end.symptom == Symptom::Removed || is_removed_by_run(evidence, host, down) {
            absences.push(down.wider(REMOVAL_DELAY, 0.0));
        }
    }
    absences
}

/// Whether etcd ended during a `remove`, and no peer missed it. etcd may end before it logs its removal.
fn is_removed_by_run(evidence: &Evidence, host: usize, down: Span) -> bool {
    let Some(member) = evidence.hosts[host].member.as_deref() else { return false };
    let is_during_removal =
        evidence.runs.iter().any(|run| run.command == "remove" && run.span.wider(2.0, 2.0).has(down.0));
    if !is_during_removal || down.seconds() < REPORT_DELAY {
        return false;
    }
    let has_peer_log = evidence.hosts.iter().enumerate().any(|(index, peer)| index != host && peer.has_log_at(down.0));
    let reports_due = Span(down.0, down.0 + REPORT_DELAY);
    let is_missed =
        evidence.bursts().any(|(_, burst)| burst.missed_peer() == Some(member) && reports_due.meets(burst.span()));
    has_peer_log && !is_missed
}
