//! Snapshots: their contents, and the folder on the controller where they are kept.

mod bolt;
mod contents;
pub mod history;
mod keyspace;
pub mod manifest;
mod prefixes;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod usage;

pub use contents::{Contents, SnapshotError, measure, read};
pub use keyspace::Keyspace;
pub use manifest::{ENCRYPTED, Manifest};
pub use prefixes::{Amount, Prefix};
pub use status::reports_damage;
pub use store::{NewSnapshot, SnapshotStore, file_name, timestamp};
pub use usage::Usage;
