//! The handle on the hosts of an inventory.

use crate::{Finished, NotStarted, Outcome, Remote, Request, Settings, User};
use backup::Notice;
use hosts::fleet::{Fleet, FleetOptions, TaskError};
use hosts::host::Password;
use model::cluster::SnapshotPlace;
use model::inventory::Inventory;
use report::{Activity, Reporter};
use ssh::{Connector, Credentials};
use std::sync::Arc;
use std::time::Duration;

impl FleetOptions {
    /// Options for hosts that are only queried. `call_limit` is also the time in which a member has to be healthy.
    #[must_use]
    pub fn new(
        credentials: Credentials,
        become_password: Option<Arc<Password>>,
        call_limit: Duration,
        forks: usize,
    ) -> Self {
        Self {
            cache: release::default_cache_dir().unwrap_or_else(|| std::env::temp_dir().join("etcd-ha-cache")),
            direct: false,
            may_borrow: false,
            frozen_pki: false,
            call_limit,
            health_timeout: call_limit,
            snapshots: SnapshotPlace::Unwanted,
            downgrade: false,
            leaving: None,
            restore: None,
            become_password,
            connector: Connector::new(credentials),
            forks,
            run: None,
            bandwidth: None,
            passphrase_provider: None,
        }
    }
}

/// The hosts of an inventory. Clones share their connections.
#[derive(Clone)]
pub struct Hosts {
    pub fleet: Arc<Fleet>,
}

impl Hosts {
    /// Connects to no host yet.
    #[must_use]
    pub fn new(inventory: Arc<Inventory>, reporter: Reporter, options: FleetOptions) -> Self {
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
