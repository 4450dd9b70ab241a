//! The state of a cluster, member by member. Hosts and members that do not answer are part of it.

use super::backups::BackupStatus;
use super::certificates::expired_source;
use super::command::Command;
use super::drift::{Drift, drift};
use super::finding::Finding;
use super::unfinished::{left_out_hosts, rotation};
use crate::cluster::bootstrap::Found;
use crate::cluster::health::{ClusterHealth, HealthIssue, Verdict, quorum};
use crate::cluster::problem::Problem;
use crate::cluster::restore::LastRestore;
use crate::cluster::space::quota_in_use;
use crate::cluster::{ExpiredCa, Needs, Reach, endpoints};
use crate::desired::have_expired;
use crate::fleet::{Depth, Fleet, TaskError};
use crate::host::{HostFacts, HostLayout, Installation};
use crate::inventory::{Host, Inventory};
use common::error::Explain as _;
use common::error::line;
use etcd::client::Report;
use etcd::identity::MemberId;
use etcd::journal::exit_reason;
use etcd::options::DEFAULT_QUOTA_BYTES;
use futures::future::join_all;
use pki::Pki;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

/// The facts about a host, or why it could not be observed.
type Facts = Result<Arc<HostFacts>, String>;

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
    fn is_shut(&self, now: OffsetDateTime) -> bool {
        matches!(self.state, MemberState::Unhealthy(HealthIssue::Unreachable(_)))
            && self.ends.as_ref().is_some_and(|(_, end)| *end < now)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The cluster's name.
    pub cluster: String,
    /// The health of the cluster. `None` if the members were not asked.
    pub verdict: Option<Verdict>,
    pub voters: usize,
    /// The number of healthy members.
    pub healthy: usize,
    /// The number of members that count for the quorum.
    pub serving: usize,
    /// The alarm because of which writes fail.
    pub alarm: Option<String>,
    /// The leader's name, if the members agree on one.
    pub leader: Option<String>,
    /// The highest raft term that a member reports.
    pub term: Option<u64>,
    /// The members in the inventory's order, then those that are not in the inventory.
    pub members: Vec<MemberStatus>,
    /// Problems of the cluster as a whole, or why the members were not asked.
    pub problems: Vec<String>,
    /// The credentials of this machine that the members refuse, each with what to do.
    pub refused: Vec<String>,
    /// The members' backups, if the inventory has a schedule.
    pub backups: Option<BackupStatus>,
    /// How far back a rewind reaches, if the inventory has `backup.rewind`.
    pub reach: Option<Reach>,
    /// The stage of the CA rotation that is under way.
    pub rotation: Option<pki::Stage>,
    /// The time of the observation.
    pub at: OffsetDateTime,
}

/// Observes all hosts and asks all members at once. `limit` is the time limit for a host's facts after the login. `verify` takes
/// the commands that would be refused out of findings.
pub async fn gather(
    fleet: &Fleet,
    limit: Duration,
    verify: impl AsyncFnOnce(&[Finding]) -> Option<Vec<Finding>>,
) -> ClusterStatus {
    let (facts, cluster) = assess(fleet, limit).await;
    let lost = fleet.lost_pki_warning().await;
    let old = old_folder(fleet).await;
    let pki =
        fleet.controller.pki().await.ok().filter(|pki| old.is_none() && (lost.is_none() || pki.rotation().is_some()));
    let cluster = cluster.map_err(|error| line(&error));
    let mut status = ClusterStatus::of(&fleet.inventory, pki.as_deref(), &facts, &cluster, OffsetDateTime::now_utc());
    status.problems.extend(fleet.controller.client_certificate_warnings().await);
    let clients = pki::Connected::all(&fleet.inventory.pki).unwrap_or_default();
    status.problems.extend(endpoints::warnings(&clients, &fleet.inventory));
    status.rotation = pki::Stage::read(&fleet.inventory.pki).ok().flatten();
    let mut unfinished = left_out_hosts(&fleet.inventory, facts.iter().flatten().map(AsRef::as_ref));
    unfinished.extend(status.rotation.map(rotation));
    if !unfinished.is_empty() {
        let verified = verify(&unfinished).await;
        let lines = verified.iter().flatten().map(|finding| finding.lines(&fleet.inventory.shell_path()).join("; "));
        status.problems.extend(lines.chain(unfinished.iter().filter(|_| verified.is_none()).map(Finding::headline)));
    }
    status.problems.extend(old.or(lost.filter(|_| status.rotation.is_none())));
    status.problems.extend(fleet.inventory.hosts.iter().zip(&facts).find_map(|(host, facts)| {
        let expired = ExpiredCa::on(host, facts.as_deref().ok()?, status.at)?;
        Some(format!("{expired}; {}", expired.hint()?))
    }));
    if fleet.inventory.pki.is_without_ca_key() {
        status.problems.extend(pki.iter().flat_map(|pki| pki.warnings()).cloned());
    }
    status.problems.extend(fleet.inventory.hosts.iter().zip(&facts).find_map(|(host, facts)| {
        is_foreign(facts.as_deref().ok()?)
            .then(|| format!("{} has an etcd that etcd-ha did not set up; {ADOPT}", host.name))
    }));
    status
}

