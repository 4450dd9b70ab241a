//! One finding for each cause, with all its incidents. They are notices, so they do not change the exit code.

use super::bursts::Burst;
use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, Logged};
use super::incidents::{GAP, Incident, incidents};
use super::timeline::rfc3339;
use crate::finding::{Finding, Subject};
use crate::slow::evidence::chains;
use common::text::{count, human_bytes, human_seconds, human_span};
use etcd::symptom::Symptom;
use std::collections::{BTreeMap, BTreeSet};

/// The least harm of a finding in seconds: if the logs show the cause, and otherwise.
const MIN_HARM: f64 = 0.5;
const MIN_UNCLEAR_HARM: f64 = 2.0;
/// The same for a slowness that is going on.
const MIN_PRESENT_HARM: f64 = 3.0;

/// The causes in the whole period, the worst first. `file` is the inventory's path, quoted for a shell.
#[must_use]
pub fn findings(evidence: &Evidence, file: &str) -> Vec<Finding> {
    let matters = |(cause, all): &(SlownessCause, Vec<Incident<'_>>)| {
        let is_clear =
            !matches!(cause, SlownessCause::Undecided(_)) && all.iter().any(|incident| incident.suspect.is_certain);
        // Any cluster has a slow request now and then.
        all.iter().any(|incident| incident.harm() >= MIN_HARM || incident.suspect.cause.is_of_clients())
            && harm(all) >= if is_clear { MIN_HARM } else { MIN_UNCLEAR_HARM }
    };
    by_cause(evidence).into_iter().filter(matters).map(|(cause, all)| finding(evidence, &cause, &all, file)).collect()
}

/// The causes of a slowness that is going on. A cluster with faults is slow without a further cause.
#[must_use]
pub fn ongoing(evidence: &Evidence, file: &str, has_faults: bool) -> Vec<Finding> {
    let matters = |(cause, all): &(SlownessCause, Vec<Incident<'_>>)| {
        let is_news = match cause {
            SlownessCause::Memory(_)
            | SlownessCause::Disk(_)
            | SlownessCause::Cpu(_)
            | SlownessCause::Requests(_)
            | SlownessCause::Writes
            | SlownessCause::Work(..)
            | SlownessCause::Link(..) => true,
            SlownessCause::Frozen(_) | SlownessCause::Undecided(_) => !has_faults,
            _ => false,
        };
        is_news
            && harm(all) >= MIN_PRESENT_HARM
            && all.iter().any(|incident| evidence.period.1 - incident.suspect.span.1 < 2.0 * GAP)
    };
    by_cause(evidence).into_iter().filter(matters).map(|(cause, all)| finding(evidence, &cause, &all, file)).collect()
}

/// The crashes of members that serve again. Those on `faulty_hosts` have a finding already.
#[must_use]
pub fn list_past_crashes(evidence: &Evidence, file: &str, faulty_hosts: &[&str]) -> Vec<Finding> {
    let mut notices = Vec::new();
    for (cause, incidents) in by_cause(evidence) {
        if let SlownessCause::OomKill(host) | SlownessCause::Crash(host) = cause
            && !faulty_hosts.contains(&evidence.name(host))
        {
            notices.push(finding(evidence, &cause, &incidents, file));
        }
    }
    notices
}

