//! The controller of one run: its connections, its scripts, and the answers that it caches, like the real `Fleet`.

use crate::act::{REBOOT_TIME, Step};
use crate::addresses::AddressBook;
use crate::facts::boot_id;
use crate::fault::{LoginFault, Trigger};
use crate::host_files::{Cache, MAX_HOSTS, Variant, address, name};
use crate::machine::{Phase, Stage, Time};
use crate::restoring::RestoreStep;
use crate::shared::{Decided, Shared};
use crate::site::Site;
use hosts::fleet::TaskError;
use hosts::host::HostError;
use hosts::probe::Reach;
use model::cluster::health::ClusterHealth;
use model::desired::{Desired, Founding};
use model::host::HostFacts;
use model::inventory::{Host, Inventory};
use operations::Scope;
use ssh::{ErrorKind, Peer, SshError};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::sync::watch;
use tokio::time::Instant;

/// The time until a broken connection is detected, in milliseconds.
const KEEPALIVE: Time = 1500;

type Observations = Vec<Arc<HostFacts>>;

/// A run's view of the site.
pub struct Sim<'a> {
    pub site: &'a RefCell<Site>,
    pub cache: &'a Cache,
    addresses: AddressBook,
    pub shared: &'a Shared,
    /// The cluster of the current pass.
    pub scope: Scope,
    /// Decides which certificates the controller has.
    pub variant: Variant,
    pub stop: watch::Sender<bool>,
    pub begun: OffsetDateTime,
    pub is_locked: bool,
    /// The token for a new cluster.
    token: String,
    /// The last decision, and the facts on which it was based.
    pub decided: RefCell<Option<(Observations, Rc<Decided>)>>,
    /// By place.
    pub hosts: [HostState; MAX_HOSTS],
    pub cluster: RefCell<Option<(Instant, Arc<ClusterHealth>)>>,
    pub reach: RefCell<Option<Arc<Reach>>>,
}

#[derive(Default)]
pub struct HostState {
    connection: Cell<Connection>,
    boot: Cell<u32>,
    pub facts: RefCell<Option<Arc<HostFacts>>>,
    pub last: RefCell<Option<Arc<HostFacts>>>,
    /// In a history of edits: the desired files, after the facts from which they were made.
    pub desired: RefCell<Option<(Arc<HostFacts>, Arc<Desired>)>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Connection {
    #[default]
    Untried,
    Open,
    /// The run does not try again.
    Failed,
}

impl<'a> Sim<'a> {
    /// A new run without any cached answers.
    pub fn new(
        site: &'a RefCell<Site>,
        cache: &'a Cache,
        inventory: &Arc<Inventory>,
        variant: Variant,
        run: u64,
        shared: &'a Shared,
    ) -> Self {
        Self {
            site,
            cache,
            addresses: site.borrow().addresses.clone(),
            shared,
            scope: Scope::of(inventory),
            variant,
            stop: watch::Sender::new(false),
            begun: shared.clock.date(),
            is_locked: false,
            token: format!("prod-{run:016x}"),
            decided: RefCell::default(),
            hosts: Default::default(),
            cluster: RefCell::default(),
            reach: RefCell::default(),
        }
    }

    /// Turns to the hosts of a pass.
    pub fn turn_to(&mut self, scope: &Scope) {
        if self.scope != *scope {
            self.scope = scope.clone();
            self.forget_all();
        }
    }

    pub fn forget_all(&mut self) {
        self.hosts.iter().for_each(|host| *host.facts.borrow_mut() = None);
        (self.decided, self.cluster, self.reach) = Default::default();
    }

    /// The place of the host that has this address.
    pub fn place(&self, address: &str) -> usize {
        self.addresses.place_of(address)
    }

    /// The hosts of the current pass, with their places.
    pub fn places(&self) -> impl Iterator<Item = (usize, &Host)> + Clone {
        self.scope.inventory.hosts.iter().map(|host| (self.place(&host.address), host))
    }

    /// The cluster that these hosts would found.
    pub fn fresh(&self) -> Founding {
        Founding::of(&self.scope.inventory, self.token.clone())
    }

    fn now(&self) -> Time {
        self.shared.clock.now()
    }

    /// Simulates a call by the engine, which takes this number of milliseconds.
    pub async fn call(&self, takes: Time) {
        self.wait(takes).await;
        let (dead, interrupted) = {
            let mut site = self.site.borrow_mut();
            site.controller.calls += 1;
            let calls = site.controller.calls;
            site.start_faults_at(Trigger::Call(calls));
            (site.controller.dead, site.controller.interrupted)
        };
        if interrupted {
            self.stop.send_replace(true);
        }
        if dead {
            // The caller drops this future.
            std::future::pending::<()>().await;
        }
    }

    pub async fn wait(&self, takes: Time) {
        if takes > 0 {
            tokio::time::sleep(Duration::from_millis(takes)).await;
        }
        let now = self.now();
        self.site.borrow_mut().advance(now);
        if self.site.borrow().controller.dead {
            std::future::pending::<()>().await;
        }
    }

