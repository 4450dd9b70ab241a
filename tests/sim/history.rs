//! A history: a cluster, the desired changes, the faults meanwhile, and the checks of the outcome.

use crate::host_files::Variant;
use crate::invariants::Violation;
use crate::machine::{Bad, Machine};
use crate::random::Random;
use crate::request::Agrees;
use crate::runner::{Runner, check_reasons};
use crate::scenario::{Order, PlaybookKind, Scenario};
use crate::shared::{Clock, Shared};
use crate::site::Site;
use common::error::{ExitStatus, Explain, line};
use model::cluster::health::quorum;
use operations::engine::Run;
use std::cell::RefCell;
use std::time::Duration;

/// The time in milliseconds after which every host has rolled back a failed change, and its member runs again.
const ROLLBACK_TIME: u64 = 300_000;
/// The maximum number of runs that the cluster may need after all faults have ended.
const MAX_EXTRA_RUNS: usize = 4;

impl Runner {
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
    pub fn deployed(&self, hosts: usize) -> Site {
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
        for host in &inventory.hosts {
            let is_alone = site.clusters.len() == 1 && site.clusters[0].members.len() == hosts;
            let why = self.why_not_deployed(site, &inventory, host, variant);
            if let Some(why) = why.or((!is_alone).then_some("is not in the only cluster, or that has other members")) {
                site.invariants.report(5, format!("the run reported success, but {} {why}", host.name));
            }
        }
    }

    /// Runs the program once. `None` if it was killed.
    async fn run(&self, site: &RefCell<Site>, order: Order, number: usize, shared: &Shared) -> Option<Run> {
        let began = site.borrow().now;
        site.borrow_mut().record(|| format!("RUN {number}: {order:?}"));
        let request = order.request(self.cache.inventory(order.hosts, order.variant), self.playbooks, number as u64);
        let run = self.execute(site, &request, order.variant, &Agrees, shared).await?.expect("the playbook fits").run;
        check_end(&mut site.borrow_mut(), &run, began, order);
        Some(run)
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

/// Checks the result of a run.
fn check_end(site: &mut Site, run: &Run, began: u64, order: Order) {
    check_reasons(site, run, false);
    // The run cannot know of crashes after its last observation.
    let odd = |machine: &Machine| machine.slow || machine.died > site.controller.asked_at;
    let quiet = site.last_fault.is_none_or(|last_fault| last_fault < began) && !site.machines.iter().any(odd);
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
