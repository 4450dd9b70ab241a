//! The row of one member.

use crate::cause::Cause;
use crate::certificates::first_expiry;
use crate::drift::{Drift, drift, is_comparable};
use crate::finding::{Finding, Severity};
use crate::observation::Observation;
use common::text::one_line;
use etcd::api::Report;
use etcd::identity::MemberId;
use etcd::options::DEFAULT_QUOTA_BYTES;
use model::cluster::health::{ClusterHealth, HealthIssue};
use model::cluster::problem::Problem;
use model::cluster::space::quota_in_use;
use model::host::HostFacts;
use model::inventory::Host;
use time::OffsetDateTime;

/// The state of a member, as the member and its host report it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum MemberState {
    /// It serves requests.
    Healthy,
    /// Its process runs, but the member is not healthy.
    Unhealthy(HealthIssue),
    /// Its process runs, but is not ready yet.
    Starting,
    /// Its process fails again and again.
    Failed,
    /// It has lost its data, or the disk is not mounted.
    NoData,
    /// It was removed from the cluster, and its data was put aside.
    Removed,
    Stopped,
    /// The host has no unit for it.
    NotDeployed,
    /// The host cannot be reached.
    Unreachable,
    /// Its process runs, but the cluster does not list it.
    NotListed,
    /// The cluster lists it, but the inventory does not.
    NotInInventory,
    /// Its process runs, but the members could not be asked.
    #[default]
    NotAsked,
}

impl MemberState {
    /// The name that users see.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Healthy => "healthy",
            Self::Unhealthy(HealthIssue::Alarm(kind)) => kind,
            Self::Unhealthy(HealthIssue::NoLeader) => "no leader",
            Self::Unhealthy(HealthIssue::Learner) => "learner",
            Self::Unhealthy(HealthIssue::Call(_)) => "unhealthy",
            Self::Unhealthy(HealthIssue::Unreachable(_)) => "no answer",
            Self::Unhealthy(HealthIssue::Diverged | HealthIssue::Misplaced(_)) => "wrong data",
            Self::Unhealthy(HealthIssue::Stray(_)) => "other cluster",
            Self::Removed => "removed",
            Self::Starting => "starting",
            Self::Failed => "failed",
            Self::NoData => "no data",
            Self::Stopped => "stopped",
            Self::NotDeployed => "not deployed",
            Self::Unreachable => "unreachable",
            Self::NotListed => "not a member",
            Self::NotInInventory => "not in inventory",
            Self::NotAsked => "not asked",
        }
    }
}

/// The status of a member and its host. One of them may be missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's name, which is that of its host. Empty if the member never started.
    pub name: String,
    pub id: Option<MemberId>,
    /// The client URL.
    pub endpoint: Option<String>,
    /// `leader`, `voter`, `learner`, or `-` if it is not a member or unknown.
    pub role: &'static str,
    pub state: MemberState,
    /// Why it is not healthy.
    pub cause: Option<String>,
    /// The state of its unit.
    pub unit: Option<String>,
    /// Its own report, if it answered.
    pub report: Option<Report>,
    /// The alarms that it has raised.
    pub alarms: Vec<String>,
    /// The quota of its database, in bytes.
    pub quota: u64,
    /// The number of committed raft entries that it has not applied yet.
    pub lag: Option<u64>,
    /// The certificate that expires first, and when.
    pub ends: Option<(String, OffsetDateTime)>,
    /// The differences between its host and the inventory. `None` if they are unknown.
    pub drift: Option<Vec<Drift>>,
    /// The free space on the disk with its data, in bytes, and the mount point.
    pub free: Option<(u64, String)>,
}

