//! Work with the backups of a cluster.

use super::handle::Hosts;
use backup::{Backups, Notice};
use common::error::{Error, ExitStatus};
use hosts::fleet::TaskError;
use report::{ReportError, cluster_folder, state_folder};
use tokio::sync::watch;

impl Hosts {
    /// Runs `work` with the cluster's backups. `stop` ends it at once.
    pub async fn with_backups<T>(
        &self,
        tell: &dyn Fn(Notice),
        mut stop: watch::Receiver<bool>,
        work: impl AsyncFnOnce(&Backups<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let state = state_folder(|name| std::env::var_os(name)).ok_or(ReportError::NoStateFolder)?;
        let backups = Backups { fleet: &self.fleet, state: cluster_folder(&state, &self.inventory().cluster), tell };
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
        work: impl AsyncFnOnce(&Backups<'_>) -> Result<ExitStatus, Error>,
    ) -> Result<ExitStatus, Error> {
        let result = self.with_backups(tell, stop, work).await;
        self.fleet.end_change(result.as_ref().copied()).await;
        result
    }
}
