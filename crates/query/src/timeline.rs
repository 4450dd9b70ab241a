//! Collects the evidence from all hosts at once. It changes nothing.

use crate::scripts::KernelCountersScript;
use common::error::line;
use common::text::without_host;
use diagnosis::slow::bursts::Bursts;
use diagnosis::slow::counters::{Counter, Sample};
use diagnosis::slow::evidence::{Evidence, HostEvidence, PresentState, Run, Span};
use etcd::metrics::Metrics;
use futures::future::join_all;
use hosts::fleet::{Excerpt, Fleet, Note, read_log_excerpts, read_past_runs};
use hosts::host::Script;
use model::cluster::Cluster;
use model::cluster::bootstrap::wal_head;
use model::host::{HostAccess, HostFacts, HostLayout};
use model::inventory::Host;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::time::{sleep, timeout};

/// The time between the two samples.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time limit for a short answer of a host.
const LIMIT: Duration = Duration::from_secs(10);
/// A run whose end is not recorded counts for so many seconds.
const UNFINISHED: f64 = 120.0;

#[derive(Debug, Clone, Copy)]
pub struct Period {
    span: Span,
    ends_now: bool,
    /// The time limit for reading a log.
    limit: Duration,
}

impl Period {
    /// Without an end, it lasts until this call. What `explain` then asks of the members is no part of it.
    #[must_use]
    pub fn new(since: OffsetDateTime, until: Option<OffsetDateTime>) -> Self {
        let now = OffsetDateTime::now_utc();
        let until = until.filter(|until| *until < now);
        Self {
            span: Span(seconds(since), seconds(until.unwrap_or(now))),
            ends_now: until.is_none(),
            limit: Duration::from_secs(900),
        }
    }

    /// The last minutes.
    #[must_use]
    pub fn recent() -> Self {
        Self { limit: LIMIT, ..Self::new(OffsetDateTime::now_utc() - time::Duration::minutes(5), None) }
    }
}

fn seconds(time: OffsetDateTime) -> f64 {
    (time - OffsetDateTime::UNIX_EPOCH).as_seconds_f64()
}

/// Asks the hosts and the members that have answered already.
pub async fn gather(fleet: &Fleet, cluster: &Cluster<'_>, period: Period) -> Evidence {
    let hosts = fleet.inventory.hosts.iter();
    let answers = join_all(hosts.map(|host| of_host(fleet, cluster, host, period))).await;
    let (hosts, notes): (Vec<HostEvidence>, Vec<Vec<Note>>) = answers.into_iter().unzip();
    let mut runs = runs(notes.concat());
    runs.retain(|run| run.span.meets(period.span));
    let heartbeat =
        fleet.inventory.hosts.iter().find_map(|host| host.settings.get("heartbeat-interval")?.parse::<f64>().ok());
    let heartbeat = heartbeat.map(|milliseconds| milliseconds / 1e3);
    Evidence { period: period.span, heartbeat, ends_now: period.ends_now, hosts, runs }
}

async fn of_host(fleet: &Fleet, cluster: &Cluster<'_>, host: &Host, period: Period) -> (HostEvidence, Vec<Note>) {
    let facts = cluster.node(host).facts().required().ok();
    let health = cluster.members.as_ref().and_then(|members| members.member(&host.name));
    let listed = || cluster.members.as_ref()?.listed().find(|listed| listed.name == host.name).map(|listed| listed.id);
    let id = health.and_then(|member| member.id).or_else(listed).or_else(|| Some(wal_head(facts?)?.member));
    let mut evidence =
        HostEvidence { name: host.name.clone(), member: id.map(|id| id.to_string()), ..HostEvidence::default() };
    let answers = health.is_some_and(|member| member.probe.report.is_ok());
    let host_failure = cluster.facts.errors.get(host.name.as_str());
    if facts.is_some_and(|facts| facts.runtime.is_halted()) {
        evidence.present_state = PresentState::Halted;
    } else if let Some(member) = health
        && let Err(error) = &member.probe.report
    {
        let host_access = host_failure.map(|failure| failure.access);
        evidence.present_state = PresentState::after_failed_call(error, host_access);
    }
    let Some(facts) = facts else {
        evidence.problems.push(match host_failure {
            Some(failure) if failure.access != HostAccess::Silent => without_host(&host.name, &failure.message),
            _ => "the host does not answer".to_owned(),
        });
        return (evidence, Vec::new());
    };
    evidence.skew = facts.system.clock_correction();
    let (first, first_failure) = sample(fleet, host, facts, answers).await;
    sleep(INTERVAL).await;
    let (second, second_failure) = sample(fleet, host, facts, answers).await;
    evidence.samples = [first, second];
    read_log(fleet, host, facts, period, &mut evidence).await;
    let notes = match timeout(LIMIT, read_past_runs(&fleet.inventory.cluster, fleet.at(host))).await {
        Ok(notes) => notes.map_err(|error| line(&error)),
        Err(_elapsed) => Err("no answer in time".to_owned()),
    };
    if let Err(reason) = &notes {
        evidence.problems.push(format!("its record of the runs of etcd-ha was not read: {reason}"));
    }
    if evidence.samples.iter().any(|sample| !sample.counters.contains_key(&Counter::Uptime)) {
        let reason = first_failure.or(second_failure).unwrap_or_else(|| "the host did not print them".to_owned());
        evidence.problems.push(format!("the counters of its kernel were not read: {reason}"));
    }
    (evidence, notes.unwrap_or_default())
}

