//! The time by which backups are dated. This machine's clock may be wrong, and so may that of one host.

use common::text::whole_seconds;
use futures::future::join_all;
use hosts::fleet::{FactsCache, Fleet, TaskError};
use model::inventory::Host;
use time::{Duration, OffsetDateTime};

/// A smaller difference may be the time that a host's answer has travelled.
const LEAST_DIFFERENCE: Duration = Duration::SECOND;
/// A smaller difference is not worth a warning.
const NOTABLE_DIFFERENCE: Duration = Duration::MINUTE;

/// The median of the hosts' clocks, or this machine's clock if no host tells its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HostsClock {
    ahead_of_this_machine: Duration,
}

impl HostsClock {
    /// Uses the hosts that this run has observed.
    pub fn of(facts_cache: &FactsCache) -> Self {
        let facts_by_host = facts_cache.current_facts_by_host();
        Self::from_skews(facts_by_host.values().filter_map(|facts| facts.system.clock_skew).collect())
    }

    /// Asks the members that have answered this run. That needs no script on their hosts.
    pub async fn ask_members(fleet: &Fleet) -> Result<Self, TaskError> {
        let health = fleet.health_cache.get().await?;
        let hosts = health.reports().filter_map(|(probe, _)| fleet.inventory.host(&probe.host));
        let skews = join_all(hosts.map(|host| ask_for_skew(fleet, host))).await;
        // A member that does not tell its time has no vote.
        Ok(Self::from_skews(skews.into_iter().flatten().collect()))
    }

    /// `skews` has the seconds by which each host is ahead. Between an even number of hosts, this machine decides.
    fn from_skews(mut skews: Vec<f64>) -> Self {
        if skews.len().is_multiple_of(2) {
            skews.push(0.0);
        }
        skews.sort_by(f64::total_cmp);
        let median = Duration::checked_seconds_f64(skews[skews.len() / 2]).unwrap_or_default();
        Self { ahead_of_this_machine: if median.abs() < LEAST_DIFFERENCE { Duration::ZERO } else { median } }
    }

    pub fn now(self) -> OffsetDateTime {
        OffsetDateTime::now_utc().saturating_add(self.ahead_of_this_machine)
    }

    /// Says how wrong this machine's clock is, if the user should know.
    pub fn describe_difference(self) -> Option<String> {
        let difference = self.ahead_of_this_machine;
        if difference.abs() < NOTABLE_DIFFERENCE {
            return None;
        }
        let direction = if difference.is_negative() { "ahead of" } else { "behind" };
        Some(format!(
            "this machine's clock is {} {direction} the hosts'",
            whole_seconds(difference.abs().as_seconds_f64())
        ))
    }
}

/// Returns the seconds by which the member's clock is ahead of this machine's.
async fn ask_for_skew(fleet: &Fleet, host: &Host) -> Option<f64> {
    /// The member drops the fraction of a second.
    const ROUNDING: f64 = 0.5;
    let time = fleet.member(host).await.ok()?.ask_for_time().await.ok()?;
    Some((time - OffsetDateTime::now_utc()).as_seconds_f64() + ROUNDING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_is_outvoted() {
        for (skews, expected) in [
            (vec![], 0),
            (vec![0.3, -0.2, 0.1], 0),
            (vec![0.0, 9000.0, 0.1], 0),
            (vec![9000.0, 0.0], 0),
            (vec![-9000.0, -9000.0, -9001.0], -9000),
            (vec![-9000.0, -9000.0], -9000),
            (vec![60.0], 60),
        ] {
            assert_eq!(
                HostsClock::from_skews(skews.clone()).ahead_of_this_machine,
                Duration::seconds(expected),
                "{skews:?}"
            );
        }
    }
}
