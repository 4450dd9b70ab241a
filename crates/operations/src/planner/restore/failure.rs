//! Ends the outage if a restore fails after it has stopped a serving cluster. Until a host is told to open, the old members come
//! back. After that, clients may have written to the restored data, so only the user may undo the restore.

use crate::engine::Run;
use crate::planner::pass::{Draft, Pass, Step};
use crate::playbook::{Play, Playbook};
use crate::request::{Intent, Request, TakeOver};
use crate::tasks::{ControllerTaskKind, HostTaskKind, is_closed_to_clients};
use diagnosis::command::{Command, Source};
use etcd::identity::ClusterId;
use model::cluster::bootstrap::wal_head;
use model::cluster::health::quorum;
use model::cluster::restore::{Action, OldCluster, Restore};
use model::cluster::{Cluster, Fact, Scope};
use model::host::{HostFacts, HostRestore, Manifest, RestoreRecord, Stage};
use model::inventory::{Host, Inventory};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A restore that has stopped a serving cluster, and has then failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedRestore {
    pub end: RestoreEnd,
    /// The hosts on which the undo or the opening is not known to be complete.
    pub unfinished_hosts: Vec<String>,
    /// Those of them that cannot be reached.
    pub unreachable_hosts: Vec<String>,
    /// The hosts that are back at the old data, but whose voters do not serve although they ran before.
    pub unhealthy_hosts: Vec<String>,
    /// The command that finishes the unfinished hosts.
    pub finish: Command,
    /// The command that restores the same backup from the start.
    pub retry: Command,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreEnd {
    /// The old members serve again.
    Undone,
    /// Clients are locked out, since too few of the old members are back.
    NotUndone,
    /// Clients use the restored data.
    PartlyOpened,
    /// Clients are locked out, since too few of the restored members have opened.
    NotOpened,
}

/// The part of its outage in which a restore has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    BeforeOpening,
    Opening,
}

/// What is needed to end the outage of a failed restore.
pub(crate) struct Outage<'a> {
    pub phase: Phase,
    pass: &'a Pass,
    restore: &'a Restore,
    old_cluster: &'a OldCluster,
    /// The hosts on which the restore has failed.
    failed_hosts: Vec<String>,
}

/// Describes the cluster that `record` is about to replace. `None` unless it has a quorum that is open to clients.
pub(super) fn describe_serving_cluster(cluster: &Cluster<'_>, record: &RestoreRecord) -> Option<OldCluster> {
    let health = cluster.members.as_deref()?;
    let has_closed_member = cluster.observed().any(|(_, facts)| facts.restores.fenced);
    if !health.has_quorum() || has_closed_member {
        return None;
    }
    let mut old_cluster = OldCluster {
        id: ClusterId(record.former.cluster_id?),
        quorum: quorum(health.voters()),
        running_voters: Vec::new(),
        serving_members: Vec::new(),
        stopped_members: BTreeMap::new(),
    };
    for (host, facts) in cluster.observed() {
        let name = host.name.clone();
        let member = health.member(&name);
        let serves = member.is_some_and(|member| member.serves());
        let runs = facts.has_wal() && (facts.unit.runs() || facts.unit.comes_up());
        if !runs && !serves {
            old_cluster.stopped_members.insert(name, facts.unit.is_enabled());
            continue;
        }
        if member.is_some_and(|member| health.votes(member)) {
            old_cluster.running_voters.push(name.clone());
        }
        if serves {
            old_cluster.serving_members.push(name);
        }
    }
    Some(old_cluster)
}

/// Returns the part of a restore's outage in which `run` has stopped. `None` before the stop of the members, and after their opening.
fn find_phase_of_outage(pass: &Pass, run: &Run) -> Option<Phase> {
    run.stopped_in.as_ref()?;
    let plays = pass.playbook.plays();
    let last_play = plays.len().checked_sub(run.plays_left + 1)?;
    let stopping_play =
        plays.iter().position(|play| play.has_task(|task| matches!(task, HostTaskKind::StopForSwap(_))))?;
    let opening_play =
        plays.iter().position(|play| play.has_task(|task| matches!(task, HostTaskKind::OpenFence(_))))?;
    if last_play < stopping_play || last_play > opening_play {
        return None;
    }
    Some(if last_play == opening_play { Phase::Opening } else { Phase::BeforeOpening })
}

