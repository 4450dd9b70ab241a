//! The model of a preview: what the changes so far would have done to the observed cluster.
//!
//! The model is optimistic. Each change succeeds, a member that is starting comes up, and members that run reach each other.

use super::after::after;
use crate::cluster::bootstrap::misplaced::set_apart_misplaced;
use crate::cluster::bootstrap::{BootstrapError, Found, membership, membership_of_some, wal_head};
use crate::cluster::health::{ClusterHealth, MemberProbe, quorum};
use crate::cluster::problem::Problem;
use crate::cluster::{Change, Cluster, HostNode, MemberState};
use crate::desired::addresses::{client_url, peer_url};
use crate::desired::{Founding, Membership};
use crate::host::facts::ConfigFolder;
use crate::host::{DataDir, HostFacts, OtherHost, SpecRecord, UnitState};
use crate::inventory::Host;
use etcd::api::{CORRUPT, CallError, Listed, NOSPACE, Report, Status};
use etcd::identity::{ClusterId, MemberId, WalHead, member_id};
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The differences between the model and the observed cluster. They last over all passes, whose inventories have other hosts.
#[derive(Debug, Clone, Default)]
pub struct Foreseen {
    facts: BTreeMap<OtherHost, Arc<HostFacts>>,
    /// The hosts whose member was started or stopped. What such a member has answered no longer counts.
    restarted: BTreeSet<OtherHost>,
    defragmented: BTreeSet<OtherHost>,
    is_compacted: bool,
    disarmed: Vec<&'static str>,
    /// The member list, from the first change of a member or the first wait on.
    list: Option<Vec<Listed>>,
    leader: Option<MemberId>,
    /// Whether a new member has started in a cluster that stood before.
    has_joined_member: bool,
}

impl Foreseen {
    /// Whether the model has the members as they were observed.
    #[must_use]
    pub fn has_observed_members(&self) -> bool {
        self.list.is_none()
    }

    /// Lets time pass: members catch up, elect a leader, and finish their start.
    pub fn wait(&mut self, cluster: &Cluster<'_>) {
        let Some(members) = cluster.members.as_deref().filter(|members| !members.list().is_empty()) else {
            // Without an answer, the members are on the hosts that have data or have lost it.
            let member = |(host, facts)| {
                let found = Found::on(host, facts);
                let lost = || (found.is_lost() && !found.retired).then(|| member_id(&[peer_url(host)], "lost"));
                let mut entry = Listed { id: found.wal.map(|wal| wal.member).or_else(lost)?, ..listed(host) };
                // New files do not change the peer URL in the member list.
                if let Some(known) = self.list.iter().flatten().find(|known| known.id == entry.id) {
                    entry.peer_urls.clone_from(&known.peer_urls);
                } else if found.lost_address.is_some() {
                    entry.peer_urls = Vec::from_iter(found.configured_peer_url);
                }
                Some(entry)
            };
            self.list = Some(cluster.observed().filter_map(member).collect());
            return;
        };
        (self.list, self.leader) = (Some(members.list().to_vec()), members.leader());
    }

    /// Adds a change of a host or its member.
    pub fn change_host(&mut self, node: &HostNode<'_>, change: Change) {
        let (host, key, mut facts) = (node.host, key_of(node.host), after(node, change));
        if !matches!(change, Change::Harmless | Change::Stage | Change::Confirm | Change::StartDependents) {
            self.change_cluster(node.cluster, Some(host), change);
        }
        let starts = facts.unit.ready() && facts.unit.main_pid != node.facts.unit.main_pid;
        if starts && !facts.has_wal() {
            facts.data = self.first_start(node).map(|head| DataDir { wal: head.to_bytes(), raft_snapshot: 0 });
        }
        // New certificates are all that a member needs that runs, but cannot be asked.
        let is_silent = node.member().is_none_or(|member| member.probe.report.is_err());
        if facts.unit.main_pid != node.facts.unit.main_pid || (change == Change::Activate && is_silent) {
            self.restarted.insert(key.clone());
        }
        facts.config.join = facts.config.join.filter(|_| !starts);
        self.facts.insert(key, Arc::new(facts));
    }