/// Also returns why the kernel's counters were not read. Without the member's metrics, the rules use its log.
async fn sample(fleet: &Fleet, host: &Host, facts: &HostFacts, answers: bool) -> (Sample, Option<String>) {
    let ports: BTreeSet<u16> = fleet.inventory.hosts.iter().map(|host| host.peer_port).collect();
    let filter: Vec<String> = ports.iter().map(|port| format!("sport = :{port} or dport = :{port}")).collect();
    let process = facts.service.started.as_ref().map_or(facts.unit.main_pid, |started| started.pid);
    let script = KernelCountersScript {
        pid: &process,
        wal: &HostLayout::of(host).wal,
        filter: &format!("( {} )", filter.join(" or ")),
    };
    let text = script.text();
    let of_kernel = async {
        let connection = fleet.connection(host).await.map_err(|error| line(&error))?;
        connection.run(Script::read_only("read the kernel's counters", &text)).await.map_err(|error| line(&error))
    };
    let of_member =
        async { if answers { Metrics::read(&fleet.member(host).await.ok()?.metrics().await.ok()?) } else { None } };
    let (output, metrics) = tokio::join!(timeout(LIMIT, of_kernel), of_member);
    let output = output.unwrap_or_else(|_elapsed| Err("no answer in time".to_owned()));
    let mut sample = Sample::read(&String::from_utf8_lossy(output.as_deref().unwrap_or_default()));
    sample.addresses.extend(host.peer_address().parse::<IpAddr>());
    metrics.into_iter().for_each(|metrics| sample.add_metrics(metrics));
    (sample, output.err())
}

async fn read_log(fleet: &Fleet, host: &Host, facts: &HostFacts, period: Period, evidence: &mut HostEvidence) {
    let (mut bursts, Period { span, limit, .. }, skew) = (Bursts::default(), period, evidence.skew);
    let mut take = |excerpt: Excerpt| match excerpt {
        Excerpt::Begins(time) => evidence.log_begins = Some(evidence.log_begins.unwrap_or(f64::MAX).min(time - skew)),
        Excerpt::Event(time, event) if span.has(time - skew) => bursts.add(time - skew, event),
        Excerpt::Event(..) => {}
    };
    let read = timeout(limit, read_log_excerpts(&fleet.at(host), facts, span.0 + skew..span.1 + skew, &mut take)).await;
    evidence.problems.extend(match read {
        Ok(Ok(())) => evidence
            .log_begins
            .is_none()
            .then(|| "the member has no log in the journal, in a file or in a pod".to_owned()),
        Ok(Err(error)) => Some(line(&error)),
        Err(_) => Some(format!("the log was not read within {} s", limit.as_secs())),
    });
    evidence.log_begins.take_if(|_| !evidence.problems.is_empty());
    let level = host.settings.get("log-level").filter(|level| !["debug", "info"].contains(&level.as_str()));
    evidence.problems.extend(
        level.map(|level| format!("with `log-level: {level}`, etcd logs no elections and no defragmentations")),
    );
    evidence.bursts = bursts.finish(span.1);
}

/// The oldest first.
fn runs(mut notes: Vec<Note>) -> Vec<Run> {
    notes.sort_by_key(|note| note.time);
    let mut runs: BTreeMap<String, Run> = BTreeMap::new();
    for Note { time, run, by, command, exit, .. } in notes {
        let time = seconds(time);
        let run = runs.entry(run).or_insert(Run { command, by, span: Span(time, time) });
        run.span.1 = if exit.is_some() { time } else { time + UNFINISHED };
    }
    let mut runs: Vec<Run> = runs.into_values().collect();
    runs.sort_by(|a, b| a.span.0.total_cmp(&b.span.0));
    runs
}
