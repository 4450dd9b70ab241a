//! Rolls back a member that does not become healthy with its change: has its host return to the files from before, then
//! waits for the member.

use super::failure::{Failure, RaisedBy};
use super::step::Steps;
use super::world::World;
use crate::tasks::{Decision, GRACE, HostTaskKind, Summary};
use common::error::line;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::gate::{Gate, GateInput};
use model::cluster::{Change, Needs, Outdated};
use model::host::{HostFacts, digest_of};
use model::inventory::Host;
use semver::Version;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The name of this step in reports.
const STEP: &str = "rollback";

/// How long a unit may still show an old crash after a new start.
const SETTLES: Duration = Duration::from_secs(10);

/// A member whose host was told to roll back.
struct Started<'h> {
    host: &'h Host,
    /// The failure that caused the rollback.
    failure: Failure,
    /// The host before the rollback.
    facts: Arc<HostFacts>,
    begun: Instant,
    result: Result<(), TaskError>,
}

impl<W: World> Steps<'_, W> {
    /// Handles a failure: if the member's last change may have caused it, and is not confirmed yet, rolls the change back.
    /// Returns the failure that the run ends with.
    pub async fn roll_back_if_needed(&self, host: &Host, failure: Failure) -> Failure {
        if self.without_quorum.get() || !self.may_be_caused_by_the_change(&failure.source) {
            return failure;
        }
        match self.start_rollback(host, failure).await {
            Err(failure) => failure,
            Ok(started) => self.end_rollback(started).await,
        }
    }

    /// An interruption alone is no reason, but files that this turn activated without restarting the member are still rolled
    /// back. After the loss of the lock this run may do nothing more: the host's timer or the next run decides.
    fn may_be_caused_by_the_change(&self, error: &TaskError) -> bool {
        let possible = if self.rolling.get() { !matches!(error, TaskError::Interrupted) } else { error.is_unhealthy() };
        !error.is_of_lock() && (self.armed.get() || possible)
    }

    /// Handles a failure of one of several members that were changed together without a quorum. Each member needs the
    /// others to become healthy, so all of them are started with the files from before until the engine waits for any. This
    /// includes those members of the `play` that are stopped and were not changed.
    pub async fn roll_all_back(&self, hosts: &[&Host], play: &[&Host], failure: Failure) -> Vec<Failure> {
        self.without_quorum.set(false);
        if failure.source.is_of_lock() {
            return vec![failure];
        }
        // The rollback timer of each of them is running.
        self.armed.set(true);
        let with = failure.host.clone();
        let (mut ended, mut started) = (Vec::new(), Vec::new());
        let mut own = Some(failure);
        for host in hosts {
            let failure = if host.name == with { own.take() } else { None };
            let failure = match failure {
                Some(failure) => failure,
                // The change is already confirmed, or the host has rolled it back by itself.
                None if !self.is_unconfirmed(host).await => continue,
                None => {
                    let source = TaskError::Turn(TurnError::Together { host: with.clone() });
                    Failure { host: host.name.clone(), task: STEP.to_owned(), raised_by: RaisedBy::Engine, source }
                }
            };
            match self.start_rollback(host, failure).await {
                Err(failure) => ended.push(failure),
                Ok(rollback) => started.push(rollback),
            }
        }
        for host in play.iter().filter(|host| hosts.iter().all(|changed| changed.name != host.name)) {
            if self.engine.world.facts(host).await.is_ok_and(|facts| facts.unit.stopped()) {
                ended.extend(self.on_host(host, &HostTaskKind::start()).await.err());
            }
        }
        for rollback in started {
            ended.push(self.end_rollback(rollback).await);
        }
        self.armed.set(false);
        ended.extend(own);
        ended
    }

    /// Whether the host's last change is not confirmed. True if the host cannot be observed.
    async fn is_unconfirmed(&self, host: &Host) -> bool {
        self.engine.world.forget(host, true).await;
        self.engine.world.facts(host).await.map_or(true, |facts| facts.unconfirmed().is_some())
    }

    /// Tells the host to roll back, if that can help. Otherwise, returns the failure that the run ends with.
    async fn start_rollback<'h>(&self, host: &'h Host, failure: Failure) -> Result<Started<'h>, Failure> {
        let stays = |failure: Failure, why: &dyn Fn(Box<TaskError>) -> TaskError| {
            self.record.failed(&failure.host, STEP, why(Box::new(failure.source)))
        };
        self.engine.world.forget(host, true).await;
        let facts = match self.engine.world.facts(host).await {
            Ok(facts) => facts,
            Err(_) if self.armed.get() => {
                let within = self.patience() + GRACE;
                return Err(stays(failure, &|cause| TaskError::Turn(TurnError::OutOfReach { cause, within })));
            }
            // This turn has set no timer on the host, and the run ends with the failure that came first.
            Err(_) => return Err(failure),
        };
        let Some(before) = facts.unconfirmed() else { return Err(failure) };
        let turned_away = if let TaskError::Turn(TurnError::TurnsAway { host }) = &failure.source {
            Some(host.as_str())
        } else {
            None
        };
        let seems_healthy = matches!(
            failure.source,
            TaskError::Turn(TurnError::TurnsAway { .. }) | TaskError::Turn(TurnError::Handshakes(_))
        );
        if !seems_healthy && facts.runs_active() && self.is_healthy(host).await {
            return Err(failure);
        }
        // Without a quorum, members answer late. Those that are turned away still run the older version, so nothing is agreed on.
        if turned_away.is_none()
            && let Some((version, cluster)) = self.cut_off(host, &facts).await
        {
            // The host must not try it by itself, either.
            let confirmed = self.verify_after(host, &HostTaskKind::confirm(true)).await;
            let source = confirmed.err().unwrap_or(failure.source);
            return Err(stays(Failure { source, ..failure }, &|cause| {
                TaskError::Turn(TurnError::NoWayBack { cause, version: version.clone(), cluster: cluster.clone() })
            }));
        }
        // A process that was not restarted keeps running, so the others do not need to spare the member.
        let untried = facts.running_generation() == Some(digest_of(before));
        if !untried
            && facts.unit.ready()
            && let Some(reason) = self.cannot_spare(host, turned_away).await
        {
            return Err(stays(failure, &|cause| {
                TaskError::Turn(TurnError::NotSpared { cause, reason: reason.clone() })
            }));
        }
        let begun = self.record.started(&host.name, STEP);
        self.record.progress(&host.name, STEP, "rolling the change back");
        self.rolling_back.update(|members| members + 1);
        let result = self.engine.world.roll_back(host).await;
        self.update(host, Outdated::ALL, result.as_ref().ok()).await;
        let result = result.map(drop);
        Ok(Started { host, failure, facts, begun, result })
    }

    /// Applies a task without a report.
    async fn verify_after(&self, host: &Host, task: &HostTaskKind) -> Result<(), TaskError> {
        let observed = self.observe(host, task, None).await?;
        let applied = self.engine.world.apply(task, &observed.node(host)).await?;
        self.update(host, Outdated::ALL, Some(&applied)).await;
        self.verify(host, task).await
    }

    /// Waits for the member with the files from before, and returns the result.
    async fn end_rollback(&self, Started { host, failure, facts, begun, result }: Started<'_>) -> Failure {
        let result = async {
            result?;
            self.move_back(host).await?;
            self.wait_until_healthy(host).await?;
            // If the quorum needs this member, the member list can be changed only now.
            self.move_back(host).await
        };
        let result = result.await;
        self.rolling_back.update(|members| members - 1);
        // If the members agreed on the newer version meanwhile, the host has noticed it and keeps that version.
        let stays = self.engine.world.facts(host).await.is_ok_and(|now| now.config.active == facts.config.active);
        let before = facts.unconfirmed().and_then(|before| facts.version_of(before));
        let cause = Box::new(failure.source);
        let source = match (before.filter(|_| stays), facts.active_version(), result) {
            (Some(version), Some(now), _) if now.minor > version.minor => {
                TaskError::Turn(TurnError::NoWayBack { cause, version, cluster: Version::new(now.major, now.minor, 0) })
            }
            (_, _, Ok(())) => TaskError::Turn(TurnError::RolledBack { cause }),
            (_, _, Err(after)) => TaskError::Turn(TurnError::RollbackFailed { cause, after: Box::new(after) }),
        };
        if let TaskError::Turn(TurnError::RolledBack { .. }) = source {
            self.record.finished(&host.name, STEP, begun, Ok(&[Summary::new("return to the previous files")]));
            self.record.rolled_back(&host.name, begun);
        } else {
            self.record.finished(&host.name, STEP, begun, Err(&source));
        }
        Failure { source, ..failure }
    }

    /// The host cannot undo a change of the member list.
    async fn move_back(&self, host: &Host) -> Result<(), TaskError> {
        let has_moved = self
            .record
            .plan
            .borrow()
            .pending
            .iter()
            .any(|one| one.host == host.name && one.change == Change::MoveMember);
        if has_moved {
            self.on_host(host, &HostTaskKind::move_back()).await.map_err(|failure| failure.source)
        } else {
            Ok(())
        }
    }

    /// The version from before and the cluster version, if the version from before cannot start any more: the members have
    /// agreed on a newer minor version.
    async fn cut_off(&self, host: &Host, facts: &HostFacts) -> Option<(Version, Version)> {
        let version = facts.version_of(facts.unconfirmed()?)?;
        // If this fails, the rollback is tried. The host keeps the newer version if the members have agreed on it.
        let cluster = self.engine.world.observe(Some(host), Needs::default(), None).await.ok()?.agreed_version?;
        ((cluster.major, cluster.minor) > (version.major, version.minor)).then_some((version, cluster))
    }

    /// Why the member must not be taken down for a rollback: it serves, and the others cannot spare it, or that is
    /// unknown. The host then decides when its timer expires: a member that serves keeps the change.
    async fn cannot_spare(&self, host: &Host, turned_away: Option<&str>) -> Option<String> {
        let needs = Needs { members: true, ..Needs::default() };
        let members = match self.engine.world.observe(Some(host), needs, Some(Instant::now())).await {
            Ok(cluster) => cluster.members?,
            Err(error) => return Some(format!("the other members could not be asked: {}", line(&error))),
        };
        if !members.member(&host.name)?.serves() {
            return None;
        }
        // Only the rollback brings a member back that this one turns away. That is worth a moment without a quorum, unless a user
        // removed it.
        if turned_away.and_then(|other| members.member(other)).is_some_and(|other| other.id.is_some()) {
            return None;
        }
        let input = GateInput {
            change: Change::RollBack,
            health: &members,
            processes: &BTreeMap::new(),
            quota: None,
            has_successor: false,
        };
        match (self.engine.gate)(&input, &host.name) {
            Gate::Go(_) => None,
            Gate::Wait(reason) => Some(reason),
            Gate::Refuse { reason, .. } => Some(reason.to_string()),
        }
    }

    /// Whether the member is healthy now, by the rules of `wait_healthy`.
    async fn is_healthy(&self, host: &Host) -> bool {
        let task = HostTaskKind::wait_healthy();
        let observed = self.observe(host, &task, Some(Instant::now())).await;
        observed.is_ok_and(|observed| matches!(task.check(&observed.node(host)), Ok(Decision::Nothing)))
    }

    /// Waits for the member that was started with the files from before.
    async fn wait_until_healthy(&self, host: &Host) -> Result<(), TaskError> {
        // The time limit starts again.
        self.disrupted.set(None);
        let begun = Instant::now();
        loop {
            let result = match self.verify(host, &HostTaskKind::wait_healthy()).await {
                Ok(()) => self.wait_for_others(host).await,
                failed => failed,
            };
            match result {
                // systemd may still show how the previous processes ended.
                Err(TaskError::Turn(TurnError::Crashed { .. }) | TaskError::Turn(TurnError::TurnsAway { .. }))
                    if begun.elapsed() < SETTLES =>
                {
                    if self.skip_wait().await {
                        return result;
                    }
                    tokio::time::sleep(Duration::from_millis(200)).await;
                    self.engine.world.forget(host, false).await;
                }
                result => return result,
            }
        }
    }
}
