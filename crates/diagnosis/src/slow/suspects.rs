//! The causes that the logs show directly, each with its time.

use super::bursts::Burst;
use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, Logged, PresentState};
use super::outages::{Outage, PEER_TIMEOUT, PROBE_INTERVAL, complaints};
use super::strains::past;
use crate::slow::evidence::{Span, chains};
use common::text::human_seconds;
use etcd::symptom::{Symptom, Work};
use std::collections::BTreeSet;

/// A member that is silent for so many seconds is more than slow.
pub(super) const FREEZE: f64 = 2.0;
/// The cluster needs up to so many seconds to settle after it has lost or gained a member.
const SETTLING: f64 = 8.0;
/// Requests that move fewer bytes per second have mostly waited. Counting a key is as much work as sending some bytes.
const BUSY: f64 = 2e6;
const BYTES_PER_KEY: f64 = 50.0;
/// A request of so many bytes is a cause on any host.
const HUGE: f64 = 8e6;

#[derive(Debug, Clone)]
pub(super) struct Suspect {
    pub cause: SlownessCause,
    pub span: Span,
    pub is_certain: bool,
    /// What the symptoms that it covers do not say.
    pub reason: Option<String>,
    /// Its harm if no request waited, in seconds.
    pub weight: f64,
    /// Whether it only matters at its beginning and its end.
    pub is_outage: bool,
    /// The host whose member was down or starting during the span.
    pub down_host: Option<usize>,
    /// Whether only the peers' timeouts tell when it began.
    pub is_beginning_estimated: bool,
}

impl Suspect {
    pub fn new(cause: SlownessCause, span: Span) -> Self {
        Self {
            cause,
            span,
            is_certain: true,
            reason: None,
            weight: 0.0,
            is_outage: false,
            down_host: None,
            is_beginning_estimated: false,
        }
    }

    pub fn covers(&self, (host, burst): Logged<'_>) -> bool {
        let (Span(begin, end), own) = (self.span, burst.span());
        if !self.span.wider(SETTLING, SETTLING).meets(own) || (burst.is_local() && !self.cause.is_on(host)) {
            return false;
        }
        match self.cause {
            SlownessCause::Clock(_) => false,
            // Most messages of this burst are from another time.
            _ if burst.last - burst.first > 4.0 * (self.span.seconds() + 1.0) => false,
            // A member that wins an election before it is ready has started without a leader, as in a new cluster.
            _ if burst.symptom == Symptom::Elected && self.down_host == Some(host) && self.span.meets(own) => true,
            _ if self.is_outage => {
                let early = if matches!(self.cause, SlownessCause::HostDown(_) | SlownessCause::OomKill(_)) {
                    4.0
                } else {
                    0.0
                };
                let is_planned = self.cause.is_planned();
                let (settling, is_stall) = (
                    if is_planned { 3.0 } else { SETTLING },
                    is_planned && burst.is_local() && burst.longest >= FREEZE,
                );
                [begin, end].iter().any(|edge| Span(edge - early, edge + settling).meets(own)) && !is_stall
            }
            SlownessCause::Requests(asked) if matches!(burst.symptom, Symptom::Expensive { .. }) => {
                asked == host && self.span.meets(own) && is_large_read(&burst.symptom)
            }
            // Short work does not explain a long wait.
            SlownessCause::Requests(_) | SlownessCause::Writes | SlownessCause::Work(..) | SlownessCause::Run(_) => {
                self.span.wider(0.0, 0.5).meets(own) && 2.0 * self.span.seconds() >= burst.longest
            }
            _ => self.span.wider(4.0, 4.0).meets(own),
        }
    }
}

/// Those that make others appear come first: on a frozen host a sync is slow, and on a slow disk a large request is.
pub(super) fn suspects(evidence: &Evidence, outages: &[Outage]) -> Vec<Suspect> {
    let (mut all, works): (Vec<Suspect>, Vec<Suspect>) = (outages.iter().map(of_outage).collect(), works(evidence));
    all.extend(of_symptom(evidence, |symptom| *symptom == Symptom::OutOfMemory, SlownessCause::Memory).map(
        |suspect| Suspect {
            span: suspect.span.wider(30.0, 0.0),
            reason: Some("the host ran out of memory, and the kernel killed another process".to_owned()),
            ..suspect
        },
    ));
    let (blocking, others): (Vec<Suspect>, Vec<Suspect>) = works.into_iter().partition(|work| work.is_certain);
    all.extend(blocking);
    all.extend(of_symptom(evidence, |symptom| *symptom == Symptom::Lockup, SlownessCause::Frozen));
    all.extend(frozen_leaders(evidence, &all));
    all.extend(silent_peers(evidence, outages, &all));
    all.extend((0..evidence.hosts.len()).filter_map(|host| suspect_unreported_leader(evidence, outages, host)));
    let syncs =
        of_symptom(evidence, |symptom| matches!(symptom, Symptom::SlowSync | Symptom::Blocked), SlownessCause::Disk);
    all.extend(syncs.filter(|suspect| !is_starved(evidence, suspect)));
    all.extend(requests(evidence));
    all.extend(others);
    all
}

