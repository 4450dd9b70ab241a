//! Reads the members' databases and write-ahead logs.

mod compressed_snapshot;
pub mod database;
pub mod encryption;
pub mod examine;
pub mod snapshot;
pub mod survivors;
pub mod unused_files;
pub mod v2_keys;
pub mod wals;
