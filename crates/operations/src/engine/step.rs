//! Runs one task on one host: observe, check, apply, verify.

use super::apply::did_not_take;
use super::engine::Engine;
use super::failure::{Failure, RaisedBy};
use super::handshakes::ConnectionChecks;
use super::record::Record;
use super::world::World;
use crate::playbook::{Hooks, NamedTask};
use crate::tasks::{Decision, HostTaskKind, Summary};
use common::boxed;
use diagnosis::fitness::warnings::dependents_warning;
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::cluster::{Change, Cluster, Disruption, HostNode, Risk, Turn};
use model::host::{ClosingStep, HostFacts};
use model::inventory::Host;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The maximum time to change and start one member, without waiting until it is healthy.
const STARTS: Duration = Duration::from_secs(30);

/// Tasks with the names of their hosts.
type Done = Vec<(String, HostTaskKind)>;

/// The state that all steps of a run share.
pub(super) struct Steps<'a, W> {
    pub engine: &'a Engine<'a, W>,
    pub record: Record<'a>,
    /// Tasks that put files beside the active ones. They are verified before anything else is done on the host.
    pub staged: RefCell<Done>,
    /// Tasks that started members outside of a turn.
    pub started: RefCell<Done>,
    /// Whether a rolling play is running.
    pub rolling: Cell<bool>,
    /// The member that was taken down in the current turn.
    pub disrupted: Cell<Option<Disrupted>>,
    /// The other members that served when the last change passed the gate.
    pub served: RefCell<BTreeSet<String>>,
    /// The connections that worked before each member's turn.
    pub connections: ConnectionChecks,
    /// The hosts with units that depend on etcd.
    pub with_dependents: RefCell<BTreeSet<String>>,
    /// The rollback timer may be running on the current host.
    pub armed: Cell<bool>,
    /// The number of members that are being rolled back.
    pub rolling_back: Cell<usize>,
    /// Members are being changed one after the other without a quorum. None of them becomes ready alone.
    pub without_quorum: Cell<bool>,
    /// The hosts whose members did not become ready in time, or crashed at their start.
    pub stuck: RefCell<BTreeSet<String>>,
    /// Held while a member is taken down and started again, so that this never happens to two members at once, in any
    /// mode.
    disrupting: Mutex<()>,
    /// The user declined to continue with the next member.
    pub declined: Cell<bool>,
    /// A change has begun. If it failed, a part of it may have taken effect.
    pub touched: Cell<bool>,
    /// When the last change ended, or else when the playbook began.
    pub last_change: Cell<Instant>,
}

/// The state of a member right after it was taken down in its turn.
#[derive(Debug, Clone, Copy)]
pub(super) struct Disrupted {
    /// When it was taken down, or when its snapshot last advanced.
    pub since: Instant,
    /// When the other hosts were last observed, or the same.
    pub others_seen: Instant,
    /// The cluster's raft index at that time.
    pub front: Option<u64>,
    /// The process, its number of restarts by systemd, and when this was observed.
    pub process: Option<(u32, u32, Instant)>,
}

impl Disrupted {
    /// A member that is taken down now.
    pub fn now() -> Self {
        let now = Instant::now();
        Self { since: now, others_seen: now, front: None, process: None }
    }
}

/// The input of one check.
pub(super) struct Observed<'f> {
    cluster: Cluster<'f>,
    pub facts: Arc<HostFacts>,
    turn: Option<Turn>,
    probe: Option<i64>,
}

impl Observed<'_> {
    pub fn node<'a>(&'a self, host: &'a Host) -> HostNode<'a> {
        HostNode { cluster: &self.cluster, host, facts: &self.facts, turn: self.turn, probe: self.probe }
    }
}

impl<'a, W: World> Steps<'a, W> {
    pub fn new(engine: &'a Engine<'a, W>) -> Self {
        Self {
            engine,
            record: Record::new(engine.report),
            staged: RefCell::default(),
            started: RefCell::default(),
            rolling: Cell::default(),
            disrupted: Cell::default(),
            served: RefCell::default(),
            connections: ConnectionChecks::default(),
            with_dependents: RefCell::default(),
            armed: Cell::default(),
            rolling_back: Cell::default(),
            without_quorum: Cell::default(),
            stuck: RefCell::default(),
            disrupting: Mutex::default(),
            declined: Cell::default(),
            touched: Cell::default(),
            last_change: Cell::new(Instant::now()),
        }
    }

