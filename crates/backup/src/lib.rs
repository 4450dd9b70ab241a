//! Backups: how they are taken, stored, verified and thinned out, and the data with which a restore begins.

#![recursion_limit = "256"]

mod catalog;
mod choose;
mod keys;
mod live;
mod programs;
mod progress;
mod put_back;
mod restore;
mod retention;
pub mod rewind;
mod session;
mod take;
#[cfg(test)]
mod testing;
pub mod undelete;
mod unpack;
mod verify;

use etcd::snapshot::manifest;

pub use catalog::{LATEST, Listing, Stored, member_folders};
pub use keys::{Difference, Differences, KeyStream, Selection};
pub use manifest::{Manifest, Proof};
pub use put_back::{Fate, Plan, PutBack, Values, Wanted};
pub use restore::check_version;
pub use restore::stakes::Stakes;
pub use session::{Backups, Notice, Opened};