/// Whether `run` has ended between the stop of the members and the end of their opening.
pub(crate) fn has_stopped_within_outage(pass: &Pass, run: &Run) -> bool {
    find_phase_of_outage(pass, run).is_some()
}

impl<'a> Outage<'a> {
    /// Returns the outage in which `run` has ended. `None` unless `pass` restores a cluster that served, and has failed in a play
    /// from the stop to the opening.
    pub fn of_failed_pass(pass: &'a Pass, run: &Run) -> Option<Self> {
        let restore = pass.scope.restore.as_ref()?;
        let old_cluster = restore.old_cluster.as_ref()?;
        if run.failures.is_empty() {
            return None;
        }
        let phase = find_phase_of_outage(pass, run)?;
        let failed_hosts = run.failures.iter().map(|failure| failure.host.clone()).collect();
        Some(Self { phase, pass, restore, old_cluster, failed_hosts })
    }

    /// Whether all hosts show that the restore has not even begun to stop their members.
    pub fn has_stopped_no_member(&self, cluster: &Cluster<'_>) -> bool {
        let is_only_staged = |host: &Host| self.find_stage(cluster, host) == Some(Stage::Staged);
        cluster.inventory.hosts.iter().all(is_only_staged)
    }

    /// The scope in which the restore is undone. `inventory` is the user's, since that of the restore may have other settings.
    pub fn build_scope_of_undo(&self, inventory: &Arc<Inventory>) -> Scope {
        let mut undo = Restore::of(Action::Undo, self.restore.record.clone());
        undo.old_cluster = Some(self.old_cluster.clone());
        Scope { restore: Some(undo), ..Scope::of(inventory) }
    }

    /// Plans the passes that return the reachable hosts to the old data. Empty if the old members could get no quorum: the user can
    /// then still choose to continue the restore.
    pub fn plan_undo(&self, cluster: &Cluster<'_>, scope: &Scope) -> Vec<Pass> {
        let has_old_data = |facts: &HostFacts| {
            let is_put_aside = self.find_own_restore(facts).is_some_and(|restore| restore.has_old);
            is_put_aside || has_data_of(facts, self.old_cluster.id)
        };
        if !self.have_old_quorum(cluster, has_old_data) {
            return Vec::new();
        }
        let mut passes = Vec::new();
        for hosts in self.group_hosts_for_undo(cluster) {
            let tasks = [HostTaskKind::stop_for_swap(), HostTaskKind::swap_back()];
            passes.extend(self.build_pass_on_hosts("Undo the failed restore", tasks, hosts, scope));
        }
        passes
    }

    /// Returns the reachable hosts in the groups in which they are undone. Hosts that have failed or whose process is frozen may take
    /// minutes, so they come second if the others are a quorum.
    fn group_hosts_for_undo(&self, cluster: &Cluster<'_>) -> Vec<Vec<String>> {
        let mut sound_hosts = Vec::new();
        let mut doubtful_hosts = Vec::new();
        for (host, facts) in cluster.observed() {
            if self.failed_hosts.contains(&host.name) || facts.runtime.is_halted() {
                doubtful_hosts.push(host.name.clone());
            } else {
                sound_hosts.push(host.name.clone());
            }
        }
        let sound_voters = sound_hosts.iter().filter(|name| self.old_cluster.running_voters.contains(name)).count();
        if sound_voters >= self.old_cluster.quorum {
            vec![sound_hosts, doubtful_hosts]
        } else {
            vec![[sound_hosts, doubtful_hosts].concat()]
        }
    }

    /// Plans the wait for the old members that were started again. `None` if they are too few to become healthy.
    pub fn plan_wait_for_old_members(&self, cluster: &Cluster<'_>, scope: &Scope) -> Option<Pass> {
        let is_back = |facts: &HostFacts| self.has_stage(facts, Stage::Undone);
        let runs_old_member =
            |facts: &HostFacts| is_back(facts) || (facts.unit.runs() && has_data_of(facts, self.old_cluster.id));
        if !self.have_old_quorum(cluster, runs_old_member) {
            return None;
        }
        let mut hosts = list_hosts_where(cluster, is_back);
        hosts.retain(|name| self.old_cluster.serving_members.contains(name));
        self.build_wait("Wait for the old members", hosts, scope)
    }

