//! Runs a request: previews it, asks, locks the hosts, and runs one pass after the other.

mod decide;
mod failed_restore;
mod play;

use super::advice_check::AdviceCheck;
use super::consent::Consent;
use super::head_start::may_begin_during_wait;
use super::outcome::{NotStarted, Outcome, Planned};
use super::side_steps::{has_added_revocations, list_steps_before, outdates_base_backup, take_side_steps};
use super::site::{Site, User};
use crate::engine::{Ask, Failure, RaisedBy, Run, World as _};
use crate::planner::evidence::{Evidence, Origin};
use crate::planner::next_pass::{NextPassFn, Remark};
use crate::planner::pass::{Pass, Step};
use crate::request::{Intent, Request, TakeOver};
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use model::cluster::Foreseen;
use model::cluster::gate::GateFn;
use model::inventory::Inventory;
use report::{Event, Reporter};
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How to run the passes. The simulation replaces the two decisions with mutants.
pub struct Settings<'a> {
    pub reporter: &'a Reporter,
    /// How long a member may take to become healthy.
    pub health_timeout: Duration,
    /// The maximum number of hosts that a parallel play works on at once.
    pub forks: usize,
    /// Asks the user before each member of a rolling play except the first.
    pub ask: Option<&'a Ask>,
    /// Becomes true when the user asks to stop.
    pub stop: watch::Receiver<bool>,
    pub gate: GateFn,
    pub next_pass: NextPassFn,
}

/// Why the passes end early.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error(transparent)]
    NotStarted(#[from] NotStarted),
    #[error(transparent)]
    Refused(#[from] TaskError),
}

struct Runner<'a, S, U, C> {
    request: &'a Request,
    site: &'a mut S,
    user: &'a U,
    settings: &'a Settings<'a>,
    advice_check: &'a C,
    /// The inventory as the user's next command will find it.
    inventory: Arc<Inventory>,
    evidence: Evidence,
    consent: Consent,
    told: Vec<Remark>,
    has_warned_since_question: bool,
    /// The model of the current preview.
    foreseen: RefCell<Foreseen>,
}

/// Runs a request, and passes all advice through `advice_check`. `evidence` has what the caller has found out already.
pub(crate) async fn run_passes(
    request: &Request,
    site: &mut impl Site,
    user: &impl User,
    settings: &Settings<'_>,
    advice_check: &impl AdviceCheck,
    evidence: Evidence,
) -> Result<Outcome, NotStarted> {
    let mut runner = Runner {
        request,
        site,
        user,
        settings,
        advice_check,
        inventory: request.inventory.clone(),
        evidence,
        consent: Consent::All,
        told: Vec::new(),
        has_warned_since_question: false,
        foreseen: RefCell::default(),
    };
    let first_scope = request.scope_between_passes(&request.inventory);
    runner.site.enter(&first_scope).await.map_err(NotStarted::Failed)?;
    if request.dry_run {
        return runner.preview().await;
    }
    // The lock is taken after the question, so that an open question blocks no other run.
    if user.reviews() {
        let preview = runner.preview().await?;
        runner.consent = match &preview.copy {
            Some(origin) => runner.accept(origin).await?,
            None if !user.confirm(&preview).await? => return Ok(preview),
            None => Consent::to(&preview),
        };
        runner.has_warned_since_question = false;
        runner.evidence.forget_preview();
        runner.foreseen.take();
        runner.site.enter(&first_scope).await.map_err(NotStarted::Failed)?;
    } else if request.intent.stages_beside_dead_hosts() {
        runner.site.begin_head_start();
    }
    runner.site.lock().await.map_err(NotStarted::Failed)?;
    if !request.intent.is_rescue() {
        runner.site.await_end_of_maintenance().await.map_err(NotStarted::Failed)?;
    }
    runner.passes(false).await
}

