//! The part of the backups' upkeep that needs a controller: verifies those that the members took, and deletes old ones.

mod delete;
mod expired;
mod growth;
pub(crate) mod rules;
mod surplus;
#[cfg(test)]
mod year_tests;

pub use delete::{delete_copies, delete_expired, find_copies_to_delete};
pub use expired::{ExpiredBackups, find_expired};
pub use growth::{PlaceUsage, summarize_places};
pub use surplus::check_targets_for_surplus;
