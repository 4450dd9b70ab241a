//! Everything that is known about a cluster, and the commands that change it.

use super::finding::Step;
use crate::cluster::health::{ClusterHealth, MemberHealth};
use crate::desired::config::peer_url;
use crate::diagnosis::BackupStatus;
use crate::diagnosis::advice;
use crate::diagnosis::certificates::PortReport;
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
    pub advice: Vec<advice::Finding>,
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
        self.health.listed().any(|listed| listed.name == host.name || listed.peer_urls.contains(&url))
    }

    /// The member that was added for `host` and never started. The member lists have its peer URL, but no name.
    pub(super) fn added_member(&self, host: &Host) -> Option<MemberId> {
        let url = peer_url(host);
        let listed = self.health.listed().find(|listed| listed.name.is_empty() && listed.peer_urls.contains(&url));
        listed.map(|listed| listed.id)
    }

    /// Whether nothing is deployed on the host with this name.
    pub(super) fn lacks_unit(&self, name: &str) -> bool {
        let host = self.inventory.hosts.iter().find(|host| host.name == name);
        host.and_then(|host| self.host(host)).is_some_and(|found| has_no_unit(&found.facts))
    }

    /// The command `etcd-ha COMMAND -i FILE ARGUMENTS`.
    pub(super) fn run(&self, command: &str, arguments: &str) -> Step {
        Step::Command(advice::command_line(&self.inventory, command, arguments))
    }

    /// The command that runs `etcdctl` on a member.
    pub(super) fn ctl(&self, arguments: &str) -> Step {
        self.run("etcdctl", arguments)
    }

    /// The command that runs another command on a host.
    pub(super) fn exec(&self, host: &Host, command: &str) -> Step {
        self.run("exec", &format!("{} -- {command}", host.name))
    }

    /// The command `deploy`, limited to the hosts that can be reached. It would fail on the others.
    pub(super) fn deploy(&self) -> Step {
        let reached: Vec<_> = self.hosts().filter_map(|(host, found)| Some((host, found.as_ref().ok()?))).collect();
        // If a host may have lost its data, `deploy` has to observe all hosts.
        let lacks_data = reached.iter().any(|(_, found)| found.facts.data.is_none());
        if reached.is_empty() || reached.len() == self.hosts.len() || lacks_data {
            return self.run("deploy", "");
        }
        let names: Vec<_> = reached.iter().map(|(host, _)| host.name.as_str()).collect();
        self.run("deploy", &format!("--limit {}", names.join(",")))
    }
}

/// Whether the host has no unit for a member.
pub(super) fn has_no_unit(facts: &HostFacts) -> bool {
    let load = facts.unit.load.as_str();
    let missing = load == "not-found" || (facts.unit_text.is_none() && load != "loaded");
    facts.booted_by_systemd && load != "masked" && missing
}