/// A sentence for the user if someone has changed the members' CA with another copy of the PKI folder.
async fn old_folder(fleet: &Fleet) -> Option<String> {
    let cluster = fleet.known(Needs::default()).await.ok()?;
    let pki = cluster.unfit_folder().filter(|pki| !pki.new_ca && pki.last_change.is_some())?;
    let (folder, since) = (fleet.inventory.pki.dir.display(), pki.since());
    let lacks = if cluster.has_other_rotation(pki) { "the rotation that is under way" } else { "the cluster's CA" };
    Some(format!("`{folder}` lacks {lacks}{since}; get the current folder"))
}

/// What to do about an etcd that others have set up.
pub(super) const ADOPT: &str = "`etcd-ha adopt` writes an inventory for it";

/// Whether an etcd runs in the member's place that is neither ours nor adopted.
pub(super) fn is_foreign(facts: &HostFacts) -> bool {
    let has_unit = facts.unit.ready() && facts.running_generation().is_none();
    let has_ports = facts.other_etcd.is_some() && !facts.listening.is_empty();
    !facts.installation().is_foreign() && facts.environment.is_none() && (has_unit || has_ports)
}

/// The facts about the hosts, and the verdict that follows from them and from the members' answers.
pub async fn assess(fleet: &Fleet, limit: Duration) -> (Vec<Facts>, Result<Arc<ClusterHealth>, TaskError>) {
    let facts = join_all(fleet.inventory.hosts.iter().map(|host| facts(fleet, host, limit)));
    let (facts, _) = tokio::join!(facts, fleet.standing_cluster(None));
    (facts, fleet.verdict(Depth::Quick).await)
}

async fn facts(fleet: &Fleet, host: &Host, limit: Duration) -> Facts {
    fleet.connection(host).await.map_err(|error| line(&error))?;
    match tokio::time::timeout(limit, fleet.facts(host)).await {
        Ok(facts) => facts.map_err(|error| line(&error)),
        Err(_) => {
            Err(format!("host `{}` accepted the login, but did not answer within {} s", host.name, limit.as_secs()))
        }
    }
}

/// The state of the members' backups, if the inventory has a schedule.
pub(super) fn backups<'a>(
    inventory: &Inventory,
    hosts: impl Iterator<Item = (&'a Host, &'a HostFacts)>,
    at: OffsetDateTime,
) -> Option<BackupStatus> {
    let timers: Vec<_> = hosts.map(|(host, facts)| (host.name.as_str(), facts.backup_timer.as_ref())).collect();
    inventory.backup.schedule.as_ref().map(|_| BackupStatus::of(&timers, at.unix_timestamp()))
}

fn first_expiry(facts: &HostFacts) -> Option<(String, OffsetDateTime)> {
    let all = facts.certificates.iter().filter_map(|(name, text)| Some((name.clone(), pki::not_after(text)?)));
    all.min_by_key(|(_, end)| *end)
}

