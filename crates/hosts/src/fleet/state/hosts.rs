//! The hosts of a run: their facts and members.
//!
//! Everything is fetched when it is first needed, and kept until a change. A run with nothing to do therefore needs one
//! connection, one observation and one status request per host.

use crate::fleet::connections::{Connections, Link};
use crate::fleet::controller::Controller;
use crate::fleet::error::TaskError;
use crate::fleet::options::FleetOptions;
use crate::host::{Connection, HostError, Observer};
use common::boxed;
use diagnosis::refusal::CertificateObstacle;
use etcd::identity::MemberId;
use model::cluster::Outdated;
use model::cluster::adopted::recognized;
use model::cluster::bootstrap::{BootstrapError, wal_head};
use model::cluster::gate::LATELY;
use model::cluster::health::{ClusterHealth, Findings};
use model::desired::{Desired, Founding, Membership};
use model::host::{DataFile, HostFacts, HostLayout, OtherHost};
use model::inventory::{Host, Inventory};
use rand::Rng as _;
use release::Arch;
use report::{Event, Reporter};
use rpc::MemberClient;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use time::OffsetDateTime;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

/// The number of copies of a release that run at once. A connection runs four scripts, and the sender has its own to run.
const COPIES: usize = 3;

/// The cluster to which the hosts belong, or why this is unclear.
pub(crate) type Bootstrap = Result<Membership, Vec<BootstrapError>>;

/// The comparisons of a run.
#[derive(Default)]
pub(crate) struct Compared {
    /// The hosts of the last comparison, and whether it was by hash. `None` after a change.
    pub current: Option<(Vec<String>, bool)>,
    /// The hosts of the last comparison by hash.
    pub hashed: Vec<String>,
    /// The hosts that a restore left out, and that did not answer.
    pub silent: BTreeSet<OtherHost>,
}

/// The hosts of a run.
pub struct Fleet {
    /// The inventory.
    pub inventory: Arc<Inventory>,
    /// Receives the events of the run.
    pub reporter: Reporter,
    /// Options from the command line.
    pub options: FleetOptions,
    pub controller: Controller,
    pub connections: Connections,
    /// The hosts, by name.
    pub(crate) hosts: BTreeMap<String, Arc<HostState>>,
    /// The hosts of all passes so far.
    pool: Vec<(OtherHost, Arc<Link>, Arc<HostState>)>,
    /// Increases whenever the facts about a host change; caches compare it.
    pub(crate) epoch: AtomicU64,
    pub(crate) membership: Mutex<Option<(u64, Bootstrap)>>,
    /// The token for a new cluster, the same for the whole run.
    pub(crate) fresh: Founding,
    pub(crate) cluster: Mutex<Option<(Instant, Arc<ClusterHealth>)>>,
    /// What the hosts have given in place of the admin certificate, once they were asked.
    pub(crate) borrowed: Mutex<Option<Arc<Option<rpc::Access>>>>,
    /// The error of a host that has not given its member's key, because sudo would log it.
    pub(crate) withheld_key: OnceLock<TaskError>,
    pub(crate) findings: Mutex<Findings>,
    pub(crate) compared: Mutex<Compared>,
    /// Held while a release is uploaded to a host with a running member.
    pub staging: Mutex<()>,
    /// For the SHA-256 of each archive, the far host that it was uploaded to, and its name there. Held during that upload.
    pub holders: Mutex<BTreeMap<String, (Host, String)>>,
    /// Limits how many hosts receive a release from another at once. Closed after a failure.
    pub copies: Semaphore,
    /// Whether this run has begun to observe all hosts.
    pub(crate) observed: AtomicBool,
    /// Whether this run has changed a host.
    pub(crate) changed: AtomicBool,
    writes: AtomicU64,
    /// The hosts whose logs have the beginning of this run, but not its end.
    pub(crate) recorded: Arc<std::sync::Mutex<BTreeSet<OtherHost>>>,
    pub started: OffsetDateTime,
}

#[derive(Default)]
pub(crate) struct HostState {
    pub(crate) facts: Mutex<Option<Arc<HostFacts>>>,
    /// The latest facts, kept even after a change.
    pub(crate) last: Mutex<Option<Arc<HostFacts>>>,
    /// Whether observing the host has failed, and never succeeded before.
    pub(crate) unreachable: AtomicBool,
    /// Why a query has given up on the host. It is not observed again until a refresh.
    pub(crate) given_up: Mutex<Option<Arc<HostError>>>,
    /// The refusal, if a newer etcd-ha has stored something there.
    pub(crate) newer: OnceLock<Arc<HostError>>,
    /// Whether an observation has begun, whatever came of it.
    pub(crate) is_asked: AtomicBool,
    pub(crate) client: Mutex<Option<MemberClient>>,
    /// The cluster version in its database, until the host is changed.
    pub(crate) stored_version: Mutex<Option<semver::Version>>,
    /// The member whose files were examined, and the damaged one.
    pub(crate) examined: Mutex<Option<(MemberId, Option<DataFile>)>>,
}

