//! [`Fleet`], which owns the caches of a pass and collects the state of the cluster.
//!
//! Everything is fetched when it is first needed, and kept until a change. A run with nothing to do therefore needs one
//! connection, one observation and one status request per host.

mod changes;
mod kept_version;
mod local;
mod observe;
mod passes;
pub mod survey;

pub use self::observe::explain_missing_certificates;
use self::passes::SharedByPasses;
use crate::fleet::events::{report_progress, warn_about_host};
use crate::fleet::facts::membership::MembershipCache;
use crate::fleet::{
    Connections, Controller, Depth, FactsCache, FleetOptions, HealthCache, HostHandle, MemberClients,
    MemberCredentials, RunRecorder, TaskError,
};
use crate::host::Connection;
use crate::probe::EarlyProbes;
use common::boxed;
use model::cluster::health::ClusterHealth;
use model::cluster::{BackupSearch, Scope};
use model::host::HostFacts;
use model::inventory::{Host, Inventory};
use report::Reporter;
use rpc::MemberClient;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use time::OffsetDateTime;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

/// The hosts of a run, and all that the run has learned about them.
///
/// Each part from `controller` to `recorder` uses only parts that stand before it.
pub struct Fleet {
    /// What the pass works towards.
    pub scope: Arc<Scope>,
    /// Short for the inventory of `scope`.
    pub inventory: Arc<Inventory>,
    /// Receives the events of the run.
    pub reporter: Reporter,
    /// Options from the command line.
    pub options: FleetOptions,
    pub controller: Arc<Controller>,
    pub connections: Arc<Connections>,
    pub facts_cache: Arc<FactsCache>,
    membership: MembershipCache,
    pub credentials: Arc<MemberCredentials>,
    pub clients: Arc<MemberClients>,
    pub health_cache: Arc<HealthCache>,
    pub recorder: RunRecorder,
    /// Held while a release is uploaded to a host with a running member.
    pub staging: Mutex<()>,
    /// For the SHA-256 of each archive, the far host that it was uploaded to, and its name there. Held during that upload.
    pub holders: Mutex<BTreeMap<String, (Host, String)>>,
    /// Limits how many hosts receive a release from another at once. Closed after a failure.
    pub copies: Semaphore,
    /// The result of the last search for backups. A search takes seconds, so an observation only passes this on.
    pub backup_search: Mutex<Option<BackupSearch>>,
    /// The result of the last search of the hosts for data that no member uses. An observation only passes it on, too.
    pub unused_data: Mutex<Option<model::cluster::UnusedData>>,
    pub(crate) early_probes: EarlyProbes,
    pub started: OffsetDateTime,
    has_begun_observing: AtomicBool,
    has_changed_a_host: AtomicBool,
    writes: AtomicU64,
    shared: SharedByPasses,
}

impl Fleet {
    /// Reports the progress of a task.
    pub fn progress(&self, host: &str, task: &str, message: impl Into<String>) {
        report_progress(&self.reporter, host, task, &message.into());
    }

    /// Reports a warning about a host, or about the controller.
    pub fn warn(&self, host: &str, message: String) {
        warn_about_host(&self.reporter, host, message);
    }

    /// Short for [`FactsCache::at`].
    pub fn at<'a>(&'a self, host: &'a Host) -> HostHandle<'a> {
        self.facts_cache.at(host)
    }

    /// Short for [`Connections::get`].
    pub async fn connection(&self, host: &Host) -> Result<Connection, TaskError> {
        self.connections.get(host).await
    }

    /// Short for [`FactsCache::get_or_observe`].
    pub async fn facts(&self, host: &Host) -> Result<Arc<HostFacts>, TaskError> {
        self.facts_cache.get_or_observe(host).await
    }

    /// Short for [`FactsCache::last_observed`].
    pub async fn last_facts(&self, host: &Host) -> Option<Arc<HostFacts>> {
        self.facts_cache.last_observed(host).await
    }

    /// Short for [`MemberClients::get`].
    pub async fn member(&self, host: &Host) -> Result<MemberClient, TaskError> {
        self.clients.get(host).await
    }

    /// Short for [`HealthCache::get_health_with_any_credentials`].
    pub async fn cluster(&self, since: Option<Instant>) -> Result<Arc<ClusterHealth>, TaskError> {
        self.health_cache.get_health_with_any_credentials(since).await
    }

    /// Short for [`HealthCache::get_health_not_older_than`].
    pub async fn get_health_not_older_than(&self, since: Option<Instant>) -> Result<Arc<ClusterHealth>, TaskError> {
        self.health_cache.get_health_not_older_than(since).await
    }

    /// Short for [`HealthCache::compare_data_and_assess_health`].
    pub async fn verdict(&self, depth: Depth) -> Result<Arc<ClusterHealth>, TaskError> {
        self.health_cache.compare_data_and_assess_health(depth).await
    }

    /// Locks the hosts. To save time, it connects to their members meanwhile, but does not wait for those connections.
    ///
    /// # Errors
    /// Another run holds a lock, or a host cannot be locked.
    #[boxed(?Send)]
    pub async fn lock(&self) -> Result<(), TaskError> {
        let connect_until_cancelled = async {
            self.clients.connect_in_advance().await;
            // Never finish, so that only the locking ends the `select!` below.
            std::future::pending().await
        };
        let locked = tokio::select! {
            biased;
            locked = self.connections.lock() => locked,
            never = connect_until_cancelled => never,
        };
        // Connecting may have cached the PKI folder before the locks were held, while another run could still change it.
        self.controller.forget_pki().await;
        locked.map_err(TaskError::Host)
    }

    /// Releases all locks and closes all connections.
    pub async fn close(&self) {
        self.connections.close().await;
    }
}