impl ClusterStatus {
    /// Combines the facts about the hosts, in the inventory's order, with the answers of the members.
    #[must_use]
    pub fn of(
        inventory: &Inventory,
        pki: Option<&Pki>,
        hosts: &[Facts],
        cluster: &Result<Arc<ClusterHealth>, String>,
        at: OffsetDateTime,
    ) -> Self {
        let health = cluster.as_deref().ok();
        let status = |(host, facts): (&Host, &Facts)| {
            let drift = facts.as_deref().ok().map(|facts| drift(inventory, host, pki, facts));
            MemberStatus { drift, ..member(host, facts, health) }
        };
        let mut members: Vec<MemberStatus> = inventory.hosts.iter().zip(hosts).map(status).collect();
        members.extend(health.into_iter().flat_map(unknown_members));
        let mut problems: Vec<String> = match cluster {
            // Unknown and missing members have rows of their own.
            Ok(health) => health
                .problems
                .iter()
                .filter(|problem| !matches!(problem, Problem::UnknownMember { .. } | Problem::NoMember { .. }))
                .map(ToString::to_string)
                .chain(health.not_compared.iter().cloned())
                .collect(),
            Err(why) => vec![format!("the members were not asked: {why}")],
        };
        // Otherwise its row says why.
        let is_healthy = |(member, _): &(&MemberStatus, &Facts)| member.state == MemberState::Healthy;
        problems.extend(members.iter().zip(hosts).filter(is_healthy).filter_map(|(_, facts)| facts.clone().err()));
        let restore = LastRestore::on(hosts.iter().flatten().map(AsRef::as_ref)).and_then(|last| last.unfinished());
        problems.extend(restore.map(|restore| restore.to_string()));
        let observed =
            inventory.hosts.iter().zip(hosts).filter_map(|(host, facts)| Some((host, facts.as_deref().ok()?)));
        let file = inventory.shell_path();
        for (host, facts) in observed.clone() {
            if facts.installation() == Installation::Rewritten {
                problems.push(format!(
                    "{}; `{}` corrects that",
                    Finding::of_rewritten(host).headline(),
                    Command::Repair.line(&file)
                ));
            } else if let Some(path) = expired_source(host, facts, at).filter(|_| have_expired(facts, at)) {
                problems.push(format!(
                    "restart no member: `{path}` on {} has expired; `etcd-ha explain` says what to do",
                    host.name
                ));
            }
        }
        let backups = backups(inventory, observed, at);
        problems.extend(backups.iter().flat_map(|backups| backups.problems.clone()));
        let leader = health.and_then(ClusterHealth::leader);
        let terms = members.iter().filter_map(|member| Some(member.report.as_ref()?.status.term));
        Self {
            cluster: inventory.cluster.clone(),
            verdict: health.map(|health| health.verdict),
            voters: health.map_or(inventory.hosts.len(), ClusterHealth::voters),
            healthy: health.map_or(0, ClusterHealth::healthy),
            serving: health.map_or(0, ClusterHealth::serving),
            alarm: health.and_then(ClusterHealth::refuses_writes).map(str::to_owned),
            leader: members.iter().find(|member| leader.is_some() && member.id == leader).map(|one| one.name.clone()),
            term: terms.max(),
            backups,
            reach: None,
            members,
            problems,
            refused: health.map(ClusterHealth::refusal_lines).unwrap_or_default(),
            rotation: None,
            at,
        }
    }

    /// The number of voters that form a quorum.
    #[must_use]
    pub fn needed(&self) -> usize {
        quorum(self.voters)
    }

    /// Whether the members that do not answer may serve all the same.
    fn may_have_quorum(&self) -> bool {
        // A member that answers, but serves no read, shows that the quorum is lost.
        let is_open = self.serving > 0 || self.members.iter().all(|member| member.report.is_none());
        let may_serve = |member: &&MemberStatus| match member.state {
            // Its open connections may still work.
            _ if member.is_shut(self.at) => true,
            MemberState::Unreachable | MemberState::Unhealthy(HealthIssue::Unreachable(_)) => is_open,
            _ => false,
        };
        self.members.iter().filter(may_serve).count() + self.serving >= self.needed()
    }

    /// The headline: `cluster prod: healthy, 3 of 3 voters, tolerates 1 failure`.
    #[must_use]
    pub fn head(&self) -> String {
        let Self { cluster, serving, voters, .. } = self;
        let verdict = match self.verdict {
            Some(Verdict::Healthy) => "healthy",
            Some(Verdict::Degraded) => "degraded",
            Some(Verdict::Unhealthy) => "unhealthy",
            None => return format!("cluster {cluster}: the members were not asked"),
        };
        let spare = match serving.checked_sub(self.needed()) {
            None if self.may_have_quorum() => "the quorum is unknown".to_owned(),
            None => format!("no quorum ({} needed)", self.needed()),
            Some(0) => "tolerates no failure".to_owned(),
            Some(1) => "tolerates 1 failure".to_owned(),
            Some(more) => format!("tolerates {more} failures"),
        };
        // Without a quorum, an isolated member may still report itself as the leader.
        let leader = self.leader.as_ref().filter(|_| *serving >= self.needed());
        let leader = leader.map(|leader| format!("; leader {leader}")).unwrap_or_default();
        let hosts = self.members.iter().filter(|member| member.state != MemberState::NotInInventory).count();
        let hosts = if hosts == *voters { String::new() } else { format!("; the inventory has {hosts} hosts") };
        let full = self.alarm.as_ref().map(|alarm| format!("; WRITES ARE REFUSED ({alarm})")).unwrap_or_default();
        format!("cluster {cluster}: {verdict}, {serving} of {voters} voters, {spare}{leader}{hosts}{full}")
    }
}

/// The status of a host of the inventory and its member, without the drift.
fn member(host: &Host, facts: &Facts, health: Option<&ClusterHealth>) -> MemberStatus {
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
fn unknown_members(health: &ClusterHealth) -> impl Iterator<Item = MemberStatus> {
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
