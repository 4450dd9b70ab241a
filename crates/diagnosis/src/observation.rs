//! The input of a diagnosis.

use super::certificates::PortReport;
use super::command::{Command, command_line};
use super::remedy::Remedy;
use crate::clues::StartInputs;
use crate::probes::BrokenLink;
use crate::probes::UnresolvedName;
use crate::why::Journal;
use etcd::api::{CallError, Report};
use model::cluster::bootstrap::split::Split;
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth, quorum};
use model::cluster::{Cluster, HostNode, Reach};
use model::host::{CloseUp, HostAccess, HostFacts, LockHolder, OtherHost};
use model::inventory::Host;
use model::users::UserPlan;
use pki::{Connected, ExpiringClient, Pki};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a command has found out beyond the [`Cluster`]. An empty field proves nothing.
#[derive(Clone, Default)]
pub struct Details {
    /// The members that answered although their hosts have no SSH. One without a report refuses this machine's credentials.
    pub relayed: Vec<(OtherHost, Option<Report>)>,
    /// The hosts on which root has got a linearizable read, if that was tried.
    pub in_quorum: Option<Vec<String>>,
    /// Why the members were not asked.
    pub not_asked: Option<String>,
    /// The journals, and the state of the units over time, by host.
    pub close_ups: BTreeMap<String, CloseUp>,
    /// The certificates that the members' ports serve.
    pub ports: Vec<PortReport>,
    /// The hosts whose large packets do not reach another member's host, each with that host.
    pub narrow: Vec<(String, String)>,
    /// The connections between the hosts of running members that cannot be opened.
    pub broken_links: Vec<BrokenLink>,
    /// The connections from a member's host to another member's client port that cannot be opened.
    pub closed_client_ports: Vec<BrokenLink>,
    /// What the members' starts depend on, by host. Only read if a member does not serve.
    pub start_inputs: BTreeMap<String, StartInputs>,
    /// What could not be read or probed, each with the reason.
    pub unexamined: Vec<String>,
    /// The members' names that a host cannot resolve.
    pub unresolved_names: Vec<UnresolvedName>,
    /// Whether the inventory names a password that this machine cannot read.
    pub lacks_password: bool,
    /// The run that holds the lock.
    pub running: Option<LockHolder>,
    /// `None` for a command that does not report what will need the user's attention later.
    pub upkeep: Option<Upkeep>,
}

/// What the controller has, for the warnings of `status` and `explain`.
#[derive(Clone, Default)]
pub struct Upkeep {
    /// The PKI folder, if it fits the members.
    pub pki: Option<Arc<Pki>>,
    pub pki_warnings: Vec<String>,
    pub expiring_clients: Vec<ExpiringClient>,
    /// The clients that `connect` has given endpoints.
    pub connected: Vec<Connected>,
    pub old_endpoints: OldEndpoints,
    /// How far back a rewind reaches, if the inventory has `backup.rewind`.
    pub reach: Option<Reach>,
    /// When `etcd-ha backup` last stored a backup at a target, in seconds since the epoch.
    pub manual_backup: Option<i64>,
    pub stored_backups: model::cluster::StoredBackups,
    /// The hosts that were down when their members were removed, and still start them.
    pub returned: Vec<model::host::OtherHost>,
    pub users: UserComparison,
    pub gateway_collisions: Vec<model::users::gateway::GatewayCollision>,
    /// The clients with a valid certificate that etcd refuses, since it has no user for them. Only `explain` looks for them.
    pub clients_without_user: Vec<String>,
}

/// How etcd's users, rights and authentication compare with the inventory.
#[derive(Debug, Clone, Default)]
pub enum UserComparison {
    /// The inventory declares none, or no member serves.
    #[default]
    NotMade,
    /// The reason why etcd did not tell them.
    Failed(String),
    /// What a deploy would change, apart from passwords.
    Made(UserPlan),
}

/// What answers at the addresses of clients that have no endpoint of this cluster.
#[derive(Debug, Clone, Default)]
pub struct OldEndpoints {
    pub other_cluster_at: Vec<String>,
    /// The addresses at which the question has timed out.
    pub unknown_at: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quorum {
    /// A member has served a linearizable read.
    Present,
    /// Too many voters are known not to take part.
    Lost,
    Unknown,
}

pub struct Observation<'a> {
    /// What a run can act on. Fixes depend only on this.
    pub cluster: &'a Cluster<'a>,
    pub details: &'a Details,
    /// The health with the relayed answers, and without the hosts that are not deployed yet.
    pub health: Option<Arc<ClusterHealth>>,
}

/// The hosts whose members have to be asked through other hosts.
#[must_use]
pub fn hosts_to_relay(cluster: &Cluster<'_>) -> Vec<OtherHost> {
    let Some(members) = &cluster.members else { return Vec::new() };
    if cluster.observed().next().is_none() {
        return Vec::new();
    }
    let is_silent = |host: &&Host| {
        !cluster.node(host).is_observed()
            && members.member(&host.name).is_some_and(|member| member.probe.report.is_err())
    };
    cluster.inventory.hosts.iter().filter(is_silent).map(OtherHost::of).collect()
}

/// Whether members run, but do not answer this machine. Root on their hosts can then find out whether they have a quorum.
#[must_use]
pub fn may_hide_quorum(cluster: &Cluster<'_>) -> bool {
    let Some(members) = &cluster.members else { return false };
    if members.proves_quorum() || members.undecided().is_some() || cluster.unfinished_restore().is_some() {
        return false;
    }
    let fails_calls =
        |host: &Host| members.member(&host.name).and_then(|member| member.issue.as_ref()?.error()).is_some();
    cluster.observed().any(|(host, facts)| facts.unit.ready() && !facts.runtime.is_halted() && fails_calls(host))
}

