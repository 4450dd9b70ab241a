//! What the history says about a run, and the decisions that follow from it.

mod changes;
mod invocation;
pub mod secrets;
pub mod taken_back;

pub use changes::{Action, ChangedKey, Changes, Effect, member_key};
pub use invocation::{Commit, Invocation};

/// The size in bytes above which a host shortens its history.
pub const SIZE_LIMIT: usize = 3 << 20;
/// The command under which the members record their own compactions and defragmentations.
pub const MAINTENANCE_COMMAND: &str = "auto-maintain";

/// The random end of a run's ID, which is enough to name the run.
#[must_use]
pub fn short_run_id(id: &str) -> &str {
    id.rsplit('-').next().unwrap_or(id)
}
