//! Waits with a time limit, which report their reason and end with Ctrl-C.

use super::others::{is_any_member_starting, list_silent_hosts};
use super::progress::{Progress, fails_handshakes};
use super::step::{Disrupted, Steps};
use super::transfer::{Transfer, Transfers, estimate_snapshot_size, report_wait};
use super::world::World;
use crate::tasks::{ControllerTaskKind, Decision, HostTaskKind, ObservedIn, Waiting};
use common::error::ExitStatus;
use hosts::fleet::{LONGEST, TaskError, TurnError};
use model::cluster::{Cluster, HostNode, Needs};
use model::inventory::Host;
use report::Event;
use std::time::Duration;
use tokio::time::Instant;

/// The polling interval.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause before a refused change of the member list is repeated.
const REPEAT: Duration = Duration::from_millis(200);
/// The maximum age of the members' answers in a wait. Hosts that wait at the same time share one query.
const FRESH: Duration = Duration::from_millis(80);
/// How often a wait for the cluster also observes the host, which alone shows a crash.
const HOST_PAUSE: Duration = Duration::from_millis(1500);
/// The interval at which the other hosts are observed. Most members are ready before the first time.
const OTHERS_INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two observations of members that systemd is starting again.
const OTHERS_PAUSE: Duration = Duration::from_millis(400);
/// A wait ends one observation after its time limit. Up to this delay, its error names the limit itself.
const USUAL_DELAY: Duration = Duration::from_secs(5);

/// Adds to a timeout the time by which progress has extended the wait.
fn extended_by(mut error: TaskError, extension: Duration) -> TaskError {
    if let TaskError::Turn(TurnError::TimedOut { limit, .. }) = &mut error {
        *limit += extension;
    }
    error
}

