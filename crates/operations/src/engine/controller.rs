//! Runs one task on the controller: observe, check, apply, verify.

use super::apply::did_not_take;
use super::failure::{Failure, RaisedBy};
use super::step::Steps;
use super::world::World;
use crate::tasks::{ControllerTaskKind, Decision, Summary};
use hosts::fleet::TaskError;
use model::cluster::{Cluster, Risk};
use tokio::time::Instant;

impl<W: World> Steps<'_, W> {
    /// Runs a task on the controller.
    pub async fn on_controller(&self, task: &ControllerTaskKind) -> Result<(), Failure> {
        let begun = self.record.started("controller", task.name());
        let attempt = async || self.work_on_controller(task).await;
        let result = self.until_accepted("controller", task.name(), attempt).await;
        self.record.finished("controller", task.name(), begun, result.as_deref());
        let failed = |source| Failure {
            host: "controller".to_owned(),
            task: task.name().to_owned(),
            raised_by: RaisedBy::Engine,
            source,
        };
        result.map(drop).map_err(failed)
    }

    async fn work_on_controller(&self, task: &ControllerTaskKind) -> Result<Vec<Summary>, TaskError> {
        let world = self.engine.world;
        let mut cluster = world.observe(None, task.needs(), None).await?;
        let mut task = world.informed(task).await?;
        self.record.warn("controller", task.warnings(&cluster));
        let mut decided = task.check(&cluster)?;
        let mut goes_on = true;
        while goes_on && let Decision::Wait(waiting) = decided {
            goes_on = self.wait_on_controller(&task, waiting, |task, cluster| task.check(cluster)).await?;
            // The task may have changes to make after the wait.
            cluster = world.observe(None, task.needs(), None).await?;
            task = world.informed(&task).await?;
            decided = task.check(&cluster)?;
        }
        self.engine.require_allowed(&decided, None)?;
        let task = &task;
        let (change, parts) = match decided {
            Decision::Do(change, parts) => (change, parts),
            Decision::Probe => {
                self.apply_on_controller(task, &cluster).await?;
                // The other probes have their whole result in `apply`.
                if matches!(task, ControllerTaskKind::Health(_)) {
                    world.verify_on_controller(task, &cluster)?;
                }
                return Ok(Vec::new());
            }
            Decision::Nothing | Decision::Wait(_) => return Ok(Vec::new()),
        };
        // Unless a member leaves, the change concerns all of them, and the gate's answer is the same for each.
        let host = cluster.leaving().or(cluster.inventory.hosts.first());
        if let Some(host) = host.filter(|_| change.risk() != Risk::None) {
            self.pass_gate(host, change).await?;
        }
        let applied = self.apply_on_controller(task, &cluster).await;
        self.last_change.set(Instant::now());
        if applied.as_ref().is_err_and(TaskError::has_unknown_outcome) {
            self.touched.set(true);
        }
        applied?;
        self.record.changed("controller", task.name(), change, &parts);
        self.record.count_votes(&cluster, host, change);
        // The changes of a failed task are not counted, although this one was made.
        self.verify_on_controller(task).await.inspect_err(|_| self.touched.set(true))?;
        Ok(parts)
    }

    /// Notes a task that fails after some of its writes. Even a probe can write, to repair what it finds.
    async fn apply_on_controller(&self, task: &ControllerTaskKind, cluster: &Cluster<'_>) -> Result<(), TaskError> {
        let world = self.engine.world;
        let writes_before = world.writes();
        let applied = world.apply_on_controller(task, cluster).await;
        if applied.is_err() && world.writes() > writes_before {
            self.touched.set(true);
        }
        applied
    }

    async fn verify_on_controller(&self, task: &ControllerTaskKind) -> Result<(), TaskError> {
        let world = self.engine.world;
        let cluster = world.observe(None, task.needs(), Some(Instant::now())).await?;
        match world.verify_on_controller(task, &cluster)? {
            Decision::Do(_, left) => return Err(did_not_take(&left)),
            Decision::Nothing | Decision::Probe => {}
            Decision::Wait(waiting) => {
                self.wait_on_controller(task, waiting, |task, cluster| task.verify(cluster)).await?;
            }
        }
        Ok(())
    }
}
