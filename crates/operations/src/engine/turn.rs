//! Rolling plays: one member at a time, each behind the quorum gate, with a rollback.

use super::engine::Between;
use super::failure::Failure;
use super::order::order;
use super::order::reboot_controller_last;
use super::plan::Rolling;
use super::run::Run;
use super::step::{Disrupted, Steps};
use super::world::World;
use crate::engine::step::RollingPlay;
use crate::playbook::NamedTask;
use crate::tasks::HostTaskKind;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::bootstrap::find_lost_address;
use model::cluster::gate::{LATELY, Margin, Process};
use model::cluster::health::quorum;
use model::cluster::{Change, Needs};
use model::host::HostFacts;
use model::inventory::Host;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Whether the member is meant to be down at the end of its turn: it was stopped or retired, or it still has the files for an
/// address that its host has lost. A failed unit stays failed after a stop.
fn stays_down(host: &Host, facts: &HostFacts) -> bool {
    let is_between_addresses = !facts.unit.runs() && find_lost_address(host, facts).is_some();
    facts.unit.stopped() || ((is_between_addresses || facts.is_retired()) && facts.unit.active == "failed")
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
        let healthy = failure
            .as_ref()
            .is_none_or(|failure| matches!(failure.source, TaskError::Turn(TurnError::RolledBack { .. })));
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
            let untouched = TaskError::Turn(TurnError::Untouched { cause: Box::new(source) });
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
        // If the observation has failed, the task repeats it and reports the error.
        if observed.is_ok_and(|observed| stays_down(host, &observed.facts)) {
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
}

/// Changes members while there is no quorum. No single member can become healthy then. The engine therefore changes the
/// members that are down one after the other, each with its rollback timer running, until they can form a quorum. It then
/// waits for all of them. If one of them does not become healthy, all of them are rolled back.
impl<W: World> Steps<'_, W> {
    /// Changes a member that is down, and does not wait for it.
    async fn turn_without_quorum<'h>(
        &self,
        play: &RollingPlay<'_, 'h>,
        host: &'h Host,
        together: &mut Vec<&'h Host>,
        run: &mut Run,
    ) {
        self.without_quorum.set(true);
        // The member was down when its turn began, even if systemd tries to start it again meanwhile.
        self.stuck.borrow_mut().insert(host.name.clone());
        together.push(host);
        self.record.turn_begins(&host.name);
        if let Some(failure) = self.change(play, host).await {
            let hosts = std::mem::take(together);
            run.failures.extend(self.roll_all_back(&hosts, play.hosts, failure).await);
        }
        self.disrupted.set(None);
        self.armed.set(false);
    }

    /// Ends the turns: waits for all members, then confirms their changes.
    async fn end_together(&self, play: &RollingPlay<'_, '_>, together: &mut Vec<&Host>, run: &mut Run) {
        if together.is_empty() {
            return;
        }
        let hosts = std::mem::take(together);
        let since = Disrupted::now();
        for confirms in [false, true] {
            for host in &hosts {
                self.disrupted.set(Some(since));
                let ended = if confirms { self.confirm(host).await } else { self.wait_until_up(host).await };
                if let Err(failure) = ended {
                    self.disrupted.set(None);
                    return run.failures.extend(self.roll_all_back(&hosts, play.hosts, failure).await);
                }
            }
        }
        self.disrupted.set(None);
        self.without_quorum.set(false);
        for host in hosts {
            self.stuck.borrow_mut().remove(&host.name);
            self.record.turn_ends(&host.name);
            run.turns.through.push(host.name.clone());
            run.failures.extend(self.host(host, &play.hooks.after).await);
        }
    }
}