impl<W: World> Steps<'_, W> {
    /// Waits for a task on a host, by the answer of `decide`. Returns false if the world has skipped the wait.
    pub async fn wait_on_host(
        &self,
        host: &Host,
        task: &HostTaskKind,
        mut waiting: Waiting,
        decide: impl Fn(&HostTaskKind, &HostNode<'_>) -> Result<Decision, TaskError>,
    ) -> Result<bool, TaskError> {
        if self.skip_wait().await {
            return Ok(false);
        }
        let (mut limit, patience) = (self.limit(), self.engine.health_timeout);
        let first_limit = limit;
        // When the journals have to show that a busy process does more than repeat handshakes.
        let mut next_doubt = limit;
        let mut transfer = Transfer::default();
        // The time limit moves on while the start makes progress, up to a maximum.
        let (mut progress, mut longest) = (Progress::default(), limit + patience * (LONGEST - 1));
        let mut host_seen = Instant::now();
        let mut observed = self.observe(host, task, None).await?;
        if observed.facts.service.work.is_some() {
            // An earlier wait may have used up the time limit, and detecting progress takes two observations.
            progress.goes_on(&observed.facts, host_seen);
            limit = limit.max(host_seen + 3 * HOST_PAUSE);
        }
        // The facts are older than the members' answers, so the first look at the host often ends the wait.
        let mut first_look = Some(Duration::ZERO);
        loop {
            let waits_for_member = waiting.exit == ExitStatus::Unhealthy;
            if waits_for_member && waiting.observed_in == ObservedIn::Cluster && self.engine.playbook.expects_no_quorum
            {
                return self.give_up_without_quorum();
            }
            let received = if waits_for_member { observed.facts.service.incoming_snapshot } else { None };
            if transfer.advances(received) {
                // The time for the start, and for the later waits of this turn, counts from the end of the transfer.
                let since = Instant::now();
                limit = limit.max(since + patience);
                longest = since + patience * LONGEST;
                self.disrupted.update(|member| member.map(|member| Disrupted { since, ..member }));
            }
            if let Some(received) = received {
                let message = "receiving the leader's snapshot";
                let total = estimate_snapshot_size(observed.node(host).cluster, received);
                (self.engine.report)(Event::progress(&host.name, task.name(), message, Some(received), total));
            } else {
                self.record.progress(&host.name, task.name(), &format!("waiting: {}", waiting.reason));
            }
            let pause = first_look.take_if(|_| waiting.observed_in == ObservedIn::Host).unwrap_or(PAUSE);
            if let Err(error) = self.pause(pause, limit, &waiting).await {
                return Err(match (extended_by(error, limit.duration_since(first_limit)), transfer.problem()) {
                    // The journals only show what follows from the missing data.
                    (TaskError::Turn(TurnError::TimedOut { limit: waited, exit, .. }), Some(problem)) => {
                        TaskError::Turn(TurnError::TimedOut { waited_for: problem, limit: waited, exit, why: None })
                    }
                    (TaskError::Turn(TurnError::TimedOut { waited_for, limit: waited, .. }), None)
                        if limit >= longest =>
                    {
                        TaskError::Turn(TurnError::StartsTooLong { waited_for, limit: waited })
                    }
                    (error, _) => self.with_why(host, error).await,
                });
            }
            let now = Instant::now();
            if waiting.observed_in == ObservedIn::Host || host_seen.elapsed() > HOST_PAUSE {
                self.engine.world.forget(host, false).await;
                host_seen = now;
            }
            observed = self.observe(host, task, now.checked_sub(FRESH)).await?;
            if progress.goes_on(&observed.facts, now) {
                limit = limit.max(now + patience).min(longest);
            }
            match decide(task, &observed.node(host))? {
                Decision::Wait(next) => waiting = next,
                Decision::Nothing | Decision::Probe | Decision::Do(..) => return Ok(true),
            }
            if waits_for_member && received.is_none() && next_doubt < now && now < limit {
                next_doubt = now + patience;
                if self.engine.world.why(host).await.is_some_and(|why| fails_handshakes(&why)) {
                    limit = now;
                }
            }
        }
    }

    /// Ends the wait for a member that cannot become healthy, since no quorum can form. Returns false, as for a skipped wait.
    ///
    /// # Errors
    /// It is the member's turn in a rolling play, which succeeds only with a healthy member.
    fn give_up_without_quorum(&self) -> Result<bool, TaskError> {
        if self.rolling.get() {
            let problem = "the member cannot become healthy, since too many others are down";
            return Err(TaskError::problem(ExitStatus::Unhealthy, problem, "bring the other members back first"));
        }
        Ok(false)
    }

    /// Repeats a task as long as etcd refuses its change of the member list for a reason that passes. Each attempt checks
    /// everything again, since members may have failed meanwhile.
    pub async fn until_accepted<T>(
        &self,
        host: &str,
        task: &str,
        attempt: impl AsyncFn() -> Result<T, TaskError>,
    ) -> Result<T, TaskError> {
        let mut limit = Instant::now() + self.engine.health_timeout;
        let mut is_first_attempt = true;
        loop {
            let refused = match attempt().await {
                Err(error) if error.is_refused_for_now() => error,
                result => return result,
            };
            if is_first_attempt && Instant::now() > limit {
                // The attempt has spent the time on a wait of its own, such as for a learner's snapshot.
                limit = Instant::now() + self.engine.health_timeout;
            }
            is_first_attempt = false;
            let reason = format!("until etcd accepts it: {}", common::error::line(&refused));
            self.record.progress(host, task, &format!("waiting {reason}"));
            let waiting = Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Failed };
            match self.pause(REPEAT, limit, &waiting).await {
                Err(TaskError::Turn(TurnError::TimedOut { .. })) => return Err(refused),
                paused => paused?,
            }
            for host in &self.engine.inventory.hosts {
                self.engine.world.forget(host, true).await;
            }
        }
    }

    /// Adds the reason for a timeout, as found in the journals of the member and its peers.
    async fn with_why(&self, host: &Host, error: TaskError) -> TaskError {
        match error {
            TaskError::Turn(TurnError::TimedOut { waited_for, limit, exit: ExitStatus::Unhealthy, why: None }) => {
                let why = self.engine.world.why(host).await.map(Box::new);
                TaskError::Turn(TurnError::TimedOut { waited_for, limit, exit: ExitStatus::Unhealthy, why })
            }
            error => error,
        }
    }

    /// Waits for a task on the controller, by the answer of `decide`. Returns false if the world has skipped the wait.
    pub async fn wait_on_controller(
        &self,
        task: &ControllerTaskKind,
        mut waiting: Waiting,
        decide: fn(&ControllerTaskKind, &Cluster<'_>) -> Result<Decision, TaskError>,
    ) -> Result<bool, TaskError> {
        if self.skip_wait().await {
            return Ok(false);
        }
        let world = self.engine.world;
        let first_limit = self.limit();
        let mut limit = first_limit;
        let mut transfers = Transfers::default();
        let mut hosts_seen = Instant::now();
        self.record.progress("controller", task.name(), &format!("waiting: {}", waiting.reason));
        loop {
            let extension = limit.duration_since(first_limit);
            self.pause(PAUSE, limit, &waiting).await.map_err(|error| extended_by(error, extension))?;
            if waiting.observed_in == ObservedIn::Host && hosts_seen.elapsed() > HOST_PAUSE {
                for host in &self.engine.inventory.hosts {
                    world.forget(host, false).await;
                }
                hosts_seen = Instant::now();
            }
            let cluster = world.observe(None, task.needs(), Some(Instant::now())).await?;
            match decide(task, &cluster)? {
                Decision::Wait(next) => waiting = next,
                Decision::Nothing | Decision::Probe | Decision::Do(..) => return Ok(true),
            }
            if transfers.track_progress(world, &cluster).await {
                limit = Instant::now() + self.engine.health_timeout;
            }
            report_wait(
                self.engine.report,
                "controller",
                task.name(),
                &format!("waiting: {}", waiting.reason),
                &cluster,
            );
        }
    }

    /// Observes the other hosts if the last time is longer ago than [`OTHERS_INTERVAL`].
    ///
    /// # Errors
    /// The changed member turns away one that served before.
    pub async fn watch_others(&self) -> Result<(), TaskError> {
        let Some(mut member) = self.disrupted.get().filter(|member| member.others_seen.elapsed() >= OTHERS_INTERVAL)
        else {
            return Ok(());
        };
        let served = self.served.borrow().clone();
        let result = is_any_member_starting(self.engine.world, &self.engine.inventory.hosts, &served).await;
        member.others_seen = Instant::now();
        self.disrupted.set(Some(member));
        result.map(drop)
    }

    /// Waits until systemd has started the members again that served before this change, and have exited since then.
    ///
    /// # Errors
    /// The changed member turns one of them away.
    pub async fn wait_for_others(&self, host: &Host) -> Result<(), TaskError> {
        let needs = Needs { members: true, ..Needs::default() };
        let (limit, mut since) = (self.limit(), None);
        // An error or the time limit only ends this wait: the gate checks all members before the next one is changed.
        while let Ok(cluster) = self.engine.world.observe(Some(host), needs, since).await {
            let silent_hosts = list_silent_hosts(&cluster, &self.served.borrow());
            let is_any_starting =
                is_any_member_starting(self.engine.world, &self.engine.inventory.hosts, &silent_hosts).await?;
            if !is_any_starting || self.skip_wait().await {
                break;
            }
            let reason = "systemd is starting other members again".to_owned();
            self.record.progress(&host.name, "wait_healthy", &format!("waiting: {reason}"));
            let waiting = Waiting { reason, observed_in: ObservedIn::Host, exit: ExitStatus::Unhealthy };
            if self.pause(OTHERS_PAUSE, limit, &waiting).await.is_err() {
                break;
            }
            since = Some(Instant::now());
        }
        Ok(())
    }

    /// Whether the world has brought about all that comes by itself. A restarted member is steady then.
    pub async fn skip_wait(&self) -> bool {
        let is_skipped = self.engine.world.skip_wait().await;
        self.disrupted.update(|member| member.filter(|_| !is_skipped));
        is_skipped
    }

    /// The end of a wait that begins now. In a turn, all waits share one time limit, which starts with the restart.
    pub fn limit(&self) -> Instant {
        let began = self.disrupted.get().map_or_else(Instant::now, |member| member.since);
        began + self.engine.health_timeout
    }

    /// Pauses between two observations. Fails after the time limit, or if the user asked to stop. A member's turn and
    /// its rollback are never interrupted.
    pub async fn pause(&self, pause: Duration, limit: Instant, waiting: &Waiting) -> Result<(), TaskError> {
        let to_the_end = self.disrupted.get().is_some() || self.rolling_back.get() > 0 || self.without_quorum.get();
        if self.stopped() && !to_the_end {
            return Err(TaskError::Interrupted);
        }
        if Instant::now() > limit {
            let mut waited = self.engine.health_timeout;
            if limit.elapsed() > USUAL_DELAY {
                waited += limit.elapsed();
            }
            return Err(TaskError::Turn(TurnError::TimedOut {
                waited_for: waiting.reason.clone(),
                limit: waited,
                exit: waiting.exit,
                why: None,
            }));
        }
        if to_the_end {
            tokio::time::sleep(pause).await;
            return Ok(());
        }
        let mut stop = self.engine.stop.clone();
        tokio::select! {
            // A fixed order, so that a simulated history can be replayed.
            biased;
            () = tokio::time::sleep(pause) => Ok(()),
            _ = stop.wait_for(|stop| *stop) => Err(TaskError::Interrupted),
        }
    }
}

/// The result of `work`, or `None` as soon as the user asks to stop.
pub async fn unless_stopped<T>(
    mut stop: tokio::sync::watch::Receiver<bool>,
    work: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        done = work => Some(done),
        Ok(_) = stop.wait_for(|stop| *stop) => None,
    }
}
