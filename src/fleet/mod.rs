//! The hosts of a run, their members, and the files on the controller.

mod boot;
mod connections;
mod controller;
mod error;
mod examine;
mod host_log;
mod hosts;
mod kept_version;
mod last_inventory;
mod left_out;
mod lock;
mod member_list;
mod members;
mod membership;
mod notes;
mod observe;
mod options;
mod snapshot;
mod v2_keys;
mod verdict;
mod wals;
mod why;

pub use connections::Connections;
pub use controller::{Controller, certificate_names};
pub(crate) use error::below_cluster_version;
pub use error::{LONGEST, TaskError, Why, blocking};
pub(crate) use examine::crash_cause;
pub use host_log::{Note, file as host_log_file};
pub use hosts::{Fleet, ports};
pub(crate) use members::{admin_access, first_that_answers};
pub use options::FleetOptions;
pub(crate) use snapshot::{Taken, main_cluster, on_disk};
pub use v2_keys::V2Keys;
pub use verdict::Depth;
pub use why::{Journal, last_said, why};
