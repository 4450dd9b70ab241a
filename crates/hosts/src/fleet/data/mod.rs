//! Reads the members' databases and write-ahead logs.

pub mod compressed_snapshot;
pub mod database;
pub mod examine;
pub mod snapshot;
pub mod survivors;
pub mod v2_keys;
pub mod wals;
