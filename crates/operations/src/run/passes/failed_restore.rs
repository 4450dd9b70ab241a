//! Runs the passes that end the outage of a failed restore.

use super::Runner;
use crate::engine::{Failure, RaisedBy, World as _};
use crate::planner::pass::Pass;
use crate::planner::restore::failure::{Outage, Phase, RestoreEnd};
use crate::run::advice_check::AdviceCheck;
use crate::run::outcome::{NotStarted, Outcome};
use crate::run::site::{Site, User};
use common::error::{ExitStatus, line};
use hosts::fleet::TaskError;
use model::cluster::{Cluster, Needs, Scope};
use report::{Event, TaskName};

impl<S: Site, U: User, C: AdviceCheck> Runner<'_, S, U, C> {
    /// If `pass` is a restore that has failed after it stopped a serving cluster, lets clients in again as far as possible, and adds
    /// the result to `outcome`. The failure of `pass` stays the first one.
    pub(super) async fn end_outage_of_failed_restore(&mut self, pass: &Pass, outcome: &mut Outcome) {
        if outcome.dry || !self.may_go_on(&outcome.run) {
            return;
        }
        let Some(outage) = Outage::of_failed_pass(pass, &outcome.run) else { return };
        self.site.do_without_silent_hosts();
        let Err(error) = self.end_outage(&outage, outcome).await else { return };
        let message = format!("the outage could not be ended: {}", line(&error));
        self.emit(Event::Warning { host: None, message });
        outcome.run.failures.push(Failure {
            host: "controller".to_owned(),
            task: TaskName::Planner.into(),
            raised_by: RaisedBy::Planner,
            source: error,
        });
    }

    /// Undoes the restore or waits for the members that have opened, and judges the result.
    ///
    /// # Errors
    /// The run has lost a lock, or cannot read its own files any more.
    async fn end_outage(&mut self, outage: &Outage<'_>, outcome: &mut Outcome) -> Result<(), TaskError> {
        if outage.phase == Phase::BeforeOpening {
            let scope = outage.build_scope_of_undo(&self.inventory);
            self.site.enter(&scope).await?;
            let cluster = self.observe_anew().await?;
            if outage.has_stopped_no_member(&cluster) {
                return Ok(());
            }
            let undo_passes = outage.plan_undo(&cluster, &scope);
            drop(cluster);
            self.undo_restore(outage, undo_passes, &scope, outcome).await?;
        } else {
            let wait = outage.plan_wait_for_opened_members(&self.observe_anew().await?);
            self.play_after_failure(wait, outcome).await?;
        }
        let takes_over = self.evidence.takes_over == Some(true);
        let failed_restore = outage.judge_result(self.request, takes_over, &self.observe_anew().await?);
        outcome.run.decided_exit = match failed_restore.end {
            RestoreEnd::Undone => Some(ExitStatus::RolledBack),
            RestoreEnd::NotUndone | RestoreEnd::NotOpened => Some(ExitStatus::Unhealthy),
            RestoreEnd::PartlyOpened => None,
        };
        outcome.failed_restore = Some(failed_restore);
        Ok(())
    }

    /// Runs each of `undo_passes`, whatever has become of the one before, and waits for the members that it has brought back.
    async fn undo_restore(
        &mut self,
        outage: &Outage<'_>,
        undo_passes: Vec<Pass>,
        scope: &Scope,
        outcome: &mut Outcome,
    ) -> Result<(), TaskError> {
        if undo_passes.is_empty() {
            return Ok(());
        }
        for undo_pass in undo_passes {
            self.play_after_failure(Some(undo_pass), outcome).await?;
            let cluster = self.site.world().observe(None, Needs::default(), None).await?;
            let wait = outage.plan_wait_for_old_members(&cluster, scope);
            drop(cluster);
            self.play_after_failure(wait, outcome).await?;
        }
        self.play_after_failure(outage.plan_readmission(scope), outcome).await
    }

    /// Runs a further pass, unless the user has stopped the run or a lock is lost. Adds its changes and failures to `outcome`.
    async fn play_after_failure(&mut self, pass: Option<Pass>, outcome: &mut Outcome) -> Result<(), TaskError> {
        let Some(pass) = pass else { return Ok(()) };
        if !self.may_go_on(&outcome.run) {
            return Ok(());
        }
        // With an outcome of its own, the pass cannot overwrite where and why the restore has failed.
        let mut later = Outcome::default();
        self.play(pass, &mut later).await.map_err(|error: NotStarted| TaskError::explained(&error))?;
        outcome.run.changes += later.run.changes;
        outcome.run.failures.append(&mut later.run.failures);
        Ok(())
    }

    /// Observes all hosts and members again. A host may have died since its last script.
    async fn observe_anew(&self) -> Result<Cluster<'_>, TaskError> {
        let world = self.site.world();
        for host in &self.inventory.hosts {
            world.forget(host, true).await;
        }
        world.observe(None, Needs::default(), None).await
    }
}
