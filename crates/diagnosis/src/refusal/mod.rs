//! Why a request is refused, and what the user can do instead. The planner checks the commands before the user sees them.

mod cluster;
mod data;
mod obstacles;
mod steps;
#[cfg(test)]
mod tests;

pub use steps::{Joint, Refusal, Step};
