//! Whether this machine's clock is right, which each new certificate depends on.

use crate::fitness::MAX_SKEW;
use crate::refusal::ChangeObstacle;
use common::text::whole_seconds;
use model::cluster::Cluster;

/// Finds out whether the clocks of all observed hosts contradict this machine's. A single host that differs has a fault of its own.
#[must_use]
pub fn find_wrong_clock(cluster: &Cluster<'_>) -> Option<ChangeObstacle> {
    let skews = cluster.observed().filter_map(|(_, facts)| facts.system.clock_skew);
    let least_skew = skews.min_by(|one, other| one.abs().total_cmp(&other.abs()))?;
    if least_skew.abs() <= MAX_SKEW {
        return None;
    }
    // The skew is the host's time minus this machine's.
    let is_this_machine_ahead = least_skew < 0.0;
    let direction = if is_this_machine_ahead { "ahead of" } else { "behind" };
    Some(ChangeObstacle::WrongClock { difference: whole_seconds(least_skew.abs()), direction })
}
