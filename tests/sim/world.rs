//! The simulated cluster as the engine's `World`. It caches the same answers as the real one (`Fleet`), and applies
//! changes to the [`Site`].

use crate::act::{Step, steps};
use crate::fault::Trigger;
use crate::host_files::{Cache, Variant, name, place};
use crate::machine::{Phase, Stage, Time};
use crate::member_list::ListChange;
use crate::raft::{SNAPSHOT_COUNT, observed_facts};
use crate::scenario::Order;
use crate::shared::{Clock, DecideMembership, Decided, Shared, ShowFacts};
use crate::site::Site;
use etcd_ha::cluster::bootstrap::Found;
use etcd_ha::cluster::health::{ClusterHealth, MemberProbe};
use etcd_ha::cluster::{Cluster, Fact, HostNode, Local, LocalPki, MemberState, Needs, SnapshotPlace};
use etcd_ha::desired::{Desired, Founding, Membership};
use etcd_ha::engine::World;
use etcd_ha::fleet::{Reach, TaskError};
use etcd_ha::host::{HostError, HostFacts};
use etcd_ha::inventory::{Host, Inventory};
use etcd_ha::operations::Scope;
use etcd_ha::tasks::{ControllerTaskKind, HostTaskKind, successor};
use release::Arch;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long a start waits until the process listens, in milliseconds.
const LISTEN_LIMIT: Time = 20_000;
/// The time until a broken connection is detected, in milliseconds.
const KEEPALIVE: Time = 1500;

type Observations = Vec<Arc<HostFacts>>;

/// A run's view of the site.
pub struct Sim<'a> {
    pub site: &'a RefCell<Site>,
    pub cache: &'a Cache,
    pub inventory: Arc<Inventory>,
    /// The variant of the current pass, and that of the request.
    variant: Variant,
    desired_variant: Variant,
    pub patience: Duration,
    pub clock: Clock,
    pub stop: watch::Sender<bool>,
    decide: DecideMembership,
    show: ShowFacts,
    fresh: Founding,
    /// The host whose member is to leave the cluster.
    leaving: Option<String>,
    /// The last decision, and the facts on which it was based.
    decided: RefCell<Option<(Observations, Rc<Decided>)>>,
    hosts: Vec<HostState>,
    cluster: RefCell<Option<(Instant, Arc<ClusterHealth>)>>,
    reach: RefCell<Option<Arc<Reach>>>,
}

#[derive(Default)]
struct HostState {
    connection: Cell<Connection>,
    boot: Cell<u32>,
    facts: RefCell<Option<Arc<HostFacts>>>,
    last: RefCell<Option<Arc<HostFacts>>>,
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
    pub fn new(site: &'a RefCell<Site>, cache: &'a Cache, order: Order, run: usize, shared: &Shared) -> Self {
        let variant = order.variant;
        let inventory = cache.inventory(order.hosts, variant);
        Self {
            site,
            cache,
            variant,
            desired_variant: variant,
            patience: shared.patience,
            clock: shared.clock,
            stop: watch::Sender::new(false),
            decide: shared.decide,
            show: shared.show,
            decided: RefCell::default(),
            fresh: Founding::of(&inventory, format!("prod-{run:016x}")),
            leaving: None,
            hosts: inventory.hosts.iter().map(|_| HostState::default()).collect(),
            cluster: RefCell::default(),
            reach: RefCell::default(),
            inventory,
        }
    }

