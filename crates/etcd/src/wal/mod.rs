//! WAL files, in which a member keeps its raft log.

mod end;
mod fingerprints;
mod log;
mod newest;
mod next_minor;
pub(crate) mod record;
mod request;
mod restored;
mod scanner;
mod tail;

pub use end::{LogEnd, LogPosition};
pub use fingerprints::LogRelation;
pub use log::{Log, LogEntry};
pub use newest::Wal;
pub use request::{Effect, Form, KeyRange, Request};
pub use restored::{RaisedFiles, raise_index};
pub use scanner::{FileEnd, Scanner};
pub use tail::last_entries;
