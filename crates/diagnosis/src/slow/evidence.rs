//! What is known about a period. Times are in seconds since 1970, by this machine's clock. `explain --save` writes all of it.

use super::bursts::Burst;
use super::counters::Sample;
use etcd::api::CallError;
use etcd::symptom::Symptom;
use model::host::HostAccess;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::macros::format_description;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    pub period: Span,
    /// Whether the period lasts until the samples.
    pub ends_now: bool,
    /// The heartbeat interval, if the inventory sets one.
    pub heartbeat: Option<f64>,
    pub hosts: Vec<HostEvidence>,
    pub runs: Vec<Run>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct HostEvidence {
    pub name: String,
    pub member: Option<String>,
    /// How far its clock is ahead, if that is enough to correct the times.
    pub skew: f64,
    /// The time of the oldest line. `None` if there is no log, or it was not read to its end.
    pub log_begins: Option<f64>,
    /// What could not be read.
    pub problems: Vec<String>,
    /// The oldest first.
    pub bursts: Vec<Burst>,
    pub samples: [Sample; 2],
    #[serde(default)]
    pub present_state: PresentState,
}

/// The state of a member while `explain` collects the evidence.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PresentState {
    /// The member answers, if only with a refusal, or it could not be asked.
    #[default]
    NoKnownFault,
    /// The kernel shows that the process is stopped, frozen or held by a debugger.
    Halted,
    /// The member does not answer, for any other reason.
    Silent,
}

impl PresentState {
    /// Tells from a failed call whether the member is silent. `host_failure` is the reason why its host was not observed, if any.
    #[must_use]
    pub fn after_failed_call(error: &CallError, host_failure: Option<HostAccess>) -> Self {
        let is_silent = match error {
            CallError::Tcp(_) | CallError::Timeout { .. } | CallError::Broken { .. } => true,
            // A refused login to the host says nothing about its member.
            CallError::Ssh(_) => host_failure.is_some_and(HostAccess::is_unresponsive),
            // sshd allows no tunnel, so the member was not asked.
            CallError::Forbidden(_) => false,
            // The member has answered.
            CallError::Tls(_) | CallError::Refused { .. } | CallError::Stray(_) | CallError::Misplaced(_) => false,
        };
        if is_silent { Self::Silent } else { Self::NoKnownFault }
    }
}

/// A run of etcd-ha.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    pub command: String,
    pub by: String,
    pub span: Span,
}

/// The peers report a member that does not answer within so many seconds.
pub const REPORT_DELAY: f64 = 45.0;

/// A burst, and the index of the host that logged it.
pub type Logged<'a> = (usize, &'a Burst);

impl Evidence {
    pub fn bursts(&self) -> impl Iterator<Item = Logged<'_>> {
        self.hosts.iter().enumerate().flat_map(|(index, host)| host.bursts.iter().map(move |burst| (index, burst)))
    }

    pub fn name(&self, host: usize) -> &str {
        &self.hosts[host].name
    }

    pub fn host_of(&self, member: &str) -> Option<usize> {
        self.hosts.iter().position(|host| host.member.as_deref() == Some(member))
    }

    /// A time in UTC, with its day if the period has several.
    pub fn clock(&self, time: f64) -> String {
        let format = match moment(self.period.0).date() == moment(self.period.1).date() {
            true => format_description!("[hour]:[minute]:[second]"),
            false => format_description!("[month]-[day] [hour]:[minute]:[second]"),
        };
        moment(time).format(format).unwrap_or_default()
    }
}

impl HostEvidence {
    /// The bursts that overlap that time.
    pub fn within(&self, span: Span) -> impl Iterator<Item = &Burst> {
        self.bursts.iter().take_while(move |burst| burst.first <= span.1).filter(move |burst| burst.last >= span.0)
    }

    /// Whether no message is known from that time. Of a burst, only the first and the last one are.
    pub fn is_silent(&self, span: Span) -> bool {
        !self.within(span).any(|burst| span.has(burst.first) || span.has(burst.last))
    }

    pub fn has_log_at(&self, time: f64) -> bool {
        self.log_begins.is_some_and(|begins| begins <= time)
    }

    pub fn has(&self, symptom: &Symptom, span: Span) -> bool {
        self.within(span).any(|burst| burst.symptom == *symptom)
    }

    /// Whether the member became the leader without being asked to.
    pub fn is_election(&self, burst: &Burst) -> bool {
        burst.symptom == Symptom::Elected && !self.has(&Symptom::Handover, burst.span().wider(2.0, 0.0))
    }
}

pub fn moment(time: f64) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp(time as i64).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Span(pub f64, pub f64);

impl Span {
    pub fn seconds(self) -> f64 {
        self.1 - self.0
    }

    pub fn middle(self) -> f64 {
        self.0 + self.seconds() / 2.0
    }

    pub fn wider(self, before: f64, after: f64) -> Self {
        Self(self.0 - before, self.1 + after)
    }

    pub fn meets(self, other: Self) -> bool {
        self.0 <= other.1 && other.0 <= self.1
    }

    pub fn includes(self, other: Self) -> bool {
        self.has(other.0) && self.has(other.1)
    }

    pub fn has(self, time: f64) -> bool {
        (self.0..=self.1).contains(&time)
    }
}

/// Groups items that are at most `gap` seconds apart, the oldest first.
pub fn chains<T>(items: impl IntoIterator<Item = T>, gap: f64, span: impl Fn(&T) -> Span) -> Vec<(Span, Vec<T>)> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort_by(|a, b| span(a).0.total_cmp(&span(b).0));
    let mut chains: Vec<(Span, Vec<T>)> = Vec::new();
    for item in items {
        let own = span(&item);
        match chains.last_mut().filter(|(all, _)| own.0 <= all.1 + gap) {
            Some((all, items)) => {
                all.1 = all.1.max(own.1);
                items.push(item);
            }
            None => chains.push((own, vec![item])),
        }
    }
    chains
}
