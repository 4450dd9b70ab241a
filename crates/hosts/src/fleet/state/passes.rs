//! Creates the fleet of each pass. A run consists of passes, and each pass applies one playbook with its own inventory.

use crate::fleet::connections::{ConnectionRules, Link};
use crate::fleet::controller::pki_inputs::PkiMemory;
use crate::fleet::facts::cache::CachedHost;
use crate::fleet::facts::membership::MembershipCache;
use crate::fleet::members::clients::ClientSlot;
use crate::fleet::records::recorder::RunState;
use crate::fleet::records::revert_check::RevertCheck;
use crate::fleet::{
    Connections, Controller, FactsCache, Fleet, FleetOptions, HealthCache, MemberClients, MemberCredentials,
    RunRecorder, ports,
};
use crate::probe::EarlyProbes;
use model::cluster::Scope;
use model::desired::Founding;
use model::host::{HostLayout, OtherHost};
use model::inventory::{Host, Inventory};
use rand::RngExt as _;
use report::Reporter;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use time::OffsetDateTime;
use tokio::sync::{Mutex, Semaphore};

/// The number of copies of a release that run at once. A connection runs four scripts, and the sender has its own to run.
const MAX_PARALLEL_COPIES: usize = 3;

/// What a pass hands on to the next pass.
#[derive(Clone)]
pub(super) struct SharedByPasses {
    /// The hosts of all passes so far.
    pool: Vec<PooledHost>,
    connection_rules: Arc<ConnectionRules>,
    pki_memory: Arc<Mutex<PkiMemory>>,
    run_state: Arc<RunState>,
    /// The settings of a new cluster, in case the hosts have none. They stay while the hosts stay the same.
    founding: Founding,
    started: OffsetDateTime,
}

/// The connections and the facts of one host. They last over all passes.
#[derive(Clone)]
struct PooledHost {
    id: OtherHost,
    link: Arc<Link>,
    facts: Arc<CachedHost>,
    client: Arc<ClientSlot>,
}

impl PooledHost {
    fn new(host: &Host) -> Self {
        Self { id: OtherHost::of(host), link: Arc::default(), facts: Arc::default(), client: Arc::default() }
    }

    /// Whether this entry has the name, the address and the client port of `host`.
    fn is_for(&self, host: &Host) -> bool {
        self.id == OtherHost::of(host)
    }

    fn has_address_and_port_of(&self, host: &Host) -> bool {
        let host_id = OtherHost::of(host);
        self.id.address == host_id.address && self.id.port == host_id.port
    }

    fn is_locked_by_this_run(&self) -> bool {
        self.link.lock.try_lock().is_ok_and(|lock| lock.is_some())
    }
}

impl Fleet {
    /// Creates the fleet for the inventory's hosts, without connecting to any.
    #[must_use]
    pub fn new(inventory: Arc<Inventory>, reporter: Reporter, options: FleetOptions) -> Self {
        let hosts: Vec<PooledHost> = inventory.hosts.iter().map(PooledHost::new).collect();
        let shared = SharedByPasses {
            pool: hosts.clone(),
            connection_rules: Arc::new(ConnectionRules::new(options.forks)),
            pki_memory: Arc::default(),
            run_state: Arc::default(),
            founding: generate_new_cluster_settings(&inventory),
            started: OffsetDateTime::now_utc(),
        };
        Self::assemble(Scope::of(&inventory), reporter, options, &hosts, shared)
    }

    /// Creates the fleet for the next pass, that is the next playbook of this run, which may have another scope.
    /// Hosts of earlier passes keep their connections and locks, and their facts as far as those are still valid.
    pub async fn continued(&self, scope: Scope) -> Self {
        let inventory = scope.inventory.clone();
        let mut shared = self.shared.clone();
        let hosts = reuse_or_add_pooled_hosts(&mut shared.pool, &self.inventory, &inventory);
        if !have_same_hosts(&self.inventory, &inventory) {
            // The settings for a new cluster list its hosts, so other hosts need new settings.
            shared.founding = generate_new_cluster_settings(&inventory);
        }
        let next = Self::assemble(scope, self.reporter.clone(), self.options.clone(), &hosts, shared);

        for host in find_hosts_to_observe_again(&self.inventory, &next.inventory) {
            next.facts_cache.mark_outdated(host).await;
        }
        // Keep using any credentials that were read from a host in place of an unusable PKI folder.
        next.credentials.copy_borrowed_from(&self.credentials).await;
        next.controller.inherit_readable_passwords(&self.controller).await;
        next.remember_certificates_of_hosts().await;
        next
    }

    /// Tells the controller, which issues the certificates, which certificates and former names the members have.
    async fn remember_certificates_of_hosts(&self) {
        for (host, facts) in self.facts_cache.observed_hosts().await {
            self.controller.remember_former_names(host, &facts).await;
            self.controller.remember_held_certificates(host, &facts).await;
        }
    }