impl<S: Site, U: User, C: AdviceCheck> Runner<'_, S, U, C> {
    /// The whole run on a model, with all its warnings.
    async fn preview(&mut self) -> Result<Outcome, NotStarted> {
        let preview = self.passes(true).await?;
        if let Some(message) = self.site.warning_about(self.request, &preview.run.plan).await {
            self.emit(Event::Warning { host: None, message });
        }
        Ok(preview)
    }

    async fn passes(&mut self, dry: bool) -> Result<Outcome, NotStarted> {
        let mut outcome = Outcome { dry, ..Outcome::default() };
        let mut result = self.until_fulfilled(&mut outcome).await;
        let live_hosts = self.site.take_passed_over_live_hosts().await;
        if !live_hosts.is_empty() && !*self.settings.stop.borrow() {
            result = Box::pin(self.start_again_with(&live_hosts, &mut outcome)).await;
        }
        let source = match result {
            Ok(()) => return Ok(outcome),
            Err(Ended::NotStarted(error)) if outcome.run.changes == 0 && !outcome.run.touched => return Err(error),
            Err(Ended::NotStarted(error)) => TaskError::explained(&error),
            Err(Ended::Refused(error)) => error,
        };
        let host = "controller".to_owned();
        let task = report::TaskName::Planner;
        let failed = report::Outcome::of_error(&source);
        self.emit(Event::TaskFinished {
            host: host.clone(),
            task: task.clone(),
            title: None,
            outcome: failed,
            seconds: 0.0,
        });
        outcome.run.failures.push(Failure { host, task: task.into(), raised_by: RaisedBy::Planner, source });
        Ok(outcome)
    }

    /// Decides and runs everything again, since `live_hosts` only seemed silent. So far, the run has only checked and staged.
    async fn start_again_with(&mut self, live_hosts: &[String], outcome: &mut Outcome) -> Result<(), Ended> {
        for host in live_hosts {
            let message = format!("`{host}` answers after all, so the run starts again with that host");
            self.emit(Event::Warning { host: None, message });
        }
        // Of the first attempt, only the count of its changes stays, and of the evidence only the effort that the user allows.
        let staging = Run { changes: outcome.run.changes, touched: outcome.run.touched, ..Run::default() };
        *outcome = Outcome { run: staging, ..Outcome::default() };
        self.evidence = Evidence { effort: self.evidence.effort, ..Evidence::default() };
        self.site.enter(&self.request.scope_between_passes(&self.request.inventory)).await?;
        self.site.lock().await?;
        self.until_fulfilled(outcome).await
    }

    async fn until_fulfilled(&mut self, outcome: &mut Outcome) -> Result<(), Ended> {
        let mut request = Request { inventory: self.site.inventory().await?, ..self.request.clone() };
        self.inventory = request.inventory.clone();
        'decide: loop {
            let passes = self.decide(&request, outcome).await?;
            if outcome.passes.is_empty() {
                self.site.refuse_old_inventory(&request, &passes, &self.evidence).await?;
            }
            outcome.run.versions.truncate(outcome.run.passes);
            outcome.run.versions.extend(passes.iter().filter_map(Pass::version).cloned());
            for pass in passes {
                let decides_again = pass.decides_again;
                // The planner has built the pass from this text, so the text is valid.
                let edited = pass.edit.as_ref().and_then(|edit| request.inventory.edited(&edit.new).ok());
                if !self.pass(pass, outcome).await? {
                    return Ok(());
                }
                request.inventory = edited.map_or(request.inventory, Arc::new);
                if !outcome.dry {
                    self.inventory = request.inventory.clone();
                }
                let is_foreseen = outcome.passes.last().is_none_or(Planned::has_known_result);
                if decides_again && (is_foreseen || !outcome.dry) {
                    continue 'decide;
                }
            }
            return Ok(());
        }
    }

    async fn accept(&mut self, origin: &Origin) -> Result<Consent, NotStarted> {
        self.user.accept(&origin.loss().unwrap_or_default()).await?;
        self.has_warned_since_question = false;
        Ok(Consent::Copy(origin.clone()))
    }

    /// The preview of the pass, if the user has to be asked again: about a new step, new changes, or a new warning.
    async fn preview_to_confirm(&mut self, pass: &Pass, is_first: bool) -> Result<Option<Outcome>, NotStarted> {
        if matches!(self.consent, Consent::All) {
            return Ok(None);
        }
        let must_ask = self.consent.lacks_step(pass, &self.evidence) || (is_first && self.has_warned_since_question);
        let takes_over =
            pass.step == Step::TakeOver || (self.request.take_over != TakeOver::No && pass.version().is_some());
        if !must_ask && !pass.step.repairs() && !takes_over && pass.step != Step::Users {
            return Ok(None);
        }
        let mut preview = Outcome { dry: true, ..Outcome::default() };
        self.play(pass.clone(), &mut preview).await?;
        self.foreseen.take();
        Ok((must_ask || self.consent.lacks_changes(&preview)).then_some(preview))
    }

    /// Runs a pass, and returns whether the next one may follow.
    async fn pass(&mut self, pass: Pass, outcome: &mut Outcome) -> Result<bool, Ended> {
        self.site.enter(&pass.scope).await?;
        for message in pass.warnings.iter().cloned() {
            self.emit(Event::Warning { host: None, message });
        }
        if !outcome.dry
            && let Some(preview) = self.preview_to_confirm(&pass, outcome.passes.is_empty()).await?
        {
            if self.has_failed_remedy(&preview) {
                self.evidence.done.push(pass.step);
                return Ok(true);
            }
            if !self.user.confirm(&preview).await? {
                outcome.run.add(preview.run);
                return Ok(false);
            }
            self.consent.add(&preview);
        }
        if let Some(version) = pass.version() {
            outcome.run.passes += 1;
            let (pass, passes) = (outcome.run.passes, outcome.run.versions.len());
            if passes > 1 && !outcome.dry {
                self.emit(Event::PassStarted { pass, passes, version: version.to_string() });
            }
        }
        let hosts = self.site.last_facts().await;
        // The client of `--probe` would write before the engine refuses the playbook.
        if !outcome.dry && (pass.restriction.is_none() || matches!(self.request.intent, Intent::Maintain)) {
            let steps = list_steps_before(&pass, &hosts, !outcome.needs_base);
            if !may_begin_during_wait(&pass, &steps, &hosts) {
                self.site.world().end_head_start().await;
            }
            if self.site.world().has_passed_over_live_host() {
                return Ok(false);
            }
            outcome.needs_base |= outdates_base_backup(&pass, &hosts);
            take_side_steps(self.site, steps, self.settings.reporter).await;
            self.site.begin(&pass).await;
        }
        self.play(pass.clone(), outcome).await?;
        outcome.has_added_revocations |= has_added_revocations(&pass, &hosts, &self.site.last_facts().await);
        if matches!(pass.step, Step::Repair(..)) && self.may_go_on(&outcome.run) {
            self.evidence.forget_answers();
            // The next decision is about all hosts, and about what this pass has done to the others.
            self.site.enter(&self.request.scope_between_passes(&self.request.inventory)).await?;
            for host in self.request.inventory.hosts.iter().filter(|_| !outcome.dry) {
                self.site.world().forget(host, true).await;
            }
        } else if let Some(consequence) = &pass.consequence_of_failure
            && !outcome.run.failures.is_empty()
            && self.may_go_on(&outcome.run)
        {
            outcome.run.forgive_failures();
            self.emit(Event::Warning { host: None, message: consequence.clone() });
        } else if !outcome.run.failures.is_empty() || outcome.run.stopped_in.is_some() {
            Box::pin(self.end_outage_of_failed_restore(&pass, outcome)).await;
            return Ok(false);
        }
        if !outcome.dry {
            outcome.not_recorded = self.user.record(&pass).err();
        }
        self.evidence.done.push(pass.step);
        Ok(outcome.not_recorded.is_none())
    }

    /// Whether the preview shows that a remedy fails. Another one may still help.
    fn has_failed_remedy(&self, preview: &Outcome) -> bool {
        let is_remedy = preview.passes.last().is_some_and(|planned| matches!(planned.pass.step, Step::Repair(..)));
        is_remedy && !preview.run.failures.is_empty() && self.may_go_on(&preview.run)
    }

    /// Whether the user has not stopped the run, and it still has its locks.
    fn may_go_on(&self, run: &Run) -> bool {
        let has_lost_lock = run.failures.iter().any(|failure| failure.source.is_of_lock());
        !*self.settings.stop.borrow() && run.exit() != ExitStatus::Interrupted && !has_lost_lock
    }

    fn emit(&self, event: Event) {
        self.settings.reporter.emit(event);
    }
}
