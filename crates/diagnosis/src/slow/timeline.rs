//! Elections, restarts and slow periods of each member, and the runs of etcd-ha.

use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, moment};
use super::membership::absences;
use super::outages::outages;
use super::suspects::suspects;
use crate::slow::evidence::{Span, chains};
use common::text::{Style, count, one_line, pad, width, wrap};
use etcd::symptom::Symptom;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use time::format_description::well_known::Rfc3339;

/// So many runs are named below the drawing.
const NAMED_RUNS: usize = 3;

/// A later one hides an earlier one in the same column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    NoLog,
    Run,
    Slow,
    NoMember,
    Down,
    Handover,
    Start,
    Election,
}

impl Mark {
    /// The symbol, the name for programs, and the legend.
    fn names(self) -> (char, &'static str, &'static str) {
        match self {
            Self::NoLog => ('?', "no-log", "no log"),
            Self::Run => ('=', "run", "run"),
            Self::Slow => ('#', "slow", "slow"),
            Self::NoMember => ('-', "no-member", "no member"),
            Self::Down => ('_', "down", "down"),
            Self::Handover => ('H', "handover", "was handed the lead"),
            Self::Start => ('S', "start", "start"),
            Self::Election => ('E', "election", "won an election"),
        }
    }
}

pub struct Timeline<'a> {
    evidence: &'a Evidence,
    /// A run has no host.
    marks: Vec<(Option<usize>, Mark, Span)>,
}

pub(crate) fn rfc3339(time: f64) -> String {
    moment(time).format(&Rfc3339).unwrap_or_default()
}

impl<'a> Timeline<'a> {
    #[must_use]
    pub fn of(evidence: &'a Evidence) -> Self {
        let (period, outages) = (evidence.period, outages(evidence));
        let suspects = suspects(evidence, &outages);
        let mut marks: Vec<(Option<usize>, Mark, Span)> =
            evidence.runs.iter().map(|run| (None, Mark::Run, run.span)).collect();
        for (host, own) in evidence.hosts.iter().enumerate() {
            let mut add = |mark: Mark, span: Span| {
                marks.push((Some(host), mark, Span(span.0.max(period.0), span.1.min(period.1))))
            };
            if let Some(begins) = own.log_begins.or(Some(period.1)).filter(|begins| *begins > period.0) {
                add(Mark::NoLog, Span(period.0, begins));
            }
            let frozen = suspects
                .iter()
                .filter(|suspect| suspect.cause == SlownessCause::Frozen(host))
                .map(|suspect| (suspect.span, 1.0));
            let slow = own
                .bursts
                .iter()
                .filter(|burst| burst.is_slow())
                .map(|burst| (burst.span(), burst.total))
                .chain(frozen);
            for (span, parts) in chains(slow, 5.0, |(span, _)| *span) {
                if parts.iter().map(|(_, seconds)| seconds).sum::<f64>() >= 0.5 {
                    add(Mark::Slow, span);
                }
            }
            for outage in outages.iter().filter(|outage| outage.host == host) {
                add(Mark::Down, outage.span);
                if own.has(&Symptom::Ready, Span(outage.span.1, outage.span.1)) {
                    add(Mark::Start, Span(outage.span.1, outage.span.1));
                }
            }
            for absence in absences(evidence, host) {
                add(Mark::NoMember, absence);
                if absence.1 < period.1 {
                    add(Mark::Start, Span(absence.1, absence.1));
                }
            }
            for burst in own.bursts.iter().filter(|burst| burst.symptom == Symptom::Elected) {
                add(if own.is_election(burst) { Mark::Election } else { Mark::Handover }, burst.span());
            }
        }
        marks.sort_by(|a, b| a.2.0.total_cmp(&b.2.0));
        Self { evidence, marks }
    }

    /// What the evidence lacks, besides the time before a log begins.
    fn gaps(&self) -> impl Iterator<Item = String> {
        self.evidence.hosts.iter().flat_map(|host| {
            let dropped =
                host.has(&Symptom::Suppressed, self.evidence.period).then_some("journald has dropped messages");
            let unmeasured = host.problems.is_empty() && !host.samples[1].counters.contains_key(&Counter::Syncs);
            let gaps = host
                .problems
                .iter()
                .map(String::as_str)
                .chain(dropped)
                .chain(unmeasured.then_some("the member gives no metrics"));
            gaps.map(|gap| one_line(&format!("{}: {gap}", host.name)))
        })
    }

