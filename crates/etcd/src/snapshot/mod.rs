//! Snapshots: their contents, and the folder on the controller where they are kept.

mod auth;
mod bolt;
mod bolt_writer;
mod cleaner;
mod contents;
pub mod gzip;
pub mod history;
mod indexed;
mod key_file;
mod keyspace;
pub mod manifest;
mod membership;
mod newest;
mod past;
mod prefixes;
mod reader;
mod revisions;
mod sorted;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod unpack;
mod unshared;
mod usage;
mod without_auth;
mod writeback;

pub use auth::{Auth, accepts_password};
pub use contents::{Contents, SnapshotError, add_checksum, measure, read};
pub use indexed::read_and_index;
pub use key_file::KeyFile;
pub use keyspace::{KeyValue, Keyspace, Location};
pub use manifest::{ENCRYPTED, Manifest};
pub use membership::StoredCluster;
pub use prefixes::{Amount, Prefix};
pub use reader::Reader;
pub use revisions::StoredRevisions;
pub use sorted::Sorted;
pub use status::reports_damage;
pub use store::{NewSnapshot, SnapshotStore, file_name, timestamp};
pub use unpack::{UnpackError, Unpacked, database_in, needs_unpacking, unpack};
pub use unshared::Unshared;
pub use usage::Usage;
pub use without_auth::turn_auth_off;
