//! When the cluster had no leader, and which members were missing.
//!
//! The member list of that time is unknown, so a count of outages proves nothing. The members that ran are the witnesses: each of them
//! must have lacked a leader.

use super::campaigns::{Campaign, MIN_LEADERLESS, campaigns};
use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, HostEvidence, REPORT_DELAY};
use super::membership::absences;
use super::outages::{Outage, PROBE_INTERVAL};
use super::suspects::Suspect;
use crate::slow::evidence::{Span, chains};
use etcd::symptom::Symptom;
use std::collections::BTreeSet;

/// What the logs say about a member at one time.
#[derive(Clone, Copy, PartialEq)]
enum State {
    /// It ran and started no elections, so it may have had a leader.
    Running,
    Campaigning,
    Down,
    /// A run of etcd-ha stopped it, or was about to start it.
    DownByRun,
    /// Its peers got no answer. It may have run behind a broken link.
    Silent,
    Unknown,
}

/// The members at one time, with their names.
type Members = Vec<(String, State)>;

pub(super) fn suspects(evidence: &Evidence, outages: &[Outage]) -> Vec<Suspect> {
    let campaigns = campaigns(evidence);
    let spans = campaigns.iter().map(|campaign| campaign.span).chain(outages.iter().map(|outage| outage.span));
    let mut changes: Vec<f64> = spans.flat_map(|span| [span.0, span.1]).collect();
    changes.sort_by(f64::total_cmp);
    changes.dedup();
    let absent: Vec<Vec<Span>> = (0..evidence.hosts.len()).map(|host| absences(evidence, host)).collect();
    let mut leaderless: Vec<(Span, Members)> = Vec::new();
    for pair in changes.windows(2) {
        let span = Span(pair[0], pair[1]);
        if campaigns.iter().any(|campaign| campaign.span.has(span.middle())) {
            let members = members_during(evidence, outages, &campaigns, &absent, span);
            if lacks_leader(&members) {
                leaderless.push((span, members));
            }
        }
    }
    chains(leaderless, MIN_LEADERLESS, |(span, _)| *span)
        .into_iter()
        .filter_map(|(span, parts)| suspect(span, &parts))
        .collect()
}

/// The states in a span within which no outage or campaign begins or ends. `absent` has the absences of each host.
fn members_during(
    evidence: &Evidence,
    outages: &[Outage],
    campaigns: &[Campaign],
    absent: &[Vec<Span>],
    span: Span,
) -> Members {
    let time = span.middle();
    let reports = evidence.bursts().filter(|(_, burst)| span.wider(PROBE_INTERVAL, REPORT_DELAY).meets(burst.span()));
    let missed: BTreeSet<&str> = reports.filter_map(|(_, burst)| burst.missed_peer()).collect();
    let mut members = Members::new();
    for (host, own) in evidence.hosts.iter().enumerate() {
        let Some(id) = own.member.as_deref() else { continue };
        if absent[host].iter().any(|absence| absence.has(time)) {
            continue;
        }
        // A member is not ready without a leader, so it may campaign during its outage.
        let state = if campaigns.iter().any(|campaign| campaign.host == host && campaign.span.has(time)) {
            State::Campaigning
        } else if let Some(outage) = outages.iter().find(|outage| outage.host == host && outage.span.has(time)) {
            if matches!(outage.cause, SlownessCause::Run(_)) { State::DownByRun } else { State::Down }
        } else if was_running(own, time) {
            State::Running
        } else if missed.contains(id) {
            State::Silent
        } else {
            State::Unknown
        };
        members.push((own.name.clone(), state));
    }
    for id in missed {
        if evidence.host_of(id).is_none() {
            members.push((format!("member {id}"), State::Silent));
        }
    }
    members
}

/// Whether the log covers this time, and the process of that time logged something later or still runs.
fn was_running(host: &HostEvidence, time: f64) -> bool {
    if !host.has_log_at(time) {
        return false;
    }
    // chrony may step the clock at boot, before etcd starts.
    if let Some(next) = host.bursts.iter().find(|burst| burst.last >= time && burst.symptom != Symptom::ClockStep) {
        return next.symptom != Symptom::Starting;
    }
    let counters = &host.samples[1];
    counters.get(Counter::Running) + counters.get(Counter::Syncs) > 0.0
        && counters.get(Counter::Started) - host.skew <= time
}

fn count_in(members: &[(String, State)], states: &[State]) -> usize {
    members.iter().filter(|(_, state)| states.contains(state)).count()
}

fn lacks_leader(members: &[(String, State)]) -> bool {
    count_in(members, &[State::Campaigning]) > 0
        && count_in(members, &[State::Running]) == 0
        && 2 * count_in(members, &[State::Unknown]) <= members.len()
}

/// Describes a time without a leader by its longest part. Returns `None` if it was short, or if only a run kept members down.
fn suspect(span: Span, parts: &[(Span, Members)]) -> Option<Suspect> {
    let (_, members) = parts.iter().max_by(|a, b| a.0.seconds().total_cmp(&b.0.seconds()))?;
    let is_planned =
        count_in(members, &[State::DownByRun]) > 0 && count_in(members, &[State::Down, State::Silent]) == 0;
    if is_planned || span.seconds() < MIN_LEADERLESS {
        return None;
    }
    let cause = SlownessCause::NoLeader {
        down: names_in(members, &[State::Down, State::DownByRun]),
        silent: names_in(members, &[State::Silent]),
    };
    let witnesses = names_in(members, &[State::Campaigning]).join(" and ");
    Some(Suspect {
        // A majority without logs may have had a leader of its own.
        is_certain: 2 * count_in(members, &[State::Silent, State::Unknown]) <= members.len(),
        reason: Some(format!("{witnesses} kept starting elections, and found no quorum")),
        weight: span.seconds(),
        ..Suspect::new(cause, span)
    })
}

fn names_in(members: &[(String, State)], states: &[State]) -> Vec<String> {
    members.iter().filter(|(_, state)| states.contains(state)).map(|(name, _)| name.clone()).collect()
}
