//! The journals of all members, merged into one log.

mod entry;
mod format;
mod window;

pub use entry::LogEntry;
pub use format::LogFormatter;
pub use window::Window;
