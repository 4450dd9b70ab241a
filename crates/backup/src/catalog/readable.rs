//! Whether this machine could restore from the targets. The members write with credentials and a network of their own.

use super::Catalog;
use common::error::line;
use futures::future::join_all;
use model::inventory::Place;
use std::time::Duration;

const TIME_LIMIT: Duration = Duration::from_secs(20);

impl Catalog<'_> {
    /// Returns a warning for each bucket or backup server of the inventory that this machine cannot read.
    /// The members write with credentials of their own, so the fault would otherwise show only in a restore.
    pub async fn check_targets_are_readable(&self) -> Vec<String> {
        let mut remote_targets = self.places.targets();
        remote_targets.retain(|place| matches!(place, Place::S3(_) | Place::Ssh { .. }));
        let problems = join_all(remote_targets.iter().map(|place| self.find_read_problem(place))).await;
        let problems = problems.into_iter().flatten();
        problems.map(|problem| format!("this machine could not restore the members' backups: {problem}")).collect()
    }

    /// Tries to read a backup at `place`, and returns why that fails. `None` if it works.
    async fn find_read_problem(&self, place: &Place) -> Option<String> {
        let store = self.store_at(place);
        match tokio::time::timeout(TIME_LIMIT, store.try_reading(&self.inventory.cluster)).await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(line(&error)),
            Err(_elapsed) => Some(format!("`{place}` does not answer")),
        }
    }
}
