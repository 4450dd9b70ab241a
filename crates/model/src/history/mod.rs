//! What the history says about a run, and the decisions that follow from it.

mod changes;
mod invocation;
pub mod secrets;
pub mod taken_back;

pub use changes::{Action, ChangedKey, Changes, Effect, member_key};
pub use invocation::{Commit, Invocation};

/// The random end of a run's ID, which is enough to name the run.
#[must_use]
pub fn short_run_id(id: &str) -> &str {
    id.rsplit('-').next().unwrap_or(id)
}
