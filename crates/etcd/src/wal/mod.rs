//! WAL files, in which a member keeps its raft log.

mod end;
mod newest;
pub(crate) mod record;

pub use end::{LogEnd, LogPosition};
pub use newest::Wal;
