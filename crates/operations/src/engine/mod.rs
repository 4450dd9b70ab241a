//! Runs playbooks, on hosts or on the model of a preview.
//!
//! Only the engine uses concurrency, waits and cancellation. The order of members and the gate are pure functions.

mod apply;
mod controller;
mod dependents;
mod endpoints;
#[allow(clippy::module_inception, reason = "the struct that the folder is about")]
mod engine;
mod failure;
mod gate;
mod handshakes;
mod order;
mod others;
mod plan;
mod preview;
mod progress;
mod record;
mod rollback;
mod run;
mod slow_observation;
mod step;
#[cfg(test)]
mod tests;
mod transfer;
mod turn;
mod unreached;
mod wait;
mod world;

pub use engine::{Ask, Between, Engine};
pub use failure::{Failure, RaisedBy};
pub use plan::{Pending, Plan, Rolling};
pub use preview::Preview;
pub use run::{Run, Turns};
pub use unreached::UnreachedHost;
pub use wait::unless_stopped;
pub use world::World;
