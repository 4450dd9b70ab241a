//! Starts the members' backup job outside of its schedule, and waits for their maintenance.

use crate::tasks::scripts::StartBackupJobScript;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::Script;
use model::host::{BackupTimer, HostLayout};
use model::inventory::Host;
use std::time::Duration;

/// How long a run waits for a member that defragments itself. That takes a few seconds per GiB.
const MAINTENANCE_LIMIT: Duration = Duration::from_secs(120);

/// Waits for each member that was defragmenting itself when the run took the lock. After the limit, the gate judges that member
/// like any other one that does not answer.
pub(super) async fn await_end_of_maintenance(fleet: &Fleet) -> Result<(), TaskError> {
    for host in &fleet.inventory.hosts {
        if !fleet.connections.has_met_maintenance(host).await {
            continue;
        }
        let seconds = MAINTENANCE_LIMIT.as_secs();
        fleet.warn(&host.name, format!("its member is defragmenting its database; waiting up to {seconds} s"));
        let has_ended = fleet.connection(host).await?.await_end_of_maintenance(MAINTENANCE_LIMIT).await?;
        if !has_ended {
            fleet.warn(&host.name, "the defragmentation has not ended yet; continuing".to_owned());
        }
        fleet.refresh().await;
    }
    Ok(())
}

/// Starts the job on all observed hosts whose timers run. As in a scheduled round, the members agree on the one that takes the
/// backup. This does not wait for the backup; `status` reports a job that has failed.
pub(super) async fn start_backup_job(fleet: &Fleet) -> Result<(), TaskError> {
    let mut starts = Vec::new();
    for host in &fleet.inventory.hosts {
        let Some(facts) = fleet.last_facts(host).await else { continue };
        let has_running_timer = facts.backups.timer.as_ref().is_some_and(BackupTimer::takes_backups);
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
