//! The simulated world: hosts, links, clusters and time. A host's `place` is its position among all hosts.

use crate::addresses::AddressBook;
use crate::clients::Clients;
use crate::edits::{Issued, Workplace};
use crate::fault::{Fault, Trigger};
use crate::folder::Folder;
use crate::host_files::Variant;
use crate::invariants::Invariants;
use crate::ledger::Ledger;
use crate::machine::{Bad, Machine, Phase, Process, Stage, Time};
use crate::member_list::Cluster;
use crate::random::Random;
use crate::side_steps::SideRecords;
use operations::Snapshot;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::rc::Rc;
use std::sync::Arc;

/// A scheduled event. The numbers are the place and the process ID.
#[derive(Debug, Clone, Copy)]
pub enum Event {
    /// The timer of a pod's restart expires.
    ReturnManifests(usize),
    /// The process listens for peers.
    Listens(usize, u32),
    /// The process begins to serve.
    Serves(usize, u32),
    /// The process reports to systemd that it is ready.
    Ready(usize, u32),
    Crash(usize, u32, &'static str),
    /// The process crashes some time after it was ready.
    LateCrash(usize, u32),
    /// systemd restarts the process, unless another one was started since.
    Restart(usize, u32),
    /// The rollback timer expires.
    RollBack(usize),
    /// A timer starts the unit.
    Start(usize),
    /// The host is back after a reboot on request.
    Boot(usize),
    Election(usize),
    StartFault(usize),
    EndFault(Fault),
}

#[derive(Clone)]
pub struct Site {
    pub now: Time,
    pub random: Random,
    pub machines: Vec<Machine>,
    pub clusters: Vec<Cluster>,
    pub addresses: AddressBook,
    /// Whether this is a state of the table. Only then can data and addresses be on the wrong hosts.
    pub plays_state: bool,
    /// Whether the controller can reach each host.
    pub reachable: Vec<bool>,
    /// Why hosts that run are not reachable, by place.
    pub login_faults: std::collections::BTreeMap<usize, crate::fault::LoginFault>,
    /// Whether each pair of hosts can reach each other.
    pub peers: Vec<Vec<bool>>,
    pub faults: Vec<(Trigger, Fault)>,
    /// Set while the steps of a run are listed, or one of them is made to fail.
    pub injection: Option<crate::failed_steps::Injection>,
    /// The number of lost disks.
    pub disks_lost: usize,
    /// When a fault last started or ended.
    pub last_fault: Option<Time>,
    /// How often that has happened.
    pub faults_seen: usize,
    /// The bad change, and its effect.
    pub bad: Option<(Variant, Bad)>,
    /// Whether units refuse to start a member that has lost its data.
    pub guard: bool,
    /// Whether members join with a vote, and not as learners.
    pub votes_at_once: bool,
    /// Whether the cluster has authentication.
    pub has_users: bool,
    pub users: etcd::users::UserTable,
    /// Whether the user of this run has agreed to a takeover.
    pub may_take_over: bool,
    pub invariants: Invariants,
    pub clients: Clients,
    pub ledger: Ledger,
    /// The controller's record of the last deploy that did not succeed.
    pub failed_deploy: Option<i64>,
    pub side_records: SideRecords,
    /// Whether members have had the unit of another tool, or that of layout 1.
    pub has_had_other_units: bool,
    /// The text of the user's inventory, in a sequence.
    pub inventory: String,
    /// The backups, the oldest first.
    pub backups: Vec<Snapshot>,
    /// The user's PKI folder.
    pub folder: Folder,
    /// In a history of edits, this takes its place, with the certificates in `issued` by their members.
    pub workplace: Option<Rc<Workplace>>,
    pub issued: BTreeMap<String, Issued>,
    /// The number of rotations that have begun.
    pub rotations: usize,
    pub copy: crate::copies::Own,
    /// The releases on the controller.
    pub fetched: BTreeSet<String>,
    /// The progress of the current run.
    pub controller: Controller,
    /// The number of entries that clients write in a millisecond.
    pub writes: u64,
    /// The trace, if it is requested.
    pub trace: Option<String>,
    events: Vec<(Time, u64, Event)>,
    serial: u64,
}

/// The program on the controller.
#[derive(Debug, Clone, Default)]
pub struct Controller {
    pub dead: bool,
    /// Whether the user pressed Ctrl-C.
    pub interrupted: bool,
    /// The number of calls by the engine.
    pub calls: usize,
    /// The number of steps in its scripts.
    pub steps: usize,
    /// When the members were last asked.
    pub asked_at: Time,
    /// Whether the user has asked to take all members down.
    pub outage: bool,
    /// Its first change of a member that served, or deletion of data.
    pub harm: Option<String>,
    /// Its last failure, with the hint.
    pub advice: String,
    /// What it has said about a restore that failed after the stop.
    pub failed_restore: Option<operations::FailedRestore>,
    /// The number of changes that it made.
    pub changes: usize,
    /// The cluster that has acknowledged the keys of a put-back.
    pub keys_written: Option<usize>,
}

impl Site {
    /// Creates hosts on which nothing is installed.
    pub fn new(hosts: usize, random: Random) -> Self {
        let mut site = Self {
            now: 0,
            random,
            machines: Vec::new(),
            clusters: Vec::new(),
            addresses: AddressBook::default(),
            plays_state: false,
            reachable: Vec::new(),
            login_faults: Default::default(),
            peers: Vec::new(),
            faults: Vec::new(),
            injection: None,
            disks_lost: 0,
            last_fault: None,
            faults_seen: 0,
            bad: None,
            guard: true,
            votes_at_once: false,
            has_users: false,
            users: Default::default(),
            may_take_over: false,
            invariants: Invariants::default(),
            clients: Clients::default(),
            ledger: Ledger::default(),
            failed_deploy: None,
            side_records: SideRecords::default(),
            has_had_other_units: false,
            inventory: String::new(),
            backups: Vec::new(),
            folder: Folder::First,
            workplace: None,
            issued: BTreeMap::new(),
            rotations: 0,
            copy: Default::default(),
            fetched: BTreeSet::new(),
            controller: Controller::default(),
            writes: 1,
            trace: None,
            events: Vec::new(),
            serial: 0,
        };
        site.add_hosts(hosts);
        site
    }