    /// Whether the user asked to stop.
    pub fn stopped(&self) -> bool {
        self.declined.get() || *self.engine.stop.borrow()
    }

    /// Observes the host as far as it is not known, and puts together what the task's check needs.
    #[boxed(?Send)]
    pub async fn observe(
        &self,
        host: &Host,
        task: &HostTaskKind,
        since: Option<Instant>,
    ) -> Result<Observed<'a>, TaskError> {
        self.watch_others().await?;
        if let Some(unreached) = self.engine.unreached_hosts.iter().find(|unreached| unreached.name == host.name) {
            return Err(match self.engine.world.facts(host).await {
                Ok(_) => unreached.refuse_late_answer(),
                Err(error) => unreached.add_first_step(error),
            });
        }
        let cluster = self.engine.world.observe(Some(host), task.needs(), since).await?;
        let facts = cluster.facts.of(&host.name).required()?.clone();
        let turn = self.rolling.get().then(|| Turn {
            patience: self.patience(),
            without_quorum: self.without_quorum.get(),
            disruption: self.disruption(&cluster, &facts),
        });
        let mut observed = Observed { cluster, facts, turn, probe: None };
        if self.engine.world.runs_probes()
            && let Some(script) = task.probe(&observed.node(host))
        {
            if matches!(task, HostTaskKind::Command(_)) {
                // The user's `unless` can do anything.
                self.engine.require_allowed(&Decision::Do(Change::Harmless, Vec::new()), None)?;
            }
            observed.probe = Some(self.engine.world.probe(host, &script).await?);
        }
        Ok(observed)
    }

    /// The timeout of the host's rollback timer, without its grace period.
    pub fn patience(&self) -> Duration {
        let alone = self.engine.health_timeout;
        let hosts = u32::try_from(self.engine.inventory.hosts.len()).unwrap_or(u32::MAX);
        // Without a quorum, the timer also covers the members that are changed after this one.
        if self.without_quorum.get() { alone + STARTS.saturating_mul(hosts) } else { alone }
    }

    /// Compares the member with its state right after it was taken down.
    fn disruption(&self, cluster: &Cluster<'_>, facts: &HostFacts) -> Option<Disruption> {
        let mut member = self.disrupted.get()?;
        if member.front.is_none() {
            member.front = cluster.members.as_deref().map(model::cluster::health::ClusterHealth::front);
        }
        let (pid, restarts, since) =
            *member.process.get_or_insert((facts.unit.main_pid, facts.unit.restarts, Instant::now()));
        self.disrupted.set(Some(member));
        Some(Disruption { front: member.front.unwrap_or_default(), pid, restarts, seen_for: since.elapsed() })
    }

    /// The change that the task would make on the host now. Reports nothing.
    pub async fn due(&self, host: &Host, task: &HostTaskKind) -> Result<Option<Change>, TaskError> {
        let observed = self.observe(host, task, None).await?;
        Ok(match task.check(&observed.node(host))? {
            Decision::Do(change, _) => Some(change),
            // There may be changes to make after the wait.
            Decision::Wait(_) => Some(Change::Harmless),
            Decision::Nothing | Decision::Probe => None,
        })
    }

    /// Runs a task on a host.
    #[boxed(?Send)]
    pub async fn on_host(&self, host: &Host, task: &HostTaskKind) -> Result<(), Failure> {
        // Staged files are verified together, before the first other change.
        if self.has_staged(host) && !matches!(self.due(host, task).await, Ok(None | Some(Change::Stage))) {
            self.verify_staged(host).await?;
        }
        let begun = self.record.started(&host.name, task.name());
        let result = self.until_accepted(&host.name, task.name(), async || self.work_to_end(host, task).await).await;
        self.record.finished(&host.name, task.name(), begun, result.as_deref());
        if task.comes_up_later() && !self.rolling.get() && result.is_ok() {
            self.started.borrow_mut().push((host.name.clone(), task.clone()));
        }
        result.map(drop).map_err(|source| Failure {
            host: host.name.clone(),
            task: task.name().to_owned(),
            raised_by: RaisedBy::Engine,
            source,
        })
    }

    fn has_staged(&self, host: &Host) -> bool {
        self.staged.borrow().iter().any(|(name, _)| *name == host.name)
    }

    /// Verifies what was staged on the host.
    pub async fn verify_staged(&self, host: &Host) -> Result<(), Failure> {
        let done: Vec<_> = self.staged.borrow_mut().extract_if(.., |(name, _)| *name == host.name).collect();
        for (_, task) in done {
            self.verify(host, &task).await.map_err(|error| self.record.failed(&host.name, task.name(), error))?;
        }
        Ok(())
    }

    /// Waits for members that were started together.
    pub async fn come_up(&self, started: Done) -> Vec<Failure> {
        let hosts = &self.engine.inventory.hosts;
        let all = started.iter().filter_map(|(name, task)| Some((hosts.iter().find(|host| host.name == *name)?, task)));
        let waits = all.map(|(host, task)| async move {
            let error = self.verify(host, task).await.err()?;
            let failure = self.record.failed(&host.name, task.name(), error);
            Some(self.roll_back_if_needed(host, failure).await)
        });
        join_all(waits).await.into_iter().flatten().collect()
    }

    /// Runs a task. Closing connections can take three changes: an attempt that fails, a restart, and the removal of the mark.
    async fn work_to_end(&self, host: &Host, task: &HostTaskKind) -> Result<Vec<Summary>, TaskError> {
        if !matches!(task, HostTaskKind::CloseConnections(_)) {
            return self.work(host, task).await;
        }
        let mut parts = Vec::new();
        for _ in 0..3 {
            parts.extend(self.work(host, task).await?);
            if ClosingStep::of(&*self.engine.world.facts(host).await?).is_none() {
                return Ok(parts);
            }
        }
        Err(did_not_take(&parts))
    }

    #[boxed(?Send)]
    async fn work(&self, host: &Host, task: &HostTaskKind) -> Result<Vec<Summary>, TaskError> {
        let mut observed = self.observe(host, task, None).await?;
        self.record.warn(&host.name, task.warnings(&observed.node(host)));
        let mut decided = task.check(&observed.node(host))?;
        let mut goes_on = true;
        while goes_on && let Decision::Wait(waiting) = decided {
            goes_on = self.wait_on_host(host, task, waiting, |task, node| task.check(node)).await?;
            // The task may have changes to make after the wait.
            observed = self.observe(host, task, None).await?;
            decided = task.check(&observed.node(host))?;
        }
        let node = observed.node(host);
        let is_exempt_from_restriction = matches!(task, HostTaskKind::Stop(_) | HostTaskKind::Restart(_))
            && self.engine.restriction.is_some_and(|restriction| restriction.allows_stop_and_restart(node.facts));
        if !is_exempt_from_restriction {
            self.engine.require_allowed(&decided, Some(node.facts))?;
        }
        let Decision::Do(change, parts) = decided else { return Ok(Vec::new()) };
        let is_for_good = matches!(task, HostTaskKind::RemoveMemberFiles(_) | HostTaskKind::RetireData(_));
        if change.takes_down() && !is_for_good {
            self.record.warn(&host.name, Vec::from_iter(dependents_warning(node.facts)));
        }
        self.connections.record_before_change(self.engine.world, &self.engine.inventory.hosts, &node, change).await;
        if change.takes_down() && !self.is_outage(change) {
            if !self.take_down(task, change, &node).await? {
                return Ok(Vec::new());
            }
        } else if change == Change::CloseConnections {
            // The clients move to the other members meanwhile. No vote is at risk, so this also works beside a dead host.
            let _alone = self.disrupting.lock().await;
            self.apply(task, change, &node).await?;
        } else if change.pauses() {
            let _alone = self.disrupting.lock().await;
            self.pass_gate_as_follower(host, change).await?;
            self.apply(task, change, &node).await?;
        } else {
            if change.risk() != Risk::None && !self.is_outage(change) {
                self.pass_gate(host, change).await?;
            }
            if change == Change::MoveMember {
                // The others cannot call the member from now until its restart.
                self.move_leadership(host, change).await?;
            }
            if self.rolling.get() && change.activates() {
                self.armed.set(true);
            }
            match self.apply(task, change, &node).await {
                Err(error) if error.is_connection_lost() && change == Change::Stage && !self.stopped() => {
                    self.once_more(host, task, error).await?;
                }
                applied => applied?,
            }
        }
        self.record.changed(&host.name, task.name(), change, &parts);
        self.record.count_votes(&observed.cluster, Some(host), change);
        Ok(parts)
    }

    /// Whether the change stops or deletes the cluster on purpose. A rolling play never does.
    fn is_outage(&self, change: Change) -> bool {
        self.engine.outage && matches!(change, Change::Stop | Change::DeleteData) && !self.rolling.get()
    }

    /// Takes a member down, and usually starts it again: behind the gate, and never two members at once. Returns false if that
    /// is not necessary any more.
    async fn take_down(&self, task: &HostTaskKind, change: Change, node: &HostNode<'_>) -> Result<bool, TaskError> {
        let host = node.host;
        let _alone = self.disrupting.lock().await;
        self.stop_dependents(change, node).await?;
        self.move_leadership(host, change).await?;
        // The last check before the member is taken down: the cluster may have changed since the decision.
        if let Err(refusal) = self.pass_gate(host, change).await {
            // systemd may have started the member with the new files meanwhile. It is healthy then, and needs no restart.
            self.engine.world.forget(host, true).await;
            let started = refusal.is_of_gate() && self.due(host, task).await?.is_none();
            return if started { Ok(false) } else { Err(refusal) };
        }
        if self.rolling.get() {
            self.armed.set(self.armed.get() || node.facts.unconfirmed().is_some());
            self.disrupted.set(Some(Disrupted::now()));
        }
        self.apply(task, change, node).await?;
        if self.rolling.get() && change == Change::Reboot {
            // The time limit for its start begins with the end of the reboot.
            self.disrupted.set(Some(Disrupted::now()));
        }
        if !self.rolling.get() && change != Change::Stop {
            // No turn ends with this wait, and the next member needs this one.
            self.verify(host, &HostTaskKind::wait_healthy()).await?;
            if let Some(failure) = self.start_dependents(host).await {
                return Err(failure.source);
            }
        }
        Ok(true)
    }

    /// In a rolling play, a leader that is about to be taken down passes on its leadership. etcd tries that, too, when it is
    /// stopped, so that a failure is only reported. A crash shows what happens without that. A leader that is about to pause
    /// passes it on in every mode.
    pub async fn move_leadership(&self, host: &Host, change: Change) -> Result<(), TaskError> {
        let task = HostTaskKind::move_leadership();
        if !(self.rolling.get() || change.pauses()) || change == Change::Crash {
            return Ok(());
        }
        // The gate uses the same answers, unless leadership moves.
        let observed = self.observe(host, &task, Some(self.recently())).await?;
        let node = observed.node(host);
        let Decision::Do(change, parts) = task.check(&node)? else { return Ok(()) };
        let begun = self.record.started(&host.name, task.name());
        match self.apply(&task, change, &node).await {
            Ok(()) => {
                self.record.finished(&host.name, task.name(), begun, Ok(&parts));
                self.record.changed(&host.name, task.name(), change, &parts);
            }
            Err(error) if error.is_of_lock() => return Err(error),
            Err(error) => {
                let next = if change.pauses() { "pause" } else { "restart" };
                let message = format!("leadership was not moved before the {next}: {}", common::error::line(&error));
                self.record.finished(&host.name, task.name(), begun, Ok(&[]));
                self.record.warn(&host.name, vec![message]);
            }
        }
        Ok(())
    }

    /// Repeats a task whose connection broke, after a new observation. If the host cannot be observed, the error is the
    /// broken connection.
    async fn once_more(&self, host: &Host, task: &HostTaskKind, broke: TaskError) -> Result<(), TaskError> {
        let again = format!("the connection broke in `{}`, which is repeated as far as necessary", task.name());
        self.record.warn(&host.name, vec![again]);
        self.engine.world.forget(host, true).await;
        let observed = match self.observe(host, task, None).await {
            Ok(observed) => observed,
            Err(error) if error.is_of_lock() => return Err(error),
            Err(_) => return Err(broke),
        };
        let node = observed.node(host);
        match task.check(&node)? {
            Decision::Do(change, _) => self.apply(task, change, &node).await,
            Decision::Nothing | Decision::Wait(_) | Decision::Probe => Ok(()),
        }
    }
}

/// The hosts, tasks and hooks of a rolling play.
#[derive(Clone, Copy)]
pub(crate) struct RollingPlay<'p, 'h> {
    pub hosts: &'p [&'h Host],
    pub tasks: &'p [NamedTask<HostTaskKind>],
    pub hooks: &'p Hooks,
}