fn of_outage(outage: &Outage) -> Suspect {
    let weight = match outage.cause {
        SlownessCause::Run(_) | SlownessCause::Stop(_) => 0.0,
        SlownessCause::HostDown(_) if !outage.is_certain => 0.0,
        _ => outage.span.seconds().clamp(10.0, 60.0),
    };
    let Outage { cause, span, is_certain, reason, .. } = outage.clone();
    // A host that loses its power logs nothing.
    let is_beginning_estimated = matches!(cause, SlownessCause::HostDown(_));
    Suspect {
        cause,
        span,
        is_certain,
        reason: Some(reason.to_owned()),
        weight,
        is_outage: true,
        down_host: Some(outage.host),
        is_beginning_estimated,
    }
}

/// One suspect for each series of these symptoms on a host.
fn of_symptom(
    evidence: &Evidence,
    is: fn(&Symptom) -> bool,
    cause: fn(usize) -> SlownessCause,
) -> impl Iterator<Item = Suspect> {
    evidence.hosts.iter().enumerate().flat_map(move |(host, own)| {
        let series = chains(own.bursts.iter().filter(|burst| is(&burst.symptom)), 2.0, |burst| burst.span());
        series.into_iter().map(move |(span, _)| Suspect::new(cause(host), span))
    })
}

fn is_large_read(symptom: &Symptom) -> bool {
    matches!(symptom, Symptom::Expensive { is_write: false, .. })
}

/// Many clusters always have requests of a megabyte, which also wait for a leader, a disk or a link.
fn requests(evidence: &Evidence) -> Vec<Suspect> {
    let work = |burst: &Burst| burst.bytes as f64 + BYTES_PER_KEY * burst.keys as f64;
    let mut suspects = Vec::new();
    for (host, own) in evidence.hosts.iter().enumerate() {
        let large = own.bursts.iter().filter(|burst| matches!(burst.symptom, Symptom::Expensive { .. }));
        let (reads, writes): (Vec<&Burst>, Vec<&Burst>) = large.partition(|burst| is_large_read(&burst.symptom));
        for (cause, bursts) in [(SlownessCause::Requests(host), reads), (SlownessCause::Writes, writes)] {
            for (span, series) in chains(bursts, 2.0, |burst| burst.span()) {
                let time = span.seconds().min(series.iter().map(|burst| burst.total).sum());
                let is_busy = series.iter().map(|burst| work(burst) * burst.count as f64).sum::<f64>() >= BUSY * time;
                let has_rival = || past(evidence, span, time).iter().any(|strain| strain.is_dominant);
                if is_busy && (series.iter().any(|burst| work(burst) >= HUGE) || !has_rival()) {
                    suspects.push(Suspect::new(cause.clone(), span));
                }
            }
        }
    }
    suspects
}

/// A defragmentation stops the member. Other work only competes with requests.
fn works(evidence: &Evidence) -> Vec<Suspect> {
    let suspect = |(host, burst): Logged<'_>| {
        let Symptom::Finished(work) = burst.symptom else { return None };
        let (cause, is_certain) = (SlownessCause::Work(host, work), work == Work::Defragmentation);
        let reason =
            format!("{} took {} on {}", cause.names(evidence).1, human_seconds(burst.longest), evidence.name(host));
        let weight = if is_certain { burst.total } else { 0.0 };
        let run = evidence.runs.iter().rfind(|run| run.span.wider(2.0, 2.0).includes(burst.span()));
        let cause = run.map_or(cause, |run| SlownessCause::Run(run.command.clone()));
        (burst.longest >= 0.1).then(|| Suspect {
            is_certain,
            reason: Some(reason),
            weight,
            ..Suspect::new(cause, burst.span())
        })
    };
    evidence.bursts().filter_map(suspect).collect()
}

