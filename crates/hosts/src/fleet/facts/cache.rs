//! Observes each host when its facts are first needed, and keeps them until the host changes.

use crate::fleet::{Connections, Controller, HostHandle, TaskError, read_cluster_from_database};
use crate::host::{HostError, Observer};
use common::boxed;
use etcd::identity::MemberId;
use futures::future::join_all;
use model::cluster::adopted::recognized;
use model::cluster::bootstrap::{Found, wal_head};
use model::desired::served::as_served;
use model::host::{DataFile, HostFacts, HostFailure, HostLayout};
use model::inventory::{Host, Inventory};
use release::Arch;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Mutex;

/// The facts about the hosts of a pass.
pub struct FactsCache {
    inventory: Arc<Inventory>,
    controller: Arc<Controller>,
    pub(in crate::fleet) connections: Arc<Connections>,
    /// By the name of the host.
    entries: BTreeMap<String, Arc<CachedHost>>,
    epoch: AtomicU64,
}

/// What a run knows about one host. It lasts over all passes.
#[derive(Default)]
pub(crate) struct CachedHost {
    /// `None` after a change. Locked while the host is observed.
    current: Mutex<Option<Arc<HostFacts>>>,
    /// The latest facts, kept even after a change.
    last_observed: Mutex<Option<Arc<HostFacts>>>,
    /// Whether an observation has begun, whatever came of it.
    was_asked: AtomicBool,
    /// Whether observing the host has failed, and never succeeded before.
    has_first_observation_failed: AtomicBool,
    /// Why a query has given up on the host. It is not observed again until a refresh.
    given_up_because: Mutex<Option<Arc<HostError>>>,
    /// The refusal, if a newer etcd-ha has stored something on the host.
    newer_format_error: OnceLock<Arc<HostError>>,
    /// The cluster version in the member's database, until the host is changed.
    version_in_database: Mutex<Option<Version>>,
    examination: Mutex<Option<Examination>>,
}

/// The result of a search for damage in a member's data files.
#[derive(Clone, Copy)]
pub(crate) struct Examination {
    pub member: MemberId,
    pub damaged_file: Option<DataFile>,
}

/// The newest facts that can be had about a host.
pub(super) struct NewestFacts {
    pub facts: Arc<HostFacts>,
    /// False if the host may have changed since, and cannot be observed any more.
    pub is_current: bool,
}

impl FactsCache {
    /// Observes no host yet. `entries` has an entry for each host name, with any facts that the run has collected before.
    pub(crate) fn new(
        inventory: &Arc<Inventory>,
        controller: &Arc<Controller>,
        connections: &Arc<Connections>,
        entries: BTreeMap<String, Arc<CachedHost>>,
    ) -> Self {
        Self {
            inventory: inventory.clone(),
            controller: controller.clone(),
            connections: connections.clone(),
            entries,
            epoch: AtomicU64::new(0),
        }
    }

    /// Returns the handle of one host.
    pub fn at<'a>(&'a self, host: &'a Host) -> HostHandle<'a> {
        HostHandle { entry: host, facts_cache: self }
    }

    /// All hosts that this cache covers, observed or not, in the order of the inventory.
    pub(crate) fn hosts(&self) -> &[Host] {
        &self.inventory.hosts
    }

    /// A number that increases whenever the facts about a host change.
    pub(super) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    fn invalidate_derived_values(&self) {
        self.epoch.fetch_add(1, Ordering::SeqCst);
    }

    fn entry(&self, host: &Host) -> Option<&CachedHost> {
        self.entries.get(&host.name).map(AsRef::as_ref)
    }

    /// Returns the current facts about the host. Observes the host over SSH if that was not done since its last change.
    ///
    /// # Errors
    /// The host cannot be reached, or a newer etcd-ha has set it up.
    #[boxed]
    pub async fn get_or_observe(&self, host: &Host) -> Result<Arc<HostFacts>, TaskError> {
        let entry = self.entry(host).ok_or_else(|| TaskError::unobserved(host))?;
        // The lock is held to the end, so that concurrent callers share one observation.
        let mut current = entry.current.lock().await;
        if let Some(facts) = &*current {
            return Ok(facts.clone());
        }
        // A host that was given up, as after a timeout, fails at once with its earlier error.
        if let Some(error) = entry.given_up_because.lock().await.clone() {
            return Err(TaskError::Host(error));
        }
        entry.was_asked.store(true, Ordering::Relaxed);
        let _permit = self.connections.acquire_permit().await;
        let raw_facts = self.observe_with_one_retry(host, entry).await?;
        let facts = self.complete_facts(host, raw_facts).await;
        *current = Some(facts.clone());
        self.invalidate_derived_values();
        *entry.last_observed.lock().await = Some(facts.clone());
        Ok(facts)
    }

