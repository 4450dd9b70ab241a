//! Which restored members could be compared with nothing. Their hosts record that, since another run may finish the restore.

use crate::fleet::TaskError;
use crate::fleet::scripts::{MarkUncomparedScript, ReadUncomparedScript};
use crate::fleet::{Fleet, HostHandle};
use crate::host::Script;
use common::error::line;
use futures::future::join_all;
use model::inventory::Host;

/// Keeps the result of this run's comparison, and has each of the `uncompared` hosts record it.
pub async fn record_uncompared_members(fleet: &Fleet, uncompared: &[&Host]) {
    fleet.controller.uncompared.get_or_init(|| uncompared.iter().map(|host| host.name.clone()).collect());
    let marks = uncompared.iter().map(async |host| {
        if let Err(error) = mark(fleet.at(host)).await {
            fleet.warn(&host.name, format!("could not record that its data was not compared: {}", line(&error)));
        }
    });
    join_all(marks).await;
}

/// Returns the hosts whose members an earlier run has opened without a comparison, and those that do not tell.
pub async fn read_uncompared_members(fleet: &Fleet) -> Vec<String> {
    let answers = fleet.inventory.hosts.iter().map(async |host| match is_marked(fleet.at(host)).await {
        Ok(is_marked) => is_marked.then(|| host.name.clone()),
        Err(error) => {
            fleet.warn(&host.name, format!("could not read whether its data was compared: {}", line(&error)));
            Some(host.name.clone())
        }
    });
    join_all(answers).await.into_iter().flatten().collect()
}

async fn mark(host: HostHandle<'_>) -> Result<(), TaskError> {
    let script = MarkUncomparedScript { config: &host.paths.config }.text();
    host.connection().await?.run(Script::new("record the missing comparison", &script)).await?;
    Ok(())
}

async fn is_marked(host: HostHandle<'_>) -> Result<bool, TaskError> {
    let script = ReadUncomparedScript { config: &host.paths.config }.text();
    let output = host.connection().await?.run(Script::read_only("look for a missing comparison", &script)).await?;
    Ok(!output.is_empty())
}