    /// Turns to the hosts of a pass. Each keeps its position in all inventories.
    pub fn turn_to(&mut self, scope: &Scope) {
        if Arc::ptr_eq(&self.inventory, &scope.inventory) && self.leaving == scope.leaving {
            return;
        }
        let hosts = &scope.inventory.hosts;
        assert!(hosts.iter().enumerate().all(|(place, host)| host.name == name(place)), "{hosts:?}");
        let has_version =
            |variant: &Variant| self.cache.inventory(hosts.len(), *variant).version == scope.inventory.version;
        self.variant = [self.desired_variant, Variant::Patch].into_iter().find(has_version).expect("a known stopover");
        self.hosts.resize_with(hosts.len(), HostState::default);
        self.hosts.iter().for_each(|host| *host.facts.borrow_mut() = None);
        (self.inventory, self.leaving) = (scope.inventory.clone(), scope.leaving.clone());
        (self.decided, self.cluster, self.reach) = Default::default();
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    /// Simulates a call by the engine, which takes this number of milliseconds.
    async fn call(&self, takes: Time) {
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

    async fn wait(&self, takes: Time) {
        if takes > 0 {
            tokio::time::sleep(Duration::from_millis(takes)).await;
        }
        let now = self.now();
        self.site.borrow_mut().advance(now);
        if self.site.borrow().controller.dead {
            std::future::pending::<()>().await;
        }
    }

    fn reached(&self, place: usize) -> bool {
        let site = self.site.borrow();
        site.machines[place].up && site.reachable[place]
    }

    fn lost(&self, place: usize, problem: &str) -> TaskError {
        let host = self.inventory.hosts[place].name.clone();
        HostError::Garbled { host, what: "a script".to_owned(), problem: problem.to_owned() }.into()
    }

    /// Connects to a host.
    async fn connect(&self, place: usize) -> Result<(), TaskError> {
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
            _ => Err(self.lost(place, "it cannot be reached")),
        }
    }

    async fn observe_host(&self, place: usize) -> Result<Arc<HostFacts>, TaskError> {
        let state = &self.hosts[place];
        if let Some(facts) = &*state.facts.borrow() {
            return Ok(facts.clone());
        }
        self.call(5).await;
        self.connect(place).await?;
        let facts = observed_facts(&mut self.site.borrow_mut(), &self.inventory, place);
        *state.facts.borrow_mut() = Some(facts.clone());
        *state.last.borrow_mut() = Some(facts.clone());
        Ok(facts)
    }

    /// Decides again only if the facts have changed.
    async fn membership(&self) -> Result<Rc<Decided>, TaskError> {
        let mut observations = Vec::new();
        for place in 0..self.hosts.len() {
            let facts = self.observe_host(place).await;
            observations.push(facts.or_else(|error| self.hosts[place].last.borrow().clone().ok_or(error))?);
        }
        if let Some((by, decided)) = &*self.decided.borrow()
            && by.iter().zip(&observations).all(|(one, other)| Arc::ptr_eq(one, other))
        {
            return Ok(decided.clone());
        }
        let found = self.inventory.hosts.iter().zip(&observations).map(|(host, facts)| Found::on(host, facts));
        let decided = Rc::new((self.decide)(&found.collect::<Vec<_>>(), self.fresh.clone()));
        *self.decided.borrow_mut() = Some((observations, decided.clone()));
        Ok(decided)
    }

    /// Runs a script on a host. If the connection ends, so does a script that reads from it.
    async fn script(&self, place: usize, script: &[Step]) -> Result<(), TaskError> {
        self.connect(place).await?;
        let boot = self.site.borrow().machines[place].boot;
        let streams = script.iter().any(|step| matches!(step, Step::Unpack(_) | Step::Stage(..)));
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
                let host = self.inventory.hosts[place].name.clone();
                let (what, stderr) = ("the script".to_owned(), stderr.to_owned());
                return Err(HostError::Script { host, what, status: 1, stderr }.into());
            }
        }
        self.call(20).await;
        self.connect(place).await?;
        if cut { Err(self.lost(place, "the connection ended")) } else { Ok(()) }
    }

    /// Waits until the process reaches a stage. Returns false if it crashed, or after `limit` milliseconds.
    async fn until(&self, place: usize, stage: Stage, limit: Time) -> Result<bool, TaskError> {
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

impl Sim<'_> {
    async fn desired(&self, place: usize, membership: &Decided) -> Result<Arc<Desired>, TaskError> {
        let membership = membership.as_ref().map_err(|problems| TaskError::from(problems.clone()))?;
        let joins = matches!(membership, Membership::Standing(_)) && !self.observe_host(place).await?.has_wal();
        let members = if joins { Some(self.members(None).await) } else { None };
        let members = members.as_deref().map(ClusterHealth::list).unwrap_or_default();
        Ok(self.cache.desired(self.hosts.len(), self.variant, place, membership, members))
    }

    /// Changes the member list through the leader.
    async fn change_list(&self, member: &str, change: ListChange) -> Result<(), TaskError> {
        self.members(Some(Instant::now())).await;
        self.call(5).await;
        let result = self.site.borrow_mut().change_list(change);
        self.call(5).await;
        result.map_err(|reason| {
            let source =
                etcd::client::CallError::Refused { call: "change the member list", message: reason.to_owned() };
            TaskError::Member { member: member.to_owned(), source }
        })
    }

    /// The members' answers, not older than `since`.
    async fn members(&self, since: Option<Instant>) -> Arc<ClusterHealth> {
        if let Some((asked, health)) = &*self.cluster.borrow()
            && since.is_none_or(|since| *asked >= since)
        {
            return health.clone();
        }
        let asked = Instant::now();
        self.call(5).await;
        let observations = {
            let mut site = self.site.borrow_mut();
            site.controller.asked_at = site.now;
            let observations = self.inventory.hosts.iter().enumerate();
            observations.map(|(place, host)| MemberProbe::new(host, site.report(place, &self.inventory))).collect()
        };
        let mut health = ClusterHealth::assess(observations);
        if let Some(host) = &self.leaving {
            health = health.after_leaving(host);
        }
        let health = Arc::new(health);
        *self.cluster.borrow_mut() = Some((asked, health.clone()));
        health
    }

    fn version(&self) -> Option<semver::Version> {
        let site = self.site.borrow();
        let answers = (0..self.hosts.len()).find(|place| site.is_healthy(*place));
        let data = answers.and_then(|place| site.machines[place].disk.data.as_ref());
        let cluster = data.and_then(|data| site.clusters.iter().find(|cluster| cluster.id == data.cluster));
        cluster.map(|cluster| semver::Version::new(3, cluster.minor, 0))
    }

    fn local(&self, needs: Needs) -> Local<'_> {
        let fetched = self.site.borrow().fetched.contains(&self.inventory.version.to_string());
        Local {
            restore: None,
            backup_job: Fact::requested(needs.backup_job, "backup_job", None),
            pki: Fact::requested(
                needs.pki,
                "pki",
                LocalPki { ca: crate::host_files::pki(self.variant).ca_pem().to_owned(), ..LocalPki::default() },
            ),
            missing_releases: Fact::requested(
                needs.releases,
                "releases",
                if fetched { Vec::new() } else { vec![Arch::Amd64] },
            ),
            snapshots: &SnapshotPlace::Unwanted,
            snapshot: None,
            kept: Fact::requested(needs.snapshots, "snapshots", Vec::new()),
            wals: Fact::requested(needs.snapshots, "snapshots", BTreeMap::new()),
            downgrade: false,
            leaving: self.leaving.as_deref(),
            begun: time::OffsetDateTime::UNIX_EPOCH,
        }
    }
}