    /// Creates the parts of a fleet, each from the parts that it uses. `hosts` has an entry for each host of the inventory.
    fn assemble(
        scope: Scope,
        reporter: Reporter,
        options: FleetOptions,
        hosts: &[PooledHost],
        shared: SharedByPasses,
    ) -> Self {
        let scope = Arc::new(scope);
        let inventory = scope.inventory.clone();
        let links = hosts.iter().map(|host| (host.id.name.clone(), host.link.clone())).collect();
        let cached_hosts = hosts.iter().map(|host| (host.id.name.clone(), host.facts.clone())).collect();
        let client_slots = hosts.iter().map(|host| (host.id.name.clone(), host.client.clone())).collect();

        let controller = Arc::new(Controller::new(&inventory, &reporter, &options, &shared.pki_memory));
        let connections = Arc::new(Connections::new(&inventory, &reporter, &options, links, &shared.connection_rules));
        let facts_cache = Arc::new(FactsCache::new(&inventory, &controller, &connections, cached_hosts));
        let membership = MembershipCache::new(&facts_cache, scope.given_cluster(), &shared.founding);
        let credentials = Arc::new(MemberCredentials::new(&inventory, &options, &controller, &facts_cache));
        let clients =
            Arc::new(MemberClients::new(&scope, &options, &connections, &facts_cache, &credentials, client_slots));
        let health_cache = Arc::new(HealthCache::new(&scope, &options, &facts_cache, &credentials, &clients));
        let revert_check = RevertCheck::new(&scope, &facts_cache, &health_cache, &shared.run_state);
        let recorder = RunRecorder {
            inventory: inventory.clone(),
            reporter: reporter.clone(),
            connections: connections.clone(),
            run: options.run.clone(),
            started: shared.started,
            invocation: options.invocation.clone(),
            state: shared.run_state.clone(),
            revert_check,
        };
        Self {
            scope,
            inventory,
            reporter,
            options,
            controller,
            connections,
            facts_cache,
            membership,
            credentials,
            clients,
            health_cache,
            recorder,
            staging: Mutex::default(),
            holders: Mutex::default(),
            copies: Semaphore::new(MAX_PARALLEL_COPIES),
            started: shared.started,
            backup_search: Mutex::default(),
            unused_data: Mutex::default(),
            early_probes: EarlyProbes::default(),
            has_begun_observing: AtomicBool::new(false),
            has_changed_a_host: AtomicBool::new(false),
            writes: AtomicU64::new(0),
            shared,
        }
    }
}

/// Returns the settings for a new cluster on the inventory's hosts. A random token gives each new cluster its own ID.
fn generate_new_cluster_settings(inventory: &Inventory) -> Founding {
    let token = format!("{}-{:016x}", inventory.cluster, rand::rng().random::<u64>());
    Founding::of(inventory, token)
}

/// Returns a pool entry, with the connections and cached facts, for each host of the `next` inventory.
/// The pool gains an entry for each host that is new, or has a new name or address.
fn reuse_or_add_pooled_hosts(pool: &mut Vec<PooledHost>, previous: &Inventory, next: &Inventory) -> Vec<PooledHost> {
    let earlier_entries = pool.clone();
    let mut entries = Vec::new();
    for host in &next.hosts {
        let earlier_entry = find_pooled_host(&earlier_entries, previous, host);
        let entry = match earlier_entry {
            // The clone shares the earlier entry's connections and facts, under the host's present name and address.
            Some(earlier) => PooledHost { id: OtherHost::of(host), ..earlier.clone() },
            None => PooledHost::new(host),
        };
        let is_in_pool = earlier_entry.is_some_and(|earlier| earlier.id == entry.id);
        if !is_in_pool {
            pool.push(entry.clone());
        }
        entries.push(entry);
    }
    entries
}

/// Finds the pool's entry for `host`, even if the `previous` inventory gave the host another name, address or port.
fn find_pooled_host<'a>(pool: &'a [PooledHost], previous: &Inventory, host: &Host) -> Option<&'a PooledHost> {
    let host_in_previous_inventory = previous.hosts.iter().find(|candidate| host.is_at_place_of(candidate));
    pool.iter().find(|entry| {
        if entry.is_for(host) || host_in_previous_inventory.is_some_and(|earlier| entry.is_for(earlier)) {
            return true;
        }
        // A renamed host must reuse the connection that holds its lock, since a second one would be refused that lock.
        entry.has_address_and_port_of(host) && entry.is_locked_by_this_run()
    })
}

/// Whether both inventories list the same hosts in the same order.
fn have_same_hosts(previous: &Inventory, next: &Inventory) -> bool {
    previous.hosts.iter().map(OtherHost::of).eq(next.hosts.iter().map(OtherHost::of))
}

/// Returns the hosts whose cached facts become invalid when the run changes from the `previous` inventory to the `next`.
fn find_hosts_to_observe_again<'a>(previous: &Inventory, next: &'a Inventory) -> Vec<&'a Host> {
    // The facts of each host include its routes to all other hosts.
    if !have_same_hosts(previous, next) {
        return next.hosts.iter().collect();
    }
    let mut changed_hosts = Vec::new();
    for (before, after) in previous.hosts.iter().zip(&next.hosts) {
        let has_other_paths = HostLayout::of(before) != HostLayout::of(after);
        if has_other_paths || ports(before) != ports(after) || before.peer_address != after.peer_address {
            changed_hosts.push(after);
        }
    }
    changed_hosts
}
