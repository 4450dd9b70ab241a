//! Everything that is known about a cluster, and the commands that change it.

use crate::cluster::Cluster;
use crate::cluster::health::{ClusterHealth, MemberHealth};
use crate::desired::config::{has_place_of, peer_url};
use crate::diagnosis::BackupStatus;
use crate::diagnosis::certificates::PortReport;
use crate::diagnosis::command::{Command, command_line};
use crate::diagnosis::finding::{Finding, Remedy};
use crate::fleet::Journal;
use crate::host::{CloseUp, HostFacts, LockHolder};
use crate::inventory::{Host, Inventory};
use etcd::identity::MemberId;
use pki::ExpiringClient;
use std::sync::Arc;

/// Everything that is known about a cluster at one moment.
#[derive(Debug, Clone)]
pub struct ClusterView {
    pub inventory: Arc<Inventory>,
    pub health: Arc<ClusterHealth>,
    /// The hosts, in the inventory's order.
    pub hosts: Vec<Result<HostView, Unreachable>>,
    /// The certificates that the members' ports serve.
    pub ports: Vec<PortReport>,
    /// The client certificates that expire soon or have expired.
    pub clients: Vec<ExpiringClient>,
    /// The revision of the store, if a member reports it.
    pub revision: Option<i64>,
    /// The hosts whose large packets do not reach another member's host, each with that host.
    pub narrow: Vec<(String, String)>,
    /// The run that holds the lock, if there is one.
    pub running: Option<LockHolder>,
    /// The members' backups, if the inventory has a schedule.
    pub backups: Option<BackupStatus>,
    /// What `repair` finds.
    pub advice: Vec<Finding>,
    /// The stage of the CA rotation that is under way.
    pub rotation: Option<pki::Stage>,
}

/// A host that answered.
#[derive(Debug, Clone)]
pub struct HostView {
    pub facts: Arc<HostFacts>,
    /// The journal, and the state of the unit over time.
    pub close_up: CloseUp,
}

impl HostView {
    /// The state of the unit, as evidence.
    pub(super) fn unit_state(&self) -> String {
        format!("systemd says: {}", self.facts.unit.describe())
    }
}

/// A host that did not answer.
#[derive(Debug, Clone)]
pub struct Unreachable {
    pub why: String,
    pub hint: Option<String>,
}

impl ClusterView {
    /// The view without journals and ports. `None` if the members were not asked.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>) -> Option<Self> {
        let host = |host: &Host| match cluster.facts.of(&host.name).required() {
            Ok(facts) => Ok(HostView { facts: facts.clone(), close_up: CloseUp::default() }),
            Err(why) => Err(Unreachable { why: why.to_string(), hint: None }),
        };
        let hosts = cluster.inventory.hosts.iter().map(host).collect();
        let view = Self::new(Arc::new(cluster.inventory.clone()), cluster.members.clone()?, hosts);
        Some(Self { rotation: cluster.local.rotation, ..view })
    }

    pub(super) fn new(
        inventory: Arc<Inventory>,
        health: Arc<ClusterHealth>,
        hosts: Vec<Result<HostView, Unreachable>>,
    ) -> Self {
        let (ports, clients, revision, narrow, running, backups, advice, rotation) = Default::default();
        Self { inventory, health, hosts, ports, clients, revision, narrow, running, backups, advice, rotation }
    }

    /// The facts about a host, if it answered.
    pub(super) fn host(&self, host: &Host) -> Option<&HostView> {
        let (_, found) = self.hosts().find(|(other, _)| other.name == host.name)?;
        found.as_ref().ok()
    }

    /// The hosts of the inventory and their answers.
    pub(super) fn hosts(&self) -> impl Iterator<Item = (&Host, &Result<HostView, Unreachable>)> {
        self.inventory.hosts.iter().zip(&self.hosts)
    }

    /// The journals of all hosts that answered.
    pub(super) fn journals(&self) -> Vec<Journal<'_>> {
        self.hosts().filter_map(|(host, found)| Some(Journal { host, near: &found.as_ref().ok()?.close_up })).collect()
    }

    /// The health of the member on `host`.
    pub(super) fn member(&self, host: &Host) -> Option<&MemberHealth> {
        self.health.member(&host.name)
    }

    /// Whether something else manages members, so that most commands are refused.
    #[must_use]
    pub fn has_foreign_members(&self) -> bool {
        self.hosts.iter().flatten().any(|host| host.facts.installation().is_foreign())
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.health.has_undisputed_quorum()
    }

    /// Whether large packets do not pass between the host and another.
    pub(super) fn is_cut_off(&self, host: &Host) -> bool {
        self.narrow.iter().any(|(from, to)| *from == host.name || *to == host.name)
    }

    /// Whether the member lists have a member for `host`.
    pub(super) fn is_listed(&self, host: &Host) -> bool {
        let url = peer_url(host);
        self.health.listed().any(|listed| listed.name == host.name || has_place_of(&listed.peer_urls, &url))
    }

    /// The member that was added for `host` and never started. The member lists have its peer URL, but no name.
    pub(super) fn added_member(&self, host: &Host) -> Option<MemberId> {
        let url = peer_url(host);
        let listed =
            self.health.listed().find(|listed| listed.name.is_empty() && has_place_of(&listed.peer_urls, &url));
        listed.map(|listed| listed.id)
    }

    /// Whether nothing is deployed on the host with this name.
    pub(super) fn lacks_unit(&self, name: &str) -> bool {
        let host = self.inventory.hosts.iter().find(|host| host.name == name);
        host.and_then(|host| self.host(host)).is_some_and(|found| has_no_unit(&found.facts))
    }

    /// The line `etcd-ha COMMAND -i FILE ARGUMENTS`, for a command that is no request.
    pub(super) fn line(&self, command: &str, arguments: &str) -> Remedy {
        Remedy::Shell(command_line(&self.inventory.shell_path(), command, arguments))
    }

    /// The command that runs `etcdctl` on a member.
    pub(super) fn ctl(&self, arguments: &str) -> Remedy {
        self.line("etcdctl", arguments)
    }

    /// The command that runs another command on a host.
    pub(super) fn exec(&self, host: &Host, command: &str) -> Remedy {
        self.line("exec", &format!("{} -- {command}", host.name))
    }

    /// The command `deploy`, limited to the hosts that can be reached. It would fail on the others.
    pub(super) fn deploy(&self, lead: &str) -> Remedy {
        let reached: Vec<_> = self.hosts().filter_map(|(host, found)| Some((host, found.as_ref().ok()?))).collect();
        // If a host may have lost its data, `deploy` has to observe all hosts.
        let lacks_data = reached.iter().any(|(_, found)| found.facts.data.is_none());
        let is_limited = reached.len() < self.hosts.len() && !lacks_data;
        let limit = reached.iter().filter(|_| is_limited).map(|(host, _)| host.name.clone());
        Remedy::run(lead.replace("`etcd-ha deploy`", "deploy"), Command::Deploy(limit.collect()))
    }
}

/// Whether the host has no unit for a member.
pub(super) fn has_no_unit(facts: &HostFacts) -> bool {
    let load = facts.unit.load.as_str();
    let missing = load == "not-found" || (facts.unit_text.is_none() && load != "loaded");
    facts.booted_by_systemd && load != "masked" && missing
}
