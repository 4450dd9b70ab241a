//! Backups of past moments. A private etcd on the controller applies the members' write-ahead log to an earlier backup.

mod aside;
mod bases;
mod bursts;
mod cuts;
mod download;
mod history;
mod kept_bases;
mod last_deletion;
mod logs;
mod marks;
mod moment;
mod overwrites;
mod periods;
mod present;
mod private;
mod queues;
mod reach;
mod replay;
mod room;
mod saved;
mod timeline;
mod upkeep;

pub use bursts::{Actor, Deletion};
pub(crate) use bursts::{Bursts, Origin, is_churn, is_mark};
pub(crate) use download::LogPlace;
pub use logs::Search;
pub(crate) use marks::{Mark, Marks};
pub use moment::Moment;
pub use overwrites::Overwrite;
pub use periods::{Past, Period, Unseen};
pub(crate) use timeline::origin_of;
pub use timeline::{Column, Timeline};
