//! When members did not run, and why.

use super::bursts::Burst;
use super::campaigns::{Campaign, campaigns};
use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, HostEvidence, Logged, REPORT_DELAY};
use super::membership::absences;
use crate::slow::evidence::{Span, chains};
use etcd::symptom::Symptom;

/// A member reports a silent peer at least this often, in seconds.
pub(super) const PROBE_INTERVAL: f64 = 35.0;
/// The leader reports it after so many seconds, or up to four more.
pub(super) const PEER_TIMEOUT: f64 = 7.0;

#[derive(Debug, Clone)]
pub(super) struct Outage {
    pub host: usize,
    /// Until the member is ready again, or the period ends.
    pub span: Span,
    pub cause: SlownessCause,
    pub reason: &'static str,
    pub is_certain: bool,
}

impl Outage {
    fn ending_at(self, time: f64) -> Self {
        Self { span: Span(self.span.0, time), ..self }
    }
}

/// The messages of other members that this one does not answer.
pub(super) fn complaints(evidence: &Evidence, host: usize) -> impl Iterator<Item = Logged<'_>> {
    evidence.bursts().filter(move |(_, burst)| match &burst.symptom {
        Symptom::PeerTimeout(peer) | Symptom::PeerRefused(peer) => evidence.host_of(peer) == Some(host),
        _ => false,
    })
}

pub(super) fn outages(evidence: &Evidence) -> Vec<Outage> {
    let mut outages: Vec<Outage> = (0..evidence.hosts.len()).flat_map(|host| of_host(evidence, host)).collect();
    for campaign in campaigns(evidence) {
        for outage in &mut outages {
            if began_with_campaign(evidence, outage, &campaign) {
                outage.span.0 = campaign.span.0;
                outage.is_certain = true;
            }
        }
    }
    outages
}

/// Whether a member was down since another one lost its leader. A power cut leaves no message, and without a leader the peers report
/// it late.
fn began_with_campaign(evidence: &Evidence, outage: &Outage, campaign: &Campaign) -> bool {
    let own = &evidence.hosts[outage.host];
    let unreported = Span(campaign.span.0, outage.span.0);
    matches!(outage.cause, SlownessCause::HostDown(_))
        && campaign.ends_with_leader
        && campaign.span.has(outage.span.0)
        && own.has(&Symptom::Starting, outage.span)
        && own.is_silent(unreported)
        && (own.has_log_at(unreported.0) || unreported.seconds() <= REPORT_DELAY)
}

fn of_host(evidence: &Evidence, host: usize) -> Vec<Outage> {
    let mut outages = read_outages_in_own_log(evidence, host);
    add_outages_that_peers_report(evidence, host, &mut outages);
    attribute_outages_to_runs(evidence, host, outages)
}

/// Follows the member's own log. An outage begins with a stop, a crash or an unexplained start, and ends when the member is ready.
fn read_outages_in_own_log(evidence: &Evidence, host: usize) -> Vec<Outage> {
    let own = &evidence.hosts[host];
    let mut ended: Vec<Outage> = Vec::new();
    let mut ongoing: Option<Outage> = None;
    let mut last_sign_of_life = evidence.period.0;
    for burst in &own.bursts {
        let time = burst.first;
        if let Some(outage) = ongoing.take_if(|outage| is_ended_by(own, outage, burst)) {
            ended.push(outage.ending_at(time));
        }
        if ongoing.is_none() && matches!(burst.symptom, Symptom::Starting) {
            // A unit that does not wait for etcd has started before etcd says so. The last outage then continues.
            let continued = ended.pop_if(|last| time - last.span.1 < 5.0).map(|last| last.ending_at(evidence.period.1));
            ongoing = continued.or_else(|| Some(infer_outage_before_start(evidence, host, time, last_sign_of_life)));
        } else if ongoing.is_none() {
            ongoing = find_outage_that_begins_with(evidence, host, burst);
        }
        if burst.is_slow() {
            last_sign_of_life = time;
        }
        last_sign_of_life = last_sign_of_life.max(ended.last().map_or(0.0, |last| last.span.1));
    }
    ended.extend(ongoing);
    ended
}

fn is_ended_by(own: &HostEvidence, outage: &Outage, burst: &Burst) -> bool {
    match burst.symptom {
        Symptom::Ready => true,
        // A start that fails is an outage of its own, unlike a stop that takes too long.
        Symptom::Killed | Symptom::OomKilled | Symptom::Crashed => {
            let was_stopped = matches!(outage.cause, SlownessCause::Stop(_) | SlownessCause::HostDown(_));
            was_stopped && own.has(&Symptom::Starting, Span(outage.span.0, burst.first))
        }
        _ => false,
    }
}

