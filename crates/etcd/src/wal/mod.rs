//! WAL files, in which a member keeps its raft log.

mod end;
mod fingerprints;
mod log;
mod newest;
pub(crate) mod record;
mod request;
mod scanner;
mod tail;

pub use end::{LogEnd, LogPosition};
pub use fingerprints::LogRelation;
pub use log::{Log, LogEntry};
pub use newest::Wal;
pub use request::{Effect, KeyRange, Request};
pub use scanner::{FileEnd, Scanner};
pub use tail::last_entries;
