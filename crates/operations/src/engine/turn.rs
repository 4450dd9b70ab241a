//! Rolling plays: one member at a time, each behind the quorum gate, with a rollback.

use super::engine::Between;
use super::failure::Failure;
use super::order::order;
use super::order::reboot_controller_last;
use super::others::list_other_serving_hosts;
use super::plan::Rolling;
use super::run::Run;
use super::step::Steps;
use super::transfer::{Transfers, report_wait};
use super::world::World;
use crate::engine::step::RollingPlay;
use crate::playbook::NamedTask;
use crate::tasks::{HostTaskKind, ObservedIn, Waiting};
use common::boxed;
use common::error::ExitStatus;
use diagnosis::refusal::Refusal;
use hosts::fleet::TaskError;
use model::cluster::gate::{Gate, GateInput, LATELY, Margin, Process, RECENT};
use model::cluster::health::{Verdict, quorum};
use model::cluster::space::{quota_in_file, quota_in_settings};
use model::cluster::{Change, Cluster, Needs};
use model::inventory::Host;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The pause before the gate is asked again.
const PAUSE: Duration = Duration::from_millis(100);

/// The quota of the member's database after its next start, in bytes. `None` if that is unknown.
fn quota(cluster: &Cluster<'_>, host: &Host, change: Change) -> Option<u64> {
    let facts = cluster.node(host).facts().required().ok();
    match (change, facts.and_then(|facts| facts.config.environment.as_deref())) {
        (Change::RollBack, _) => None,
        (Change::Activate, _) | (_, None) => Some(quota_in_settings(&host.settings)),
        (_, Some(environment)) => Some(quota_in_file(environment)),
    }
}

