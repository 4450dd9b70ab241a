//! A sequence: any built-in commands one after the other, with kills and host faults between and within them.

use crate::clients::{Consent, Content};
use crate::command::{Command, is_restoring, places};
use crate::controller::Sim;
use crate::copies::check_nothing_is_undone;
use crate::dependent::{check_dependents, install_dependents};
use crate::evidence::snapshot_of;
use crate::failed_steps::check_automatic_undo;
use crate::fault::{Fault, Trigger};
use crate::host_files::{MAX_HOSTS, Variant, inventory_text, place};
use crate::invariants::Violation;
use crate::machine::Time;
use crate::promises::{check_choices, check_exit, is_in_order};
use crate::random::Random;
use crate::runner::{Runner, check_reasons};
use crate::scenario::{BEGIN, any_fault};
use crate::shared::{Clock, Shared};
use crate::site::{Controller, Site};
use crate::style::{Ended, STYLES, Style, difference, exit_of};
use crate::user::Operator;
use common::error::{ExitStatus, Explain as _};
use diagnosis::Details;
use diagnosis::finding::Finding;
use model::cluster::health::{Verdict, quorum};
use model::cluster::left_out::left_out;
use model::cluster::{Cluster, Needs};
use model::inventory::with_version;
use operations::{Data, Evidence, Request, advise};
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// How long a member may take to become healthy.
const PATIENCE: Duration = Duration::from_secs(6);

pub struct Sequence<'a> {
    pub runner: &'a Runner,
    pub site: RefCell<Site>,
    pub shared: Shared,
    /// The number of runs so far.
    runs: Cell<u64>,
    style: Style,
}

impl Runner {
    /// Runs the sequence of `seed`. Returns the first violation, and the trace if it is requested.
    pub fn run_sequence(&self, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
        let mut random = Random::new(seed);
        let hosts = random.pick(&[1, 2, 3, 3, 3, 3, 3, 5]);
        self.on_cluster(hosts, random.next(), with_trace, async |sequence| sequence.play(&mut random).await)
    }