/// Whether the counters speak for a lack of CPU or memory on a host of the suspect, and not for the suspect.
fn is_starved(evidence: &Evidence, suspect: &Suspect) -> bool {
    let strains = past(evidence, suspect.span, suspect.span.seconds());
    let starves = |cause: &SlownessCause| matches!(cause, SlownessCause::Cpu(host) | SlownessCause::Memory(host) if suspect.cause.concerns(*host));
    strains.iter().any(|strain| strain.is_dominant && starves(&strain.cause))
        && strains.iter().all(|strain| strain.cause != suspect.cause)
}

/// Leaders that sent no heartbeat and logged nothing for a long time, and did not wait for their disks.
fn frozen_leaders(evidence: &Evidence, known: &[Suspect]) -> Vec<Suspect> {
    let is_frozen = |(host, burst): &Logged<'_>| {
        let (own, span) = (&evidence.hosts[*host], burst.span());
        own.is_silent(span.wider(-0.5, -0.5))
            && !own.has(&Symptom::SlowSync, span.wider(0.0, 1.0))
            && !known.iter().any(|suspect| suspect.covers((*host, burst)))
    };
    let late =
        evidence.bursts().filter(|(_, burst)| burst.symptom == Symptom::LateHeartbeat && burst.longest >= FREEZE);
    let suspects = late.filter(is_frozen).map(|(host, burst)| Suspect {
        reason: Some(format!("etcd logged nothing for {}, and no slow sync afterwards", human_seconds(burst.longest))),
        ..Suspect::new(SlownessCause::Frozen(host), burst.span())
    });
    suspects.filter(|suspect| !is_starved(evidence, suspect)).collect()
}

/// When the others replaced this leader, if it has logged nothing from then until it was `reported` as silent. The election shows
/// that a majority has missed it, and a leader that is only cut off campaigns again.
fn silently_replaced(evidence: &Evidence, host: usize, reported: f64) -> Option<f64> {
    let mut leaders: Vec<Logged<'_>> =
        evidence.bursts().filter(|(_, burst)| burst.symptom == Symptom::Elected && burst.first < reported).collect();
    leaders.sort_by(|(_, one), (_, other)| one.first.total_cmp(&other.first));
    let (successor, election) = leaders.pop()?;
    let previous_leader = leaders.pop().map(|(leader, _)| leader);
    // Only the winner logs an election, so a host without a log may have won one that is not in `leaders`.
    let lacks_log = !evidence.hosts[host].has_log_at(election.first);
    let may_have_led = lacks_log || previous_leader.is_none_or(|leader| leader == host);
    let is_replaced = may_have_led && successor != host && evidence.hosts[successor].is_election(election);
    let is_recent = reported - election.first < 2.0 * PEER_TIMEOUT;
    let is_silent = evidence.hosts[host].is_silent(Span(election.first, reported));
    (is_replaced && is_recent && is_silent).then_some(election.first)
}

/// Suspects the host's member if the others have just replaced it as their leader, and it does not answer now. This covers the first
/// seconds of a fault, in which the peers have logged the election, but no timeout yet.
fn suspect_unreported_leader(evidence: &Evidence, outages: &[Outage], host: usize) -> Option<Suspect> {
    let Span(_, now) = evidence.period;
    let is_known_as_down = outages.iter().any(|outage| outage.host == host && outage.span.has(now));
    let is_reported = complaints(evidence, host)
        .any(|(_, burst)| matches!(burst.symptom, Symptom::PeerTimeout(_)) && now - burst.last < PROBE_INTERVAL);
    if !evidence.ends_now || is_known_as_down || is_reported {
        return None;
    }
    let (cause, reason) = match evidence.hosts[host].present_state {
        PresentState::NoKnownFault => return None,
        PresentState::Halted => (SlownessCause::Frozen(host), "its process is still halted"),
        PresentState::Silent => (SlownessCause::Undecided(Some(host)), "it has not answered since the last election"),
    };
    let election_time = silently_replaced(evidence, host, now)?;
    let mut suspect = Suspect::new(cause, Span(election_time, now));
    suspect.reason = Some(reason.to_owned());
    suspect.is_beginning_estimated = true;
    Some(suspect)
}

