//! Reads the journals that may show why a member is not healthy.

use crate::fleet::{FactsCache, HealthCache, HostHandle, TaskError, ports};
use crate::host::close_up;
use common::boxed;
use diagnosis::why::{Journal, Why, why};
use futures::future::join_all;
use model::host::{CloseUp, HostLayout};
use model::inventory::Host;
use std::time::Duration;

/// How long to wait for journals.
const JOURNAL_LIMIT: Duration = Duration::from_secs(4);

/// Reads a close-up of a host: details that a usual observation lacks, such as its member's journal and who holds its ports.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_close_up(host: HostHandle<'_>) -> Result<CloseUp, TaskError> {
    let connection = host.connection().await?;
    Ok(close_up(&connection, &HostLayout::of(&host), &ports(&host)).await?)
}

/// Finds out within a few seconds why the member on `unhealthy_host` is not healthy. Reads the journals of all hosts, since
/// the cause may show only on a peer. `None` if no journal tells, or the host's facts or the cluster's health are unavailable.
#[boxed(?Send)]
pub async fn find_cause_in_journals(
    facts_cache: &FactsCache,
    health_cache: &HealthCache,
    unhealthy_host: &Host,
) -> Option<Why> {
    let hosts = facts_cache.hosts();
    let journal_reads =
        hosts.iter().map(|host| tokio::time::timeout(JOURNAL_LIMIT, read_close_up(facts_cache.at(host))));
    let (facts, journal_results) = tokio::join!(facts_cache.get_or_observe(unhealthy_host), join_all(journal_reads));
    let facts = facts.ok()?;
    let of_any_age = None;
    let health = health_cache.get_health_with_any_credentials(of_any_age).await.ok()?;
    let mut journals = Vec::new();
    for (host, result) in hosts.iter().zip(&journal_results) {
        // Hosts that time out or fail are left out.
        if let Ok(Ok(journal_details)) = result {
            journals.push(Journal { host, near: journal_details });
        }
    }
    why(unhealthy_host, &facts, &health.hosts_by_id(), &journals)
}
