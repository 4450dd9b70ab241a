//! Runs the program against a simulated site, with the parts that a mutant replaces.

use crate::controller::Sim;
use crate::facts::observe;
use crate::fault::Trigger;
use crate::host_files::{Cache, Variant};
use crate::machine::Stage;
use crate::scenario::{PlaybookKind, playbook};
use crate::shared::{Clock, DecideMembership, Shared, ShowFacts};
use crate::site::{Controller, Site};
use common::error::{ExitStatus, Explain, line};
use diagnosis::finding::Finding;
use etcd::identity::ClusterId;
use model::cluster::bootstrap::membership;
use model::cluster::gate::{GateFn, gate};
use model::desired::Membership;
use model::desired::config::{CLUSTER_ID, value_of};
use model::inventory::{Host, Inventory, SafeguardGoal, Safeguards};
use operations::engine::Run;
use operations::playbook::Playbook;
use operations::{Intent, NextPassFn, NotStarted, Outcome, Request, Settings, User, next_pass};
use report::Reporter;
use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::future::Future as _;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The time limit for a run. No run may take longer.
const TIME_LIMIT: Duration = Duration::from_secs(1800);
/// The maximum number of calls in a run.
const MAX_CALLS: usize = 200_000;

/// Runs histories in one thread.
pub struct Runner {
    pub cache: Cache,
    pub reporter: Reporter,
    /// The clock is paused, and advances only while all tasks wait.
    runtime: Runtime,
    /// Clusters that were deployed without faults, by size.
    pub deployed: RefCell<HashMap<usize, Site>>,
    /// The cluster with which each history of edits begins.
    pub before_edits: OnceCell<Site>,
    /// Whether units refuse to start a member that has lost its data.
    pub guard: bool,
    /// Whether members join with a vote, and not as learners.
    pub votes_at_once: bool,
    pub gate: GateFn,
    pub next_pass: NextPassFn,
    pub decide: DecideMembership,
    /// Changes the facts about a host before tasks see them.
    pub show: ShowFacts,
    /// Changes a finding before `explain` prints it.
    pub print: fn(&mut Finding),
    pub playbooks: fn(PlaybookKind) -> &'static Playbook,
}

impl Runner {
    pub fn new() -> Self {
        Self {
            cache: Cache::default(),
            reporter: Reporter::new(Vec::new()),
            runtime: Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime"),
            deployed: RefCell::default(),
            before_edits: OnceCell::new(),
            guard: true,
            votes_at_once: false,
            gate,
            next_pass,
            decide: membership,
            show: |facts| facts,
            print: |_| {},
            playbooks: playbook,
        }
    }

    pub fn shared(&self, patience: Duration, clock: Clock) -> Shared {
        Shared { decide: self.decide, show: self.show, patience, clock }
    }

    pub fn block_on<T, F: Future<Output = T>>(&self, work: impl FnOnce(Clock) -> F, at: u64) -> T {
        self.cache.limit_size();
        self.runtime.block_on(async { work(Clock::new(at)).await })
    }

