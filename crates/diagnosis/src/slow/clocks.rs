//! Clocks that were wrong. They slow nothing down, but certificates and the times in the logs depend on them.

use super::cause::SlownessCause;
use super::evidence::{Evidence, Logged};
use super::outages::PROBE_INTERVAL;
use super::suspects::Suspect;
use crate::slow::evidence::{Span, chains};
use common::text::human_seconds;
use etcd::symptom::Symptom;
use std::collections::BTreeSet;

pub(super) fn suspects(evidence: &Evidence) -> Vec<Suspect> {
    let (mut suspects, mut drifts): (Vec<Suspect>, Vec<(Logged<'_>, usize)>) = Default::default();
    let suspect = |host: usize, span: Span, reason: String| Suspect {
        reason: Some(reason),
        weight: 1.0,
        ..Suspect::new(SlownessCause::Clock(host), span)
    };
    for (host, burst) in evidence.bursts() {
        match &burst.symptom {
            Symptom::Drift(peer) => drifts.extend(evidence.host_of(peer).map(|behind| ((host, burst), behind))),
            Symptom::ClockStep if burst.longest >= 1.0 => {
                suspects.push(suspect(
                    host,
                    Span(burst.first, burst.last),
                    format!("chrony moved the clock by {}", human_seconds(burst.longest)),
                ));
            }
            _ => {}
        }
    }
    // One slow answer also gives one such message.
    let lasting = chains(drifts, PROBE_INTERVAL, |((_, burst), _)| Span(burst.first, burst.last));
    for (span, reports) in lasting.into_iter().filter(|(span, _)| span.seconds() >= 25.0) {
        let pairs: BTreeSet<[usize; 2]> = reports.iter().map(|((ahead, _), behind)| [*ahead, *behind]).collect();
        let times = |host: &usize| pairs.iter().filter(|pair| pair.contains(host)).count();
        let Some(host) = pairs.iter().flatten().copied().max_by_key(times) else { continue };
        let Some(((ahead, burst), behind)) =
            reports.into_iter().rfind(|((ahead, _), behind)| [*ahead, *behind].contains(&host))
        else {
            continue;
        };
        let reason = format!(
            "the clock of {} was {} behind that of {}",
            evidence.name(behind),
            human_seconds(burst.longest),
            evidence.name(ahead)
        );
        suspects.push(Suspect { is_certain: times(&host) > 1, ..suspect(host, span, reason) });
    }
    suspects
}
