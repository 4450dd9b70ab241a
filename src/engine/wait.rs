//! Waits with a time limit, which report their reason and end with Ctrl-C.

use super::progress::Progress;
use super::step::Steps;
use super::world::World;
use crate::cluster::{Cluster, HostNode};
use crate::fleet::{LONGEST, TaskError};
use crate::inventory::Host;
use crate::tasks::{ControllerTaskKind, Decision, HostTaskKind, ObservedIn, Waiting};
use common::error::ExitStatus;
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
        // The time limit moves on while the start makes progress, up to a maximum.
        let (mut progress, longest) = (Progress::default(), limit + patience * (LONGEST - 1));
        let mut host_seen = Instant::now();
        let facts = self.observe(host, task, None).await?.facts;
        if facts.work.is_some() {
            // An earlier wait may have used up the time limit, and detecting progress takes two observations.
            progress.goes_on(&facts, host_seen);
            limit = limit.max(host_seen + 3 * HOST_PAUSE);
        }
        // The facts are older than the members' answers, so the first look at the host often ends the wait.
        let mut first_look = Some(Duration::ZERO);
        loop {
            self.record.progress(&host.name, task.name(), &format!("waiting: {}", waiting.reason));
            let pause = first_look.take_if(|_| waiting.observed_in == ObservedIn::Host).unwrap_or(PAUSE);
            if let Err(error) = self.pause(pause, limit, &waiting).await {
                return Err(match error {
                    TaskError::TimedOut { waited_for, .. } if limit >= longest => {
                        TaskError::StartsTooLong { waited_for, limit: patience * LONGEST }
                    }
                    error => self.with_why(host, error).await,
                });
            }
            let now = Instant::now();
            if waiting.observed_in == ObservedIn::Host || host_seen.elapsed() > HOST_PAUSE {
                self.engine.world.forget(host, false).await;
                host_seen = now;
            }
            let observed = self.observe(host, task, now.checked_sub(FRESH)).await?;
            if progress.goes_on(&observed.facts, now) {
                limit = limit.max(now + patience).min(longest);
            }
            match decide(task, &observed.node(host))? {
                Decision::Wait(next) => waiting = next,
                Decision::Nothing | Decision::Probe | Decision::Do(..) => return Ok(true),
            }
        }
    }

    /// Repeats a task as long as etcd refuses its change of the member list for a reason that passes. Each attempt checks
    /// everything again, since members may have failed meanwhile.
    pub async fn until_accepted<T>(
        &self,
        host: &str,
        task: &str,
        attempt: impl AsyncFn() -> Result<T, TaskError>,
    ) -> Result<T, TaskError> {
        let limit = Instant::now() + self.engine.health_timeout;
        loop {
            let refused = match attempt().await {
                Err(error) if error.is_refused_for_now() => error,
                result => return result,
            };
            let reason = format!("until etcd accepts it: {}", common::error::line(&refused));
            self.record.progress(host, task, &format!("waiting {reason}"));
            let waiting = Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Failed };
            match self.pause(REPEAT, limit, &waiting).await {
                Err(TaskError::TimedOut { .. }) => return Err(refused),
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
            TaskError::TimedOut { waited_for, limit, exit: ExitStatus::Unhealthy, why: None } => {
                let why = self.engine.world.why(host).await.map(Box::new);
                TaskError::TimedOut { waited_for, limit, exit: ExitStatus::Unhealthy, why }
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
        let (world, limit) = (self.engine.world, self.limit());
        let mut hosts_seen = Instant::now();
        loop {
            self.record.progress("controller", task.name(), &format!("waiting: {}", waiting.reason));
            self.pause(PAUSE, limit, &waiting).await?;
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
        }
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
            let (waited_for, limit) = (waiting.reason.clone(), self.engine.health_timeout);
            return Err(TaskError::TimedOut { waited_for, limit, exit: waiting.exit, why: None });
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
