//! Reboots this machine after a run, and waits for a host that boots.

use crate::fleet::events::{report_progress, warn_about_host};
use crate::fleet::{Controller, FactsCache, HostHandle, TaskError};
use common::error::line;
use model::host::HostFacts;
use report::Reporter;
use std::time::Duration;
use tokio::time::Instant;

const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// sshd refuses all but root until the boot has finished. OpenSSH 9.8 and later count 5 s against the address for each failed login, and
/// block it once that adds up.
const PAUSE_AFTER_REFUSED_LOGIN: Duration = Duration::from_secs(5);
/// How long the members of other clusters on the host may take to start.
const OTHER_MEMBERS_START_LIMIT: Duration = Duration::from_secs(60);
const SECONDS_PER_MINUTE: u64 = 60;

/// Has the machine on which etcd-ha runs reboot after the run, if a task has asked for that. The machine is also a host of
/// the cluster, and only a healthy cluster can spare its member. A failure is only a warning.
pub async fn reboot_controller_if_requested(
    controller: &Controller,
    facts_cache: &FactsCache,
    reporter: &Reporter,
    is_cluster_healthy: bool,
) {
    let Some((host, script)) = controller.own_reboot.get() else { return };
    if !is_cluster_healthy {
        let message = "it does not reboot, since the run has not ended with a healthy cluster";
        warn_about_host(reporter, &host.name, message.to_owned());
        return;
    }
    if let Err(error) = schedule_reboot(facts_cache.at(host), script).await {
        warn_about_host(reporter, &host.name, format!("it does not reboot: {}", line(&error)));
    }
}

/// Has the host run the reboot `script` once this run has released its lock there.
async fn schedule_reboot(host: HostHandle<'_>, script: &str) -> Result<(), TaskError> {
    let connection = host.connection().await?;
    connection.run_after_release("schedule the reboot", script).await?;
    Ok(())
}

/// Waits until the host has rebooted, which a new boot ID shows. Returns false if `limit` expires first, and warns
/// of the error if the last attempt to observe the host has failed.
/// The reboot has released this run's lock on the host, and reconnecting takes it again.
///
/// # Errors
/// Another run has locked the host meanwhile.
pub async fn wait_for_boot(
    reporter: &Reporter,
    host: HostHandle<'_>,
    old_boot_id: &str,
    limit: Duration,
) -> Result<bool, TaskError> {
    let started = Instant::now();
    let mut first_seen_rebooted = None;
    let mut last_failure: Option<String> = None;
    while started.elapsed() < limit {
        report_progress(reporter, &host.name, "reboot", &describe_wait(started.elapsed()));
        tokio::time::sleep(RECONNECT_INTERVAL).await;
        host.facts_cache.connections.disconnect(&host).await;
        host.mark_facts_outdated().await;
        let facts = match host.facts().await {
            Ok(facts) => facts,
            Err(error) if error.is_of_lock() => return Err(error),
            // Usually the host is still down. It may also be up, and refuse the login or sudo.
            Err(error) => {
                last_failure = Some(line(&error));
                if matches!(&error, TaskError::Host(error) if error.is_login_refused()) {
                    tokio::time::sleep(PAUSE_AFTER_REFUSED_LOGIN).await;
                }
                continue;
            }
        };
        last_failure = None;
        if facts.system.boot_id == old_boot_id {
            continue;
        }
        // The host may also run members of other clusters, which get some time to start before the next host reboots.
        let time_since_reboot = first_seen_rebooted.get_or_insert_with(Instant::now).elapsed();
        if do_members_of_other_clusters_run(&facts) || time_since_reboot > OTHER_MEMBERS_START_LIMIT {
            return Ok(true);
        }
    }
    if let Some(failure) = last_failure {
        warn_about_host(reporter, &host.name, format!("the last attempt to reach it failed: {failure}"));
    }
    Ok(false)
}

/// Whether all enabled etcd services that etcd-ha has set up on the host for other clusters are running.
fn do_members_of_other_clusters_run(facts: &HostFacts) -> bool {
    let units_of_other_clusters = &facts.neighbours.units;
    units_of_other_clusters.values().all(|is_running| *is_running)
}

/// Returns the progress message for a host that is still rebooting.
fn describe_wait(elapsed: Duration) -> String {
    match elapsed.as_secs() / SECONDS_PER_MINUTE {
        0 => "waiting until the host is back".to_owned(),
        minutes => format!("waiting until the host is back, for {minutes} min"),
    }
}