    pub fn reached(&self, place: usize) -> bool {
        self.site.borrow().is_reached(place)
    }

    pub fn lost(&self, place: usize, problem: &str) -> TaskError {
        let host = name(place);
        HostError::Garbled { host, what: "a script".to_owned(), problem: problem.to_owned() }.into()
    }

    /// Connects to a host.
    pub async fn connect(&self, place: usize) -> Result<(), TaskError> {
        let state = &self.hosts[place];
        if state.connection.get() == Connection::Open {
            let same = |sim: &Self| sim.reached(place) && sim.site.borrow().machines[place].boot == state.boot.get();
            if !same(self) {
                self.wait(KEEPALIVE).await;
                if !same(self) {
                    state.connection.set(Connection::Untried);
                    return Err(self.lost(place, "the connection ended"));
                }
            }
            return Ok(());
        }
        if state.connection.get() == Connection::Untried {
            self.wait(20).await;
            state.connection.set(if self.reached(place) { Connection::Open } else { Connection::Failed });
            state.boot.set(self.site.borrow().machines[place].boot);
        }
        match state.connection.get() {
            Connection::Open => Ok(()),
            _ => Err(self.failed_login(place).into()),
        }
    }

    /// The fault of a host that runs.
    pub fn login_fault(&self, place: usize) -> Option<LoginFault> {
        let site = self.site.borrow();
        if site.machines[place].up { site.login_faults.get(&place).copied() } else { None }
    }

    fn failed_login(&self, place: usize) -> HostError {
        let host = name(place);
        let limit = Duration::from_secs(5);
        let kind = match self.login_fault(place) {
            None => ErrorKind::TcpTimeout(limit),
            Some(LoginFault::SshIsSlow) => ErrorKind::BannerTimeout(limit),
            Some(LoginFault::SshIsDown) => ErrorKind::Refused,
            Some(LoginFault::NoRoot) => return HostError::NotRoot { host },
        };
        HostError::Ssh {
            host,
            source: SshError {
                peer: Peer { host: address(place).into(), port: 22, address: None, via: None }.into(),
                kind,
            }
            .into(),
        }
    }

    /// Runs a script on a host. If the connection ends, so does a script that reads from it.
    pub async fn script(&self, place: usize, script: &[Step]) -> Result<(), TaskError> {
        self.connect(place).await?;
        let boot = self.site.borrow().machines[place].boot;
        let is_pod = self.site.borrow().machines[place].pod.is_some();
        let script: &[Step] = if is_pod {
            &script.iter().flat_map(crate::pods::translate_step_for_pod).collect::<Vec<_>>()
        } else {
            script
        };
        let streams = script
            .iter()
            .any(|step| matches!(step, Step::Unpack(_) | Step::Stage(..) | Step::Restore(RestoreStep::Unpack(_))));
        let (mut alone, mut cut) = (false, false);
        for step in script {
            let done = {
                let mut site = self.site.borrow_mut();
                site.controller.steps += 1;
                let steps = site.controller.steps;
                site.start_faults_at(Trigger::Step(steps));
                if !site.machines[place].up || site.machines[place].boot != boot {
                    cut = true;
                    break;
                }
                if (site.controller.dead || !site.reachable[place]) && !alone {
                    // Other scripts may continue without the connection.
                    if streams || site.random.percent(50) {
                        cut = true;
                        break;
                    }
                    alone = true;
                }
                site.run_step(place, step)
            };
            if let Err(stderr) = done {
                let host = name(place);
                let (what, stderr) = ("the script".to_owned(), stderr.to_owned());
                return Err(HostError::Script { host, what, status: 1, stderr }.into());
            }
        }
        self.call(20).await;
        self.connect(place).await?;
        if cut { Err(self.lost(place, "the connection ended")) } else { Ok(()) }
    }

    /// Waits until the host answers with another boot ID, and connects again.
    pub async fn wait_for_boot(&self, place: usize, before: &str) -> Result<(), TaskError> {
        for _ in 0..2 * REBOOT_TIME / 1000 {
            self.call(1000).await;
            if self.reached(place) && boot_id(&self.site.borrow().machines[place], place) != before {
                self.hosts[place].connection.set(Connection::Untried);
                return Ok(());
            }
        }
        Err(self.lost(place, "it did not come back"))
    }

    /// Waits until the process reaches a stage. Returns false if it crashed, or after `limit` milliseconds.
    pub async fn until(&self, place: usize, stage: Stage, limit: Time) -> Result<bool, TaskError> {
        let end = self.now() + limit;
        loop {
            let next = {
                let site = self.site.borrow();
                let machine = &site.machines[place];
                if machine.stage().is_some_and(|now| now >= stage) {
                    return Ok(true);
                }
                if machine.unit.phase != Phase::Running || site.now >= end {
                    return Ok(false);
                }
                site.next().unwrap_or(end).min(end)
            };
            self.wait(next.saturating_sub(self.now()).max(1)).await;
            self.connect(place).await?;
        }
    }
}