    /// Observes the host, and tries once more if the connection breaks, since an observation changes nothing.
    /// Remembers in `entry` if the host has files of a newer etcd-ha.
    async fn observe_with_one_retry(&self, host: &Host, entry: &CachedHost) -> Result<HostFacts, TaskError> {
        match self.run_observation(host).await {
            Err(first_error) if first_error.is_connection_lost() => match self.run_observation(host).await {
                Ok(facts) => Ok(facts),
                // A lost lock has to stop the run. Otherwise, the first error has the cause.
                Err(second_error) if second_error.is_of_lock() => Err(second_error),
                Err(_) => Err(first_error),
            },
            Err(TaskError::Host(error)) if matches!(*error, HostError::Newer { .. }) => {
                let remembered_error = entry.newer_format_error.get_or_init(|| error);
                Err(TaskError::Host(remembered_error.clone()))
            }
            result => result,
        }
    }

    /// Runs the script that collects the host's facts. The caller has to hold a permit to connect.
    async fn run_observation(&self, host: &Host) -> Result<HostFacts, TaskError> {
        let observer = make_observer(&self.inventory, host);
        let connection = self.connections.connect_with_held_permit(host).await?;
        Ok(observer.observe(&connection).await?)
    }

    /// Adds to a fresh observation what the host cannot know: damage that this run has found in the data files, and whether the
    /// inventory has adopted the member from another tool. Also remembers what new certificates will need from these facts.
    pub async fn complete_facts(&self, host: &Host, mut facts: HostFacts) -> Arc<HostFacts> {
        // The run knows nothing more about a host outside the inventory.
        if self.entry(host).is_none() {
            return Arc::new(facts);
        }
        if let Some(examination) = self.find_examination(host, &facts).await
            && let Some(file) = examination.damaged_file
        {
            facts.data_files.mark_damaged(file);
        }
        let facts_with_adoption = recognized(host, &self.inventory.cluster, facts);
        let facts = Arc::new(facts_with_adoption);
        self.remember_for_new_certificates(host, &facts).await;
        facts
    }

    /// Passes the member's certificates, former names and revocation list to the controller, which issues what is missing.
    async fn remember_for_new_certificates(&self, host: &Host, facts: &HostFacts) {
        self.controller.remember_former_names(host, facts).await;
        self.controller.remember_held_certificates(host, facts).await;
        if let Some(ca) = facts.tls.certificates.get("ca") {
            self.controller.remember_revocation_list(Some(ca), &facts.tls.revocation_list).await;
        }
    }

    /// Observes all hosts without current facts at once, and returns the failures by host name.
    pub async fn observe_all(&self) -> BTreeMap<&str, HostFailure> {
        let observations = join_all(self.hosts().iter().map(|host| self.get_or_observe(host))).await;
        let mut failures = BTreeMap::new();
        for (host, observation) in self.hosts().iter().zip(observations) {
            if let Err(error) = observation {
                failures.insert(host.name.as_str(), error.host_failure());
            }
        }
        failures
    }

    /// Observes the host within `limit`, unless that was tried before: a host that hangs must not delay a query twice.
    pub(crate) async fn observe_at_most_once(&self, host: &Host, limit: Duration) {
        let Some(entry) = self.entry(host) else { return };
        if entry.was_asked.load(Ordering::Relaxed) {
            // An observation that is under way holds this lock, so this waits for its end.
            drop(entry.current.lock().await);
            return;
        }
        // This only fills the cache. After a failure, the caller finds no facts there.
        let _ = tokio::time::timeout(limit, self.get_or_observe(host)).await;
    }