    /// Plans the wait for the restored members that have opened. `None` if the running members are too few to become healthy.
    pub fn plan_wait_for_opened_members(&self, cluster: &Cluster<'_>) -> Option<Pass> {
        let running_hosts = list_hosts_where(cluster, |facts| !facts.unit.is_down() && !facts.unit.is_stopping());
        if running_hosts.len() < quorum(self.restore.record.members) {
            return None;
        }
        let mut hosts = running_hosts;
        hosts.retain(|name| !self.failed_hosts.contains(name));
        self.build_wait("Wait for the opened members", hosts, &self.pass.scope)
    }

    /// Plans that the hosts which the restore has left out may start again. `None` if there are none.
    pub fn plan_readmission(&self, scope: &Scope) -> Option<Pass> {
        if self.restore.record.former.left_out.is_empty() {
            return None;
        }
        let name = "Readmit the hosts that were left out";
        Some(self.build_pass(Playbook::of_task(name, ControllerTaskKind::readmit_left_out()), scope))
    }

    /// Says how the outage has ended, from an observation after all attempts.
    pub fn judge_result(
        &self,
        request: &Request,
        has_agreed_to_takeover: bool,
        cluster: &Cluster<'_>,
    ) -> FailedRestore {
        let restored_cluster = ClusterId(self.restore.record.cluster_id);
        let (end, finishing_source) = match self.phase {
            Phase::BeforeOpening if serves_clients(cluster, self.old_cluster.id) => {
                (RestoreEnd::Undone, Source::Before)
            }
            Phase::BeforeOpening => (RestoreEnd::NotUndone, Source::Before),
            Phase::Opening if serves_clients(cluster, restored_cluster) => {
                (RestoreEnd::PartlyOpened, Source::Interrupted)
            }
            Phase::Opening => (RestoreEnd::NotOpened, Source::Interrupted),
        };
        let mut unfinished_hosts = Vec::new();
        let mut unreachable_hosts = Vec::new();
        for host in &cluster.inventory.hosts {
            let is_finished = match self.phase {
                Phase::BeforeOpening => self.find_stage(cluster, host) == Some(Stage::Undone),
                Phase::Opening => !self.failed_hosts.contains(&host.name),
            };
            if !is_finished {
                unfinished_hosts.push(host.name.clone());
            }
            if !is_finished && !cluster.node(host).is_observed() {
                unreachable_hosts.push(host.name.clone());
            }
        }
        let backup = Source::Backup(self.restore.record.source.clone());
        let finish = Command::Restore(finishing_source, list_gone_hosts(request));
        let mut retry = Command::Restore(backup, list_gone_hosts(request));
        if has_agreed_to_takeover || request.take_over != TakeOver::No {
            retry = Command::TakingOver(retry.into());
        }
        let unhealthy_hosts = self.list_undone_voters_that_do_not_serve(cluster);
        FailedRestore { end, unfinished_hosts, unreachable_hosts, unhealthy_hosts, finish, retry }
    }

    fn list_undone_voters_that_do_not_serve(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let mut hosts = list_hosts_where(cluster, |facts| self.has_stage(facts, Stage::Undone));
        hosts.retain(|name| self.old_cluster.running_voters.contains(name) && !is_healthy(cluster, name));
        hosts
    }

    /// Whether the voters that ran before the restore, and whose hosts `can_serve`, are a quorum. The member of an unreachable host
    /// counts if it still answers for the old cluster.
    fn have_old_quorum(&self, cluster: &Cluster<'_>, can_serve: impl Fn(&HostFacts) -> bool) -> bool {
        let mut able_voters = 0;
        for name in &self.old_cluster.running_voters {
            let is_able = match cluster.facts.of(name) {
                Fact::Known(facts) => can_serve(facts),
                Fact::Unknown(_) => find_cluster_in_answer(cluster, name) == Some(self.old_cluster.id),
            };
            able_voters += usize::from(is_able);
        }
        able_voters >= self.old_cluster.quorum
    }

