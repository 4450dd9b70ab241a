//! Backups: how they are taken, stored, verified and thinned out, and the data with which a restore begins.
//!
//! Each subject uses only those before it: `workspace`, `snapshot`, `keys`, `live`, `catalog`, `choose`, `verify`,
//! `take`, `restore`, `rewind`, `retention`, `undelete`, `put_back`.

#![recursion_limit = "256"]

pub mod catalog;
pub mod choose;
pub mod keys;
mod live;
mod programs;
pub mod put_back;
pub mod restore;
pub mod retention;
pub mod rewind;
pub mod scripts;
mod snapshot;
pub mod take;
#[cfg(test)]
mod testing;
pub mod undelete;
pub mod verify;
mod workspace;

pub use catalog::{Catalog, Listing, Stored, member_folders};
pub use choose::LATEST;
pub use etcd::snapshot::manifest::{Manifest, Proof};
pub use keys::{Difference, Differences, KeyStream, Selection};
pub use put_back::{AddedKeys, Fate, Plan, PutBack, Values, Wanted};
pub use restore::Stakes;
pub use snapshot::{Opened, check_version};
pub use workspace::{Notice, Notifier, StateFolder, Workspace};