/// `None` unless the messages say that the process ends.
fn find_outage_that_begins_with(evidence: &Evidence, host: usize, burst: &Burst) -> Option<Outage> {
    let own = &evidence.hosts[host];
    let near = burst.span().wider(5.0, 5.0);
    let reported_kill = (SlownessCause::OomKill(host), "the kernel or systemd reports the kill", true);
    let (cause, reason, is_certain) = match burst.symptom {
        Symptom::Stopping => (SlownessCause::Stop(host), "etcd was told to shut down", true),
        Symptom::Killed if own.has(&Symptom::OomKilled, near) => reported_kill,
        // A pod has no message of systemd. The kernel may also mean the etcd of another cluster.
        Symptom::OomKilled if own.has(&Symptom::Starting, near.wider(0.0, 300.0)) => reported_kill,
        // A container does not see the kernel's messages.
        Symptom::Killed if own.samples[1].get(Counter::OomKills) > 0.0 => {
            (SlownessCause::OomKill(host), "etcd got SIGKILL, and its control group counts an OOM kill", false)
        }
        Symptom::Killed => (SlownessCause::Crash(host), "etcd got SIGKILL; the logs do not say from whom", true),
        Symptom::Crashed => (SlownessCause::Crash(host), "systemd reports that the process failed", true),
        _ => return None,
    };
    Some(Outage { host, span: Span(burst.first, evidence.period.1), cause, reason, is_certain })
}

/// A member has started at `start` without a stop in its log, so its host was down. The peers' complaints show since when.
fn infer_outage_before_start(evidence: &Evidence, host: usize, start: f64, last_sign_of_life: f64) -> Outage {
    let silences = chains(complaints(evidence, host), PROBE_INTERVAL, |(_, burst)| burst.span());
    let silence = silences.iter().map(|(span, _)| *span).find(|span| span.wider(0.0, PROBE_INTERVAL).has(start));
    let first_complaint = silence.map_or(start, |span| span.0);
    let begin = (first_complaint - PEER_TIMEOUT).max(last_sign_of_life.min(start));

    let log_begins = evidence.hosts[host].log_begins;
    let has_log_from_before = log_begins.is_some_and(|time| time.max(evidence.period.0) < begin);
    // A volatile journal begins anew at each boot, so only the peers have a record of the outage.
    let is_log_new = log_begins.is_some_and(|time| time > evidence.period.0);
    let (reason, is_certain) = if has_log_from_before {
        ("the log has a start, and no stop before that", silence.is_some())
    } else if is_log_new && silence.is_some() {
        ("its peers got no answer until it started; its own log of that time is missing", true)
    } else {
        ("the log from before the start is missing", false)
    };
    Outage { host, span: Span(begin, evidence.period.1), cause: SlownessCause::HostDown(host), reason, is_certain }
}

/// Adds the times in which the member's peer port refused connections, and for which its own log has no outage.
fn add_outages_that_peers_report(evidence: &Evidence, host: usize, outages: &mut Vec<Outage>) {
    let refusals = complaints(evidence, host).filter(|(_, burst)| matches!(burst.symptom, Symptom::PeerRefused(_)));
    for (Span(begin, last), _) in chains(refusals, PROBE_INTERVAL, |(_, burst)| burst.span()) {
        let span = Span(begin, if evidence.period.1 - last < PEER_TIMEOUT { evidence.period.1 } else { last });
        if last - begin > PEER_TIMEOUT
            && !outages.iter().any(|outage| outage.span.wider(0.0, PROBE_INTERVAL).meets(span))
        {
            outages.push(Outage {
                host,
                span,
                cause: SlownessCause::HostDown(host),
                reason: "its peer port refused connections",
                is_certain: false,
            });
        }
    }
}

fn attribute_outages_to_runs(evidence: &Evidence, host: usize, mut outages: Vec<Outage>) -> Vec<Outage> {
    for outage in &mut outages {
        // A run stops a member, or starts a new one.
        let time = match outage.cause {
            SlownessCause::Stop(_) => outage.span.0,
            SlownessCause::HostDown(_) if !outage.is_certain => outage.span.1,
            SlownessCause::HostDown(_) => outage.span.0 + PEER_TIMEOUT,
            _ => continue,
        };
        let restarts = |command: &str| !["backup", "maintain"].iter().any(|harmless| command.starts_with(harmless));
        if let Some(run) =
            evidence.runs.iter().rfind(|run| run.span.wider(2.0, 2.0).has(time) && restarts(&run.command))
        {
            (outage.cause, outage.reason, outage.is_certain) =
                (SlownessCause::Run(run.command.clone()), "the run stopped or started members", true);
        }
    }
    for absence in absences(evidence, host) {
        outages.retain(|outage| !(absence.0..absence.1).contains(&outage.span.0));
        for outage in outages.iter_mut().filter(|outage| outage.span.has(absence.0)) {
            outage.span.1 = absence.0;
        }
    }
    outages
}