    /// Adds the record of specs that a host gets with its last change.
    pub fn store_specs(&mut self, host: &Host, record: SpecRecord) {
        if let Some(facts) = self.facts.get_mut(&key_of(host)) {
            Arc::make_mut(facts).config.specs = Some(Arc::new(record));
        }
    }

    /// Adds a change of the members as a whole, or that of the member list for the member on `host`.
    pub fn change_cluster(&mut self, cluster: &Cluster<'_>, host: Option<&Host>, change: Change) {
        if matches!(change, Change::Fetch | Change::Harmless | Change::WriteKeys | Change::Users) {
            return;
        }
        if matches!(change, Change::MarkConnections | Change::CloseConnections) {
            return;
        }
        self.wait(cluster);
        let id = host.and_then(|host| cluster.node(host).listed().required().ok().flatten());
        let list = self.list.get_or_insert_default();
        match (change, host, list.iter_mut().find(|member| Some(member.id) == id)) {
            (Change::RemoveMember, ..) => list.retain(|member| Some(member.id) != id),
            (Change::AddMember, Some(host), _) => {
                let new = member_id(&[peer_url(host)], &format!("{list:?}"));
                list.retain(|member| Some(member.id) != id);
                list.push(Listed {
                    id: new,
                    name: String::new(),
                    client_urls: Vec::new(),
                    learner: true,
                    ..listed(host)
                });
                list.sort_by_key(|member| member.id);
            }
            (Change::Promote, _, Some(member)) => member.learner = false,
            (Change::MoveMember, Some(host), Some(member)) => member.peer_urls = vec![peer_url(host)],
            (Change::MoveLeadership, Some(host), _) => {
                self.leader = cluster.members.as_deref().and_then(|all| all.successor(&host.name)).map(|(_, id)| id);
            }
            (Change::Defragment, Some(host), _) => _ = self.defragmented.insert(key_of(host)),
            (Change::Compact, ..) => self.is_compacted = true,
            (Change::AllowWrites, ..) => self.disarmed.push(NOSPACE),
            (Change::DisarmCorrupt, ..) => self.disarmed.push(CORRUPT),
            _ => {}
        }
    }

    /// The data that a member gets with its first start, after which the member list has its name.
    fn first_start(&mut self, node: &HostNode<'_>) -> Option<WalHead> {
        let membership = node.cluster.membership.as_ref()?.as_ref().ok()?;
        let (list, own) = (self.list.as_mut()?, listed(node.host));
        let member = match (node.member_state(), membership) {
            (MemberState::Added(id), _) => id,
            (_, Membership::Founding(founding)) => founding.member_id(&node.host.name)?,
            _ => return None,
        };
        if let Membership::Founding(founding) = membership {
            let founder = |host: &Host| Some(Listed { id: founding.member_id(&host.name)?, ..listed(host) });
            *list = node.cluster.inventory.hosts.iter().filter_map(founder).collect();
        }
        let entry = list.iter_mut().find(|listed| listed.id == member)?;
        (entry.name, entry.client_urls) = (own.name, own.client_urls);
        self.has_joined_member |= matches!(membership, Membership::Standing(_));
        Some(WalHead { member, cluster: membership.cluster_id(), had_leader: true })
    }

    /// In a cluster without a quorum, changes the facts of members in a crash loop to those after their next crash.
    fn foresee_crashes(cluster: &mut Cluster<'_>) {
        if cluster.has_quorum() {
            return;
        }
        let mut crashed = Vec::new();
        for (host, facts) in cluster.observed() {
            if facts.unit.comes_up() && is_crashing_without_quorum(host, facts) {
                // A process that had been ready is expected to come up again. `ready_at: 0` says that this one never was.
                let unit = UnitState { sub: "auto-restart".into(), main_pid: 0, ready_at: 0, ..facts.unit.clone() };
                crashed.push((host, HostFacts { unit, ..facts.clone() }));
            }
        }
        for (host, facts) in crashed {
            cluster.facts.replace(&host.name, Arc::new(facts));
        }
    }

