//! Backups of past moments. A private etcd on the controller applies the members' write-ahead log to an earlier backup.

mod bases;
mod bursts;
mod cuts;
mod download;
mod history;
mod kept_bases;
mod logs;
mod marks;
mod moment;
mod overwrites;
mod present;
mod private;
mod reach;
mod replay;
mod room;
mod saved;
mod timeline;

pub use bursts::{Actor, Deletion};
pub use logs::Search;
pub use moment::Moment;
pub use overwrites::Overwrite;
pub use timeline::{Column, Timeline};
