//! The simulated cluster as the engine's `World`: what each task does to the site.

use crate::act::{Step, steps};
use crate::controller::Sim;
use crate::copies::update_folder;
use crate::edits::{accepts_handshake, extra_steps};
use crate::facts::observed_facts;
use crate::host_files::HostFiles;
use crate::machine::{Stage, Time};
use crate::member_list::ListChange;
use crate::network::Url;
use crate::raft::SNAPSHOT_COUNT;
use etcd::api::CallError;
use hosts::fleet::TaskError;
use model::cluster::gate::LATELY;
use model::cluster::left_out::{left_out, outside};
use model::cluster::offer::Endpoint;
use model::cluster::restore::Action;
use model::cluster::{Cluster, Fact, HostNode, MemberState, Needs, Outdated};
use model::host::{HostFacts, OtherHost};
use model::inventory::Host;
use operations::engine::World;
use operations::tasks::{Applied, ControllerTaskKind, HostTaskKind, STEADY};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a start waits until the process listens, in milliseconds.
const LISTEN_LIMIT: Time = 20_000;

impl Sim<'_> {
    /// The cluster whose members answer now.
    async fn live_cluster(&self) -> Option<usize> {
        let members = self.members(Some(Instant::now())).await;
        let (_, report) = members.reports().max_by_key(|(_, report)| report.status.leader.is_some())?;
        self.site.borrow().cluster_with(report.status.cluster)
    }

    /// Commits an entry in the cluster whose members answer, and returns that cluster.
    pub async fn commit_entry(&self, what: &str) -> Result<usize, TaskError> {
        let live = self.live_cluster().await;
        self.call(5).await;
        *self.cluster.borrow_mut() = None;
        let mut site = self.site.borrow_mut();
        site.record(|| what.to_owned());
        live.filter(|live| site.replicate(*live, 1)).ok_or_else(|| self.lost(0, "there is no quorum"))
    }

    /// Gives hosts another list of those that were left out.
    async fn note_left_out(
        &self,
        cluster: &Cluster<'_>,
        list: impl Fn(&HostFacts) -> Option<Vec<OtherHost>>,
    ) -> Result<(), TaskError> {
        for (place, host) in self.places() {
            let Fact::Known(facts) = cluster.node(host).facts() else { continue };
            if let Some(list) = list(facts).filter(|list| *list != facts.restores.left_out) {
                self.script(place, &[Step::NoteLeftOut(list)]).await?;
                self.forget(host, true).await;
            }
        }
        Ok(())
    }

    /// Changes the member list through the leader.
    async fn change_list(&self, member: &str, change: ListChange) -> Result<(), TaskError> {
        let (cluster, is_denied) = (self.live_cluster().await, self.members(None).await.denial().is_some());
        self.call(5).await;
        let result =
            if is_denied { Err("user name is empty") } else { self.site.borrow_mut().change_list(cluster, change) };
        self.call(5).await;
        result.map_err(|reason| {
            let source = CallError::Refused { call: "change the member list", message: reason.to_owned() };
            TaskError::Member { member: member.to_owned(), source }
        })
    }

    fn host_files(&self, node: &HostNode<'_>) -> Rc<HostFiles> {
        let desired = node.desired().expect("the task needs the desired files");
        let Some(workplace) = self.workplace() else { return self.cache.host_files(desired) };
        let certificates = workplace.authority.read(desired, self.place(&node.host.address)).map(Rc::new);
        Rc::new(HostFiles { certificates, ..HostFiles::of(desired, &node.host.paths.install) })
    }

    /// Makes a change. Returns whether it has to be verified before the next task.
    async fn change(&self, task: &HostTaskKind, node: &HostNode<'_>) -> Result<bool, TaskError> {
        let place = self.place(&node.host.address);
        self.call(1).await;
        self.site.borrow_mut().controller.changes += 1;
        if let HostTaskKind::MoveLeadership(_) = task {
            let members = node.cluster.members.as_deref().and_then(|members| members.successor(&node.host.name));
            let Some((_, id)) = members else { return Ok(false) };
            self.connect(place).await?;
            let moved = self.site.borrow_mut().move_leader(place, id);
            self.site.borrow_mut().settle();
            let call = "move leader";
            let source = CallError::Refused { call, message: "not leader".to_owned() };
            let member = node.host.name.clone();
            return if moved { Ok(false) } else { Err(TaskError::Member { member, source }) };
        }
        if let HostTaskKind::AddMember(_) = task {
            let known: BTreeSet<_> = node.cluster.observed().flat_map(|(_, facts)| &facts.restores.left_out).collect();
            let list: Vec<_> = known.into_iter().filter(|other| other.address != node.host.address).cloned().collect();
            let is_due = |facts: &HostFacts| {
                facts.system.machine_id == node.facts.system.machine_id || !facts.restores.left_out.is_empty()
            };
            self.note_left_out(node.cluster, |facts| is_due(facts).then(|| list.clone())).await?;
        }
        let change = match (task, node.member_state()) {
            (HostTaskKind::AddMember(_), MemberState::Lost { id, learner: true }) => {
                self.change_list(&node.host.name, ListChange::Remove(id)).await?;
                Some(ListChange::Add(place, node.host.tls.peers))
            }
            (HostTaskKind::AddMember(_), _) => Some(ListChange::Add(place, node.host.tls.peers)),
            (HostTaskKind::MoveMember(task), _) => {
                task.moved(node).map(|(listed, url)| ListChange::Move(listed.id, Url::parse(&url)))
            }
            (HostTaskKind::PromoteMember(_), MemberState::Learner(id)) => Some(ListChange::Promote(id)),
            (
                HostTaskKind::RemoveMember(_),
                MemberState::Lost { id, .. } | MemberState::Voter(id) | MemberState::Learner(id),
            ) => {
                if !node.facts.unit.stopped() {
                    self.script(place, &[Step::Stop]).await?;
                }
                Some(ListChange::Remove(id))
            }
            _ => None,
        };
        if let Some(change) = change {
            return self.change_list(&node.host.name, change).await.map(|()| false);
        }
        let mut script = steps(task, node, || self.host_files(node));
        if self.workplace().is_some() {
            script.extend(extra_steps(task, node));
        }
        let ran = self.script(place, &script).await;
        if let HostTaskKind::Reboot(_) = task {
            return self.wait_for_boot(place, &node.facts.system.boot_id).await.map(|()| false);
        }
        ran?;
        let patience = Time::try_from(self.shared.patience.as_millis()).unwrap_or(Time::MAX);
        match task {
            HostTaskKind::Start(_) | HostTaskKind::StartRestored(_) => {
                Ok(!self.until(place, Stage::Peers, LISTEN_LIMIT).await?)
            }
            HostTaskKind::Restart(_) | HostTaskKind::ReturnManifest(_) if !node.host.supervisor().uses_systemd() => {
                self.until(place, Stage::Peers, LISTEN_LIMIT).await.map(|_| false)
            }
            HostTaskKind::Restart(_) if node.turn.is_some_and(|turn| turn.without_quorum) => {
                self.until(place, Stage::Peers, LISTEN_LIMIT).await.map(|_| false)
            }
            HostTaskKind::Crash(_) => {
                self.wait(5000).await;
                self.until(place, Stage::Ready, patience).await.map(|_| false)
            }
            HostTaskKind::Restart(_) => self.until(place, Stage::Ready, patience).await.map(|_| false),
            _ => Ok(false),
        }
    }
}