    /// Has the members that are starting come up, once they and the others are a quorum. Returns all hosts with a new process.
    fn come_up(&self, cluster: &mut Cluster<'_>, list: &[Listed]) -> BTreeSet<OtherHost> {
        let had_quorum = cluster.has_quorum();
        let starts = |host: &Host, facts: &HostFacts| {
            let is_crashing =
                if had_quorum { facts.unit.fails_to_start() } else { is_crashing_without_quorum(host, facts) };
            facts.unit.comes_up() && !Found::on(host, facts).is_lost() && !is_crashing
        };
        let runs =
            |(host, facts): &(&Host, &HostFacts)| facts.has_data() && (facts.unit.ready() || starts(host, facts));
        let running: Vec<_> = cluster.observed().filter(runs).collect();
        let has_quorum = running.len() >= quorum(list.iter().filter(|member| !member.learner).count());
        let starting = running.into_iter().filter(|(_, facts)| has_quorum && !facts.unit.ready());
        let ready = |(host, facts): (&Host, &HostFacts)| {
            let unit = UnitState {
                active: "active".into(),
                sub: "running".into(),
                main_pid: facts.unit.main_pid.max(1),
                ..facts.unit.clone()
            };
            (
                key_of(host),
                Arc::new(HostFacts {
                    unit,
                    config: ConfigFolder { join: None, ..facts.config.clone() },
                    ..facts.clone()
                }),
            )
        };
        let ready: BTreeMap<_, _> = starting.map(ready).collect();
        ready.iter().for_each(|(host, facts)| cluster.facts.replace(&host.name, facts.clone()));
        self.restarted.iter().cloned().chain(ready.into_keys()).collect()
    }

    /// What the member on a host answers, before the members have agreed on anything.
    fn answer(&self, cluster: &Cluster<'_>, host: &Host, is_new: bool) -> Result<Report, CallError> {
        let down = || CallError::Tcp("connection refused".to_owned());
        let observed = cluster.members.as_deref().and_then(|members| members.member(&host.name));
        let mut report = match cluster.node(host).facts().required() {
            Ok(facts) if is_new => {
                let head = wal_head(facts).filter(|_| facts.unit.ready()).ok_or_else(down)?;
                let version = facts.active_version().unwrap_or_else(|| cluster.inventory.version.clone());
                let sizes = observed.and_then(|member| member.probe.report.as_ref().ok()).map(|old| &old.status);
                new_report(head.member, head.cluster, &version, sizes.or_else(|| find_source_of_new_database(cluster)))
            }
            // Whether the data is still another member's depends on the foreseen member list.
            _ if observed.is_some_and(|member| matches!(member.probe.report, Err(CallError::Misplaced(_)))) => {
                return Err(down());
            }
            _ => observed.map_or_else(|| Err(down()), |member| member.probe.report.clone())?,
        };
        // A member with a higher quota than the others is not full, but gets the same free pages.
        if self.is_compacted && cluster.members.as_deref().is_some_and(ClusterHealth::is_full) {
            report.status.db_in_use = 0;
        }
        if self.defragmented.contains(&key_of(host)) {
            // Only a try tells how small it gets.
            (report.status.db_size, report.status.db_in_use) = (0, 0);
        }
        Ok(report)
    }