impl<W: World> Steps<'_, W> {
    /// Takes one host after the other through the gate. The order is planned again after each member.
    pub(super) async fn rolling(&self, play: &RollingPlay<'_, '_>, run: &mut Run) {
        self.settle().await;
        let mut together = Vec::new();
        let idle = self.turns(play, &mut together, run).await;
        // Wait for members that were changed without a quorum, however the turns ended.
        self.end_together(play, &mut together, run).await;
        if !run.failures.is_empty() || self.stopped() {
            return;
        }
        // These hosts have no pending changes. They come last, since a member that is down would block them.
        for host in idle {
            let mut failure = self.host(host, play.tasks).await;
            if failure.is_none() {
                failure = self.end_turn(host).await;
            }
            run.failures.extend(failure);
        }
    }

    /// Runs the turns of the hosts that have pending changes, and returns the other hosts. Members that are changed
    /// without a quorum are not waited for: they are added to `together`.
    async fn turns<'h>(
        &self,
        play: &RollingPlay<'_, 'h>,
        together: &mut Vec<&'h Host>,
        run: &mut Run,
    ) -> Vec<&'h Host> {
        let mut waiting: Vec<&Host> = play.hosts.to_vec();
        let mut idle: Vec<&Host> = Vec::new();
        let mut last: Option<&Host> = None;
        let mut is_settled = false;
        while !waiting.is_empty() {
            let mut due = BTreeMap::new();
            for host in std::mem::take(&mut waiting) {
                match self.due_of(host, play.tasks).await {
                    Ok(Some(change)) => _ = due.insert(host.name.clone(), change),
                    Ok(None) => idle.push(host),
                    Err(source) => run.failures.push(self.record.failed(&host.name, "gate", source)),
                }
            }
            if due.is_empty() || !run.failures.is_empty() || (self.stopped() && together.is_empty()) {
                break;
            }
            let needs = Needs { members: true, ..Needs::default() };
            let observed = self.engine.world.observe(None, needs, None).await;
            let members = observed.and_then(|cluster| {
                let members = cluster.members.clone().ok_or_else(|| TaskError::unobserved(play.hosts[0]))?;
                Ok((cluster, members))
            });
            let (cluster, members) = match members {
                Ok(members) => members,
                Err(source) => {
                    run.failures.push(self.record.failed(&play.hosts[0].name, "gate", source));
                    break;
                }
            };
            let processes = self.processes(&cluster);
            let down = |host: &str| processes.get(host).is_some_and(Process::is_down);
            let changes: Vec<(String, Change)> =
                play.hosts.iter().filter_map(|host| Some((host.name.clone(), *due.get(&host.name)?))).collect();
            let mut order = order(&changes, &members, down);
            if let Err((host, refusal)) = reboot_controller_last(&mut order, &cluster, self.engine.playbook) {
                run.failures.push(self.record.failed(&host, "reboot", refusal));
                break;
            }
            run.turns.due(&order);
            if last.is_none() {
                self.record.warn("controller", self.engine.world.ending_clients().await);
            }
            let mut ordered =
                order.iter().filter_map(|name| play.hosts.iter().find(|host| &host.name == name).copied());
            if last.is_none()
                && let Some(failure) = self.check_interrupted_turns(&idle).await
            {
                run.failures.push(failure);
                break;
            }
            let Some(next) = ordered.next() else { break };
            let is_quorum = together.len() >= quorum(members.voters());
            if !together.is_empty() && (is_quorum || !down(&next.name)) {
                // A process that is not ready may be about to crash, and then the changed members get no quorum.
                if !is_quorum && !is_settled && processes.get(&next.name).is_some_and(|next| !next.unit.ready()) {
                    self.settle().await;
                    is_settled = true;
                } else {
                    self.end_together(play, together, run).await;
                }
                if !run.failures.is_empty() || self.stopped() {
                    break;
                }
                waiting = std::iter::once(next).chain(ordered).collect();
                continue;
            }
            // Members that need each other for a quorum share one turn, without a question to the user in between.
            match self.may_begin(last.filter(|_| together.is_empty()), next, due[&next.name]).await {
                Ok(Some(margin)) if margin.voters > 1 && !margin.has_quorum() => {
                    self.turn_without_quorum(play, next, together, run).await;
                }
                Ok(Some(_)) => {
                    let failure = self.turn(play, next).await;
                    if failure.is_none() {
                        run.turns.through.push(next.name.clone());
                    }
                    run.failures.extend(failure);
                }
                Ok(None) => self.declined.set(true),
                Err(error) if error.is_of_gate() && !self.is_still_due(next, play.tasks).await => idle.push(next),
                Err(source) => run.failures.push(self.record.failed(&next.name, "gate", source)),
            }
            (last, is_settled) = (Some(next), false);
            if !run.failures.is_empty() || (self.stopped() && together.is_empty()) {
                break;
            }
            waiting = ordered.collect();
        }
        idle
    }

    /// Rolls back the first of these members that refuses connections since an interrupted run changed it.
    async fn check_interrupted_turns(&self, hosts: &[&Host]) -> Option<Failure> {
        for host in hosts {
            if let Err(failure) = self.connections.verify_after_change(self.engine.world, &self.record, host).await {
                return Some(self.roll_back_if_needed(host, failure).await);
            }
            if let Some(failure) = self.start_dependents(host).await {
                return Some(failure);
            }
        }
        None
    }

    /// Changes a member and waits until it is healthy. A turn that has begun ends with a healthy member or a rollback: a first
    /// Ctrl-C waits for its end.
    async fn turn(&self, play: &RollingPlay<'_, '_>, host: &Host) -> Option<Failure> {
        self.record.turn_begins(&host.name);
        let mut failure = self.change(play, host).await;
        if failure.is_none() {
            failure = self.end_turn(host).await;
        }
        if failure.is_none() {
            self.record.turn_ends(&host.name);
        }
        self.disrupted.set(None);
        self.armed.set(false);
        let healthy = failure.as_ref().is_none_or(|failure| matches!(failure.source, TaskError::RolledBack { .. }));
        if !healthy {
            return failure;
        }
        let dependents = self.start_dependents(host).await;
        let after = self.host(host, &play.hooks.after).await;
        failure.or(dependents).or(after)
    }

    /// Runs the tasks of a turn.
    pub(super) async fn change(&self, play: &RollingPlay<'_, '_>, host: &Host) -> Option<Failure> {
        if let Some(Failure { source, .. }) = self.host(host, &play.hooks.before).await {
            let untouched = TaskError::Untouched { cause: Box::new(source) };
            return Some(self.record.failed(&host.name, "before", untouched));
        }
        self.host(host, play.tasks).await
    }

    /// Asks the gate and, if configured, the user whether the next turn may begin. Returns the quorum margin, or `None`
    /// if the user declined.
    async fn may_begin(&self, last: Option<&Host>, next: &Host, change: Change) -> Result<Option<Margin>, TaskError> {
        let answer = self.ask_gate(next, change, Instant::now().checked_sub(LATELY)).await;
        let gate = match &answer {
            Ok((margin, None)) => margin.to_string(),
            Ok((_, Some(reason))) => format!("would wait: {reason}"),
            Err(TaskError::Refused(refusal)) if refusal.change.is_some() => {
                format!("would be refused: {}", refusal.reason())
            }
            Err(error) => error.to_string(),
        };
        let is_open = matches!(answer, Ok((_, None)));
        self.record.plan.borrow_mut().rolling.push(Rolling { host: next.name.clone(), gate, is_open });
        let (margin, _) = answer?;
        if let (Some(ask), Some(last)) = (self.engine.ask, last) {
            if !ask(Between { done: last.name.clone(), next: next.name.clone(), margin }).await {
                return Ok(None);
            }
            // The answer may have taken a long time.
            return self.pass_gate(next, change).await.map(Some);
        }
        Ok(Some(margin))
    }

    /// The change that the tasks would make on the host now. If the host leaves or joins the cluster, or gets other files, it is that.
    async fn due_of(&self, host: &Host, tasks: &[NamedTask<HostTaskKind>]) -> Result<Option<Change>, TaskError> {
        let mut first = None;
        for NamedTask { task, .. } in tasks {
            match self.due(host, task).await {
                Ok(Some(change)) if change.changes_list() || change.activates() || change == Change::Retire => {
                    return Ok(Some(change));
                }
                Ok(change) => first = first.or(change),
                // It may need the change that an earlier task makes.
                Err(_) if first.is_some() => break,
                Err(error) => return Err(error),
            }
        }
        Ok(first)
    }

    /// Whether any task would still change the host after a new observation. systemd may have started its member
    /// meanwhile.
    async fn is_still_due(&self, host: &Host, tasks: &[NamedTask<HostTaskKind>]) -> bool {
        self.engine.world.forget(host, true).await;
        !matches!(self.due_of(host, tasks).await, Ok(None))
    }

    /// Ends a member's turn: waits until the member is healthy, then confirms its change. If it does not become healthy, rolls
    /// the change back.
    async fn end_turn(&self, host: &Host) -> Option<Failure> {
        let ended = match self.wait_until_up(host).await {
            Ok(()) => self.confirm(host).await,
            failed => failed,
        };
        Some(self.roll_back_if_needed(host, ended.err()?).await)
    }

    /// Waits until the member is healthy, unless it was stopped or does not exist.
    pub async fn wait_until_up(&self, host: &Host) -> Result<(), Failure> {
        let task = HostTaskKind::wait_healthy();
        let observed = self.observe(host, &task, None).await;
        if observed.is_ok_and(|observed| observed.facts.unit.stopped()) {
            return Ok(());
        }
        self.on_host(host, &task).await?;
        if self.disrupted.get().is_some() {
            self.wait_for_others(host).await.map_err(|error| self.record.failed(&host.name, task.name(), error))?;
        }
        self.connections.verify_after_change(self.engine.world, &self.record, host).await
    }

    /// Stops the rollback timer of a member that runs with its last change.
    pub async fn confirm(&self, host: &Host) -> Result<(), Failure> {
        let task = HostTaskKind::confirm(false);
        match self.due(host, &task).await {
            Ok(None) => Ok(()),
            _ => self.on_host(host, &task).await,
        }
    }

    /// The members' processes, on the hosts that could be observed.
    fn processes(&self, cluster: &Cluster<'_>) -> BTreeMap<String, Process> {
        let mut all_stuck = self.stuck.borrow_mut();
        let processes = cluster.observed().map(|(host, facts)| {
            let (host, unit) = (&host.name, &facts.unit);
            // systemd starts a member that crashes at every start again and again, so it has a process now and then.
            if unit.crashed() && !unit.comes_up() {
                all_stuck.insert(host.clone());
            }
            (host.clone(), Process { unit: unit.clone(), stuck: all_stuck.contains(host) })
        });
        processes.collect()
    }

    /// Waits until the gate allows the change, and returns the quorum margin.
    pub async fn pass_gate(&self, host: &Host, change: Change) -> Result<Margin, TaskError> {
        let (margin, missing) = self.ask_gate(host, change, Some(self.recently())).await?;
        let rolling = &mut self.record.plan.borrow_mut().rolling;
        if let Some(reason) = missing.filter(|_| rolling.iter().all(|turn| turn.host != host.name)) {
            rolling.push(Rolling { host: host.name.clone(), gate: format!("would wait: {reason}"), is_open: false });
        }
        Ok(margin)
    }

    /// Waits until the gate allows the change. Returns the margin, and what is still missing if the world has skipped the wait.
    /// Known answers that are not older than `known` can only open the gate, and only with a quorum.
    #[boxed(?Send)]
    async fn ask_gate(
        &self,
        host: &Host,
        change: Change,
        mut known: Option<Instant>,
    ) -> Result<(Margin, Option<String>), TaskError> {
        let world = self.engine.world;
        let mut limit = Instant::now() + self.engine.health_timeout;
        let mut transfers = Transfers::default();
        let mut is_skipped = false;
        loop {
            let needs = Needs { members: true, hashes: true, ..Needs::default() };
            let (known, asked) = (known.take(), Instant::now());
            let cluster = world.observe(None, needs, Some(known.unwrap_or(asked))).await?;
            // Members that took long to answer are not asked twice.
            let may_be_old = known.is_some() && asked.elapsed() < RECENT;
            let members = cluster.members.clone().ok_or_else(|| TaskError::unobserved(host))?;
            if (change.takes_down() || change.activates())
                && let Err(expired) = cluster.require_valid_ca()
            {
                return Err(Refusal { change: Some(change), ..expired.into() }.into());
            }
            let (processes, quota) = (self.processes(&cluster), quota(&cluster, host, change));
            match (self.engine.gate)(&GateInput { change, health: &members, processes: &processes, quota }, &host.name)
            {
                Gate::Go(margin) if may_be_old && !margin.has_quorum() => continue,
                Gate::Refuse { .. } | Gate::Wait(_) if may_be_old => continue,
                Gate::Go(margin) => {
                    *self.served.borrow_mut() = list_other_serving_hosts(&members, host);
                    return Ok((margin, None));
                }
                // The user has allowed two members to restart, which neither can do without an outage.
                Gate::Refuse { .. }
                    if self.engine.outage && members.voters() == 2 && members.verdict == Verdict::Healthy =>
                {
                    return Ok((Margin { voters: 2, healthy: 2 }, None));
                }
                Gate::Refuse { reason, fix } => {
                    return Err(Refusal { change: Some(change), ..Refusal::of_gate(reason, fix) }.into());
                }
                Gate::Wait(reason) if is_skipped => {
                    return Ok((Margin { voters: members.voters(), healthy: members.voters() }, Some(reason)));
                }
                Gate::Wait(_) if self.skip_wait().await => is_skipped = true,
                Gate::Wait(reason) => {
                    if transfers.track_progress(world, &cluster).await {
                        limit = Instant::now() + self.engine.health_timeout;
                    }
                    report_wait(
                        self.engine.report,
                        &host.name,
                        "gate",
                        &format!("waiting before it is changed: {reason}"),
                        &cluster,
                    );
                    let waiting = Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Refused };
                    self.pause(PAUSE, limit, &waiting).await?;
                }
            }
            // The gate may be waiting for a unit to become ready, which only its host can tell.
            for other in self.engine.inventory.hosts.iter().filter(|other| other.name != host.name) {
                if processes.get(&other.name).is_some_and(|process| !process.unit.ready()) {
                    world.forget(other, false).await;
                }
            }
        }
    }
}
