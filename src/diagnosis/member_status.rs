//! The state of one member, judged from the member's answers and the facts about its host.

use super::drift::Drift;
use crate::cluster::bootstrap::Found;
use crate::cluster::health::{ClusterHealth, HealthIssue};
use crate::cluster::problem::Problem;
use crate::cluster::space::quota_in_use;
use crate::host::{HostFacts, HostLayout};
use crate::inventory::Host;
use etcd::client::Report;
use etcd::identity::MemberId;
use etcd::journal::exit_reason;
use etcd::options::DEFAULT_QUOTA_BYTES;
use std::sync::Arc;
use time::OffsetDateTime;

/// The facts about a host, or why it could not be observed.
pub(super) type Facts = Result<Arc<HostFacts>, String>;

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
            Self::Unhealthy(HealthIssue::Diverged) => "wrong data",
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

impl MemberStatus {
    /// Whether it runs with a certificate that has expired.
    pub(super) fn is_shut(&self, now: OffsetDateTime) -> bool {
        matches!(self.state, MemberState::Unhealthy(HealthIssue::Unreachable(_)))
            && self.ends.as_ref().is_some_and(|(_, end)| *end < now)
    }
}

/// The status of a host of the inventory and its member, without the drift.
pub(super) fn member(host: &Host, facts: &Facts, health: Option<&ClusterHealth>) -> MemberStatus {
    let own = health.and_then(|health| health.member(&host.name));
    let report = own.and_then(|member| member.probe.report.as_ref().ok());
    let (state, cause) = state(host, facts, health);
    let facts = facts.as_ref().ok();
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
        quota: quota(report, facts),
        report: report.cloned(),
        alarms,
        lag,
        ends: facts.and_then(|facts| first_expiry(facts)),
        drift: None,
        free: facts.and_then(|facts| facts.space.get(&host.paths.data)).map(|space| (space.free, space.mount.clone())),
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

/// The quota of a member's database, in bytes.
pub(super) fn quota(report: Option<&Report>, facts: Option<&Arc<HostFacts>>) -> u64 {
    quota_in_use(report, facts.and_then(|facts| facts.process.as_ref()).map(|process| &process.variables))
}

/// The state of the member on a host, and why it is not healthy. If the member does not answer, the state of its unit
/// counts.
fn state(host: &Host, facts: &Facts, health: Option<&ClusterHealth>) -> (MemberState, Option<String>) {
    let member = health.and_then(|health| health.member(&host.name));
    let issue = member.and_then(|member| member.issue.as_ref());
    let unhealthy = |issue: &HealthIssue| (MemberState::Unhealthy(issue.clone()), Some(issue.to_string()));
    match issue {
        None if member.is_some() => return (MemberState::Healthy, None),
        None | Some(HealthIssue::Unreachable(_)) => {}
        Some(issue) => return unhealthy(issue),
    }
    let facts = match facts {
        Ok(facts) => facts,
        Err(why) => return (MemberState::Unreachable, Some(why.clone())),
    };
    let (unit, name) = (&facts.unit, HostLayout::of(host).unit);
    let is_unlisted = |problem: &Problem| matches!(problem, Problem::NoMember { host: name } if *name == host.name);
    let found = Found::on(host, facts);
    let (state, cause) = if facts.installation().is_foreign() && unit.load != "loaded" && !found.is_lost() {
        (MemberState::Stopped, format!("no process uses {}", host.paths.data))
    } else if (unit.load == "not-found" || unit.load.is_empty()) && !facts.installation().is_foreign() {
        (MemberState::NotDeployed, format!("there is no unit {name} on the host"))
    } else if found.retired {
        (MemberState::Removed, "the member was removed from the cluster".to_owned())
    } else if let Some(damage) = found.damage {
        (MemberState::NoData, format!("the member has {}, so etcd does not start", damage.describe()))
    } else if found.is_lost() {
        let data = &host.paths.data;
        let cause = "has none of its data, so etcd does not start: the data is lost, or its disk is not mounted";
        (MemberState::NoData, format!("{data} {cause}"))
    } else if unit.crashed() {
        let last = exit_reason(facts.journal.lines()).map(|last| format!(": {last}")).unwrap_or_default();
        (MemberState::Failed, format!("{name} is {}{last}", unit.describe()))
    } else if !unit.runs() {
        (MemberState::Stopped, format!("{name} is {}", unit.describe()))
    } else if health.is_some_and(|health| health.problems.iter().any(is_unlisted)) {
        (MemberState::NotListed, "its process runs, but it is not in the cluster's member list".to_owned())
    } else if !unit.ready() {
        (MemberState::Starting, format!("{name} is {}", unit.describe()))
    } else {
        return issue.map_or((MemberState::NotAsked, None), unhealthy);
    };
    (state, Some(cause))
}

fn first_expiry(facts: &HostFacts) -> Option<(String, OffsetDateTime)> {
    let all = facts.certificates.iter().filter_map(|(name, text)| Some((name.clone(), pki::not_after(text)?)));
    all.min_by_key(|(_, end)| *end)
}