    /// Adds new hosts, until there are so many.
    pub fn add_hosts(&mut self, hosts: usize) {
        self.machines.resize(hosts, Machine { up: true, ..Machine::default() });
        self.reachable = vec![true; hosts];
        self.peers = vec![vec![true; hosts]; hosts];
        self.invariants.add_hosts(hosts);
    }

    pub fn without_trace(&self) -> Self {
        Self { trace: None, ..self.clone() }
    }

    /// Whether the controller can reach the host.
    pub fn is_reached(&self, place: usize) -> bool {
        self.machines[place].up && self.reachable[place]
    }

    /// Adds a line to the trace.
    pub fn record(&mut self, what: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            let _ = writeln!(trace, "{:>9.3}  {}", self.now as f64 / 1000.0, what());
        }
    }

    /// Schedules an event after `delay` milliseconds.
    pub fn after(&mut self, delay: Time, event: Event) {
        self.serial += 1;
        self.events.push((self.now + delay, self.serial, event));
    }

    /// Cancels all faults that have not started yet.
    pub fn no_more_faults(&mut self) {
        self.faults.clear();
        self.events
            .retain(|(.., event)| !matches!(event, Event::StartFault(_) | Event::EndFault(_) | Event::LateCrash(..)));
    }

    /// The time of the next event.
    pub fn next(&self) -> Option<Time> {
        self.events.iter().map(|(at, ..)| *at).min()
    }

    /// Advances the time, and handles the events until then.
    pub fn advance(&mut self, now: Time) {
        while let Some(next) = self.earliest(now) {
            let (at, _, event) = self.events.swap_remove(next);
            self.write_until(at);
            self.handle(event);
            self.settle();
        }
        self.write_until(now);
    }