    /// Plays a history that begins with a healthy cluster of this size.
    pub fn on_cluster(
        &self,
        hosts: usize,
        seed: u64,
        with_trace: bool,
        play: impl AsyncFnOnce(&Sequence<'_>),
    ) -> (Option<Violation>, String) {
        let mut site = self.deployed(hosts);
        site.add_hosts(MAX_HOSTS);
        site.inventory = inventory_text(hosts, Variant::Base);
        (site.random, site.trace) = (Random::new(seed), with_trace.then(String::new));
        self.on_site(site, Random::new(!seed).pick(&STYLES), play)
    }

    pub fn on_site(
        &self,
        mut site: Site,
        style: Style,
        play: impl AsyncFnOnce(&Sequence<'_>),
    ) -> (Option<Violation>, String) {
        install_dependents(&mut site);
        let play = async |clock| {
            let sequence = Sequence { style, ..Sequence::new(self, site, clock, 0) };
            play(&sequence).await;
            sequence.site.into_inner()
        };
        let site = self.block_on(play, BEGIN);
        (site.invariants.violation, site.trace.unwrap_or_default())
    }
}

/// The verdict, if the members can be asked.
fn verdict_of(cluster: &Cluster<'_>) -> Option<Verdict> {
    cluster.members.as_ref().map(|members| members.verdict)
}

impl<'a> Sequence<'a> {
    fn new(runner: &'a Runner, site: Site, clock: Clock, runs: u64) -> Self {
        let (site, shared) = (RefCell::new(site), runner.shared(PATIENCE, clock));
        Self { runner, site, shared, runs: Cell::new(runs), style: Style::Yes }
    }

    /// A copy of this moment, on which a command can run without an effect on this history.
    pub fn twin(&self) -> Self {
        let site = self.site.borrow().without_trace();
        let clock = Clock::new(site.now);
        Self::new(self.runner, site, clock, self.runs.get())
    }

    fn has_failed(&self) -> bool {
        self.site.borrow().invariants.violation.is_some()
    }

    pub fn hosts(&self) -> Vec<usize> {
        let site = self.site.borrow();
        places(&site, &self.runner.cache.parsed(&site.inventory))
    }

    pub async fn pause(&self, time: Time) {
        tokio::time::sleep(Duration::from_millis(time)).await;
        self.site.borrow_mut().advance(self.shared.clock.now());
    }

    async fn play(&self, random: &mut Random) {
        for number in 0..random.between(2, 6) {
            self.pause(random.pick(&[100, 3000, 30_000])).await;
            let hosts = self.hosts();
            if number == 0 || random.percent(30) {
                take_backup(&mut self.site.borrow_mut(), &hosts);
            }
            cause_mishap(&mut self.site.borrow_mut(), &hosts, random);
            self.pause(random.pick(&[0, 3000, 3000])).await;
            let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
            let command = Command::choose(&mut self.site.borrow_mut(), &inventory, random);
            self.command(&command, &hosts, random).await;
            self.check_status().await;
            if self.has_failed() {
                return;
            }
        }
        self.site.borrow_mut().end_all_faults();
        self.pause(30_000).await;
        self.check_status().await;
        self.check_rescue().await;
    }

    /// Runs a command, perhaps with faults. After a kill, the user mostly runs it again.
    pub async fn command(&self, command: &Command, hosts: &[usize], random: &mut Random) {
        let (calls, steps) = (random.below(40 * hosts.len()), random.below(25 * hosts.len()));
        let trigger =
            random.pick(&[Trigger::Call(calls), Trigger::Step(steps), Trigger::Step(steps), Trigger::PassDone]);
        let faults = match random.below(10) {
            0..=3 => vec![(trigger, Fault::Killed)],
            4 => vec![(trigger, any_fault(random, hosts))],
            5 => vec![(trigger, any_fault(random, hosts)), (Trigger::Step(steps + random.below(20)), Fault::Killed)],
            _ => Vec::new(),
        };
        let (before, runs) = (self.site.borrow().without_trace(), self.runs.get());
        let is_only_killed = matches!(faults[..], [(_, Fault::Killed)]);
        self.site.borrow_mut().faults = faults;
        if self.run(command, random.percent(95)).await.is_some() || random.percent(30) {
            return;
        }
        for pause in [random.pick(&[0, 1000]), 60_000] {
            self.pause(pause).await;
            self.finish_undo_of_failed_restore(command, &before).await;
            let exit = self.run(command, true).await;
            if exit.is_none_or(|exit| exit == ExitStatus::Done)
                || self.runner.fulfils(command, &before, &self.site.borrow()).is_ok()
            {
                return;
            }
        }
        if is_only_killed && self.succeeds_unkilled(command, before, runs).await {
            self.site.borrow_mut().invariants.report(5, format!("after a kill, {command:?} does not finish the job"));
        }
    }

    /// If a restore was killed while it undid its own work, the next one refuses, and advises `restore --undo`. Follows that advice.
    async fn finish_undo_of_failed_restore(&self, command: &Command, before: &Site) {
        let Command::Restore { data: Data::Backup { .. }, without } = command else { return };
        let is_advised = self.site.borrow().controller.advice.contains("`etcd-ha restore --undo` finishes it");
        if is_advised && !is_restoring(before, &self.hosts()) {
            let undo = Command::Restore { data: Data::Before { allow_outage: false }, without: without.clone() };
            self.run(&undo, true).await;
        }
    }

    /// Whether the command succeeds on this site, also after the faults that end by themselves have ended.
    async fn succeeds_unkilled(&self, command: &Command, site: Site, runs: u64) -> bool {
        // It falls further behind all the time.
        let has_slow_member = site.machines.iter().any(|machine| machine.slow);
        let clock = Clock::new(site.now);
        let twin = Sequence::new(self.runner, site, clock, runs);
        twin.pause(60_000).await;
        !has_slow_member && twin.run(command, true).await == Some(ExitStatus::Done)
    }

    /// Runs the program once, and checks what its exit status promises. `None` if it was killed.
    pub async fn run(&self, command: &Command, agrees: bool) -> Option<ExitStatus> {
        let Command::Upgrade(version) = command else { return self.run_as_it_is(command, agrees).await };
        // The inventory's file gets the version only at the end.
        let old = self.site.borrow().inventory.clone();
        self.site.borrow_mut().inventory =
            with_version(&old, &version.parse().expect("a version")).expect("it has one");
        let exit = self.run_as_it_is(&Command::Deploy { prune: false }, agrees).await;
        if exit != Some(ExitStatus::Done) {
            self.site.borrow_mut().inventory = old;
        }
        exit
    }

    async fn run_as_it_is(&self, command: &Command, agrees: bool) -> Option<ExitStatus> {
        if self.has_failed() {
            return None;
        }
        self.runs.set(self.runs.get() + 1);
        let (hosts, inventory) = (self.hosts(), self.runner.cache.parsed(&self.site.borrow().inventory));
        let request = command.request(inventory.clone(), self.runs.get());
        let (takes_over, command) =
            if let Command::TakingOver(inner) = command { (true, &**inner) } else { (false, command) };
        let before = {
            let mut site = self.site.borrow_mut();
            site.may_take_over = takes_over;
            let (run, version, style) = (self.runs.get(), &inventory.version, self.style);
            site.record(|| {
                format!("RUN {run}: {command:?} on {hosts:?}, etcd {version}, {style:?}, takeover {takes_over}")
            });
            prepare_for(&mut site, command, &hosts, agrees, self.shared.clock);
            site.without_trace()
        };
        let user =
            Operator { site: &self.site, command, hosts: &hosts, agrees, style: self.style, seen: RefCell::default() };
        let preview = match user.style {
            Style::DryRunFirst if agrees => Some(self.dry_run(&request, &user).await?),
            _ => None,
        };
        let ended = self.runner.execute(&self.site, &request, Variant::Base, &user, &self.shared).await?;
        let exit = exit_of(&ended);
        let is_quiet = self.judge(command, &before, preview.as_ref(), &ended, agrees);
        if is_quiet && let Ok(outcome) = &ended {
            user.check_consent(outcome);
        }
        let ends_healthy = matches!(command, Command::Deploy { .. } | Command::Repair);
        if is_quiet && ends_healthy && (exit == ExitStatus::Done || !is_settling(&self.site.borrow())) {
            let needs = Needs { hashes: true, ..Needs::default() };
            let read = |cluster: &Cluster<'_>| (is_in_order(cluster, command), verdict_of(cluster));
            let (is_in_order, verdict) = self.status(needs, read).await.unwrap_or_default();
            check_exit(&mut self.site.borrow_mut(), command, exit, is_in_order, verdict);
        }
        Some(exit)
    }

    /// Checks how a run has ended. Returns whether nothing else has changed the cluster meanwhile.
    fn judge(&self, command: &Command, before: &Site, preview: Option<&Ended>, ended: &Ended, agrees: bool) -> bool {
        let (hosts, exit) = (self.hosts(), exit_of(ended));
        let mut site = self.site.borrow_mut();
        if let Ok(outcome) = ended {
            check_reasons(&mut site, &outcome.run, true);
            let last = outcome.run.failures.last();
            site.controller.advice = last
                .map(|failure| format!("{}\n{}", failure.source, failure.hint().unwrap_or_default()))
                .unwrap_or_default();
            let advice = site.controller.advice.clone();
            site.record(|| advice);
            site.controller.failed_restore.clone_from(&outcome.failed_restore);
        }
        if !agrees && site.controller.steps > 0 {
            site.invariants.report(12, "the run changed a host, although the user said no".to_owned());
        }
        if exit == ExitStatus::Done && matches!(command, Command::Deploy { .. }) {
            site.ledger.end_deploy();
        }
        check_nothing_is_undone(&mut site, command, before);
        check_automatic_undo(&mut site, command, before, &hosts);
        if !was_quiet_since(&site, before) {
            return false;
        }
        if !is_settling(&site) {
            check_choices(&mut site, &hosts);
        }
        if let Some(what) = preview.filter(|_| !is_settling(before)).and_then(|preview| difference(preview, ended)) {
            site.invariants.report(15, what);
        }
        match (exit, site.controller.harm.clone()) {
            (ExitStatus::Refused | ExitStatus::Usage, Some(harm)) => {
                site.invariants.report(12, format!("the run was refused, but only after it {harm}"));
            }
            (ExitStatus::Done, _) => {
                check_dependents(&mut site, command, before, &hosts);
                if let Err(why) = self.runner.fulfils(command, before, &site) {
                    site.invariants.report(8, format!("{command:?} reported success, but {why}"));
                }
            }
            _ => {}
        }
        true
    }

    /// Observes the cluster as `status` does, outside of any run. The advice of the last run stays.
    async fn status<T>(&self, needs: Needs, read: impl FnOnce(&Cluster<'_>) -> T) -> Option<T> {
        let advice = std::mem::take(&mut self.site.borrow_mut().controller).advice;
        let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
        let sim = Sim::new(&self.site, &self.runner.cache, &inventory, Variant::Base, 0, &self.shared);
        let cluster = sim.state(None, needs, None).await.ok();
        self.site.borrow_mut().controller.advice = advice;
        cluster.as_ref().map(read)
    }

    /// The findings of `explain`, which has no journals here.
    pub async fn explain(&self) -> Vec<Finding> {
        self.site.borrow_mut().controller = Controller::default();
        let inventory = self.runner.cache.parsed(&self.site.borrow().inventory);
        let mut sim = Sim::new(&self.site, &self.runner.cache, &inventory, Variant::Base, 0, &self.shared);
        let mut findings =
            advise(&mut sim, Evidence::default(), &Details::default()).await.expect("no simulated host hangs");
        findings.iter_mut().for_each(self.runner.print);
        let text = || findings.iter().map(|finding| finding.text("prod.yaml")).collect::<String>();
        self.site.borrow_mut().record(|| format!("EXPLAIN\n{}", text()));
        findings
    }

    /// The faults that are planned for the run wait until it begins.
    async fn dry_run(&self, request: &Request, user: &Operator<'_>) -> Option<Ended> {
        let faults = std::mem::take(&mut self.site.borrow_mut().faults);
        let request = Request { dry_run: true, ..request.clone() };
        let ended = self.runner.execute(&self.site, &request, Variant::Base, user, &self.shared).await;
        let mut site = self.site.borrow_mut();
        if site.controller.steps > 0 {
            site.invariants.report(12, "a dry run changed a host".to_owned());
        }
        site.faults.extend(faults);
        ended
    }

    /// If several clusters serve, `status` calls the cluster unhealthy, or names a host of one that a restore left out.
    async fn check_status(&self) {
        let endpoints: Vec<Vec<usize>> = {
            let site = self.site.borrow();
            let all = (0..site.clusters.len()).map(|cluster| site.endpoints(cluster).collect::<Vec<_>>());
            all.filter(|endpoints| !endpoints.is_empty()).collect()
        };
        if endpoints.len() < 2 || self.has_failed() {
            return;
        }
        let read = |cluster: &Cluster<'_>| {
            (left_out(cluster.inventory, cluster.observed().map(|(_, facts)| facts)), verdict_of(cluster))
        };
        let (named, verdict) = self.status(Needs::default(), read).await.expect("it needs no host");
        let hosts = self.hosts();
        let mut site = self.site.borrow_mut();
        // The documented limit: the list is gone once no host of the inventory has it.
        let outside = (0..MAX_HOSTS).filter(|place| !hosts.contains(place));
        let mut named = named.iter().chain(outside.flat_map(|place| &site.machines[place].disk.left_out));
        let names_one = named.any(|host| endpoints.concat().contains(&place(&host.address)));
        if !names_one && verdict.is_some_and(|verdict| verdict != Verdict::Unhealthy) {
            let what = format!("clusters serve on {endpoints:?}, and `status` does not say so");
            site.invariants.report(10, what);
        }
    }

    /// No state is a dead end: if `deploy` does not lead to a healthy cluster, a restore does.
    async fn check_rescue(&self) {
        let deploy = Command::Deploy { prune: true };
        if self.run(&deploy, true).await.is_none_or(|exit| exit == ExitStatus::Done) {
            return;
        }
        let hosts = self.hosts();
        switch_off(&mut self.site.borrow_mut(), |place| !hosts.contains(&place));
        let name = self.site.borrow().backups.first().map(|backup| backup.name.clone());
        let restore =
            Command::Restore { data: Data::Backup { name, again: true, other_cluster: false }, without: Vec::new() };
        for command in [restore, deploy] {
            self.pause(3000).await;
            // A continued restore may leave a change for `deploy`, and two members cannot spare one for it.
            let spares_none = hosts.len() == 2 && matches!(command, Command::Deploy { .. });
            let fails = |exit| exit != ExitStatus::Done && !(spares_none && exit == ExitStatus::Refused);
            let mut exit = self.run(&command, true).await;
            // A restore does not continue a killed recovery if the old members have found a quorum again.
            let has_quorum_again = self.site.borrow().controller.advice.contains("the cluster has a quorum again");
            if has_quorum_again && exit == Some(ExitStatus::Refused) {
                let undo = Command::Restore { data: Data::Before { allow_outage: false }, without: Vec::new() };
                exit = self.run(&undo, true).await;
                // The undo leaves the cluster as it was, which may be unhealthy.
                if matches!(exit, Some(ExitStatus::Done | ExitStatus::Unhealthy)) {
                    exit = self.run(&command, true).await;
                }
            }
            if exit.is_some_and(fails) {
                self.site.borrow_mut().invariants.report(5, format!("without any fault, {command:?} fails"));
            }
        }
    }
}

pub fn take_backup(site: &mut Site, hosts: &[usize]) {
    let cluster = (0..site.clusters.len()).find(|cluster| site.endpoints(*cluster).any(|place| hosts.contains(&place)));
    let backup = cluster.map(|cluster| snapshot_of(site, Content { cluster, log: site.clusters[cluster].committed }));
    site.backups.extend(backup);
}

/// What happens between two commands.
fn cause_mishap(site: &mut Site, hosts: &[usize], random: &mut Random) {
    let first = random.below(hosts.len());
    let most = hosts.iter().cycle().skip(first).take(quorum(hosts.len())).copied();
    match random.below(14) {
        0..=2 => site.start_fault(any_fault(random, hosts)),
        3 => most.for_each(|host| site.lose_disk(host)),
        4 => most.for_each(|host| site.start_fault(Fault::PowerOff(host))),
        5 => {
            // One of those that are left has fallen behind.
            let behind = hosts[(first + hosts.len() - 1) % hosts.len()];
            site.start_fault(Fault::Lags(behind));
            site.write_until(site.now + 1);
            most.for_each(|host| site.start_fault(random.pick(&[Fault::PowerOff, Fault::LosesDisk])(host)));
            site.end_fault(Fault::Lags(behind));
        }
        6 | 7 => site.restore_hosts(),
        _ => {}
    }
}

/// Stops the members on these hosts for good, by hand.
fn switch_off(site: &mut Site, is_meant: impl Fn(usize) -> bool) {
    for place in (0..MAX_HOSTS).filter(|place| is_meant(*place)) {
        (site.machines[place].unit.enabled, site.machines[place].timer) = (false, None);
        site.stop(place);
    }
    site.settle();
}

/// What the user has done or agreed to by typing the command.
fn prepare_for(site: &mut Site, command: &Command, hosts: &[usize], agrees: bool, clock: Clock) {
    site.invariants.forget_changes();
    let is_deploy = matches!(command, Command::Deploy { .. } | Command::DeployOn(_));
    site.ledger.deploying = is_deploy.then(|| site.inventory.clone());
    let is_served = site.clients.written.is_some_and(|written| site.serves_clients(written.cluster));
    if is_served && !is_restoring(site, hosts) {
        site.clients.consent = Consent::default();
    }
    match *command {
        Command::Remove { host, forget: true } => switch_off(site, |place| place == host),
        // The documented limit: restores in quick succession put the revision ahead of the clock. Then only a member or the
        // record of the last one can tell it.
        Command::Restore { data: Data::Backup { .. } | Data::Survivor { .. }, ref without } if !is_served => {
            let Some(written) = site.clients.written else { return };
            let notes = hosts
                .iter()
                .filter(|host| !without.contains(host))
                .flat_map(|host| site.machines[*host].disk.restores.notes());
            let is_recorded =
                notes.map(|note| note.record.cluster_id).any(|id| id == site.clusters[written.cluster].id.0);
            let is_ahead = site.revision(written) > clock.date().unix_timestamp() * 100_000;
            site.clients.consent.lowers_revision |= is_ahead && !is_recorded;
        }
        Command::Destroy { data } if agrees => {
            // `destroy` warns that nothing looks for the hosts that a restore left out after it.
            let abandoned = site.clients.abandoned.clone();
            switch_off(site, |place| abandoned.contains(&place) && !hosts.contains(&place));
            if data || hosts.iter().all(|host| site.machines[*host].disk.data.is_none()) {
                site.clients.consent = Consent { loses_writes: true, lowers_revision: true };
            }
        }
        _ => {}
    }
}

/// Whether a member has started or died a moment ago, so that the cluster still changes by itself.
fn is_settling(site: &Site) -> bool {
    let is_recent = |time: Time| site.now < time + 3000;
    let mut able = site.machines.iter().filter(|it| it.disk.data.is_some() || it.disk.join.is_some());
    able.any(|it| is_recent(it.died) || is_recent(it.unit.started))
}

/// Whether no fault has begun or ended, and no member that served has crashed, been rolled back by its host, or got a
/// leader that a cut link keeps from it.
fn was_quiet_since(site: &Site, before: &Site) -> bool {
    let is_disturbed = |place: usize| {
        let (was, is) = (&before.machines[place], &site.machines[place]);
        let leader = site.cluster_of(place).and_then(|cluster| site.clusters[cluster].leader);
        let has_crashed = before.is_healthy(place) && is.died > before.now;
        let has_served = before.is_healthy(place) || site.invariants.has_stopped_serving_after(place, before.now);
        let is_cut_off = leader.is_some_and(|leader| leader != place && !site.peers[place][leader]);
        is.slow || was.timer.is_some() || has_crashed || (has_served && is_cut_off)
    };
    site.faults_seen == before.faults_seen && !(0..MAX_HOSTS).any(is_disturbed)
}
