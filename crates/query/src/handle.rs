//! The handle on the hosts of an inventory.

use super::host_keys::MAX_CONNECTIONS;
use backup::Notice;
use futures::StreamExt as _;
use hosts::fleet::{Fleet, FleetOptions, TaskError};
use model::inventory::Inventory;
use operations::{Finished, NotStarted, Outcome, Remote, Request, Settings, User};
use report::{Activity, Reporter};
use std::sync::Arc;

/// The hosts of an inventory. Clones share their connections.
#[derive(Clone)]
pub struct Hosts {
    pub(crate) fleet: Arc<Fleet>,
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

    /// Asks a user at a terminal about the hosts whose SSH keys are unknown.
    pub async fn ask_about_new_keys(&self) {
        let connector = &self.fleet.options.connector;
        let hosts = futures::stream::iter(&self.inventory().hosts);
        hosts.for_each_concurrent(MAX_CONNECTIONS, |host| connector.ask_about_new_keys(&host.ssh)).await;
    }

    /// The warning if the inventory, or a member that has answered, has a minor version that etcd-ha does not know.
    pub async fn version_warning(&self) -> Option<String> {
        etcd::version::unknown_warning(&self.fleet.health_cache.highest_known_version().await)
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