/// Whether the host has no unit for a member.
pub(super) fn has_no_unit(facts: &HostFacts) -> bool {
    let load = facts.unit.load.as_str();
    let is_missing = load == "not-found" || (facts.service.unit_text.is_none() && load != "loaded");
    facts.system.booted_by_systemd && load != "masked" && is_missing
}

impl<'a> Observation<'a> {
    #[must_use]
    pub fn new(cluster: &'a Cluster<'a>, details: &'a Details) -> Self {
        let health = cluster.members.clone().map(|mut health| {
            if !details.relayed.is_empty() {
                health = Arc::new(health.with_relayed(&details.relayed));
            }
            for host in cluster.inventory.hosts.iter().filter(|host| cluster.is_not_deployed_yet(host)) {
                health = Arc::new(health.without(&host.name));
            }
            if let Some(split) = Split::of(cluster) {
                health = Arc::new(ClusterHealth::clone(&health).with_split(&split));
            }
            health
        });
        Self { cluster, details, health }
    }

    #[must_use]
    pub fn quorum(&self) -> Quorum {
        let Some(health) = self.health.as_deref() else { return Quorum::Unknown };
        if health.proves_quorum() || self.details.in_quorum.as_ref().is_some_and(|hosts| !hosts.is_empty()) {
            return Quorum::Present;
        }
        // A member that answers, but serves no read, does not reach the silent ones either.
        let has_witness = health.members.iter().any(|member| {
            matches!(member.issue, Some(HealthIssue::NoLeader | HealthIssue::Call(CallError::Timeout { .. })))
        });
        let own = health.members.iter().filter(|member| health.votes(member) && self.may_vote(member, has_witness));
        let outsiders = health.unknown_members().filter(|member| !member.learner && !member.name.is_empty());
        let possible = own.count() + if has_witness { 0 } else { outsiders.count() };
        if possible < quorum(health.voters()) { Quorum::Lost } else { Quorum::Unknown }
    }

    fn may_vote(&self, member: &MemberHealth, has_witness: bool) -> bool {
        let name = &member.probe.host;
        let error = match &member.issue {
            Some(HealthIssue::NoLeader | HealthIssue::Learner | HealthIssue::Stray(_)) => return false,
            Some(HealthIssue::Misplaced(_)) => return false,
            Some(HealthIssue::Unreachable(error)) => error,
            None | Some(HealthIssue::Alarm(_) | HealthIssue::Call(_) | HealthIssue::Diverged) => return true,
        };
        match self.cluster.facts.of(name).required() {
            // A member becomes ready with its first quorum.
            Ok(facts) if !facts.unit.ready() => false,
            Ok(facts) if facts.runtime.is_halted() => false,
            Ok(_) => !has_witness || !matches!(error, CallError::Tcp(_) | CallError::Timeout { .. }),
            Err(_) => !has_witness || self.access(name) != HostAccess::Silent,
        }
    }

    /// Why a host was not observed.
    pub(super) fn access(&self, host: &str) -> HostAccess {
        let has_answered = self.details.relayed.iter().any(|(other, _)| other.name == host);
        match self.cluster.facts.errors.get(host).map_or(HostAccess::Silent, |failure| failure.access) {
            HostAccess::Silent if has_answered => HostAccess::NoSsh,
            access => access,
        }
    }

    /// The hosts that were observed.
    pub(super) fn nodes(&self) -> impl Iterator<Item = HostNode<'a>> + Clone {
        let cluster = self.cluster;
        cluster.observed().map(move |(host, facts)| HostNode { cluster, host, facts, turn: None, probe: None })
    }

    pub(super) fn member(&self, host: &Host) -> Option<&MemberHealth> {
        self.health.as_ref()?.member(&host.name)
    }

    pub(super) fn close_up(&self, host: &Host) -> Option<&'a CloseUp> {
        self.details.close_ups.get(&host.name)
    }

    /// The journals that were read.
    pub(super) fn journals(&self) -> Vec<Journal<'a>> {
        self.cluster
            .inventory
            .hosts
            .iter()
            .filter_map(|host| Some(Journal { host, near: self.close_up(host)? }))
            .collect()
    }

    /// Whether something else manages members, so that most commands are refused.
    #[must_use]
    pub fn has_foreign_members(&self) -> bool {
        self.nodes().any(|node| node.facts.supervisor().forbids_changes_to_files())
    }

    /// Whether a run could change the member list now.
    pub(super) fn can_change_members(&self) -> bool {
        self.cluster.members.as_ref().is_some_and(|members| members.has_undisputed_quorum())
    }

    /// The line `etcd-ha COMMAND -i FILE ARGUMENTS`, for a command that is no request.
    pub(super) fn line(&self, command: &str, arguments: &str) -> Remedy {
        Remedy::Shell(command_line(&self.cluster.inventory.shell_path(), command, arguments))
    }

    /// The command that runs another command on a host.
    pub(super) fn exec(&self, host: &Host, command: &str) -> Remedy {
        self.line("exec", &format!("{} -- {command}", host.name))
    }

    /// The command `deploy`, limited to the hosts that can be reached. It would fail on the others.
    pub(super) fn deploy(&self, lead: &str) -> Remedy {
        let mut limit: Vec<String> = self.nodes().map(|node| node.host.name.clone()).collect();
        // If a host may have lost its data, `deploy` has to observe all hosts.
        if limit.len() == self.cluster.inventory.hosts.len() || self.nodes().any(|node| node.facts.data.is_none()) {
            limit.clear();
        }
        Remedy::run(lead, Command::Deploy(limit))
    }
}