/// The member whose data the host has.
pub(crate) fn member_in(facts: &HostFacts) -> Option<MemberId> {
    Some(wal_head(facts)?.member)
}

impl Fleet {
    /// Creates the fleet for the inventory's hosts, without connecting to any.
    #[must_use]
    pub fn new(inventory: Arc<Inventory>, reporter: Reporter, options: FleetOptions) -> Self {
        let token = format!("{}-{:016x}", inventory.cluster, rand::rng().random::<u64>());
        let connections = Connections::new(inventory.clone(), reporter.clone(), options.clone());
        let link = |host: &Host| connections.links.get(&host.name).cloned().unwrap_or_default();
        let pool: Vec<_> =
            inventory.hosts.iter().map(|host| (OtherHost::of(host), link(host), Arc::default())).collect();
        Self {
            hosts: pool.iter().map(|(host, _, state)| (host.name.clone(), Arc::clone(state))).collect(),
            pool,
            connections,
            controller: Controller::new(inventory.clone(), reporter.clone(), options.clone()),
            epoch: AtomicU64::new(0),
            membership: Mutex::default(),
            fresh: Founding::of(&inventory, token),
            inventory,
            reporter,
            options,
            cluster: Mutex::default(),
            borrowed: Mutex::default(),
            withheld_key: OnceLock::new(),
            findings: Mutex::default(),
            compared: Mutex::default(),
            staging: Mutex::default(),
            holders: Mutex::default(),
            copies: Semaphore::new(COPIES),
            observed: AtomicBool::new(false),
            changed: AtomicBool::new(false),
            writes: AtomicU64::new(0),
            recorded: Arc::default(),
            started: OffsetDateTime::now_utc(),
        }
    }

    /// The fleet of the next pass. Hosts of earlier passes keep their connections and locks.
    pub async fn continued(&self, inventory: Arc<Inventory>, options: FleetOptions) -> Self {
        let mut next = Self::new(inventory, self.reporter.clone(), options);
        let mut pool = self.pool.clone();
        for (host, link, state) in std::mem::take(&mut next.pool) {
            // A host that gets another name would be refused the lock that this run holds there.
            let is_locked = |link: &Link| link.lock.try_lock().is_ok_and(|lock| lock.is_some());
            let is_renamed = |known: &OtherHost| OtherHost { name: host.name.clone(), ..known.clone() } == host;
            // A pass may give a member its earlier name, address or port.
            let entry = next.inventory.host(&host.name);
            let before = self.inventory.hosts.iter().find(|own| entry.is_some_and(|entry| entry.is_at_place_of(own)));
            let before = before.map(OtherHost::of);
            let is_same = |known: &OtherHost| *known == host || Some(known) == before.as_ref();
            match self.pool.iter().find(|(known, link, _)| is_same(known) || (is_renamed(known) && is_locked(link))) {
                Some((known, link, state)) => {
                    if *known != host {
                        pool.push((host.clone(), link.clone(), state.clone()));
                    }
                    next.connections.links.insert(host.name.clone(), link.clone());
                    next.hosts.insert(host.name, state.clone());
                }
                None => pool.push((host, link, state)),
            }
        }
        // The facts include the routes to the other hosts.
        if next.inventory.hosts.iter().map(OtherHost::of).ne(self.inventory.hosts.iter().map(OtherHost::of)) {
            for host in &next.inventory.hosts {
                next.observe_again(host).await;
            }
        } else {
            next.fresh = self.fresh.clone();
            for (before, host) in self.inventory.hosts.iter().zip(&next.inventory.hosts) {
                let view = |host: &Host| (HostLayout::of(host), ports(host), host.peer_address.clone());
                if view(before) != view(host) {
                    next.observe_again(host).await;
                }
            }
        }
        // The open connections would hide that the folder's certificates do not fit.
        *next.borrowed.get_mut() = self.borrowed.lock().await.clone().filter(|access| access.is_some());
        next.controller.lists = self.controller.lists.clone();
        for host in &next.inventory.hosts {
            if let Some(facts) = next.last_facts(host).await {
                next.controller.see_names(host, &facts).await;
            }
        }
        next.connections.follow(&self.connections);
        Self { pool, recorded: self.recorded.clone(), started: self.started, ..next }
    }

