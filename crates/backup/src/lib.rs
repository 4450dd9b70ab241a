//! Backups: how they are taken, stored, verified and thinned out, and the data with which a restore begins.

#![recursion_limit = "256"]

mod catalog;
mod choose;
mod drill;
mod keys;
mod latest;
mod live;
pub mod member_folders;
mod own_writes;
mod programs;
mod progress;
mod proof;
mod prune;
mod put_back;
mod readable;
mod rescue;
mod restore;
mod retention;
pub mod rewind;
mod salvage;
mod sample;
mod session;
mod stakes;
mod store;
mod take;
#[cfg(test)]
mod testing;
pub mod undelete;
mod unpack;
mod verify;

use etcd::snapshot::manifest;

pub use catalog::{LATEST, Listing, Stored};
pub use keys::{Difference, Differences, KeyStream, Selection};
pub use manifest::{Manifest, Proof};
pub use put_back::{Fate, Plan, PutBack, Values, Wanted};
pub use restore::check_version;
pub use session::{Backups, Notice, Opened};
pub use stakes::Stakes;
