//! Changes of a running cluster, and their rollback.

pub mod auto_maintain;
pub mod change;
pub mod edits;
pub mod maintain;
pub mod membership;
pub mod mishaps;
pub mod outage;
pub mod probe;
pub mod rollback;
pub mod specs;
pub mod unlisted_leader;
pub mod upgrades;