    pub(crate) fn state(&self, host: &Host) -> Option<&HostState> {
        self.hosts.get(&host.name).map(AsRef::as_ref)
    }

    /// Reports the progress of a task.
    pub fn progress(&self, host: &str, task: &str, message: impl Into<String>) {
        self.reporter.emit(Event::progress(host, task, &message.into(), None, None));
    }

    /// Reports a warning about a host, or about the controller.
    pub fn warn(&self, host: &str, message: String) {
        self.reporter.emit(Event::Warning { host: Some(host.to_owned()), message });
    }

    /// The connection to `host`, opened by the first call.
    ///
    /// # Errors
    /// The host cannot be reached. Later calls fail with the same cause, without another attempt.
    pub async fn connection(&self, host: &Host) -> Result<Connection, TaskError> {
        self.connections.get(host).await
    }

    /// The current facts about the host. Observes it if that was not done since the last change.
    ///
    /// # Errors
    /// The host cannot be reached, or a newer etcd-ha has set it up.
    #[boxed]
    pub async fn facts(&self, host: &Host) -> Result<Arc<HostFacts>, TaskError> {
        let state = self.state(host).ok_or_else(|| TaskError::unobserved(host))?;
        let mut slot = state.facts.lock().await;
        if let Some(facts) = &*slot {
            return Ok(facts.clone());
        }
        if let Some(error) = state.given_up.lock().await.clone() {
            return Err(TaskError::Host(error));
        }
        state.is_asked.store(true, Ordering::Relaxed);
        let _permit = self.connections.permit().await;
        let observer = self.observer(host);
        let attempt = async || {
            let connection = self.connections.connected(host).await?;
            observer.observe(&connection).await.map_err(TaskError::from)
        };
        let facts = match attempt().await {
            // An observation changes nothing, so it can be repeated.
            Err(error) if error.is_connection_lost() => {
                attempt().await.map_err(|again| if again.is_of_lock() { again } else { error })?
            }
            Err(TaskError::Host(error)) if matches!(*error, HostError::Newer { .. }) => {
                return Err(TaskError::Host(state.newer.get_or_init(|| error).clone()));
            }
            facts => facts?,
        };
        let facts = self.completed(host, facts).await;
        *slot = Some(facts.clone());
        self.epoch.fetch_add(1, Ordering::SeqCst);
        *state.last.lock().await = Some(facts.clone());
        Ok(facts)
    }

    /// Waits for an observation that has begun, or makes the first one. A host that hangs must not hold up a query.
    pub(crate) async fn observe_once(&self, host: &Host) {
        let Some(state) = self.state(host) else { return };
        if state.is_asked.load(Ordering::Relaxed) {
            drop(state.facts.lock().await);
        } else {
            let _ = tokio::time::timeout(self.options.call_limit, self.facts(host)).await;
        }
    }