    fn members(&self, cluster: &Cluster<'_>, list: &[Listed], new: &BTreeSet<OtherHost>) -> ClusterHealth {
        let observed = cluster.members.as_deref();
        let is_listed = |report: &Report| list.iter().any(|member| member.id == report.status.member);
        let was_listed =
            |report: &Report| observed.is_none_or(|all| all.listed().any(|it| it.id == report.status.member));
        let probe = |host: &Host| {
            let is_new = new.contains(&key_of(host));
            let report = self.answer(cluster, host, is_new).and_then(|report| {
                let is_removed = !is_listed(&report) && (is_new || was_listed(&report));
                if is_removed { Err(CallError::Tcp("connection refused".to_owned())) } else { Ok(report) }
            });
            // One that has no leader while the others have one is cut off from them.
            let is_led = report.as_ref().is_ok_and(|report| report.status.leader.is_some());
            (MemberProbe::new(host, report), is_new || is_led || observed.is_none_or(|all| !all.has_quorum()))
        };
        let mut probes: Vec<_> = cluster.inventory.hosts.iter().map(probe).collect();
        let mut outside: BTreeMap<MemberId, Option<String>> = BTreeMap::new();
        for problem in observed.iter().flat_map(|all| &all.problems) {
            if let Problem::UnknownMember { id, failure, .. } = problem {
                outside.insert(*id, failure.clone());
            }
        }
        let following =
            probes.iter().filter(|(_, follows)| *follows).filter_map(|(probe, _)| probe.report.as_ref().ok());
        let serving = outside.iter().filter(|(_, failure)| failure.is_none()).map(|(id, _)| *id);
        let mut voting: Vec<MemberId> = following.map(|report| report.status.member).chain(serving).collect();
        voting.retain(|id| list.iter().any(|member| member.id == *id && !member.learner));
        let has_quorum = voting.len() >= quorum(list.iter().filter(|member| !member.learner).count());
        let leader = self.leader.filter(|id| voting.contains(id)).or(voting.first().copied()).filter(|_| has_quorum);
        let mut alarms: Vec<_> = observed.iter().flat_map(|all| all.alarms()).cloned().collect();
        alarms.retain(|alarm| !self.disarmed.contains(&alarm.kind.as_str()));
        let front = observed.map_or(0, ClusterHealth::front);
        for report in
            probes.iter_mut().filter(|(_, follows)| *follows).filter_map(|(probe, _)| probe.report.as_mut().ok())
        {
            let status = &mut report.status;
            status.learner = list.iter().any(|member| member.id == status.member && member.learner);
            (status.leader, status.raft_index, status.applied_index) = (leader, front, front);
            (report.members, report.alarms, report.read) = (Ok(list.to_vec()), Ok(alarms.clone()), Ok(()));
        }
        let probes = probes.into_iter().map(|(probe, _)| probe).collect();
        let mut health = ClusterHealth::assess(set_apart_misplaced(probes, &cluster.found()));
        if let Some(host) = cluster.pass.leaving {
            health = health.after_leaving(host);
        }
        let mut findings = observed.map(ClusterHealth::findings).unwrap_or_default();
        self.restarted.iter().chain(&self.defragmented).for_each(|host| findings.forget(&host.name));
        findings.rivals.retain(|(rival, _)| self.restarted.iter().all(|host| host.address != rival.address));
        health.with_unknown(&outside).with_findings(&findings)
    }
}

impl Cluster<'_> {
    /// Decides from the hosts' data directories to which cluster they belong. `None` if too few hosts were observed to tell.
    #[must_use]
    pub fn decide_membership(&self) -> Option<Result<Membership, Vec<BootstrapError>>> {
        if let Some(cluster) = self.pass.kept_cluster {
            return Some(Ok(Membership::Standing(cluster)));
        }
        let data_dirs = self.found();
        let new_cluster = Founding::of(self.inventory, String::new());
        if data_dirs.len() == self.inventory.hosts.len() {
            return Some(membership(&data_dirs, new_cluster));
        }
        membership_of_some(&data_dirs, new_cluster)
    }

    /// The cluster after the foreseen changes.
    #[must_use]
    pub fn after(mut self, foreseen: &Foreseen) -> Self {
        for host in &self.inventory.hosts {
            if let Some(facts) = foreseen.facts.get(&key_of(host)) {
                self.facts.replace(&host.name, facts.clone());
            }
        }
        let Some(list) = &foreseen.list else { return self };
        Foreseen::foresee_crashes(&mut self);
        let new = foreseen.come_up(&mut self, list);
        // `self.membership` is still the observed one, which mistakes hosts that have joined only in the model for a new cluster.
        let is_founding = matches!(self.membership, Some(Ok(Membership::Founding(_)))) && !foreseen.has_joined_member;
        // During a restore, the hosts have data of two clusters.
        if self.pass.restore.is_none() && !is_founding {
            self.membership = self.decide_membership();
        }
        if !list.is_empty() {
            self.members = Some(Arc::new(foreseen.members(&self, list, &new)));
        }
        if self.answering().count() == list.len() {
            let lowest = self.answering().min().map(|version| Version::new(version.major, version.minor, 0));
            self.agreed_version = lowest.filter(|_| self.has_other_minors());
        }
        self
    }
}