/// Members that ran, but did not answer others. One that is cut off says so itself, and a frozen one logs nothing.
fn silent_peers(evidence: &Evidence, outages: &[Outage], known: &[Suspect]) -> Vec<Suspect> {
    let timeouts = |host: usize| {
        let is_down = move |time: f64| {
            outages.iter().any(|outage| outage.host == host && outage.span.wider(0.0, SETTLING).has(time))
        };
        let timeouts = complaints(evidence, host)
            .filter(|(_, burst)| matches!(burst.symptom, Symptom::PeerTimeout(_)) && !is_down(burst.first));
        chains(timeouts, PROBE_INTERVAL, |(_, burst)| burst.span())
            .into_iter()
            .map(move |(span, reports)| (host, span, reports))
    };
    let mut silences: Vec<(usize, Span, Vec<Logged<'_>>)> = (0..evidence.hosts.len()).flat_map(timeouts).collect();
    silences.sort_by(|a, b| a.1.0.total_cmp(&b.1.0));
    let (mut found, mut links): (Vec<Suspect>, Vec<(Span, [usize; 2])>) = Default::default();
    for (host, reported, reports) in silences {
        // The timers of a frozen member expire when it wakes up.
        let was_frozen = |host: usize, time: f64| {
            known.iter().chain(&found).any(|suspect| {
                suspect.cause == SlownessCause::Frozen(host) && suspect.span.wider(0.0, 2.0 * SETTLING).has(time)
            })
        };
        let reporters: BTreeSet<usize> =
            reports.iter().filter(|(other, burst)| !was_frozen(*other, burst.first)).map(|(other, _)| *other).collect();
        if reporters.is_empty() || was_frozen(host, reported.0) {
            continue;
        }
        let (own, span) = (&evidence.hosts[host], reported.wider(PEER_TIMEOUT, 0.0));
        let names: Vec<&str> = reporters.iter().map(|other| evidence.name(*other)).collect();
        let unanswered = format!("{} got no answer from {}", names.join(" and "), own.name);
        let is_lossy = past(evidence, span, 0.0).iter().any(|strain| {
            matches!(strain.cause, SlownessCause::Link(..))
                && reporters.iter().chain([&host]).all(|end| strain.cause.concerns(*end))
        });
        let complains = own
            .within(reported.wider(PROBE_INTERVAL, PROBE_INTERVAL))
            .any(|burst| matches!(burst.symptom, Symptom::PeerTimeout(_) | Symptom::Campaign));
        // The last reports may come after it has woken up.
        let is_silent = own.is_silent(Span(reported.0 - 5.0, (reported.1 - SETTLING).max(reported.0)));
        let counters = &own.samples[1];
        let was_sampled = counters.get(Counter::Uptime) > 0.0;
        let has_ended = counters.get(Counter::Started) - own.skew > span.0
            || (was_sampled && counters.get(Counter::Running) + counters.get(Counter::Syncs) == 0.0);
        let suspect = |cause: SlownessCause, reason: String| Suspect {
            reason: Some(reason),
            weight: span.seconds().min(60.0),
            is_beginning_estimated: true,
            ..Suspect::new(cause, span)
        };
        if own.log_begins.is_none_or(|begins| begins > span.0) {
            found.push(Suspect {
                is_outage: true,
                ..suspect(
                    SlownessCause::Undecided(Some(host)),
                    format!("{unanswered}, whose log of that time is missing"),
                )
            });
        } else if is_silent && has_ended && evidence.period.1 - reported.1 < PROBE_INTERVAL {
            found.push(Suspect {
                is_outage: true,
                is_certain: false,
                ..suspect(SlownessCause::HostDown(host), format!("{unanswered}, whose process of that time is gone"))
            });
        } else if is_silent && (reporters.len() > 1 || !(complains || is_lossy)) {
            found.push(Suspect {
                is_certain: reporters.len() > 1,
                ..suspect(SlownessCause::Frozen(host), format!("{unanswered}, which logged nothing meanwhile"))
            });
        } else if is_silent && let Some(election) = silently_replaced(evidence, host, reported.0) {
            found.push(Suspect {
                is_certain: false,
                span: Span(span.0.min(election), span.1),
                ..suspect(
                    SlownessCause::Frozen(host),
                    format!("{unanswered}, which logged nothing after a new election"),
                )
            });
        } else if complains || is_lossy {
            links.extend(reporters.into_iter().map(|other| (span, [host, other])));
        }
    }
    for (span, links) in chains(links, PROBE_INTERVAL, |(span, _)| *span) {
        found.extend(SlownessCause::of_links(links.into_iter().map(|(_, ends)| ends).collect()).into_iter().map(
            |cause| Suspect {
                reason: Some("requests between these members timed out, although the members ran".to_owned()),
                is_beginning_estimated: true,
                weight: span.seconds().min(60.0),
                ..Suspect::new(cause, span)
            },
        ));
    }
    found.retain(|suspect| !is_starved(evidence, suspect));
    found
}
