//! Gives each slow request and each election its cause.

use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, Logged};
use super::membership::absences;
use super::order::{choose_cause, may_have_begun_before};
use super::outages::outages;
use super::strains::{Strain, past, present};
use super::suspects::{FREEZE, Suspect, suspects};
use super::{clocks, quorum};
use crate::slow::evidence::{Span, chains};
use etcd::symptom::Symptom;

/// Symptoms that are at most so many seconds apart belong together.
pub(super) const GAP: f64 = 15.0;
/// An election weighs as much as so many slow seconds.
const ELECTION: f64 = 3.0;

/// A cause at one time, and what it did.
#[derive(Debug)]
pub(super) struct Incident<'a> {
    pub suspect: Suspect,
    pub symptoms: Vec<Logged<'a>>,
}

impl<'a> Incident<'a> {
    /// Adds a symptom. If the suspect's beginning is only an estimate, an earlier symptom corrects that estimate.
    fn add_symptom(&mut self, symptom: Logged<'a>) {
        if self.suspect.is_beginning_estimated {
            let (_, burst) = symptom;
            let Span(beginning, end) = self.suspect.span;
            // Only the last message of the burst is known to follow the suspect.
            self.suspect.span = Span(beginning.min(burst.last), end);
        }
        self.symptoms.push(symptom);
    }

    /// In seconds.
    pub fn harm(&self) -> f64 {
        let elections = self.symptoms.iter().filter(|(_, burst)| burst.symptom == Symptom::Elected).count();
        slow_seconds(&self.symptoms).max(self.suspect.weight) + ELECTION * elections as f64
    }
}

/// For how long at least one request waited.
fn slow_seconds(symptoms: &[Logged<'_>]) -> f64 {
    let overlapping = chains(symptoms, 0.0, |(_, burst)| burst.span());
    overlapping.iter().map(|(span, all)| span.seconds().min(all.iter().map(|(_, burst)| burst.total).sum())).sum()
}

pub(super) fn incidents(evidence: &Evidence) -> Vec<Incident<'_>> {
    let outages = outages(evidence);
    let suspects: Vec<Suspect> = quorum::suspects(evidence, &outages)
        .into_iter()
        .chain(suspects(evidence, &outages))
        .chain(clocks::suspects(evidence))
        .collect();
    let mut incidents: Vec<Incident<'_>> =
        suspects.iter().cloned().map(|suspect| Incident { suspect, symptoms: Vec::new() }).collect();
    let mut rest = Vec::new();
    let absent: Vec<Vec<Span>> = (0..evidence.hosts.len()).map(|host| absences(evidence, host)).collect();
    for symptom in evidence.bursts().filter(|(host, burst)| burst.is_slow() || evidence.hosts[*host].is_election(burst))
    {
        let (host, burst) = symptom;
        if absent[host].iter().any(|absence| absence.has(burst.first) && absence.has(burst.last)) {
            continue;
        }
        match choose_cause(evidence, &suspects, symptom) {
            Some(index) => incidents[index].add_symptom(symptom),
            None => rest.push(symptom),
        }
    }
    for (span, symptoms) in chains(rest, GAP, |(_, burst)| burst.span()) {
        for suspect in by_counters(evidence, span, &symptoms) {
            incidents.extend(split_at_beginning(evidence, suspect, &symptoms));
        }
    }
    // etcd logs only what takes very long.
    let now = Span(evidence.period.1, evidence.period.1);
    for Strain { cause, reason, .. } in present(evidence, false) {
        let suspect = Suspect { reason: Some(reason), weight: ELECTION, ..Suspect::new(cause, now) };
        incidents.push(Incident { suspect, symptoms: Vec::new() });
    }
    incidents.retain(|incident| incident.harm() > 0.0);
    incidents
}

/// Gives the suspect those symptoms that follow its beginning. Earlier symptoms become incidents whose cause is undecided.
fn split_at_beginning<'a>(evidence: &Evidence, suspect: Suspect, symptoms: &[Logged<'a>]) -> Vec<Incident<'a>> {
    let (effects, earlier_symptoms): (Vec<_>, Vec<_>) =
        symptoms.iter().copied().partition(|symptom| may_have_begun_before(evidence, &suspect, *symptom));
    let mut incidents = vec![Incident { suspect, symptoms: effects }];
    for (span, symptoms) in chains(earlier_symptoms, GAP, |(_, burst)| burst.span()) {
        let cause = SlownessCause::Undecided(main_host(evidence, &symptoms));
        incidents.push(Incident { suspect: Suspect::new(cause, span), symptoms });
    }
    incidents
}