/// Whether the host's member is in a crash loop, even if it has a process at the moment. Only for a cluster without a quorum.
///
/// In such a cluster no member finishes its start, so the unit's state is not enough. A healthy member listens for its peers. A
/// restarted one that does not listen yet counts as crashing, so that no preview promises a quorum that depends on it.
fn is_crashing_without_quorum(host: &Host, facts: &HostFacts) -> bool {
    let listens_for_peers = facts.network.listening.contains(&host.peer_port);
    facts.unit.fails_to_start() && !listens_for_peers
}

/// Returns the status of the leader, whose database a new member gets, or else that of the member with the largest database.
fn find_source_of_new_database<'c>(cluster: &'c Cluster<'_>) -> Option<&'c Status> {
    let statuses = cluster.members.as_deref()?.reports().map(|(_, report)| &report.status);
    statuses.max_by_key(|status| (status.leader == Some(status.member), status.db_size))
}

/// A host in the model. Its member may have another port in the next pass.
fn key_of(host: &Host) -> OtherHost {
    OtherHost { port: 0, ..OtherHost::of(host) }
}

/// The entry of a voter on the host, without its ID.
fn listed(host: &Host) -> Listed {
    let (peer_urls, client_urls) = (vec![peer_url(host)], vec![client_url(host)]);
    Listed { id: MemberId(0), name: host.name.clone(), peer_urls, client_urls, learner: false }
}

/// The answer of a member that has just started, with the sizes of its database from `before`.
fn new_report(member: MemberId, cluster: ClusterId, version: &Version, before: Option<&Status>) -> Report {
    let (db_size, db_in_use) = before.map_or((0, 0), |status| (status.db_size, status.db_in_use));
    let status = Status { member, cluster, version: version.to_string(), db_size, db_in_use, ..Status::default() };
    Report {
        status,
        members: Ok(Vec::new()),
        alarms: Ok(Vec::new()),
        read: Ok(()),
        round_trip: Duration::ZERO,
        wrong_password: false,
        denied: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::scene::{Scene, starting};
    use crate::cluster::testing::State::{Down, NoLeader};

    #[test]
    fn without_a_quorum_a_restarted_member_comes_up_only_if_it_listens() {
        for (what, restarts, listens, comes_up) in [
            ("a first start", 0, false, true),
            ("a restarted member that waits for its peers", 5, true, true),
            ("the moment before the next crash", 5, false, false),
            ("a member that was killed once, before it listens", 1, false, false),
            ("the same member a moment later", 1, true, true),
        ] {
            let scene = Scene::deployed().members(&[Down, NoLeader, Down]).unobserved("node03").facts(|facts| {
                starting(facts, None);
                facts.unit.restarts = restarts;
                // While `ExecStartPre` runs, systemd has no start time, but still the time at which the unit was last ready.
                facts.unit.started_at = 0;
                facts.unit.ready_at = 6;
                facts.network.listening = if listens { [2379, 2380].into() } else { [].into() };
            });
            let mut foreseen = Foreseen::default();
            foreseen.wait(&scene.cluster());
            let cluster = scene.cluster().after(&foreseen);
            assert_eq!(cluster.members.as_ref().unwrap().has_quorum(), comes_up, "{what}");
            let (_, facts) = cluster.observed().next().unwrap();
            assert_eq!(facts.unit.is_down(), !comes_up, "{what}");
        }
    }
}