    /// The part of the period for which any host has a log, or the whole period if none has.
    fn axis(&self) -> Span {
        let period = self.evidence.period;
        match self.evidence.hosts.iter().filter_map(|host| host.log_begins).reduce(f64::min) {
            Some(oldest) if oldest < period.1 => Span(oldest.max(period.0), period.1),
            _ => period,
        }
    }

    #[must_use]
    pub fn text(&self, columns: usize, style: Style) -> String {
        let Evidence { hosts, runs, .. } = self.evidence;
        let period = self.axis();
        let is_cut = period.0 > self.evidence.period.0;
        let rows = hosts.iter().enumerate().map(|(host, own)| (Some(host), own.name.as_str()));
        let rows: Vec<(Option<usize>, &str)> = rows.chain(runs.first().map(|_| (None, "etcd-ha"))).collect();
        let margin = rows.iter().map(|(_, name)| width(name)).max().unwrap_or_default() + 1;
        let cells = columns.saturating_sub(margin).max(20);
        let cell = |time: f64| (((time - period.0) / period.seconds() * cells as f64) as usize).min(cells - 1);
        let (begin, end) = (self.evidence.clock(period.0), self.evidence.clock(period.1) + " UTC");
        let mut lines = vec![format!(
            "{}{} {end}",
            pad("", margin),
            pad(&begin, cells.saturating_sub(end.len() + 1).max(begin.len()))
        )];
        let mut used = BTreeSet::new();
        for (row, name) in rows {
            let mut drawn: Vec<Option<Mark>> = vec![None; cells];
            for (_, mark, span) in self.marks.iter().filter(|(host, ..)| *host == row) {
                if is_cut && span.1 <= period.0 {
                    continue;
                }
                (cell(span.0)..=cell(span.1)).for_each(|at| drawn[at] = drawn[at].max(Some(*mark)));
            }
            used.extend(drawn.iter().flatten().copied());
            let symbol = |mark: Option<Mark>| match mark {
                None => style.dim('.'),
                Some(mark @ (Mark::Slow | Mark::Down | Mark::Election)) => style.warn(mark.names().0),
                Some(mark) => mark.names().0.to_string(),
            };
            lines.push(pad(name, margin) + &drawn.into_iter().map(symbol).collect::<String>());
        }
        let legend: Vec<String> = used.iter().map(|mark| format!("{} {}", mark.names().0, mark.names().2)).collect();
        let mut notes = vec![if legend.is_empty() {
            "no election, no restart, and no slow period".to_owned()
        } else {
            legend.join(", ")
        }];
        let (earlier, last) = runs.split_at(runs.len().saturating_sub(NAMED_RUNS));
        let named =
            last.iter().map(|run| format!("{} `{}` by {}", self.evidence.clock(run.span.0), run.command, run.by));
        let named: Vec<String> =
            earlier.first().map(|_| count(earlier.len(), "earlier run")).into_iter().chain(named).collect();
        notes.extend(runs.first().map(|_| one_line(&named.join(", "))));
        if is_cut {
            notes.push(format!("no log was found from before {begin} UTC"));
        }
        notes.extend(self.gaps());
        lines.extend(notes.iter().flat_map(|note| wrap(note, cells)).map(|line| pad("", margin) + &line));
        lines.join("\n") + "\n"
    }

    #[must_use]
    pub fn json(&self) -> Value {
        let Evidence { period, runs, .. } = self.evidence;
        let event = |(host, mark, span): &(Option<usize>, Mark, Span)| {
            Some(
                json!({ "host": self.evidence.name((*host)?), "event": mark.names().1, "from": rfc3339(span.0), "to": rfc3339(span.1) }),
            )
        };
        let runs = runs.iter().map(|run| json!({ "command": run.command, "by": run.by, "from": rfc3339(run.span.0), "to": rfc3339(run.span.1) }));
        json!({
            "since": rfc3339(period.0),
            "until": rfc3339(period.1),
            "events": self.marks.iter().filter_map(event).collect::<Value>(),
            "runs": runs.collect::<Value>(),
            "gaps": self.gaps().collect::<Value>(),
        })
    }
}