    /// Runs the program once. `None` if it was killed.
    pub async fn execute(
        &self,
        site: &RefCell<Site>,
        request: &Request,
        variant: Variant,
        user: &impl User,
        shared: &Shared,
    ) -> Option<Result<Outcome, NotStarted>> {
        let outage = match &request.intent {
            Intent::Stop => request.limit.is_empty(),
            Intent::Certificates { allow_outage, .. } => *allow_outage,
            intent => matches!(intent, Intent::Destroy { .. } | Intent::Restore { .. }),
        };
        site.borrow_mut().controller = Controller { outage, ..Controller::default() };
        let mut sim = Sim::new(site, &self.cache, &request.inventory, variant, request.nonce, shared);
        let settings = Settings {
            reporter: &self.reporter,
            health_timeout: shared.patience,
            forks: 64,
            ask: None,
            stop: sim.stop.subscribe(),
            gate: self.gate,
            next_pass: self.next_pass,
        };
        let mut work = pin!(operations::run(request, &mut sim, user, &settings));
        let mut limit = pin!(tokio::time::sleep(TIME_LIMIT));
        let ended = std::future::poll_fn(|context| {
            let ended = work.as_mut().poll(context);
            let mut site = site.borrow_mut();
            if site.controller.calls > MAX_CALLS || limit.as_mut().poll(context).is_ready() {
                site.invariants.report(4, "the run does not end".to_owned());
            }
            if site.controller.dead || site.invariants.violation.is_some() {
                Poll::Ready(None)
            } else {
                ended.map(Some)
            }
        });
        let ended = ended.await;
        let mut site = site.borrow_mut();
        site.advance(shared.clock.now());
        // Faults for this run do not start in the next one.
        site.faults.iter_mut().for_each(|(trigger, _)| *trigger = Trigger::At(0));
        site.record(|| match &ended {
            None => "the controller is dead".to_owned(),
            Some(Err(error)) => format!("the run does not start: {}", line(error)),
            Some(Ok(Outcome { run, .. })) => {
                let failures =
                    run.failures.iter().map(|failure| format!("; {} (exit {})", line(failure), failure.exit().code()));
                format!(
                    "the run ends, {} changes, stopped in {:?}{}",
                    run.changes,
                    run.stopped_in,
                    failures.collect::<String>()
                )
            }
        });
        ended
    }

    /// How a host differs from the inventory.
    pub fn why_not_deployed(
        &self,
        site: &Site,
        inventory: &Inventory,
        host: &Host,
        variant: Variant,
    ) -> Option<&'static str> {
        let place = site.addresses.place_of(&host.address);
        let machine = &site.machines[place];
        let environment = machine.disk.files().map(|files| files.environment.text.clone()).unwrap_or_default();
        let recorded = value_of(&environment, CLUSTER_ID).and_then(|id| id.parse().ok()).unwrap_or(ClusterId(0));
        let mut host = host.clone();
        // A member that had another unit gets its checks only with the deploy after the one that has replaced that unit.
        if site.has_had_other_units {
            host.safeguard_goal = SafeguardGoal::Exactly(Safeguards::in_environment(&environment));
        }
        let host = &host;
        let desired = self.cache.desired(inventory, host, (variant, site.folder), &Membership::Standing(recorded), &[]);
        Some(if machine.stage() != Some(Stage::Ready) || !site.is_healthy(place) {
            "is not healthy"
        } else if environment != desired.environment || machine.runs() != Some(&desired.digest) {
            "does not run with the desired files"
        } else if machine.disk.unconfirmed() || machine.timer.is_some() {
            "still has its rollback timer running"
        } else if observe(machine, host, place).has_leftovers() {
            "still has staged files"
        } else if !site.votes(place) {
            "has no vote"
        } else {
            return None;
        })
    }
}

/// Checks that the run completed, or failed with a reason and a valid exit status. A request that `may_be_wrong` may name a
/// host that does not fit.
pub fn check_reasons(site: &mut Site, run: &Run, may_be_wrong: bool) {
    let interrupted = site.controller.interrupted;
    for failure in &run.failures {
        let fits = match failure.exit() {
            ExitStatus::Failed | ExitStatus::Unhealthy | ExitStatus::Refused | ExitStatus::RolledBack => true,
            ExitStatus::Interrupted => interrupted,
            ExitStatus::Usage => may_be_wrong,
            _ => false,
        };
        // A message that ends with a colon lacks its reason.
        let said = failure.source.to_string();
        let reason = said.rsplit(": ").next().is_some_and(|reason| !reason.trim().is_empty());
        if !fits || !reason || failure.host.is_empty() {
            site.invariants.report(4, format!("a run ended with {:?}: `{}`", failure.exit(), line(failure)));
        }
    }
    if run.failures.is_empty() && run.stopped_in.is_some() && !interrupted {
        site.invariants.report(4, "a run stopped without a reason".to_owned());
    }
}
