//! Whether this machine's clock is right, which each new certificate depends on.

use crate::fitness::MAX_SKEW;
use crate::refusal::{ChangeObstacle, Refusal};
use common::text::whole_seconds;
use model::host::HostFacts;

/// Compares this machine's clock with those of the `hosts`. A single host that differs has a fault of its own.
///
/// # Errors
/// All of them contradict it.
pub fn require_right_clock<'a>(hosts: impl Iterator<Item = &'a HostFacts>) -> Result<(), Box<Refusal>> {
    let skews = hosts.filter_map(|facts| facts.system.clock_skew);
    let Some(least_skew) = skews.min_by(|one, other| one.abs().total_cmp(&other.abs())) else { return Ok(()) };
    if least_skew.abs() <= MAX_SKEW {
        return Ok(());
    }
    // The skew is the host's time minus this machine's.
    let is_this_machine_ahead = least_skew < 0.0;
    let direction = if is_this_machine_ahead { "ahead of" } else { "behind" };
    Err(Box::new(ChangeObstacle::WrongClock { difference: whole_seconds(least_skew.abs()), direction }.into()))
}
