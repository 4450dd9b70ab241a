//! The handle on the hosts of an inventory.

use super::backups::BackupCommands;
use super::host_keys::MAX_CONNECTIONS;
use backup::{Notice, Workspace};
use common::error::{Error, ExitStatus};
use futures::StreamExt as _;
use hosts::fleet::{Fleet, FleetOptions, TaskError};
use model::inventory::{Host, Inventory};
use operations::{Finished, Intent, NotStarted, Outcome, Remote, Request, Settings, User};
use report::{Activity, ReportError, Reporter};
use std::sync::Arc;
use tokio::sync::watch;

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
        let FleetOptions { connector, silence, .. } = &self.fleet.options;
        let ask = async |host: &Host| {
            connector.ask_about_new_keys(&host.ssh, &silence.watch(host, &self.fleet.reporter)).await
        };
        futures::stream::iter(&self.inventory().hosts).for_each_concurrent(MAX_CONNECTIONS, ask).await;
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
        if let Intent::Restore { without: gone_hosts, .. } = &request.intent {
            gone_hosts.iter().for_each(|host| self.fleet.options.silence.expect_silence_of(host));
        }
        let secrets = Box::pin(operations::require_secrets(request, &self.fleet)).await;
        let mut site = Remote::new(self.fleet, activity, tell, settings.stop.clone());
        let outcome = match secrets {
            Ok(()) => Box::pin(operations::run(request, &mut site, user, settings)).await,
            Err(error) => Err(NotStarted::Failed(error)),
        };
        let finished = site.finish(outcome.as_ref().ok()).await;
        (outcome, finished)
    }

    /// Says so if the members wanted an admin certificate, and the command for the CA key has failed.
    #[must_use]
    pub fn unsigned_admin_warning(&self) -> Option<&str> {
        self.fleet.controller.unsigned_admin_warning.get().map(String::as_str)
    }

    /// Says so if the members were asked without the inventory's password.
    pub async fn missing_password_warning(&self) -> Option<String> {
        if !self.fleet.options.may_lack_password {
            return None;
        }
        let error = self.fleet.controller.login().await.err()?;
        Some(format!("the members were asked without a login: {}", common::error::line(&error)))
    }

    /// Runs `work` with the cluster's backups. `stop` ends it at once.
    pub async fn with_backups<T>(
        &self,
        tell: &dyn Fn(Notice),
        mut stop: watch::Receiver<bool>,
        work: impl AsyncFnOnce(&BackupCommands<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let workspace =
            &Workspace::from_environment(&self.inventory().cluster, tell).ok_or(ReportError::NoStateFolder)?;
        let backups = BackupCommands::new(&self.fleet, workspace);
        tokio::select! {
            done = Box::pin(work(&backups)) => done,
            Ok(_) = stop.wait_for(|stop| *stop) => Err(TaskError::Interrupted.into()),
        }
    }

    /// The same for work that may delete backups. If it does, the hosts record how it ended.
    pub async fn change_backups(
        &self,
        tell: &dyn Fn(Notice),
        stop: watch::Receiver<bool>,
        work: impl AsyncFnOnce(&BackupCommands<'_>) -> Result<ExitStatus, Error>,
    ) -> Result<ExitStatus, Error> {
        let result = self.with_backups(tell, stop, work).await;
        self.fleet.recorder.end_standalone_change(result.as_ref().copied()).await;
        result
    }

    /// Releases all locks and closes all connections.
    pub async fn close(&self) {
        self.fleet.close().await;
    }
}
