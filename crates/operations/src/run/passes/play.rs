//! Hands one pass to the engine, on the hosts or on the model of a preview.

use super::{Runner, Settings};
use crate::engine::{Ask, Engine, Preview, Run, Turns, World};
use crate::planner::pass::Pass;
use crate::run::advice_check::AdviceCheck;
use crate::run::outcome::{NotStarted, Outcome, Planned};
use crate::run::site::{Site, User};
use common::error::{Explain as _, line};
use diagnosis::refusal::Refusal;
use hosts::fleet::TaskError;
use model::cluster::Scope;
use report::Event;

impl<S: Site, U: User, C: AdviceCheck> Runner<'_, S, U, C> {
    /// Has the engine run the pass's playbook, and adds the result.
    pub(super) async fn play(&mut self, pass: Pass, outcome: &mut Outcome) -> Result<(), NotStarted> {
        let played = if outcome.dry {
            let world = Preview { world: self.site.world(), foreseen: &self.foreseen };
            let report = |event| {
                if Preview::<S::World>::reports(&event) {
                    self.emit(event);
                }
            };
            let played = self.play_in(&world, &pass, &report, None).await;
            played.map(|run| Run { changes: 0, touched: false, turns: Turns::default(), ..run })
        } else {
            self.play_in(self.site.world(), &pass, &|event| self.emit(event), self.settings.ask).await
        };
        let mut run = match played {
            Ok(run) => run,
            Err(mut error) => {
                self.check_refusals(error.refusal_mut(), &pass.scope).await;
                return Err(NotStarted::Failed(error));
            }
        };
        self.report_refusals(&mut run, &pass.scope).await;
        run.plan.pending.retain(|change| !outcome.run.plan.repeats(change));
        let failures = run.failures.iter().map(|failure| (failure.host.clone(), line(&failure.source))).collect();
        let changes = crate::run::history::describe_pass(&pass, &run);
        outcome.passes.push(Planned { plan: run.plan.clone(), pass, failures, changes });
        outcome.run.add(run);
        Ok(())
    }

    /// Reports the events that the engine has withheld, with checked commands.
    async fn report_refusals(&mut self, run: &mut Run, scope: &Scope) {
        let of_events = run.withheld.iter_mut().map(|(_, refusal)| refusal);
        let of_failures = run.failures.iter_mut().filter_map(|failure| failure.source.refusal_mut());
        self.check_refusals(of_events.chain(of_failures), scope).await;
        for (mut event, refusal) in run.withheld.drain(..) {
            if let Event::TaskFinished { outcome: report::Outcome::Failed { hint, .. }, .. } = &mut event {
                *hint = refusal.hint();
            }
            self.emit(event);
        }
    }

    /// Has the commands of refusals checked against the user's inventory. The site is in `scope` before and afterwards.
    pub(super) async fn check_refusals(&mut self, refusals: impl IntoIterator<Item = &mut Refusal>, scope: &Scope) {
        let users_scope = self.request.scope_between_passes(&self.inventory);
        self.advice_check.check_refusals(self.site, Vec::from_iter(refusals), &users_scope, scope).await;
    }

    async fn play_in(
        &self,
        world: &impl World,
        pass: &Pass,
        report: &dyn Fn(Event),
        ask: Option<&Ask>,
    ) -> Result<Run, TaskError> {
        let Settings { health_timeout, forks, ref stop, gate, .. } = *self.settings;
        let engine = Engine {
            world,
            inventory: &pass.scope.inventory,
            report,
            health_timeout,
            gate,
            outage: pass.outage,
            restriction: pass.restriction.as_ref(),
            playbook: &pass.playbook,
            forks,
            limit: &pass.limit,
            unreached_hosts: &pass.unreached_hosts,
            ask,
            stop: stop.clone(),
        };
        engine.run().await
    }
}
