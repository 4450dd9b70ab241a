//! Whether this machine could restore from the targets. The members write with credentials and a network of their own.

use crate::catalog::store::Store;
use crate::session::Backups;
use common::error::line;
use futures::future::join_all;
use model::inventory::Place;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(20);

impl Backups<'_> {
    /// A warning for each target of the members that this machine cannot read.
    pub async fn unreadable_targets(&self) -> Vec<String> {
        let check = async |place: &Place| {
            let why =
                match tokio::time::timeout(LIMIT, Store::new(self, place).try_reading(&self.fleet.inventory.cluster))
                    .await
                {
                    Ok(read) => line(&read.err()?),
                    Err(_) => format!("`{place}` does not answer"),
                };
            Some(format!("this machine could not restore the members' backups: {why}"))
        };
        let places = self.targets(&[]);
        let remote = places.iter().filter(|place| matches!(place, Place::S3(_) | Place::Ssh { .. }));
        join_all(remote.map(check)).await.into_iter().flatten().collect()
    }
}
