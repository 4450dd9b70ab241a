//! Waits for members that are about to serve.

use super::compare::RETRY_PAUSE;
use crate::fleet::events::report_progress;
use crate::fleet::{FactsCache, HealthCache, TaskError};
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
    let mut health = health_cache.get_with_any_credentials(of_any_age).await?;
    while started.elapsed() < START_LIMIT {
        let Some(host) = find_starting_host(facts_cache, &health).await else { break };
        let message = format!("waiting: member `{}` is starting", host.name);
        report_progress(reporter, "controller", "compare_members", &message);
        tokio::time::sleep(RETRY_PAUSE).await;
        health = health_cache.get_with_any_credentials(Some(Instant::now())).await?;
    }
    Ok(health)
}

/// Returns a host whose member does not serve yet, while systemd is starting it or has just started it; of several, the last.
/// Each host whose member does not serve is observed again for that.
async fn find_starting_host<'a>(facts_cache: &'a FactsCache, health: &ClusterHealth) -> Option<&'a Host> {
    let mut starting_host = None;
    for host in facts_cache.hosts() {
        let issue = health.member(&host.name).and_then(|member| member.probe.issue());
        if !matches!(issue, Some(HealthIssue::Unreachable(_) | HealthIssue::NoLeader | HealthIssue::Call(_))) {
            continue;
        }
        facts_cache.mark_outdated(host).await;
        let Ok(facts) = facts_cache.get_or_observe(host).await else { continue };
        // A unit that is ready counts too: the start may have ended since the member was asked.
        if facts.unit.comes_up() || facts.unit.ready() {
            starting_host = Some(host);
        }
    }
    starting_host
}