    /// Returns the host's current facts, or gives up on the host if they take longer than `limit` after the login.
    pub(crate) async fn observe_within(&self, host: &Host, limit: Duration) -> Result<Arc<HostFacts>, TaskError> {
        self.wait_or_give_up(host, limit, self.get_or_observe(host)).await
    }

    /// Logs in to the host, and then waits at most `limit` for `work`. A host that misses the limit is not observed again,
    /// so that it delays a query only once.
    pub async fn wait_or_give_up<T>(
        &self,
        host: &Host,
        limit: Duration,
        work: impl Future<Output = Result<T, TaskError>>,
    ) -> Result<T, TaskError> {
        self.connections.get(host).await?;
        if let Ok(result) = tokio::time::timeout(limit, work).await {
            return result;
        }
        let error = Arc::new(HostError::NoAnswer { host: host.name.clone(), limit });
        self.give_up_on(host, error.clone()).await;
        Err(TaskError::Host(error))
    }

    /// Makes further observations of the host fail at once with `error`, until [`Self::mark_all_outdated`].
    pub(crate) async fn give_up_on(&self, host: &Host, error: Arc<HostError>) {
        if let Some(entry) = self.entry(host) {
            *entry.given_up_because.lock().await = Some(error);
        }
    }

    /// Returns the host's current facts. If the host cannot be observed any more, returns its previous facts, so that the run
    /// can go on with the other hosts.
    ///
    /// # Errors
    /// The host cannot be observed, and has no previous facts. Later calls then fail without another attempt.
    pub(super) async fn get_current_or_previous(&self, host: &Host) -> Result<NewestFacts, TaskError> {
        let entry = self.entry(host).ok_or_else(|| TaskError::unobserved(host))?;
        let previous_facts = self.last_observed(host).await;
        // Do not make every task wait for a host that has never responded.
        if previous_facts.is_none() && entry.has_first_observation_failed.load(Ordering::Relaxed) {
            return Err(TaskError::unobserved(host));
        }
        match self.get_or_observe(host).await {
            Ok(facts) => Ok(NewestFacts { facts, is_current: true }),
            Err(error) => {
                entry.has_first_observation_failed.store(previous_facts.is_none(), Ordering::Relaxed);
                let facts = previous_facts.ok_or(error)?;
                Ok(NewestFacts { facts, is_current: false })
            }
        }
    }

    /// Returns the CPU architectures of the hosts that can be observed. Unsupported architectures are skipped.
    pub async fn observe_architectures(&self) -> BTreeSet<Arch> {
        let mut architectures = BTreeSet::new();
        for host in self.hosts() {
            if let Ok(facts) = self.get_or_observe(host).await
                && let Some(architecture) = Arch::from_uname(&facts.system.machine)
            {
                architectures.insert(architecture);
            }
        }
        architectures
    }

    /// Reads etcd's cluster version from the database file on the host, and caches it. `None` if it cannot be read.
    pub(crate) async fn read_version_in_database(&self, host: &Host) -> Option<Version> {
        let mut cached_version = self.entry(host)?.version_in_database.lock().await;
        if cached_version.is_none() {
            let connection = self.connections.get(host).await.ok()?;
            let Ok(Some(cluster)) = read_cluster_from_database(&connection, &host.paths.data).await else {
                return None;
            };
            *cached_version = cluster.version;
        }
        cached_version.clone()
    }

    /// Returns the host's latest facts, even if the host has changed since. `None` if it was never observed.
    pub async fn last_observed(&self, host: &Host) -> Option<Arc<HostFacts>> {
        self.entry(host)?.last_observed.lock().await.clone()
    }

    /// Returns the hosts that were observed, each with its latest facts. Contacts no host.
    pub(crate) async fn observed_hosts(&self) -> Vec<(&Host, Arc<HostFacts>)> {
        // This runs often, and the facts are at hand: a task per host would cost more than the loop.
        let mut observed_hosts = Vec::new();
        for host in self.hosts() {
            if let Some(facts) = self.last_observed(host).await {
                observed_hosts.push((host, facts));
            }
        }
        observed_hosts
    }

    /// Returns what the data directory of each observed host contains. Contacts no host.
    pub(crate) async fn observed_data_dirs(&self) -> Vec<Found> {
        self.observed_hosts().await.iter().map(|(host, facts)| Found::on(host, facts)).collect()
    }

