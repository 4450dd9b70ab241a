//! The hosts of a run, their members, and the files on the controller.

mod boot;
mod error;
mod host_log;
mod hosts;
mod kept_version;
mod last_inventory;
mod left_out;
mod local;
mod lock;
mod member_list;
mod members;
mod membership;
mod notes;
mod observe;
mod snapshot;
mod verdict;
mod wals;
mod why;

pub(crate) use error::below_cluster_version;
pub use error::{LONGEST, TaskError, Why, blocking};
pub use host_log::{Note, file as host_log_file};
pub use hosts::{Fleet, FleetOptions, ports};
pub use local::certificate_names;
pub(crate) use members::admin_access;
pub(crate) use snapshot::{Taken, main_cluster, on_disk};
pub use verdict::Depth;
pub use why::{Journal, last_said, why};