impl World for Sim<'_> {
    async fn observe(
        &self,
        host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'_>, TaskError> {
        let one = host.map(|host| place(&self.inventory, host));
        match one {
            Some(place) => _ = self.observe_host(place).await?,
            None => {
                for place in 0..self.hosts.len() {
                    let _ = self.observe_host(place).await;
                }
            }
        }
        let membership = self.membership().await;
        let seen = |state: &HostState| state.facts.borrow().clone().map(self.show);
        let deployed = |facts: Arc<HostFacts>| facts.unit_text.is_some() || facts.unit.runs();
        let deployed = self.hosts.iter().filter_map(seen).any(deployed);
        let members = if needs.members || deployed { Some(self.members(since).await) } else { None };
        let mut desired = BTreeMap::new();
        if let Some(place) = one.filter(|_| needs.desired) {
            let membership = membership.as_ref().map_err(|_| self.lost(place, "it cannot be reached"))?;
            desired.insert(self.inventory.hosts[place].name.as_str(), self.desired(place, membership).await?);
        }
        let names = self.inventory.hosts.iter().map(|host| host.name.as_str());
        let mut cluster = Cluster {
            inventory: &self.inventory,
            facts: names.zip(&self.hosts).filter_map(|(name, state)| Some((name, seen(state)?))).collect(),
            desired,
            installed: BTreeMap::new(),
            membership: membership.ok().map(|decided| (*decided).clone()),
            members,
            agreed_version: None,
            local: self.local(needs),
        };
        if cluster.has_other_minors() {
            cluster.agreed_version = self.version();
        }
        Ok(cluster)
    }

    async fn forget(&self, host: &Host, changed: bool) {
        *self.hosts[place(&self.inventory, host)].facts.borrow_mut() = None;
        if changed {
            *self.cluster.borrow_mut() = None;
        }
    }

    async fn probe(&self, host: &Host, _script: &str) -> Result<i64, TaskError> {
        self.connect(place(&self.inventory, host)).await?;
        Ok(1)
    }

    async fn apply(&self, task: &HostTaskKind, node: &HostNode<'_>) -> Result<bool, TaskError> {
        let place = place(&self.inventory, node.host);
        self.call(1).await;
        self.site.borrow_mut().controller.changes += 1;
        if let HostTaskKind::MoveLeadership(_) = task {
            let members = node.cluster.members.as_deref().and_then(|members| successor(members, &node.host.name));
            let Some((_, id)) = members else { return Ok(false) };
            self.connect(place).await?;
            let moved = self.site.borrow_mut().move_leader(place, id);
            self.site.borrow_mut().settle();
            let call = "move leader";
            let source = etcd::client::CallError::Refused { call, message: "not leader".to_owned() };
            let member = node.host.name.clone();
            return if moved { Ok(false) } else { Err(TaskError::Member { member, source }) };
        }
        let change = match (task, node.member_state()) {
            (HostTaskKind::AddMember(_), MemberState::Lost { id, learner: true }) => {
                self.change_list(&node.host.name, ListChange::Remove(id)).await?;
                Some(ListChange::Add(place))
            }
            (HostTaskKind::AddMember(_), _) => Some(ListChange::Add(place)),
            (HostTaskKind::PromoteMember(_), MemberState::Learner(id)) => Some(ListChange::Promote(id)),
            (
                HostTaskKind::RemoveMember(_),
                MemberState::Lost { id, .. } | MemberState::Voter(id) | MemberState::Learner(id),
            ) => {
                if !node.facts.unit.stopped() {
                    self.script(place, &[Step::Stop]).await?;
                }
                Some(ListChange::Remove(id))
            }
            _ => None,
        };
        if let Some(change) = change {
            return self.change_list(&node.host.name, change).await.map(|()| false);
        }
        let host_files = node.desired().ok().map(|desired| self.cache.host_files(desired));
        self.script(place, &steps(task, node, host_files)).await?;
        let patience = Time::try_from(self.patience.as_millis()).unwrap_or(Time::MAX);
        match task {
            HostTaskKind::Start(_) => Ok(!self.until(place, Stage::Peers, LISTEN_LIMIT).await?),
            HostTaskKind::Restart(_) if node.turn.is_some_and(|turn| turn.without_quorum) => {
                self.until(place, Stage::Peers, LISTEN_LIMIT).await.map(|_| false)
            }
            HostTaskKind::Restart(_) => self.until(place, Stage::Ready, patience).await.map(|_| false),
            _ => Ok(false),
        }
    }

    async fn apply_on_controller(&self, task: &ControllerTaskKind, cluster: &Cluster<'_>) -> Result<(), TaskError> {
        self.call(1).await;
        match task {
            ControllerTaskKind::FetchRelease(_) => {
                self.site.borrow_mut().fetched.insert(self.inventory.version.to_string());
            }
            ControllerTaskKind::CheckPeers(_) => {
                self.reach().await.check()?;
            }
            ControllerTaskKind::TakeRaftSnapshots(_) => {
                self.members(Some(Instant::now())).await;
                self.call(5000).await;
                if !self.site.borrow_mut().replicate(0, SNAPSHOT_COUNT + 1) {
                    return Err(self.lost(0, "there is no quorum"));
                }
            }
            ControllerTaskKind::LeaveCluster(_) => {
                let host = cluster.leaving().expect("the task needs it");
                let place = place(&self.inventory, host);
                let id =
                    self.site.borrow().clusters.iter().find_map(|cluster| cluster.at(place).map(|member| member.id));
                if let Some(id) = id {
                    self.site.borrow_mut().hand_over_leadership(place);
                    self.change_list("controller", ListChange::Remove(id)).await?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    async fn roll_back(&self, host: &Host) -> Result<(), TaskError> {
        self.script(place(&self.inventory, host), &[Step::RollBack]).await
    }
}

impl Sim<'_> {
    async fn reach(&self) -> Arc<Reach> {
        if let Some(reach) = &*self.reach.borrow() {
            return reach.clone();
        }
        self.call(50).await;
        let mut reach = Reach::default();
        let site = self.site.borrow();
        for (place, host) in self.inventory.hosts.iter().enumerate() {
            let machine = &site.machines[place];
            if !self.reached(place) {
                reach.unknown.push(format!("host `{}` could not be observed", host.name));
            } else if machine.unit.phase == Phase::Dead || machine.stage() == Some(Stage::Ready) {
                let cut = |from: &usize| *from != place && self.reached(*from) && !site.reaches(*from, place);
                for from in (0..self.hosts.len()).filter(cut) {
                    let from = &self.inventory.hosts[from].name;
                    reach.failures.push(format!("host `{from}` does not reach `{}`", host.name));
                }
            }
        }
        drop(site);
        let reach = Arc::new(reach);
        *self.reach.borrow_mut() = Some(reach.clone());
        reach
    }
}
