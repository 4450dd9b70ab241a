//! A unit of another program with `Requires=etcd.service`, and what `crates/hosts/src/host/dependents.sh` does with it.
//!
//! systemd stops it with etcd, but does not start it with etcd. It outlasts a crash of etcd.

use crate::command::Command;
use crate::host_files::name;
use crate::machine::Stage;
use crate::site::Site;
use model::host::HostFacts;

const UNIT: &str = "patroni.service";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    NotInstalled,
    Running,
    /// A person, a power failure or `destroy` has stopped it.
    Stopped,
    /// etcd-ha has stopped it, and has to start it again.
    TakenDown,
}

#[derive(Debug, Clone, Default)]
pub struct Dependent {
    state: State,
    /// Whether the host's list of units to start has it.
    is_listed: bool,
}

impl Dependent {
    /// etcd stops, for whatever reason.
    pub fn stop(&mut self) {
        if self.state == State::Running {
            self.state = State::Stopped;
        }
    }

    pub fn start(&mut self) {
        if self.state != State::NotInstalled {
            self.state = State::Running;
        }
    }

    /// `stop_dependents`
    pub fn take_down(&mut self) {
        if self.state == State::Running {
            (self.state, self.is_listed) = (State::TakenDown, true);
        }
    }

    /// `queue_dependents`
    pub fn queue(&mut self) {
        if self.is_listed {
            self.start();
        }
    }

    pub fn start_and_unlist(&mut self) {
        self.queue();
        self.is_listed = false;
    }

    /// The member's files are deleted, and the list with them. That member never comes back.
    pub fn lose_member(&mut self) {
        self.is_listed = false;
        if self.state == State::TakenDown {
            self.state = State::Stopped;
        }
    }

    pub fn add_to(&self, facts: &mut HostFacts) {
        facts.unit.dependents.extend((self.state != State::NotInstalled).then(|| UNIT.to_owned()));
        facts.service.stopped_dependents.extend(self.is_listed.then(|| UNIT.to_owned()));
    }
}

/// Installs the unit on about half of the hosts, in a third of the histories.
pub fn install_dependents(site: &mut Site) {
    let mut random = site.random.clone();
    let share = random.pick(&[0, 0, 50]);
    for place in (0..site.machines.len()).filter(|_| random.percent(share)) {
        site.record(|| format!("{} has {UNIT}", name(place)));
        site.machines[place].dependent.state = State::Running;
        site.clear_facts(place);
    }
}

/// Checks the units after a successful command. One that is about all members also starts what earlier runs took down.
pub fn check_dependents(site: &mut Site, command: &Command, before: &Site, hosts: &[usize]) {
    let is_about_all = matches!(command, Command::Deploy { .. } | Command::Playbook(_) | Command::Repair);
    for &place in hosts {
        let (was, is) = (&before.machines[place], &site.machines[place]);
        let is_due = is_about_all || (is.last_pid > was.last_pid && is.started_by_us);
        if is_due && site.is_reached(place) {
            check_dependent(site, place);
        }
    }
}

pub fn check_dependent(site: &mut Site, place: usize) {
    let machine = &site.machines[place];
    let is_back = machine.process.as_ref().is_some_and(|process| process.stage == Stage::Ready && !process.fenced);
    if is_back && machine.dependent.state == State::TakenDown {
        site.invariants.report(22, format!("a run reported success, but {UNIT} stays stopped on {}", name(place)));
    }
}