    /// What the host has recorded of the failed restore.
    fn find_own_restore<'f>(&self, facts: &'f HostFacts) -> Option<&'f HostRestore> {
        facts.restores.last.as_ref().filter(|restore| restore.record == self.restore.record)
    }

    fn has_stage(&self, facts: &HostFacts, stage: Stage) -> bool {
        self.find_own_restore(facts).is_some_and(|restore| restore.stage == stage)
    }

    /// How far the host has come with the failed restore. `None` if the host cannot be reached.
    fn find_stage(&self, cluster: &Cluster<'_>, host: &Host) -> Option<Stage> {
        let Fact::Known(facts) = cluster.facts.of(&host.name) else { return None };
        self.find_own_restore(facts).map(|restore| restore.stage)
    }

    /// Builds a pass in which each host waits for its member, and then starts what has stopped with it, such as an API server.
    fn build_wait(&self, name: &str, hosts: Vec<String>, scope: &Scope) -> Option<Pass> {
        self.build_pass_on_hosts(name, [HostTaskKind::wait_healthy(), HostTaskKind::start_dependents()], hosts, scope)
    }

    /// Builds a pass with a single play, so that no host waits for another one, or is held up by its failure. `None` without hosts.
    fn build_pass_on_hosts(
        &self,
        name: &str,
        tasks: [HostTaskKind; 2],
        hosts: Vec<String>,
        scope: &Scope,
    ) -> Option<Pass> {
        if hosts.is_empty() {
            return None;
        }
        let mut play = Play::in_parallel(name, tasks);
        // Unlike the limit of a pass, this one lets the engine start the dependent units of other members that are back.
        play.limit_to(&hosts);
        Some(self.build_pass(Playbook::new(name, vec![play]), scope))
    }

    fn build_pass(&self, playbook: Playbook, scope: &Scope) -> Pass {
        let mut pass = Draft::new(Step::Play, playbook, &scope.inventory);
        pass.scope = scope.clone();
        pass.outage = true;
        pass.restriction.clone_from(&self.pass.restriction);
        pass.build()
    }
}

fn list_hosts_where(cluster: &Cluster<'_>, is_wanted: impl Fn(&HostFacts) -> bool) -> Vec<String> {
    let wanted_hosts = cluster.observed().filter(|(_, facts)| is_wanted(facts));
    wanted_hosts.map(|(host, _)| host.name.clone()).collect()
}

/// Whether the data that the host's member would start with is of this cluster.
fn has_data_of(facts: &HostFacts, cluster_id: ClusterId) -> bool {
    wal_head(facts).is_some_and(|wal| wal.cluster == cluster_id)
}

/// Returns the cluster that the host's member names in its answer. `None` if the member does not answer.
fn find_cluster_in_answer(cluster: &Cluster<'_>, host_name: &str) -> Option<ClusterId> {
    let member = cluster.members.as_deref()?.member(host_name)?;
    member.probe.report.as_ref().ok().map(|report| report.status.cluster)
}

/// Whether a member of the cluster `cluster_id` is healthy, and open to clients. A member is healthy only within a quorum.
fn serves_clients(cluster: &Cluster<'_>, cluster_id: ClusterId) -> bool {
    let is_open_member_of_cluster = |host: &Host| match cluster.facts.of(&host.name) {
        // The host's data decides, since a member that refuses the login does not name its cluster.
        Fact::Known(facts) => {
            has_data_of(facts, cluster_id) && !is_closed_to_clients(host, facts) && !is_pod_parked_for_opening(facts)
        }
        Fact::Unknown(_) => find_cluster_in_answer(cluster, &host.name) == Some(cluster_id),
    };
    cluster.inventory.hosts.iter().any(|host| is_healthy(cluster, &host.name) && is_open_member_of_cluster(host))
}

/// Whether the opening has taken the pod's manifest away. A pod that still runs then is the one behind the fence.
fn is_pod_parked_for_opening(facts: &HostFacts) -> bool {
    let is_opening = facts.restores.last.as_ref().is_some_and(|restore| restore.stage == Stage::Verified);
    is_opening && facts.pod_of_kubelet().is_some_and(|pod| pod.manifest == Manifest::Parked)
}

fn is_healthy(cluster: &Cluster<'_>, host_name: &str) -> bool {
    let Some(health) = cluster.members.as_deref() else { return false };
    health.member(host_name).is_some_and(|member| member.serves())
}

/// Returns the hosts that the user has left out with `--without`. The inventory's file still has them after a failure.
fn list_gone_hosts(request: &Request) -> Vec<String> {
    let Intent::Restore { without, .. } = &request.intent else { return Vec::new() };
    without.iter().map(|host| host.name.clone()).collect()
}
