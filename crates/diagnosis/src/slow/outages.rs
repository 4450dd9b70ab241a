//! When members did not run, and why.

use super::campaigns::{Campaign, campaigns};
use super::cause::SlownessCause;
use super::counters::Counter;
use super::evidence::{Evidence, Logged, REPORT_DELAY};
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
    let own = &evidence.hosts[host];
    let silences = chains(complaints(evidence, host), PROBE_INTERVAL, |(_, burst)| burst.span());
    let (mut outages, mut open): (Vec<Outage>, Option<Outage>) = (Vec::new(), None);
    let mut last_message = evidence.period.0;
    for burst in &own.bursts {
        let (time, near) = (burst.first, burst.span().wider(5.0, 5.0));
        let outage = |cause: SlownessCause, reason: &'static str, is_certain: bool| Outage {
            host,
            span: Span(time, evidence.period.1),
            cause,
            reason,
            is_certain,
        };
        let killed = || outage(SlownessCause::OomKill(host), "the kernel or systemd reports the kill", true);
        // A start that fails is an outage of its own, unlike a stop that takes too long.
        if matches!(burst.symptom, Symptom::Killed | Symptom::OomKilled | Symptom::Crashed) {
            let is_over = |outage: &mut Outage| {
                matches!(outage.cause, SlownessCause::Stop(_) | SlownessCause::HostDown(_))
                    && own.has(&Symptom::Starting, Span(outage.span.0, time))
            };
            outages.extend(open.take_if(is_over).map(|outage| Outage { span: Span(outage.span.0, time), ..outage }));
        }
        match burst.symptom {
            Symptom::Ready => {
                outages.extend(open.take().map(|outage| Outage { span: Span(outage.span.0, time), ..outage }))
            }
            _ if open.is_some() => {}
            Symptom::Stopping => open = Some(outage(SlownessCause::Stop(host), "etcd was told to shut down", true)),
            Symptom::Killed if own.has(&Symptom::OomKilled, near) => open = Some(killed()),
            // A pod has no message of systemd. The kernel may also mean the etcd of another cluster.
            Symptom::OomKilled if own.has(&Symptom::Starting, near.wider(0.0, 300.0)) => open = Some(killed()),
            // A container does not see the kernel's messages.
            Symptom::Killed if own.samples[1].get(Counter::OomKills) > 0.0 => {
                open = Some(outage(
                    SlownessCause::OomKill(host),
                    "etcd got SIGKILL, and its control group counts an OOM kill",
                    false,
                ));
            }
            Symptom::Killed => {
                open = Some(outage(SlownessCause::Crash(host), "etcd got SIGKILL; the logs do not say from whom", true))
            }
            Symptom::Crashed => {
                open = Some(outage(SlownessCause::Crash(host), "systemd reports that the process failed", true))
            }
            // A unit that does not wait for etcd has started before etcd says so.
            Symptom::Starting if outages.last().is_some_and(|last| time - last.span.1 < 5.0) => {
                open = outages.pop().map(|last| Outage { span: Span(last.span.0, evidence.period.1), ..last })
            }
            Symptom::Starting => {
                let silence = silences.iter().find(|(span, _)| span.wider(0.0, PROBE_INTERVAL).has(time));
                let begin = (silence.map_or(time, |(span, _)| span.0) - PEER_TIMEOUT).max(last_message.min(time));
                // A volatile journal begins anew at each boot, so only the peers have a record of the outage.
                let is_log_new = own.log_begins.is_some_and(|begins| begins > evidence.period.0);
                let down = match own.log_begins.is_some_and(|begins| begins.max(evidence.period.0) < begin) {
                    true => outage(
                        SlownessCause::HostDown(host),
                        "the log has a start, and no stop before that",
                        silence.is_some(),
                    ),
                    false if is_log_new && silence.is_some() => outage(
                        SlownessCause::HostDown(host),
                        "its peers got no answer until it started; its own log of that time is missing",
                        true,
                    ),
                    false => outage(SlownessCause::HostDown(host), "the log from before the start is missing", false),
                };
                open = Some(Outage { span: Span(begin, down.span.1), ..down });
            }
            _ => {}
        }
        if burst.is_slow() {
            last_message = time;
        }
        last_message = last_message.max(outages.last().map_or(0.0, |last| last.span.1));
    }
    outages.extend(open);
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
