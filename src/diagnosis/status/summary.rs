//! The state of a cluster, member by member. Hosts and members that do not answer are part of it.

use crate::cluster::health::{ClusterHealth, HealthIssue, Verdict, quorum};
use crate::cluster::problem::Problem;
use crate::cluster::restore::LastRestore;
use crate::cluster::{ExpiredCa, Needs, Reach, endpoints};
use crate::desired::former::with_former_names;
use crate::desired::have_expired;
use crate::diagnosis::backups::BackupStatus;
use crate::diagnosis::certificates::expired_source;
use crate::diagnosis::command::Command;
use crate::diagnosis::drift::drift;
use crate::diagnosis::finding::Finding;
use crate::diagnosis::member_status::{Facts, MemberState, MemberStatus, member, unknown_members};
use crate::diagnosis::unfinished::{left_out_hosts, rotation};
use crate::fleet::{Depth, Fleet, TaskError};
use crate::host::{HostFacts, Installation};
use crate::inventory::{Host, Inventory};
use common::error::Explain as _;
use common::error::line;
use futures::future::join_all;
use pki::Pki;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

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
    let mut served = Inventory::clone(&fleet.inventory);
    for (host, facts) in served.hosts.iter_mut().zip(&facts) {
        if let Ok(facts) = facts {
            *host = with_former_names(host, facts);
        }
    }
    status.problems.extend(endpoints::warnings(&clients, &served));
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
pub(crate) const ADOPT: &str = "`etcd-ha adopt` writes an inventory for it";

/// Whether an etcd runs in the member's place that is neither ours nor adopted.
pub(crate) fn is_foreign(facts: &HostFacts) -> bool {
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
pub(crate) fn backups<'a>(
    inventory: &Inventory,
    hosts: impl Iterator<Item = (&'a Host, &'a HostFacts)>,
    at: OffsetDateTime,
) -> Option<BackupStatus> {
    let timers: Vec<_> = hosts.map(|(host, facts)| (host.name.as_str(), facts.backup_timer.as_ref())).collect();
    inventory.backup.schedule.as_ref().map(|_| BackupStatus::of(&timers, at.unix_timestamp()))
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