    /// How the host is observed.
    pub fn observer(&self, host: &Host) -> Observer<'static> {
        let members =
            self.inventory.hosts.iter().flat_map(|host| [&host.address].into_iter().chain(&host.peer_address));
        let members = members.filter_map(|address| address.parse().ok());
        let addresses =
            members.chain(host.listen.iter().copied().filter(|address| !address.is_unspecified())).collect();
        Observer { layout: HostLayout::of(host), ports: ports(host), addresses, earlier: None }
    }

    /// New facts of a host, with what the inventory and this run know about its member.
    pub async fn completed(&self, host: &Host, mut facts: HostFacts) -> Arc<HostFacts> {
        let Some(state) = self.state(host) else { return Arc::new(facts) };
        let examined = state.examined.lock().await.filter(|(member, _)| member_in(&facts) == Some(*member));
        if let Some((_, Some(file))) = examined {
            facts.data_files.mark_damaged(file);
        }
        let facts = Arc::new(recognized(host, &self.inventory.cluster, facts));
        self.controller.see_names(host, &facts).await;
        if let Some(ca) = facts.tls.certificates.get("ca") {
            self.controller.see_list(Some(ca), &facts.tls.revocation_list).await;
        }
        facts
    }

    /// Fails if a newer etcd-ha manages one of the hosts. Such a host must not count as one that is down.
    pub(crate) fn require_known_formats(&self) -> Result<(), TaskError> {
        let newer = self.hosts.values().find_map(|state| state.newer.get());
        newer.map_or(Ok(()), |error| Err(TaskError::Host(error.clone())))
    }

    /// The latest facts about the host, if there are any.
    pub async fn last_facts(&self, host: &Host) -> Option<Arc<HostFacts>> {
        self.state(host)?.last.lock().await.clone()
    }

    /// Drops all that a change of the host may have made outdated.
    pub async fn forget(&self, host: &Host) {
        self.update(host, Outdated::ALL, None).await;
    }

    /// Counts a part of a task that stays even if the task fails. A script counts before it runs, since it can fail halfway.
    pub fn count_write(&self) {
        self.writes.fetch_add(1, Ordering::Relaxed);
    }

    /// How often [`Self::count_write`] was called.
    pub fn writes(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    /// Drops what a change of the host has made outdated, and keeps the facts that the change returned.
    pub async fn update(&self, host: &Host, outdated: Outdated, facts: Option<Arc<HostFacts>>) {
        self.changed.store(true, Ordering::Relaxed);
        self.compared.lock().await.current = None;
        if let Some(state) = self.state(host).filter(|_| outdated.facts) {
            state.facts.lock().await.clone_from(&facts);
            *state.stored_version.lock().await = None;
            self.epoch.fetch_add(1, Ordering::SeqCst);
            if facts.is_some() {
                *state.last.lock().await = facts;
            }
        }
        if outdated.connection {
            self.forget_client(host).await;
        }
        if outdated.answers {
            self.findings.lock().await.forget(&host.name);
        }
        self.cluster.lock().await.take_if(|(asked, _)| outdated.answers || asked.elapsed() > LATELY);
    }

    /// Drops the connection to the host's member.
    pub(crate) async fn forget_client(&self, host: &Host) {
        if let Some(state) = self.state(host) {
            *state.client.lock().await = None;
        }
    }

    /// Drops the members' answers and the connections to them, so that the next calls use the current certificates.
    pub async fn forget_answers(&self) {
        for state in self.hosts.values() {
            *state.client.lock().await = None;
        }
        *self.cluster.lock().await = None;
    }

    /// Drops only the cached observation of a host.
    pub async fn observe_again(&self, host: &Host) {
        if let Some(state) = self.state(host) {
            *state.facts.lock().await = None;
            self.epoch.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Drops all cached facts, answers and connection failures. Open connections are kept.
    pub async fn refresh(&self) {
        *self.compared.lock().await = Compared::default();
        self.connections.forget_failures().await;
        self.controller.claims.lock().await.clear();
        // Another run may have changed the PKI folder.
        self.controller.forget_pki().await;
        *self.borrowed.lock().await = None;
        for state in self.hosts.values() {
            *state.given_up.lock().await = None;
            *state.facts.lock().await = None;
            *state.stored_version.lock().await = None;
        }
        self.epoch.fetch_add(1, Ordering::SeqCst);
        *self.cluster.lock().await = None;
    }

    /// The desired state of `host`.
    ///
    /// # Errors
    /// A part of it is not available.
    pub async fn desired(&self, host: &Host) -> Result<Desired, TaskError> {
        let facts = self.facts(host).await?;
        let arch = Arch::from_uname(&facts.system.machine).ok_or_else(|| TaskError::unobserved(host))?;
        let archive = self.controller.archive(arch).await?;
        let membership = self.membership().await??;
        let pki = match self.controller.pki().await {
            Err(_) if host.kept_certificates.is_some() => Arc::new(pki::Pki::none(&self.inventory.pki)),
            pki => pki?,
        };
        let desired =
            Desired::of(&self.inventory, host, &facts, &membership, &pki, archive, time::OffsetDateTime::now_utc());
        let desired = desired.ok_or_else(|| without_certificates(host, &facts))?;
        if facts.has_wal() || matches!(membership, Membership::Founding(_)) {
            return Ok(desired);
        }
        let members = self.standing_cluster(None).await.ok();
        Ok(desired.joining(host, members.as_deref().map(ClusterHealth::list).unwrap_or_default()))
    }

    /// Releases all locks and closes all connections.
    pub async fn close(&self) {
        self.connections.close().await;
    }
}

/// The error for a member whose certificates are neither on its host nor in the PKI folder.
fn without_certificates(host: &Host, facts: &HostFacts) -> TaskError {
    let mut files = host.tls.files.iter().flat_map(|files| files.by_name());
    TaskError::refused(match files.find(|(name, _)| !facts.tls.sources.contains_key(*name)) {
        Some((_, path)) => CertificateObstacle::FileMissing { path: path.to_string() },
        None => CertificateObstacle::NoCaKey,
    })
}

/// The ports of the host's member.
#[must_use]
pub fn ports(host: &Host) -> Vec<u16> {
    [host.client_port, host.peer_port].into_iter().chain(host.metrics.map(|metrics| metrics.port)).collect()
}
