//! Plays edits: plan, deploy, empty plan, rollback, old inventory.

use super::client::{connections_to, find_unannounced_effect, working_calls};
use super::copies::{CopyKind, FolderCopy};
use super::peers::can_call;
use super::table::{Outcome, Rollback};
use super::workplace::HOSTS;
use super::{Case, Workplace};
use crate::command::Command;
use crate::dependent::check_dependent;
use crate::fault::{Fault, Trigger};
use crate::host_files::{Variant, name};
use crate::invariants::Violation;
use crate::ledger::{Setup, runs_with};
use crate::network::{Url, addresses};
use crate::random::Random;
use crate::request::Agrees;
use crate::runner::Runner;
use crate::scenario::BEGIN;
use crate::shared::Shared;
use crate::site::Site;
use crate::style::{Ended, difference, exit_of};
use common::error::{ExitStatus, Explain as _, line};
use model::cluster::offer::ClientEffect;
use model::inventory::Inventory;
use operations::{Intent, Request};
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const DEPLOY: Command = Command::Deploy { prune: false };

/// The number of the invariant that all copies of the PKI folder give the same plan.
const SAME_PLAN: u8 = 29;

type Checked<T = ()> = Result<T, Violation>;

fn require(holds: bool, invariant: u8, otherwise: impl Into<String>) -> Checked {
    if holds { Ok(()) } else { Err(Violation { invariant, what: otherwise.into() }) }
}

struct Player<'a> {
    runner: &'a Runner,
    site: RefCell<Site>,
    workplace: Rc<Workplace>,
    shared: Shared,
}

