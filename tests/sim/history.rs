//! A history: a cluster, the desired changes, the faults meanwhile, and the checks of the outcome.

use crate::controller::Sim;
use crate::facts::observe;
use crate::fault::Trigger;
use crate::host_files::{Cache, Variant};
use crate::invariants::Violation;
use crate::machine::{Bad, Machine, Stage};
use crate::random::Random;
use crate::request::Agrees;
use crate::scenario::{Order, PlaybookKind, Scenario, playbook};
use crate::shared::{Clock, DecideMembership, Shared, ShowFacts};
use crate::site::{Controller, Site};
use common::error::{ExitStatus, Explain, line};
use etcd::identity::ClusterId;
use etcd_ha::cluster::bootstrap::membership;
use etcd_ha::cluster::gate::{GateFn, gate};
use etcd_ha::cluster::health::quorum;
use etcd_ha::desired::Membership;
use etcd_ha::desired::config::{CLUSTER_ID, value_of};
use etcd_ha::engine::Run;
use etcd_ha::operations::{self, NextPassFn, Settings, next_pass};
use etcd_ha::playbook::Playbook;
use etcd_ha::report::Reporter;
use std::cell::RefCell;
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
/// The time in milliseconds after which every host has rolled back a failed change, and its member runs again.
const ROLLBACK_TIME: u64 = 300_000;
/// The maximum number of runs that the cluster may need after all faults have ended.
const MAX_EXTRA_RUNS: usize = 4;

/// Runs histories in one thread.
pub struct Runner {
    cache: Cache,
    reporter: Reporter,
    /// The clock is paused, and advances only while all tasks wait.
    runtime: Runtime,
    /// Clusters that were deployed without faults, by size.
    deployed: RefCell<HashMap<usize, Site>>,
    /// Whether units refuse to start a member that has lost its data.
    pub guard: bool,
    /// Whether members join with a vote, and not as learners.
    pub votes_at_once: bool,
    pub gate: GateFn,
    pub next_pass: NextPassFn,
    pub decide: DecideMembership,
    /// Changes the facts about a host before tasks see them.
    pub show: ShowFacts,
    pub playbooks: fn(PlaybookKind) -> &'static Playbook,
}

impl Runner {
    pub fn new() -> Self {
        Self {
            cache: Cache::default(),
            reporter: Reporter::new(Vec::new()),
            runtime: Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime"),
            deployed: RefCell::default(),
            guard: true,
            votes_at_once: false,
            gate,
            next_pass,
            decide: membership,
            show: |facts| facts,
            playbooks: playbook,
        }
    }

    /// Runs the history of `seed`. Returns the first violation, and the trace if it is requested.
    pub fn run_history(&self, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
        let mut random = Random::new(seed);
        let scenario = Scenario::new(&mut random);
        let mut site =
            if scenario.first { Site::new(scenario.hosts, random.clone()) } else { self.deployed(scenario.hosts) };
        scenario.prepare(&mut site, &mut random);
        site.random = random;
        site.guard = self.guard;
        site.votes_at_once = self.votes_at_once;
        site.trace = with_trace.then(|| format!("{scenario:?}\n"));
        let site = self.block_on(|clock| self.simulate(site, &scenario, clock), scenario.now());
        (site.invariants.violation, site.trace.unwrap_or_default())
    }

    /// A healthy cluster with this number of members.
    fn deployed(&self, hosts: usize) -> Site {
        if let Some(site) = self.deployed.borrow().get(&hosts) {
            return site.clone();
        }
        let site = Site::new(hosts, Random::new(hosts as u64));
        let site = self.block_on(
            |clock| async move {
                let site = RefCell::new(site);
                let shared = self.shared(Duration::from_secs(6), clock);
                let run = self.run(&site, Order::deploy(hosts, Variant::Base), 0, &shared).await;
                assert!(run.is_some_and(|run| run.failures.is_empty()), "a deploy without any fault");
                site.into_inner()
            },
            0,
        );
        assert!(site.now < crate::scenario::BEGIN, "{}", site.now);
        self.deployed.borrow_mut().insert(hosts, site.clone());
        site
    }

    fn shared(&self, patience: Duration, clock: Clock) -> Shared {
        Shared { decide: self.decide, show: self.show, patience, clock }
    }

    fn block_on<T, F: Future<Output = T>>(&self, work: impl FnOnce(Clock) -> F, at: u64) -> T {
        self.runtime.block_on(async { work(Clock::new(at)).await })
    }

