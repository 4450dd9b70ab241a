//! Snapshots: their contents, and the folder on the controller where they are kept.

mod bolt;
mod contents;
mod keyspace;
mod store;
#[cfg(test)]
mod tests;

pub use contents::{Contents, SnapshotError, read};
pub use keyspace::Keyspace;
pub use store::{Manifest, NewSnapshot, SnapshotStore, file_name, timestamp};