impl World for Sim<'_> {
    async fn observe(
        &self,
        host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'_>, TaskError> {
        self.state(host, needs, since).await
    }

    async fn forget(&self, host: &Host, changed: bool) {
        *self.hosts[self.place(&host.address)].facts.borrow_mut() = None;
        if changed {
            *self.cluster.borrow_mut() = None;
        }
    }

    async fn probe(&self, host: &Host, script: &str) -> Result<i64, TaskError> {
        self.connect(self.place(&host.address)).await?;
        // Every host is due for a reboot, and has all that a backup job needs.
        Ok(i64::from(!script.starts_with("REQUIRED=") && !script.starts_with("bits=")))
    }

    async fn informed(&self, task: &ControllerTaskKind) -> Result<ControllerTaskKind, TaskError> {
        let mut task = task.clone();
        if let ControllerTaskKind::ApplyUsers(users) = &mut task {
            users.survey = Some(crate::users::survey_users(&self.site.borrow()));
        }
        if let ControllerTaskKind::Compact(compact) = &mut task
            && let Some(live) = self.live_cluster().await
        {
            let history = compact.history.get_or_insert_default();
            history.has_earlier = true;
            history.is_mostly_old = self.site.borrow().clusters[live].filled_at.is_some();
        }
        Ok(task)
    }

    async fn call_endpoint(&self, from: &Host, endpoint: &Endpoint, _limit: Duration) -> Option<Result<(), String>> {
        self.workplace()?;
        let is_accepted = accepts_handshake(&self.site.borrow(), self.place(&from.address), endpoint);
        Some(if is_accepted { Ok(()) } else { Err("the connection is refused".to_owned()) })
    }

    async fn update(&self, host: &Host, outdated: Outdated, facts: Option<Arc<HostFacts>>) {
        let state = &self.hosts[self.place(&host.address)];
        if outdated.facts {
            state.last.replace_with(|last| facts.clone().or(last.take()));
            *state.facts.borrow_mut() = facts;
        }
        self.cluster.borrow_mut().take_if(|(asked, _)| outdated.answers || asked.elapsed() > LATELY);
    }

    async fn apply(&self, task: &HostTaskKind, node: &HostNode<'_>) -> Result<Applied, TaskError> {
        use HostTaskKind::{AddMember, MoveLeadership, MoveMember, Reboot, RemoveMember, Restart};
        let (look_now, place) = (self.change(task, node).await?, self.place(&node.host.address));
        let observe = || self.reached(place).then(|| observed_facts(&mut self.site.borrow_mut(), node.host, place));
        let mut sample = None;
        match task {
            AddMember(_) | MoveLeadership(_) | MoveMember(_) | Reboot(_) | RemoveMember(_) => {
                return Ok(Applied::default());
            }
            Restart(_) if node.turn.is_some_and(|turn| !turn.without_quorum) => {
                if let Some(facts) = observe().filter(|facts| facts.unit.ready()) {
                    sample = Some((facts.unit.main_pid, facts.unit.restarts));
                    self.wait(STEADY.as_millis().try_into().unwrap()).await;
                    self.connect(place).await?;
                }
            }
            _ => {}
        }
        Ok(Applied { facts: observe(), look_now, sample })
    }

    async fn apply_on_controller(&self, task: &ControllerTaskKind, cluster: &Cluster<'_>) -> Result<(), TaskError> {
        self.call(1).await;
        let injected =
            crate::failed_steps::inject_failure(&mut self.site.borrow_mut(), None, || task.name().to_owned());
        injected.map_err(|problem| self.lost(0, problem))?;
        match task {
            ControllerTaskKind::FetchRelease(_) => {
                self.site.borrow_mut().fetched.insert(self.scope.inventory.version.to_string());
            }
            ControllerTaskKind::ChangePki(change) => {
                let mut site = self.site.borrow_mut();
                site.rotations += usize::from(site.folder.stage().is_none());
                site.folder = site.folder.after(change);
                // The user's folder takes the place of the team's.
                site.copy.current = site.copy.current.map(|_| site.folder);
                site.record(|| format!("the PKI folder: {change:?}"));
                *self.cluster.borrow_mut() = None;
            }
            ControllerTaskKind::Certificates(_) if self.workplace().is_some() => self.store_certificates(),
            ControllerTaskKind::Certificates(_) => {
                let sees_revocations = self.sees_revocations();
                update_folder(&mut self.site.borrow_mut(), sees_revocations);
                *self.cluster.borrow_mut() = None;
            }
            ControllerTaskKind::Firewall(firewall) => {
                for (host, _, rules) in firewall.changes(cluster) {
                    let result = self.script(self.place(&host.address), &[Step::OpenPorts(rules)]).await;
                    self.forget(host, false).await;
                    if firewall.close.is_none() {
                        result?;
                    }
                }
            }
            ControllerTaskKind::CheckPeers(_) => {
                self.reach().await.check()?;
            }
            ControllerTaskKind::TakeRaftSnapshots(_) => {
                let live = self.live_cluster().await;
                self.call(5000).await;
                if !live.is_some_and(|live| self.site.borrow_mut().replicate(live, SNAPSHOT_COUNT + 1)) {
                    return Err(self.lost(0, "there is no quorum"));
                }
            }
            ControllerTaskKind::Compact(_) => {
                let live = self.commit_entry("the history is compacted").await?;
                self.site.borrow_mut().clusters[live].filled_at = None;
            }
            ControllerTaskKind::DisarmAlarm(_) => {
                let live = self.commit_entry("NOSPACE is disarmed").await?;
                self.site.borrow_mut().clusters[live].no_space_alarm = None;
            }
            ControllerTaskKind::ApplyUsers(users) => crate::users::apply_users(self, users, cluster).await?,
            ControllerTaskKind::WriteKeys(_) => {
                let live = self.live_cluster().await;
                self.call(5).await;
                let mut site = self.site.borrow_mut();
                site.controller.keys_written = live.filter(|live| site.replicate(*live, 1));
                site.controller.keys_written.ok_or_else(|| self.lost(0, "there is no quorum"))?;
            }
            ControllerTaskKind::LeaveCluster(_) => {
                let host = cluster.leaving().expect("the task needs it");
                if let Some(id) = cluster.node(host).listed().required()? {
                    if let Some((_, successor)) = cluster.members.as_ref().and_then(|all| all.successor(&host.name)) {
                        // This does nothing unless the member leads.
                        self.site.borrow_mut().move_leader(self.place(&host.address), successor);
                    }
                    self.change_list("controller", ListChange::Remove(id)).await?;
                }
            }
            ControllerTaskKind::LeaveOut(task) => {
                let restore = self.scope.restore.as_ref().expect("the task needs it");
                let earlier = left_out(cluster.inventory, cluster.observed().map(|(_, facts)| facts));
                let list = outside(cluster.inventory, earlier.into_iter().chain(restore.left_out.clone()));
                let takes_part = |facts: &HostFacts| restore.action == Action::Restore || facts.restores.last.is_some();
                self.note_left_out(cluster, |facts| takes_part(facts).then(|| list.clone())).await?;
                for host in task.hosts_to_disable(restore) {
                    self.script(self.place(&host.address), &[Step::StopTimer, Step::Disable, Step::Stop]).await?;
                }
            }
            ControllerTaskKind::ForgetLeftOut(_) => {
                let address = &cluster.leaving().expect("the task needs it").address;
                let others = |facts: &HostFacts| {
                    facts.restores.left_out.iter().filter(|other| other.address != *address).cloned().collect()
                };
                self.note_left_out(cluster, |facts| Some(others(facts))).await?;
            }
            ControllerTaskKind::VerifyRestore(_) => {
                for (place, host) in self.places() {
                    self.call(5).await;
                    self.report(place).map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
                }
            }
            ControllerTaskKind::RestrictUsers(task) if task.only_read_passwords => {}
            ControllerTaskKind::RestrictUsers(_) => _ = self.commit_entry("the users are restricted").await?,
            // These only look: at the members' hashes, which the simulation does not have.
            ControllerTaskKind::CompareMembers(_)
            | ControllerTaskKind::CompareWithCopy(_)
            | ControllerTaskKind::Health(_) => {}
            // The simulated controller is never refused, so `check_restore` sees each quorum.
            ControllerTaskKind::CheckLogs(_) => {}
            // Simulated hosts are only disabled, and have no mark.
            ControllerTaskKind::ReadmitLeftOut(_) => {}
            // Only the end of the fault disarms a simulated alarm.
            ControllerTaskKind::DisarmCorrupt(_) => {}
            other => panic!("the simulation does not know what `{}` does", other.name()),
        }
        Ok(())
    }

    async fn roll_back(&self, host: &Host) -> Result<Applied, TaskError> {
        self.script(self.place(&host.address), &[Step::RollBack]).await.map(|()| Applied::default())
    }
}