/// The row of a host of the inventory. If its member is not healthy, the row takes the host's first finding out of `findings`.
pub(super) fn row(observation: &Observation<'_>, host: &Host, findings: &mut Vec<Finding>) -> MemberStatus {
    let health = observation.health.as_deref();
    let own = observation.member(host);
    let report = own.and_then(|member| member.probe.report.as_ref().ok());
    let issue = own.and_then(|member| member.issue.as_ref());
    let facts = observation.cluster.node(host).facts().required().ok();
    let is_own = |finding: &Finding| finding.host() == Some(&host.name);
    let state = match issue {
        None if own.is_some() => MemberState::Healthy,
        None | Some(HealthIssue::Unreachable(_)) => {
            let mut causes = findings.iter().filter(|finding| is_own(finding)).map(|finding| &finding.cause);
            causes.find_map(|cause| state_for(cause, facts)).unwrap_or_else(|| state_of_unit(facts, issue))
        }
        Some(issue) => MemberState::Unhealthy(issue.clone()),
    };
    let mut cause = issue.map(ToString::to_string);
    let explains = |finding: &Finding| {
        is_own(finding) && (finding.severity != Severity::Notice || finding.cause == Cause::NotJoinedYet)
    };
    if state != MemberState::Healthy
        && let Some(first) = findings.iter().position(explains)
    {
        let finding = findings.remove(first);
        let evidence = finding.evidence.first().map(|text| format!("; {}", one_line(text))).unwrap_or_default();
        cause = Some(format!("{}{evidence}", finding.cause));
    }
    let pki = observation.details.upkeep.as_ref().and_then(|upkeep| upkeep.pki.as_deref());
    let id = own.and_then(|member| member.id);
    let role = match report.map(|report| report.status.learner) {
        _ if id.is_some() && id == health.and_then(ClusterHealth::leader) => "leader",
        Some(true) => "learner",
        Some(false) => "voter",
        None => listed_role(health, id),
    };
    let alarms = report.and_then(|report| report.alarms.as_ref().ok()).into_iter().flatten();
    let alarms = alarms.filter(|alarm| Some(alarm.member) == id).map(|alarm| alarm.kind.clone()).collect();
    let lag = report.zip(health).map(|(report, health)| health.front().saturating_sub(report.status.applied_index));
    MemberStatus {
        name: host.name.clone(),
        id,
        endpoint: own.map(|member| member.probe.endpoint.clone()),
        role,
        state,
        cause,
        unit: facts.map(|facts| facts.unit.describe()),
        quota: quota_in_use(report, facts.and_then(HostFacts::process_variables)),
        report: report.cloned(),
        alarms,
        lag,
        ends: facts.and_then(first_expiry),
        drift: facts.filter(|facts| is_comparable(facts)).map(|facts| {
            drift(observation.cluster.inventory, host, pki.map(|pki| (pki, observation.cluster.local.begun)), facts)
        }),
        free: facts
            .and_then(|facts| facts.mounts.space.get(&host.paths.data))
            .map(|space| (space.free, space.mount.clone())),
    }
}

/// The members that the inventory does not have.
pub(super) fn unknown_members(health: &ClusterHealth) -> impl Iterator<Item = MemberStatus> {
    health.problems.iter().filter_map(|problem| match problem {
        Problem::UnknownMember { id, name, .. } => Some(MemberStatus {
            name: name.clone(),
            id: Some(*id),
            role: listed_role(Some(health), Some(*id)),
            state: MemberState::NotInInventory,
            cause: Some(problem.to_string()),
            quota: DEFAULT_QUOTA_BYTES,
            ..MemberStatus::default()
        }),
        _ => None,
    })
}

/// The role of a member in the member lists of the others.
fn listed_role(health: Option<&ClusterHealth>, id: Option<MemberId>) -> &'static str {
    let mut listed = health.into_iter().flat_map(ClusterHealth::listed);
    match listed.find(|member| Some(member.id) == id) {
        Some(member) if member.learner => "learner",
        Some(_) => "voter",
        None => "-",
    }
}

/// The word for a cause, if it says more than the state of the unit.
fn state_for(cause: &Cause, facts: Option<&HostFacts>) -> Option<MemberState> {
    Some(match cause {
        Cause::NotSetUp | Cause::NotJoinedYet | Cause::UnitMissing | Cause::OnlyDataLeft
            if facts?.supervisor().uses_our_files() =>
        {
            MemberState::NotDeployed
        }
        Cause::DataMoved { .. }
        | Cause::LogLost { .. }
        | Cause::DatabaseLost { .. }
        | Cause::LogDamaged { .. }
        | Cause::DatabaseDamaged => MemberState::NoData,
        Cause::Removed { has_data: false } => MemberState::Removed,
        Cause::Removed { has_data: true } | Cause::NotListed if facts?.unit.runs() => MemberState::NotListed,
        _ => return None,
    })
}

fn state_of_unit(facts: Option<&HostFacts>, issue: Option<&HealthIssue>) -> MemberState {
    let Some(HostFacts { unit, .. }) = facts else { return MemberState::Unreachable };
    if unit.crashed() {
        MemberState::Failed
    } else if !unit.runs() {
        MemberState::Stopped
    } else if !unit.ready() {
        MemberState::Starting
    } else {
        issue.cloned().map_or(MemberState::NotAsked, MemberState::Unhealthy)
    }
}