/// The host that has nearly all of the time of these symptoms.
fn main_host(evidence: &Evidence, symptoms: &[Logged<'_>]) -> Option<usize> {
    let time = |host: usize| symptoms.iter().filter(|(own, _)| *own == host).map(|(_, burst)| burst.total).sum::<f64>();
    let all: f64 = (0..evidence.hosts.len()).map(time).sum();
    (0..evidence.hosts.len()).find(|host| time(*host) > 0.8 * all)
}

/// Whether the cause is a busy host on which etcd's own work went on while requests waited for seconds. They waited for another member,
/// whose pause of a few seconds is in no log.
fn is_merely_busy(evidence: &Evidence, cause: &SlownessCause, symptoms: &[Logged<'_>]) -> bool {
    let SlownessCause::Cpu(host) = *cause else { return false };
    let longest = symptoms.iter().map(|(_, burst)| burst.longest).fold(0.0, f64::max);
    let has_stalled =
        symptoms.iter().any(|(own, burst)| *own == host && burst.is_local() && burst.longest >= longest / 8.0);
    longest >= FREEZE && !has_stalled && evidence.hosts[host].samples[1].get(Counter::Throttled) < longest
}

/// The cause of symptoms that the logs do not explain. There are several if several hosts lack the same.
fn by_counters(evidence: &Evidence, span: Span, symptoms: &[Logged<'_>]) -> Vec<Suspect> {
    let (slow, mut local) = (slow_seconds(symptoms), symptoms.to_vec());
    local.retain(|(_, burst)| burst.is_local());
    let is_local = slow_seconds(&local) > slow / 4.0;
    let host = main_host(evidence, if is_local { &local } else { symptoms });
    let is_in_place = |strain: &Strain| match host {
        Some(host) if is_local => strain.cause.is_on(host),
        Some(host) => strain.cause.concerns(host),
        None => !is_local || local.iter().any(|(host, _)| strain.cause.is_on(*host)),
    };
    let fits = |strain: &Strain| is_in_place(strain) && !is_merely_busy(evidence, &strain.cause, symptoms);
    let mut strains: Vec<Strain> =
        present(evidence, true).into_iter().filter(|strain| evidence.period.1 - span.1 < GAP && fits(strain)).collect();
    let is_certain = !strains.is_empty();
    if !is_certain {
        strains = past(evidence, span, slow).into_iter().filter(fits).collect();
    }
    let kind = |strain: &Strain| std::mem::discriminant(&strain.cause);
    if is_certain || strains.first().is_some_and(|first| strains.iter().all(|other| kind(other) == kind(first))) {
        return strains
            .into_iter()
            .map(|Strain { cause, reason, .. }| Suspect {
                is_certain,
                reason: Some(reason),
                ..Suspect::new(cause, span)
            })
            .collect();
    }
    if let Some(run) = evidence.runs.iter().rfind(|run| run.span.wider(5.0, 5.0).includes(span)) {
        let since_run_began = Span(span.0.max(run.span.0), span.1.max(run.span.0));
        return vec![Suspect::new(SlownessCause::Run(run.command.clone()), since_run_began)];
    }
    let named = |Strain { cause, .. }: &Strain| {
        format!("{} ({})", cause.names(evidence).1, cause.host().map_or("", |host| evidence.name(host)))
    };
    let reason = match strains.iter().map(named).collect::<Vec<String>>().join(" or ") {
        all if !all.is_empty() => format!("the counters fit {all}"),
        _ if is_local => "the disk, the CPU or the memory was short, but no counter stands out".to_owned(),
        _ => "no counter of disks, CPUs, memory or links explains it; a member may have paused".to_owned(),
    };
    vec![Suspect { reason: Some(reason), ..Suspect::new(SlownessCause::Undecided(host), span) }]
}
