//! Starts the members' backup job outside of its schedule.

use crate::tasks::scripts::StartBackupJobScript;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::Script;
use model::host::HostLayout;
use model::inventory::Host;

/// Starts the job on all observed hosts whose timers run. As in a scheduled round, the members agree on the one that takes the
/// backup. This does not wait for the backup; `status` reports a job that has failed.
pub(super) async fn start_backup_job(fleet: &Fleet) -> Result<(), TaskError> {
    let mut starts = Vec::new();
    for host in &fleet.inventory.hosts {
        let Some(facts) = fleet.last_facts(host).await else { continue };
        let has_running_timer = facts.backups.timer.as_ref().is_some_and(|timer| !timer.digest.is_empty());
        if has_running_timer {
            starts.push(start_on_host(fleet, host));
        }
    }
    join_all(starts).await.into_iter().collect()
}

async fn start_on_host(fleet: &Fleet, host: &Host) -> Result<(), TaskError> {
    let text = StartBackupJobScript { name: &HostLayout::of(host).backup_unit() }.text();
    fleet.connection(host).await?.run(Script::new("start the backup job", &text)).await?;
    Ok(())
}