fn harm(incidents: &[Incident<'_>]) -> f64 {
    incidents.iter().map(Incident::harm).sum()
}

/// Times without a leader come first, then the worst cause. Each cause begins with its worst incident.
fn by_cause(evidence: &Evidence) -> Vec<(SlownessCause, Vec<Incident<'_>>)> {
    let worst_first = |harm: f64| (harm * -1e3) as i64;
    let (mut all, mut causes) = (incidents(evidence), BTreeMap::<SlownessCause, Vec<Incident<'_>>>::new());
    all.sort_by_cached_key(|incident| worst_first(incident.harm()));
    all.into_iter().for_each(|incident| causes.entry(incident.suspect.cause.clone()).or_default().push(incident));
    let mut causes = Vec::from_iter(causes);
    causes
        .sort_by_cached_key(|(cause, all)| (!matches!(cause, SlownessCause::NoLeader { .. }), worst_first(harm(all))));
    causes
}

fn finding(evidence: &Evidence, cause: &SlownessCause, incidents: &[Incident<'_>], file: &str) -> Finding {
    let (kind, words) = cause.names(evidence);
    let is_certain =
        matches!(cause, SlownessCause::Run(_)) || incidents.iter().any(|incident| incident.suspect.is_certain);
    let times = chains(incidents, GAP, |incident| incident.suspect.span);
    let begin = incidents.first().map_or(0.0, |worst| worst.suspect.span.0);
    let worst = times.iter().map(|(span, _)| *span).find(|span| span.has(begin)).unwrap_or_default();
    let length = if worst.seconds() > 0.0 { format!(" for {}", human_seconds(worst.seconds())) } else { String::new() };
    let repeated = if times.len() > 1 { format!("{} times, worst ", times.len()) } else { String::new() };
    let doubt = if is_certain { "" } else { "probably " };
    let from = evidence.clock(worst.0);
    let headline = if matches!(cause, SlownessCause::NoLeader { .. }) {
        format!("{doubt}no leader {repeated}from {from} to {} UTC: {words}", evidence.clock(worst.1))
    } else {
        let is_estimate = incidents.first().is_some_and(|worst| worst.suspect.is_beginning_estimated);
        let preposition = if is_estimate { "at about" } else { "at" };
        format!("{doubt}{words} ({repeated}{preposition} {from} UTC{length})")
    };
    let symptoms: Vec<Logged<'_>> = incidents.iter().flat_map(|incident| incident.symptoms.iter().copied()).collect();
    let when = format!("--since {} --until {}", rfc3339(worst.0 - GAP), rfc3339(worst.1.min(worst.0 + 300.0) + GAP));
    let finding = Finding::notice(crate::cause::Cause::Incident { kind, headline })
        .because(incidents.iter().find_map(|incident| incident.suspect.reason.clone()))
        .because(requests(evidence, cause, &symptoms))
        .because(effects(evidence, &symptoms))
        .next(cause.remedies(evidence, file, &when));
    match cause.host() {
        Some(host) => Finding { subject: Subject::Host(evidence.name(host).to_owned()), ..finding },
        None => finding,
    }
}

fn sum<'a>(mut bursts: impl Iterator<Item = &'a Burst>) -> Option<Burst> {
    let mut all = bursts.next()?.clone();
    bursts.for_each(|burst| all.add(burst));
    Some(all)
}

/// The prefixes that took the most time, and their clients.
fn requests(evidence: &Evidence, cause: &SlownessCause, symptoms: &[Logged<'_>]) -> Vec<String> {
    let mut prefixes: BTreeMap<&str, BTreeMap<Option<&str>, Burst>> = BTreeMap::new();
    // All members log that they apply a write.
    let mut counted = None;
    for (host, burst) in symptoms {
        if let Symptom::Expensive { prefix, client, is_write } = &burst.symptom
            && (!is_write || client.is_some() || *counted.get_or_insert(host) == host)
        {
            prefixes
                .entry(prefix)
                .or_default()
                .entry(client.as_deref())
                .and_modify(|all| all.add(burst))
                .or_insert_with(|| (*burst).clone());
        }
    }
    let describe = |(prefix, clients): (&str, BTreeMap<Option<&str>, Burst>)| {
        let all = sum(clients.values())?;
        // A request has a message without its client, and may have a second one with it.
        let unnamed = clients.get(&None).map_or(0, |burst| burst.count);
        let mut named: Vec<(&str, f64)> =
            clients.iter().filter_map(|(client, burst)| Some(((*client)?, burst.total))).collect();
        named.sort_by(|a, b| b.1.total_cmp(&a.1));
        let from = match named[..] {
            // In a flood, the names beyond the first few hundred are not kept.
            [] if prefix.is_empty() => "unknown clients".to_owned(),
            [] => "a client that etcd did not log".to_owned(),
            [(only, _)] => only.to_owned(),
            [(first, _), ..] => format!("{first} and {}", count(named.len() - 1, "other client")),
        };
        let what = if prefix.is_empty() { "any prefix".to_owned() } else { format!("the prefix `{prefix}`") };
        let (number, keys) =
            (count(unnamed.max(all.count - unnamed), "request"), count(all.keys.max(1) as usize, "key"));
        Some((
            all.total,
            format!(
                "{number} for {what} from {from}: up to {keys}, {} and {}",
                human_bytes(all.bytes),
                human_span(all.longest)
            ),
        ))
    };
    let mut lines: Vec<(f64, String)> = prefixes.into_iter().filter_map(describe).collect();
    lines.sort_by(|a, b| b.0.total_cmp(&a.0));
    if !cause.is_of_clients() {
        return lines.into_iter().take(1).map(|(_, line)| format!("it delayed {line}")).collect();
    }
    let samples = cause.host().map(|host| &evidence.hosts[host].samples);
    let rate =
        samples.map_or(0.0, |[first, second]| second.since(first).ratio(Counter::SentBytes, Counter::Uptime)) as u64;
    let now = (evidence.ends_now && rate >= 1 << 20)
        .then(|| format!("right now, the member sends its clients {} per second", human_bytes(rate)));
    lines.into_iter().take(3).map(|(_, line)| line).chain(now).collect()
}

/// The other symptoms in one sentence.
fn effects(evidence: &Evidence, symptoms: &[Logged<'_>]) -> Option<String> {
    let nouns = [
        (Symptom::Lockup, "lockup"),
        (Symptom::Blocked, "blocked system call"),
        (Symptom::SlowSync, "slow sync"),
        (Symptom::LateHeartbeat, "late heartbeat"),
        (Symptom::SlowApply, "slow write"),
        (Symptom::SlowRequest, "slow answer"),
        (Symptom::Elected, "election"),
    ];
    let part = |(symptom, noun): &(Symptom, &str)| {
        let own = || symptoms.iter().filter(|(_, burst)| burst.symptom == *symptom);
        let all = sum(own().map(|(_, burst)| *burst))?;
        let hosts =
            Vec::from_iter(own().map(|(host, _)| evidence.name(*host)).collect::<BTreeSet<&str>>()).join(" and ");
        let detail = if *symptom == Symptom::Elected {
            format!("won by {hosts}")
        } else {
            format!("up to {}", human_span(all.longest))
        };
        Some(format!("{} ({detail})", count(all.count, noun)))
    };
    Some(nouns.iter().filter_map(part).collect::<Vec<String>>().join(", ")).filter(|text| !text.is_empty())
}