fn with_player(runner: &Runner, site: Site, at: u64, work: impl AsyncFnOnce(&Player<'_>) -> Checked) -> Site {
    let play = async |clock| {
        let (workplace, shared) =
            (site.workplace.clone().expect("it has one"), runner.shared(Duration::from_secs(6), clock));
        let player = Player { runner, site: RefCell::new(site), workplace, shared };
        if let Err(Violation { invariant, what }) = work(&player).await {
            player.site.borrow_mut().invariants.report(invariant, what);
        }
        player.site.into_inner()
    };
    runner.block_on(play, at)
}

/// The cluster without any edit.
pub fn deployed(runner: &Runner) -> Site {
    let mut site = Site::new(HOSTS, Random::new(0));
    site.workplace = Some(Rc::new(Workplace::new()));
    let site = with_player(runner, site, 0, async |player| {
        player.succeed(&DEPLOY.request(player.workplace.inventory(false, &[]).unwrap(), 0)).await
    });
    assert_eq!(site.invariants.violation, None);
    site
}

pub fn play(runner: &Runner, site: Site, case: &Case) -> Site {
    with_player(runner, site, BEGIN, async |player| {
        let outcome = player.edit(case).await?;
        // Two edits may contradict each other.
        let [edit] = case.edits[..] else { return Ok(()) };
        let expected = edit.expected(case.has_auth);
        require(outcome == expected, 24, format!("the edit is {outcome:?}, and the table says {expected:?}"))
    })
}

fn effects_in(plan: &Ended) -> Vec<ClientEffect> {
    plan.iter().flat_map(|plan| &plan.passes).flat_map(|planned| planned.pass.client_effects.clone()).collect()
}

fn changes_in(plan: &Ended) -> Vec<&str> {
    plan.iter().flat_map(|plan| &plan.run.plan.pending).map(|pending| pending.summary.text.as_str()).collect()
}

/// The errors with their hints.
fn errors_in(ended: &Ended) -> String {
    match ended {
        Ok(outcome) => {
            outcome.run.failures.iter().map(|one| line(one) + "; " + &one.hint().unwrap_or_default()).collect()
        }
        Err(error) => line(error) + "; " + &error.hint().unwrap_or_default(),
    }
}

impl Player<'_> {
    async fn edit(&self, case: &Case) -> Checked<Outcome> {
        let mut parts: Vec<&Value> = case.edits.iter().map(|edit| &edit.base).collect();
        let Some(old) = self.inventory(case, &parts)? else { return Ok(Outcome::Refused) };
        if parts.iter().any(|base| !base.is_null()) {
            self.succeed(&DEPLOY.request(old.clone(), 0)).await?;
        }
        let network = usize::from(case.edits.iter().any(|edit| edit.client_uses_second));
        let endpoint = |place| Url::parse(&format!("https://{}:2379", addresses(place)[network]));
        self.site.borrow_mut().clients.endpoints = (0..HOSTS).map(endpoint).collect();
        parts.extend(case.edits.iter().map(|edit| &edit.edit));
        let Some(new) = self.inventory(case, &parts)? else { return Ok(Outcome::Refused) };
        let deploy = |cuts_off_clients| Request { cuts_off_clients, ..DEPLOY.request(new.clone(), 0) };
        let plan = self.plan(&deploy(true)).await?;
        if exit_of(&plan) != ExitStatus::Done {
            self.require_reason(case, &errors_in(&plan))?;
            return self.require_refusal(&deploy(true), exit_of(&plan)).await.map(|()| Outcome::Refused);
        }
        if changes_in(&plan).is_empty() {
            require(case.edits.iter().all(|edit| edit.says.is_empty()), 24, "the plan is empty")?;
            return Ok(Outcome::Unnoticed);
        }
        let (before, pids, effects) = (self.site.borrow().without_trace(), self.pids(), effects_in(&plan));
        let cuts_off = effects.iter().any(|effect| effect.cuts_off);
        if cuts_off {
            self.require_refusal(&deploy(false), ExitStatus::Refused).await?;
        }
        // Neither a kill nor a password concerns the PKI folder.
        let compares_copies = !case.has_kills && !case.has_auth;
        if compares_copies {
            self.plan_with_all_copies(&deploy(cuts_off)).await?;
        }
        self.apply(&deploy(cuts_off), &plan, case).await?;
        if compares_copies {
            let left = self.plan_with_all_copies(&deploy(cuts_off)).await?;
            require(left.is_empty(), SAME_PLAN, format!("after the deploy, copies of the PKI folder plan {left:?}"))?;
            self.plan_with_all_copies(&Request { cuts_off_clients: true, ..DEPLOY.request(old.clone(), 0) }).await?;
        }
        let rollback = Command::Rollback.request(new, 0);
        if case.edits.iter().any(|edit| edit.rollback == Rollback::Refused) {
            self.require_refusal(&rollback, ExitStatus::Refused).await?;
        } else {
            let users = self.site.borrow().users.clone();
            self.apply(&rollback, &self.plan(&rollback).await?, case).await?;
            require(self.site.borrow().users == users, 8, "the rollback has changed etcd's users")?;
            self.require_state_of(&before, &old, case)?;
            let pids = self.pids();
            self.succeed(&DEPLOY.request(old, 0)).await?;
            require(self.keeps_processes(&pids, case), 8, "after the rollback, the old inventory restarts a member")?;
        }
        let may_restart = case.edits.iter().any(|edit| edit.restarts != Some(false));
        require(may_restart || self.keeps_processes(&pids, case), 24, "a member was restarted")?;
        Ok(match (cuts_off, effects.is_empty()) {
            (true, _) => Outcome::CutOff,
            (false, false) => Outcome::Announced,
            (false, true) => Outcome::Unnoticed,
        })
    }

    /// Plans a deploy with each kind of copy of the PKI folder, and returns the changes and errors on which all agree.
    async fn plan_with_all_copies(&self, request: &Request) -> Checked<String> {
        let has_ca = self.site.borrow().machines[0].disk.files().is_some_and(|files| files.certificates.is_some());
        let mut first_plan = None;
        // Members without TLS show no CA that could stand in for a missing folder.
        for kind in CopyKind::ALL.into_iter().filter(|kind| has_ca || *kind != CopyKind::Missing) {
            self.workplace.copy.replace(Some(FolderCopy::create(kind, &self.workplace, &request.inventory)));
            let ended = self.plan(request).await;
            self.workplace.copy.take();
            let ended = ended?;
            let plan = changes_in(&ended).join("; ") + &errors_in(&ended);
            let first_plan = first_plan.get_or_insert_with(|| plan.clone());
            require(
                plan == *first_plan,
                SAME_PLAN,
                format!("the copy {kind:?} plans {plan:?}, and another {first_plan:?}"),
            )?;
        }
        Ok(first_plan.unwrap_or_default())
    }

    /// `None` if it is refused when it is read.
    fn inventory(&self, case: &Case, parts: &[&Value]) -> Checked<Option<Arc<Inventory>>> {
        match self.workplace.inventory(case.has_auth, parts) {
            Ok(inventory) => Ok(Some(inventory)),
            Err(error) => self.require_reason(case, &error).map(|()| None),
        }
    }

    /// Runs the request of a plan to its end. Clients notice only what that plan has announced, and nothing is left to do.
    async fn apply(&self, request: &Request, plan: &Ended, case: &Case) -> Checked {
        let (calls, effects) = (working_calls(&self.site.borrow()), effects_in(plan));
        if case.has_kills {
            self.kill(request, plan, case.killed_at_step).await;
        }
        let ended = self.run(request).await?;
        self.require_success(&ended)?;
        if let Some(what) = difference(plan, &ended).filter(|_| !case.has_kills) {
            return Err(Violation { invariant: 15, what });
        }
        if let Some(what) = find_unannounced_effect(&self.site.borrow(), &calls, &effects, &request.inventory) {
            return Err(Violation { invariant: 23, what: format!("{what}, and the plan had {effects:?}") });
        }
        require(!crate::users::has_outdated_watch(&self.site.borrow()), 5, "a watch has outlasted its right")?;
        let is_connected = (0..HOSTS).any(|place| !connections_to(&self.site.borrow(), place).is_empty());
        require(is_connected || request.cuts_off_clients, 23, "the client is cut off without the user's consent")?;
        let again = self.plan(request).await?;
        let (exit, left) = (exit_of(&again), changes_in(&again));
        require(
            exit == ExitStatus::Done && left.is_empty(),
            5,
            format!("the next plan ends with {exit:?}, and has {left:?}"),
        )
    }

    /// Kills a run at this step, or at any. The pause afterwards may outlast the hosts' rollback timers.
    async fn kill(&self, request: &Request, plan: &Ended, at_step: Option<usize>) {
        let mut random = Random::new(self.site.borrow_mut().random.next());
        let changes = changes_in(plan).len();
        let (step, call) = (Trigger::Step(1 + random.below(3 * changes)), Trigger::Call(random.below(6 * changes)));
        let trigger = at_step.map_or_else(|| random.pick(&[step, step, call]), Trigger::Step);
        self.site.borrow_mut().faults = vec![(trigger, Fault::Killed)];
        if matches!(request.intent, Intent::Deploy { .. }) {
            self.site.borrow_mut().failed_deploy =
                Some(model::cluster::last_deploy::unix_millis(self.shared.clock.date()));
        }
        self.execute(request).await;
        tokio::time::sleep(Duration::from_secs(random.pick(&[0, 3, 120]))).await;
    }

    /// Checks that a rollback has brought back what ran before, and what the client could use.
    fn require_state_of(&self, before: &Site, old: &Inventory, case: &Case) -> Checked {
        let site = self.site.borrow();
        let failed = |what| Violation { invariant: 8, what: format!("after the rollback, {what}") };
        // No spec has credentials.
        let keeps_job =
            case.edits.iter().any(|edit| edit.rollback == Rollback::KeepsJob || edit.edit.get("auth").is_some());
        for place in 0..HOSTS {
            let (was, is) = (&before.machines[place].disk, &site.machines[place].disk);
            runs_with(&site, place, &was.files().and_then(Setup::of).expect("it was deployed")).map_err(failed)?;
            let (was, is) = (&was.extras, &is.extras);
            let has_job = was.job == is.job || (keeps_job && was.job.is_some() && is.job.is_some());
            if !has_job || was.marks_unit != is.marks_unit {
                return Err(failed(format!("{} has another backup job, or other time marks", name(place))));
            }
        }
        find_unannounced_effect(&site, &working_calls(before), &[], old).map(failed).map_or(Ok(()), Err)
    }

    /// Checks that an edit is refused for the reason in the table.
    fn require_reason(&self, case: &Case, errors: &str) -> Checked {
        let [edit] = case.edits[..] else { return Ok(()) };
        let has_words = edit.says.iter().all(|words| errors.contains(&self.workplace.fill(words, 0)));
        require(has_words, 24, format!("the table says {:?}, and the edit is refused: {errors}", edit.says))
    }

    async fn require_refusal(&self, request: &Request, expected: ExitStatus) -> Checked {
        let exit = exit_of(&self.without_changes(request).await?);
        require(exit == expected, 15, format!("the run ends with {exit:?} instead of {expected:?}"))
    }

    async fn plan(&self, request: &Request) -> Checked<Ended> {
        self.without_changes(&Request { dry_run: true, ..request.clone() }).await
    }

    async fn without_changes(&self, request: &Request) -> Checked<Ended> {
        let ended = self.run(request).await?;
        let controller = &self.site.borrow().controller;
        require(controller.steps + controller.changes == 0, 12, "a plan or a refused run has changed a host")?;
        Ok(ended)
    }

    async fn succeed(&self, request: &Request) -> Checked {
        self.require_success(&self.run(request).await?)
    }

    /// Checks that a run has left all members healthy, and able to call each other.
    fn require_success(&self, ended: &Ended) -> Checked {
        require(
            exit_of(ended) == ExitStatus::Done,
            5,
            format!("without any fault, the run fails: {}", errors_in(ended)),
        )?;
        let mut site = self.site.borrow_mut();
        for place in 0..HOSTS {
            let is_settled = site.is_healthy(place) && !site.machines[place].disk.unconfirmed();
            require(is_settled, 8, format!("{} is not healthy or not confirmed", name(place)))?;
            let is_called = (0..HOSTS).all(|from| from == place || can_call(&site, from, place) == Some(true));
            require(is_called, 25, format!("a peer cannot call {} at its URL in the member list", name(place)))?;
            check_dependent(&mut site, place);
        }
        Ok(())
    }

    async fn run(&self, request: &Request) -> Checked<Ended> {
        let ended = self.execute(request).await;
        ended.ok_or_else(|| self.site.borrow().invariants.violation.clone().expect("nothing else ends a run early"))
    }

    /// `None` if the run was killed, or has broken an invariant.
    async fn execute(&self, request: &Request) -> Option<Ended> {
        let command = if matches!(request.intent, Intent::Rollback { .. }) { "rollback" } else { "deploy" };
        self.site.borrow_mut().advance(self.shared.clock.now());
        self.site.borrow_mut().record(|| format!("RUN {command}, dry run {}", request.dry_run));
        self.runner.execute(&self.site, request, Variant::Base, &Agrees, &self.shared).await
    }

    /// Whether the members still have these processes. Only a host that cannot close connections may have restarted its member.
    fn keeps_processes(&self, pids: &[u32], case: &Case) -> bool {
        (0..HOSTS).all(|place| self.pids()[place] == pids[place] || case.host_that_cannot_close == Some(place))
    }

    fn pids(&self) -> Vec<u32> {
        self.site.borrow().machines.iter().map(|machine| machine.last_pid).collect()
    }
}
