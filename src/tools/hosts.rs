//! The handle on the hosts of an inventory.

use crate::backup::Notice;
use crate::cluster::SnapshotPlace;
use crate::fleet::{Fleet, FleetOptions, TaskError};
use crate::host::{Password, RunName};
use crate::inventory::Inventory;
use crate::operations::{self, Finished, NotStarted, Outcome, Remote, Request, Settings, User};
use crate::report::{Activity, Reporter};
use pki::PassphraseProvider;
use ssh::{Bandwidth, Connector, Credentials};
use std::sync::Arc;
use std::time::Duration;

/// What the command line decides of [`FleetOptions`], which describes the fields.
pub struct Options {
    pub credentials: Credentials,
    pub become_password: Option<Arc<Password>>,
    pub direct: bool,
    pub may_borrow: bool,
    pub call_limit: Duration,
    pub health_timeout: Duration,
    pub snapshots: SnapshotPlace,
    pub downgrade: bool,
    pub forks: usize,
    pub run: Option<RunName>,
    pub bandwidth: Option<Bandwidth>,
    pub passphrase_provider: Option<Arc<dyn PassphraseProvider>>,
}

/// The hosts of an inventory. Clones share their connections.
#[derive(Clone)]
pub struct Hosts {
    pub(crate) fleet: Arc<Fleet>,
}

impl Hosts {
    /// Connects to no host yet.
    #[must_use]
    pub fn new(inventory: Arc<Inventory>, reporter: Reporter, options: Options) -> Self {
        let options = FleetOptions {
            cache: release::default_cache_dir().unwrap_or_else(|| std::env::temp_dir().join("etcd-ha-cache")),
            direct: options.direct,
            may_borrow: options.may_borrow,
            call_limit: options.call_limit,
            health_timeout: options.health_timeout,
            snapshots: options.snapshots,
            downgrade: options.downgrade,
            leaving: None,
            restore: None,
            become_password: options.become_password,
            connector: Connector::new(options.credentials),
            forks: options.forks,
            run: options.run,
            bandwidth: options.bandwidth,
            passphrase_provider: options.passphrase_provider,
        };
        Self { fleet: Arc::new(Fleet::new(inventory, reporter, options)) }
    }

    #[must_use]
    pub fn inventory(&self) -> &Inventory {
        &self.fleet.inventory
    }

    /// The same hosts with the version of the cluster, if the inventory names none. `None` if it has the right one.
    ///
    /// # Errors
    /// That version is not supported, or the inventory's settings do not fit it.
    pub async fn with_kept_version(&self) -> Result<Option<Self>, TaskError> {
        Ok(self.fleet.with_kept_version().await?.map(|fleet| Self { fleet: Arc::new(fleet) }))
    }

    /// Runs an operation, and closes the connections. With `activity`, a client writes while members change.
    pub async fn run(
        self,
        request: &Request,
        user: &impl User,
        settings: &Settings<'_>,
        activity: Option<Activity>,
        tell: &dyn Fn(Notice),
    ) -> (Result<Outcome, NotStarted>, Finished) {
        let mut site = Remote::new(self.fleet, activity, tell, settings.stop.clone());
        let outcome = Box::pin(operations::run(request, &mut site, user, settings)).await;
        let finished = site.finish(request, outcome.as_ref().ok()).await;
        (outcome, finished)
    }

    /// Releases all locks and closes all connections.
    pub async fn close(&self) {
        self.fleet.close().await;
    }
}