    /// Returns the current facts by host name, without waiting. Leaves out hosts that have none, or are being observed.
    pub fn current_facts_by_host(&self) -> BTreeMap<&str, Arc<HostFacts>> {
        self.current_facts().collect()
    }

    /// Lists each host's name with its current facts, without waiting. Leaves out hosts that have none, or are being observed.
    pub(crate) fn current_facts(&self) -> impl Iterator<Item = (&str, Arc<HostFacts>)> {
        self.entries.iter().filter_map(|(host_name, entry)| {
            // An observation holds this lock until it has ended.
            let Ok(current) = entry.current.try_lock() else { return None };
            let facts = current.as_ref()?;
            Some((host_name.as_str(), facts.clone()))
        })
    }

    /// Returns `host` with the addresses, ports and TLS mode that its member was last seen with. They differ from the
    /// inventory's while a change is not deployed, or is rolled back.
    pub async fn with_observed_endpoints(&self, host: &Host) -> Host {
        match self.last_observed(host).await {
            Some(facts) => as_served(host, &facts),
            None => host.clone(),
        }
    }

    /// Fails if a newer etcd-ha manages one of the hosts. Such a host must not count as one that is down.
    pub(crate) fn refuse_hosts_of_newer_etcd_ha(&self) -> Result<(), TaskError> {
        match self.entries.values().find_map(|entry| entry.newer_format_error.get()) {
            Some(error) => Err(TaskError::Host(error.clone())),
            None => Ok(()),
        }
    }

    /// Returns the result of this run's search for damage in the host's data files. `None` if there was no search, or
    /// `facts` show that the host has the data of another member now.
    pub(crate) async fn find_examination(&self, host: &Host, facts: &HostFacts) -> Option<Examination> {
        let examination = *self.entry(host)?.examination.lock().await;
        examination.filter(|examination| wal_head(facts).is_some_and(|wal| wal.member == examination.member))
    }

    /// Keeps the result of a search for damage, so that later facts of the host include it.
    pub(crate) async fn store_examination(&self, host: &Host, examination: Examination) {
        if let Some(entry) = self.entry(host) {
            *entry.examination.lock().await = Some(examination);
        }
    }

    /// Replaces the cached facts of a host that was changed. Without `new_facts`, the next request observes the host.
    pub(crate) async fn replace_after_change(&self, host: &Host, new_facts: Option<Arc<HostFacts>>) {
        let Some(entry) = self.entry(host) else { return };
        entry.current.lock().await.clone_from(&new_facts);
        *entry.version_in_database.lock().await = None;
        self.invalidate_derived_values();
        if new_facts.is_some() {
            *entry.last_observed.lock().await = new_facts;
        }
    }

    /// Has the next request for the host's facts observe the host again.
    pub(crate) async fn mark_outdated(&self, host: &Host) {
        let Some(entry) = self.entry(host) else { return };
        *entry.current.lock().await = None;
        self.invalidate_derived_values();
    }

    /// Has the next requests observe all hosts again, including those that failed to answer in time.
    pub(crate) async fn mark_all_outdated(&self) {
        for entry in self.entries.values() {
            *entry.given_up_because.lock().await = None;
            *entry.current.lock().await = None;
            *entry.version_in_database.lock().await = None;
        }
        self.invalidate_derived_values();
    }
}

/// Describes what an observation of `host` inspects: its paths, its ports, and its routes to the IP addresses that the
/// members use. DNS names are left out.
#[must_use]
pub fn make_observer(inventory: &Inventory, host: &Host) -> Observer<'static> {
    let member_addresses =
        inventory.hosts.iter().flat_map(|member| std::iter::once(&member.address).chain(&member.peer_address));
    let member_ips = member_addresses.filter_map(|address| address.parse().ok());
    let listen_ips = host.listen.iter().copied().filter(|ip| !ip.is_unspecified());
    let addresses = member_ips.chain(listen_ips).collect();
    Observer { layout: HostLayout::of(host), ports: ports(host), addresses, earlier: None }
}

/// The ports of the host's member.
#[must_use]
pub fn ports(host: &Host) -> Vec<u16> {
    [host.client_port, host.peer_port].into_iter().chain(host.metrics.map(|metrics| metrics.port)).collect()
}