    fn earliest(&self, now: Time) -> Option<usize> {
        let due = self.events.iter().enumerate().filter(|(_, (at, ..))| *at <= now);
        due.min_by_key(|(_, (at, serial, _))| (*at, *serial)).map(|(index, _)| index)
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Listens(place, pid) if self.is_running(place, pid) => self.start_listening(place),
            Event::Serves(place, pid) if self.is_running(place, pid) => self.start_serving(place),
            Event::Ready(place, pid) if self.is_running(place, pid) => {
                self.record(|| format!("node{:02}: ready", place + 1));
                self.clear_facts(place);
                self.machines[place].unit.ready = self.now;
                self.machines[place].disk.join = None;
                if let Some(process) = &mut self.machines[place].process {
                    process.stage = Stage::Ready;
                    if let Some(after) = process.dies_after {
                        self.after(after, Event::LateCrash(place, pid));
                    }
                }
            }
            Event::Crash(place, pid, why) if self.is_running(place, pid) => self.crash(place, why),
            Event::LateCrash(place, pid) if self.is_running(place, pid) => self.crash(place, "panic: late crash"),
            Event::Restart(place, pid)
                if self.machines[place].up
                    && self.machines[place].unit.phase == Phase::Waiting
                    && self.machines[place].last_pid == pid =>
            {
                self.machines[place].unit.restarts += 1;
                self.machines[place].started_by_us = false;
                self.launch(place);
            }
            Event::RollBack(place) if self.machines[place].up && self.machines[place].timer == Some(self.now) => {
                self.record(|| format!("node{:02}: the rollback timer expires", place + 1));
                self.machines[place].timer = None;
                self.rollback(place, false);
            }
            Event::Start(place) if self.machines[place].up => self.start_member(place),
            Event::ReturnManifests(place) => crate::pods::return_manifests(self, place, false),
            Event::Boot(place) => self.power_on(place),
            Event::Election(cluster) => self.elect_leader(cluster),
            Event::StartFault(index) => self.start_fault(self.faults[index].1),
            Event::EndFault(fault) => self.end_fault(fault),
            _ => {}
        }
    }

    fn is_running(&self, place: usize, pid: u32) -> bool {
        let machine = &self.machines[place];
        machine.up && machine.process.as_ref().is_some_and(|process| process.pid == pid)
    }

    /// Invalidates the cached facts about the host.
    pub fn clear_facts(&mut self, place: usize) {
        self.machines[place].facts = None;
    }

    /// systemd starts the unit.
    pub fn launch(&mut self, place: usize) {
        self.clear_facts(place);
        let machine = &mut self.machines[place];
        if machine.unit.loaded.is_none() {
            machine.reload();
        }
        machine.last_pid += 1;
        let pid = machine.last_pid + 100 * place as u32;
        let files = if machine.has_old_unit() {
            machine.disk.generations.get(model::host::FOUND)
        } else {
            machine.disk.files()
        };
        let (Some(files), Some(_)) = (files, &machine.unit.loaded) else {
            return self.fail(place, 203, "etcd.service: Failed at step EXEC");
        };
        let (environment, release) = (&files.environment, &files.release);
        if !machine.disk.releases.contains_key(&release.version) || files.generation.release().is_none() {
            // systemd has forked, so this counts as a start.
            machine.unit.started = self.now;
            return self.fail(place, 203, "etcd.service: Failed at step EXEC");
        }
        if self.plays_state && machine.has_old_unit() && machine.disk.data.is_none() && !machine.is_joining_pod() {
            machine.unit.started = self.now;
            return self.fail(place, 1, "member has already been bootstrapped");
        }
        if self.guard && machine.disk.data.is_none() && machine.disk.join.is_none() {
            return self.fail(place, 0, "etcd is not started: there is no write-ahead log in /var/lib/etcd/member/wal");
        }
        let bad = self.bad.filter(|(variant, _)| match variant {
            Variant::Setting => environment.text.contains("ETCD_HEARTBEAT_INTERVAL=150"),
            Variant::Own(_) => environment.text.contains("ETCD_SNAPSHOT_COUNT="),
            Variant::Unit => environment.text.contains("ETCD_LOG_OUTPUTS="),
            Variant::Patch => release.version == "3.5.37",
            Variant::Minor => release.minor == 6,
            // New leaf certificates need no restart.
            Variant::Leaves => false,
            Variant::Base => release.minor == 5,
        });
        let bad = bad.map(|(_, bad)| bad);
        let process = Process {
            pid,
            environment: environment.clone(),
            release: Arc::clone(release),
            cas: files.trust.cas,
            join: machine.disk.join.clone(),
            stage: Stage::Born,
            frozen: false,
            is_stopped_by_signal: false,
            fenced: machine.disk.restores.fenced,
            hangs: bad == Some(Bad::Hangs),
            coming: false,
            has_outdated_watch: false,
            dies_after: match bad {
                Some(Bad::Later(after)) => Some(after),
                Some(Bad::Flaps) => Some(self.random.between(100, 8000)),
                _ => None,
            },
        };
        let (broken, damaged) = (machine.broken, machine.disk.data.as_ref().is_some_and(|data| data.damaged));
        let lacks_address = machine.interface.as_ref().is_some_and(|interface| !interface.can_bind(environment));
        let has_port_taken = machine.has_port_taken;
        let generation = process.environment.digest.clone().unwrap_or_default();
        machine.process = Some(process);
        machine.unit.phase = Phase::Running;
        machine.unit.started = self.now;
        self.record(|| format!("node{:02}: etcd starts, pid {pid}, generation {:.8}", place + 1, generation));
        let listens = self.random.between(60, 150);
        match bad {
            _ if broken => self.after(200, Event::Crash(place, pid, "panic: the host is broken")),
            _ if lacks_address => {
                self.after(50, Event::Crash(place, pid, "listen tcp: bind: cannot assign requested address"))
            }
            _ if has_port_taken => self.after(50, Event::Crash(place, pid, "listen tcp: bind: address already in use")),
            _ if damaged => {
                self.after(100, Event::Crash(place, pid, "panic: failed to open database: invalid database"))
            }
            Some(Bad::Crashes) => self.after(200, Event::Crash(place, pid, "panic: runtime error")),
            Some(Bad::Refuses) => self.after(50, Event::Crash(place, pid, "failed to verify flags")),
            Some(Bad::Flaps) if self.random.percent(30) => {
                self.after(200, Event::Crash(place, pid, "panic: random crash"));
            }
            _ => self.after(listens, Event::Listens(place, pid)),
        }
    }

    /// The process ends with an error, or cannot be started. systemd tries again.
    pub fn fail(&mut self, place: usize, status: i32, journal: &'static str) {
        self.record(|| format!("node{:02}: etcd fails: {journal}", place + 1));
        self.clear_facts(place);
        let now = self.now;
        let machine = &mut self.machines[place];
        machine.end_process();
        machine.died = now;
        machine.unit.phase = Phase::Waiting;
        machine.unit.failed = Some(status);
        machine.unit.journal = journal;
        let pid = machine.last_pid;
        self.after(2000, Event::Restart(place, pid));
    }

    /// The process crashes.
    pub fn crash(&mut self, place: usize, why: &'static str) {
        if self.machines[place].process.is_some() {
            self.fail(place, 1, why);
        }
    }

    /// systemd stops the unit.
    pub fn stop(&mut self, place: usize) {
        self.clear_facts(place);
        if self.machines[place].process.is_some() {
            self.record(|| format!("node{:02}: etcd is stopped", place + 1));
        }
        self.hand_over_leadership(place);
        let machine = &mut self.machines[place];
        machine.dependent.stop();
        machine.end_process();
        machine.unit.phase = Phase::Dead;
        machine.unit.restarts = 0;
    }

    /// The host loses power, and everything in memory.
    pub fn power_off(&mut self, place: usize) {
        self.clear_facts(place);
        let machine = &mut self.machines[place];
        machine.up = false;
        machine.dependent.stop();
        machine.end_process();
        machine.timer = None;
        machine.unit.phase = Phase::Dead;
        machine.unit.restarts = 0;
        machine.unit.failed = None;
        machine.unit.loaded = None;
    }

    /// The host boots, and starts the enabled unit.
    pub fn power_on(&mut self, place: usize) {
        self.clear_facts(place);
        let machine = &mut self.machines[place];
        if machine.up {
            return;
        }
        machine.up = true;
        machine.boot += 1;
        machine.reload();
        if machine.unit.enabled {
            machine.dependent.start();
            machine.started_by_us = false;
            self.launch(place);
        }
        crate::pods::return_manifests(self, place, true);
    }
}
