//! Reads the journals that may show why a member is not healthy.

use crate::fleet::error::TaskError;
use crate::fleet::state::hosts::{Fleet, ports};
use crate::host::close_up;
use common::boxed;
use diagnosis::why::{Journal, Why, why};
use futures::future::join_all;
use model::host::{CloseUp, HostLayout};
use model::inventory::Host;
use std::time::Duration;

/// How long to wait for journals.
const LIMIT: Duration = Duration::from_secs(4);

impl Fleet {
    /// Takes a close-up of a host.
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn close_up(&self, host: &Host) -> Result<CloseUp, TaskError> {
        let connection = self.connection(host).await?;
        Ok(close_up(&connection, &HostLayout::of(host), &ports(host)).await?)
    }

    /// Finds out within a few seconds why the member on `host` is not healthy, from the journals of all hosts.
    #[boxed(?Send)]
    pub async fn why(&self, host: &Host) -> Option<Why> {
        let close_up = async |host| tokio::time::timeout(LIMIT, self.close_up(host)).await.ok()?.ok();
        let hosts = &self.inventory.hosts;
        let (facts, close_ups) = tokio::join!(self.facts(host), join_all(hosts.iter().map(close_up)));
        let facts = facts.ok()?;
        let cluster = self.cluster(None).await.ok()?;
        let journals: Vec<Journal<'_>> = hosts
            .iter()
            .zip(&close_ups)
            .filter_map(|(host, near)| Some(Journal { host, near: near.as_ref()? }))
            .collect();
        why(host, &facts, &cluster.hosts_by_id(), &journals)
    }
}