    async fn simulate(&self, site: Site, scenario: &Scenario, clock: Clock) -> Site {
        let site = RefCell::new(site);
        let shared = self.shared(scenario.patience, clock);
        site.borrow_mut().advance(clock.now());
        site.borrow_mut().arm_faults();
        for (number, pause) in scenario.runs.iter().enumerate() {
            let run = self.run(&site, scenario.order, number + 1, &shared).await;
            if !scenario.first && matches!(scenario.bad, Some(Bad::Crashes | Bad::Hangs | Bad::Refuses)) {
                check_quorum(&mut site.borrow_mut());
            }
            if site.borrow().invariants.violation.is_some() {
                return site.into_inner();
            }
            tokio::time::sleep(Duration::from_millis(*pause)).await;
            site.borrow_mut().advance(clock.now());
            if run.is_some_and(|run| run.failures.is_empty() && run.stopped_in.is_none()) {
                break;
            }
        }
        site.borrow_mut().end_all_faults();
        scenario.settle_foreign(&mut site.borrow_mut());
        tokio::time::sleep(Duration::from_millis(scenario.rest)).await;
        site.borrow_mut().advance(clock.now());
        self.check_convergence(&site, scenario.then, &shared).await;
        site.into_inner()
    }

    /// Checks that a few runs reach the desired state after all faults have ended, and that one more run changes nothing.
    async fn check_convergence(&self, site: &RefCell<Site>, then: Order, shared: &Shared) {
        let mut last = String::new();
        let mut deploys = 0;
        for further in 0..MAX_EXTRA_RUNS * 3 {
            let order = next_order(&site.borrow(), then);
            let run = self.run(site, order, 100 + further, shared).await;
            let Some(run) = run else { return };
            if site.borrow().invariants.violation.is_some() || site.borrow().is_beyond_repair() {
                return;
            }
            let deployed = order.playbook == PlaybookKind::Deploy;
            if run.failures.is_empty() && !deployed {
                continue;
            }
            if run.failures.is_empty() {
                let again = self.run(site, then, 200, shared).await;
                let mut site = site.borrow_mut();
                match again {
                    Some(run) if run.changes == 0 && run.failures.is_empty() => self.check_hosts(&mut site, then),
                    Some(run) => {
                        let failures: Vec<String> = run.failures.iter().map(|failure| line(failure)).collect();
                        let what = format!("one more run made {} changes {failures:?}", run.changes);
                        site.invariants.report(5, what);
                    }
                    None => {}
                }
                return;
            }
            let spares_none = site.borrow().clusters.first().is_some_and(|cluster| cluster.voters().len() == 2);
            if spares_none && run.failures.iter().all(|failure| failure.exit() == ExitStatus::Refused) {
                return;
            }
            last = run.failures.iter().map(|failure| line(failure)).collect::<Vec<_>>().join("; ");
            deploys += usize::from(deployed);
            if deploys == MAX_EXTRA_RUNS {
                break;
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
            site.borrow_mut().advance(shared.clock.now());
        }
        site.borrow_mut().invariants.report(5, format!("further runs did not reach the desired state: {last}"));
    }

    fn check_hosts(&self, site: &mut Site, order: Order) {
        let Order { hosts, variant, .. } = order;
        for place in hosts..site.machines.len() {
            let machine = &site.machines[place];
            if machine.can_start() {
                site.invariants.report(5, format!("node{:02} can still start its removed member", place + 1));
            }
        }
        let inventory = self.cache.inventory(hosts, variant);
        for (place, host) in inventory.hosts.iter().enumerate() {
            let machine = &site.machines[place];
            let environment = machine.disk.files().map(|files| files.environment.text.clone()).unwrap_or_default();
            let recorded = value_of(&environment, CLUSTER_ID).and_then(|id| id.parse().ok()).unwrap_or(ClusterId(0));
            let desired = self.cache.desired(&inventory, host, variant, &Membership::Standing(recorded), &[]);
            let why = if machine.stage() != Some(Stage::Ready) || !site.is_healthy(place) {
                "is not healthy"
            } else if environment != desired.environment || machine.runs() != Some(&desired.digest) {
                "does not run with the desired files"
            } else if machine.disk.unconfirmed() || machine.timer.is_some() {
                "still has its rollback timer running"
            } else if observe(machine, host, place).has_leftovers() {
                "still has staged files"
            } else if site.clusters.len() != 1 || site.clusters[0].members.len() != hosts || !site.votes(place) {
                "has no vote in the only cluster"
            } else {
                continue;
            };
            site.invariants.report(5, format!("the run reported success, but node{:02} {why}", place + 1));
        }
    }

    /// Runs the program once. `None` if it was killed.
    async fn run(&self, site: &RefCell<Site>, order: Order, number: usize, shared: &Shared) -> Option<Run> {
        let began = {
            let mut site = site.borrow_mut();
            site.controller = Controller::default();
            site.record(|| format!("RUN {number}: {order:?}"));
            site.now
        };
        let inventory = self.cache.inventory(order.hosts, order.variant);
        let mut sim = Sim::new(site, &self.cache, &inventory, order.variant, number as u64, shared);
        let request = order.request(inventory, self.playbooks);
        let settings = Settings {
            reporter: &self.reporter,
            health_timeout: shared.patience,
            forks: 64,
            ask: None,
            stop: sim.stop.subscribe(),
            gate: self.gate,
            next_pass: self.next_pass,
        };
        let mut work = pin!(operations::run(&request, &mut sim, &Agrees, &settings));
        let mut limit = pin!(tokio::time::sleep(TIME_LIMIT));
        let ended = std::future::poll_fn(|context| {
            if let Poll::Ready(ended) = work.as_mut().poll(context) {
                return Poll::Ready(Some(ended));
            }
            let mut site = site.borrow_mut();
            if site.controller.calls > MAX_CALLS || limit.as_mut().poll(context).is_ready() {
                site.invariants.report(4, "the run does not end".to_owned());
            }
            if site.controller.dead || site.invariants.violation.is_some() { Poll::Ready(None) } else { Poll::Pending }
        });
        let run = ended.await.map(|run| run.expect("the playbook fits").run);
        let mut site = site.borrow_mut();
        site.advance(shared.clock.now());
        // Faults for this run do not start in the next one.
        site.faults.iter_mut().for_each(|(trigger, _)| *trigger = Trigger::At(0));
        match &run {
            None => site.record(|| "the controller is dead".to_owned()),
            Some(run) => check_end(&mut site, run, began, order),
        }
        run
    }
}

/// What the user runs to get to `then`: first, members that lost their disks are replaced, for which the others need a quorum.
/// Then hosts that can still start a removed member are named again, since a removal was interrupted or did not reach them.
fn next_order(site: &Site, then: Order) -> Order {
    let removed = (then.hosts..site.machines.len()).find(|place| site.machines[*place].can_start());
    let removal = |place| Order { playbook: PlaybookKind::Remove(place), hosts: place + 1, ..then };
    let order = removed.map_or(then, removal);
    let lost = (0..then.hosts).find(|place| site.has_lost_data(*place));
    let has_leader = site.clusters.iter().any(|cluster| cluster.leader.is_some());
    let repair = if has_leader { PlaybookKind::Replace } else { PlaybookKind::DeployWithout };
    lost.map_or(order, |place| Order { playbook: repair(place), ..order })
}

/// Checks that a bad change does not break the quorum: some time after the run, enough members serve again. Hosts that
/// lost power or their disk need another run.
fn check_quorum(site: &mut Site) {
    if site.disks_lost > 0 || site.machines.iter().any(|machine| !machine.up || machine.boot > 0) {
        return;
    }
    let mut later = site.clone();
    later.trace = None;
    later.restore_hosts();
    later.advance(site.now + ROLLBACK_TIME);
    let Some(cluster) = later.clusters.first() else { return };
    let voters = cluster.voters();
    let (hosts, healthy) = (voters.len(), voters.iter().filter(|place| later.is_healthy(**place)).count());
    if healthy < quorum(hosts) {
        site.invariants.report(7, format!("after a bad change only {healthy} of {hosts} members serve"));
    }
}

/// Checks that the run completed, or failed with a reason and a valid exit status.
fn check_end(site: &mut Site, run: &Run, began: u64, order: Order) {
    for failure in &run.failures {
        site.record(|| format!("failed: {} (exit {})", line(failure), failure.exit().code()));
    }
    site.record(|| format!("the run ends, {} changes, stopped in {:?}", run.changes, run.stopped_in));
    let interrupted = site.controller.interrupted;
    // The run cannot know of crashes after its last observation.
    let odd = |machine: &Machine| machine.slow || machine.died > site.controller.asked_at;
    let quiet = site.last_fault.is_none_or(|last_fault| last_fault < began) && !site.machines.iter().any(odd);
    for failure in &run.failures {
        let fits = match failure.exit() {
            ExitStatus::Failed | ExitStatus::Unhealthy | ExitStatus::Refused | ExitStatus::RolledBack => true,
            ExitStatus::Interrupted => interrupted,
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
    let leaves = match order.playbook {
        PlaybookKind::Remove(place) => Some(place),
        PlaybookKind::Prune => Some(order.hosts),
        _ => None,
    };
    let is_listed = |place: &usize| site.clusters.iter().any(|cluster| cluster.at(*place).is_some());
    if let Some(place) = leaves.filter(is_listed).filter(|_| run.exit() == ExitStatus::Done) {
        site.invariants.report(8, format!("a run reported success, but node{:02} is still a member", place + 1));
    }
    if run.failures.is_empty() && run.stopped_in.is_none() && quiet && order.playbook == PlaybookKind::Deploy {
        for place in 0..order.hosts {
            if !site.is_healthy(place) || site.machines[place].disk.unconfirmed() {
                site.invariants.report(
                    4,
                    format!("a run reported success, but node{:02} is not healthy or not confirmed", place + 1),
                );
            }
        }
    }
}
