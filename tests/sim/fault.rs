//! Faults that are injected at random.

use crate::machine::Time;
use crate::site::{Event, Site};
use model::cluster::health::quorum;

/// When a fault starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// At this time of the history.
    At(Time),
    /// At this call of the engine.
    Call(usize),
    /// Before this step of a run's scripts.
    Step(usize),
    /// Between a pass and its change of the inventory.
    PassDone,
    /// When a restore begins to stop the members.
    Stopped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The process crashes; systemd starts it again.
    Crash(usize),
    /// All processes crash at the same time; systemd starts them again.
    AllCrash,
    /// The process crashes at every start.
    Breaks(usize),
    /// The member does not follow the log.
    Lags(usize),
    /// The member raises an alarm.
    Alarm(usize),
    /// The leader loses leadership.
    NoLeader,
    /// The data directory is lost, and the process crashes.
    LosesDisk(usize),
    PowerOff(usize),
    /// The host loses power for a moment.
    Reboot(usize),
    /// The controller cannot reach the host.
    CutOff(usize),
    /// The host runs, but the controller cannot run scripts there.
    Login(usize, LoginFault),
    /// Two hosts cannot reach each other.
    Link(usize, usize),
    /// A host cannot reach any other.
    Alone(usize),
    /// The controller is killed.
    Killed,
    /// The user presses Ctrl-C.
    Interrupt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginFault {
    SshIsSlow,
    SshIsDown,
    NoRoot,
}

impl Site {
    pub fn start_fault(&mut self, fault: Fault) {
        self.record(|| format!("FAULT {fault:?}"));
        (self.last_fault, self.faults_seen) = (Some(self.now), self.faults_seen + 1);
        let hosts = self.machines.len();
        // Most faults end after some time, and some only with the history.
        let lasts = if self.random.percent(70) { Some(self.random.between(200, 15_000)) } else { None };
        match fault {
            Fault::Crash(place) => self.crash(place, "signal: killed"),
            Fault::AllCrash => (0..hosts).for_each(|place| self.crash(place, "signal: killed")),
            Fault::Breaks(place) => {
                self.machines[place].broken = true;
                self.crash(place, "panic: the host is broken");
            }
            Fault::Lags(place) => self.machines[place].slow = true,
            Fault::Alarm(place) => {
                self.machines[place].alarm = true;
            }
            Fault::NoLeader => {
                for cluster in &mut self.clusters {
                    cluster.leader = None;
                }
            }
            Fault::LosesDisk(place) => {
                // If a quorum lost its disks, nothing could keep the data.
                if self.disks_lost + 1 < quorum(hosts) {
                    self.lose_disk(place);
                }
            }
            Fault::PowerOff(place) => self.power_off(place),
            Fault::Reboot(place) => {
                self.power_off(place);
                self.power_on(place);
            }
            Fault::CutOff(place) => self.reachable[place] = false,
            Fault::Login(place, fault) => {
                self.reachable[place] = false;
                self.login_faults.insert(place, fault);
            }
            Fault::Link(one, other) => self.link(one, other, false),
            Fault::Alone(place) => (0..hosts).for_each(|other| self.link(place, other, false)),
            Fault::Killed => self.controller.dead = true,
            Fault::Interrupt => self.controller.interrupted = true,
        }
        let is_temporary = matches!(
            fault,
            Fault::Breaks(_)
                | Fault::Lags(_)
                | Fault::PowerOff(_)
                | Fault::CutOff(_)
                | Fault::Link(..)
                | Fault::Alone(_)
        );
        if let Some(lasts) = lasts.filter(|_| is_temporary) {
            self.after(lasts, Event::EndFault(fault));
        }
        self.settle();
    }

    pub fn lose_disk(&mut self, place: usize) {
        self.clear_facts(place);
        if self.machines[place].disk.data.as_ref().is_some_and(|data| !data.foreign) {
            self.record(|| format!("node{:02} loses its disk", place + 1));
            self.disks_lost += 1;
            self.machines[place].disk.lose_data();
            // systemd starts the process again, and not the controller.
            self.machines[place].started_by_us = false;
            self.crash(place, "the disk is gone");
            self.settle();
        }
    }

    pub fn end_fault(&mut self, fault: Fault) {
        self.record(|| format!("END {fault:?}"));
        (self.last_fault, self.faults_seen) = (Some(self.now), self.faults_seen + 1);
        match fault {
            Fault::Breaks(place) => self.machines[place].broken = false,
            Fault::Lags(place) => self.machines[place].slow = false,
            Fault::PowerOff(place) => self.power_on(place),
            Fault::CutOff(place) => self.reachable[place] = true,
            Fault::Login(place, _) => {
                self.reachable[place] = true;
                self.login_faults.remove(&place);
            }
            Fault::Link(one, other) => self.link(one, other, true),
            Fault::Alone(place) => (0..self.machines.len()).for_each(|other| self.link(place, other, true)),
            _ => {}
        }
        self.settle();
    }

    fn link(&mut self, one: usize, other: usize, whole: bool) {
        self.peers[one][other] = whole;
        self.peers[other][one] = whole;
    }

    /// Ends all faults, and corrects bad changes.
    pub fn end_all_faults(&mut self) {
        self.record(|| "all faults are over".to_owned());
        self.bad = None;
        for place in 0..self.machines.len() {
            if let Some(process) = self.machines[place].process.as_mut().filter(|process| process.hangs) {
                let pid = process.pid;
                process.hangs = false;
                self.after(100, Event::Listens(place, pid));
            }
        }
        self.restore_hosts();
    }

    /// Restores hosts and links. Bad changes stay.
    pub fn restore_hosts(&mut self) {
        let hosts = self.machines.len();
        self.reachable = vec![true; hosts];
        self.login_faults.clear();
        self.peers = vec![vec![true; hosts]; hosts];
        for place in 0..hosts {
            self.machines[place].broken = false;
            self.machines[place].slow = false;
            self.machines[place].alarm = false;
            self.power_on(place);
            if let Some(process) = &mut self.machines[place].process {
                process.dies_after = None;
            }
        }
        self.no_more_faults();
        self.settle();
    }

    /// Schedules the faults that start at a given time.
    pub fn arm_faults(&mut self) {
        let now = self.now;
        for index in 0..self.faults.len() {
            if let Trigger::At(at) = self.faults[index].0 {
                self.after(at.saturating_sub(now), Event::StartFault(index));
            }
        }
    }

    /// Starts the faults with this trigger.
    pub fn start_faults_at(&mut self, trigger: Trigger) {
        for index in 0..self.faults.len() {
            if self.faults[index].0 == trigger {
                let fault = self.faults[index].1;
                // Each fault starts only once.
                self.faults[index].0 = Trigger::At(0);
                self.start_fault(fault);
            }
        }
    }
}
