//! Waits for members that are about to serve.

use super::compare::RETRY_PAUSE;
use crate::fleet::events::report_progress;
use crate::fleet::{FactsCache, HealthCache, HostHandle, TaskError};
use model::cluster::health::{ClusterHealth, HealthIssue};
use model::inventory::Host;
use report::Reporter;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a comparison waits for members that are starting.
const START_LIMIT: Duration = Duration::from_secs(10);

/// Waits a few seconds for members that are starting, and returns the health of all members, even if some are not up by then.
pub async fn wait_for_starting_members(
    facts_cache: &FactsCache,
    health_cache: &HealthCache,
    reporter: &Reporter,
) -> Result<Arc<ClusterHealth>, TaskError> {
    let started = Instant::now();
    let of_any_age = None;
    let mut health = health_cache.get_health_with_any_credentials(of_any_age).await?;
    while started.elapsed() < START_LIMIT {
        let Some(host) = find_starting_host(facts_cache, &health).await else { break };
        let message = format!("waiting: member `{}` is starting", host.name);
        report_progress(reporter, "controller", "compare_members", &message);
        tokio::time::sleep(RETRY_PAUSE).await;
        health = health_cache.get_health_with_any_credentials(Some(Instant::now())).await?;
    }
    Ok(health)
}

/// Returns the last host whose member is out of service in `health`, although systemd is starting it or has started it.
async fn find_starting_host<'a>(facts_cache: &'a FactsCache, health: &ClusterHealth) -> Option<&'a Host> {
    let mut starting_host = None;
    for host in facts_cache.hosts() {
        if is_out_of_service(health, host) && is_unit_starting_or_started(facts_cache.at(host)).await {
            starting_host = Some(host);
        }
    }
    starting_host
}

/// Whether the host's member is unreachable, has no leader or fails calls, as a member does while it starts.
fn is_out_of_service(health: &ClusterHealth, host: &Host) -> bool {
    let problem = health.member(&host.name).and_then(|member| member.probe.issue());
    matches!(problem, Some(HealthIssue::Unreachable(_) | HealthIssue::NoLeader | HealthIssue::Call(_)))
}

/// Observes the host again, and returns whether systemd is starting etcd or has started it. False if the observation fails,
/// or the process is suspended.
async fn is_unit_starting_or_started(host: HostHandle<'_>) -> bool {
    host.mark_facts_outdated().await;
    let Ok(facts) = host.facts().await else { return false };
    if facts.runtime.is_halted() {
        return false;
    }
    facts.unit.comes_up() || facts.unit.ready()
}
