//! Snapshots: their contents, and the folder on the controller where they are kept.

mod bolt;
mod contents;
pub mod history;
mod keyspace;
mod store;
#[cfg(test)]
mod tests;

pub use contents::{Contents, SnapshotError, measure, read};
pub use keyspace::Keyspace;
pub use store::{ENCRYPTED, MANIFEST_FORMAT, Manifest, NewSnapshot, SnapshotStore, file_name, timestamp};
