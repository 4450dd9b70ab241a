//! The hosts of a run, their members, and the files on the controller.

mod certificates;
mod connections;
mod controller;
mod data;
mod error;
mod facts;
mod health;
mod journals;
mod members;
mod options;
mod records;
mod state;

pub use certificates::access::admin_access;
pub use certificates::credentials_input;
pub use connections::Connections;
pub use controller::Controller;
pub use controller::backup_job::load_backup_job;
pub use controller::certified_names::{NameClaims, certificate_names, members_to_certify};
pub use controller::chosen_release::choose_release;
pub use data::database::stored_cluster;
pub use data::snapshot::{Taken, main_cluster, on_disk};
pub use data::survivors::survivors;
pub use data::v2_keys::V2Keys;
pub use error::{LONGEST, TaskError, blocking};
pub use health::verdict::Depth;
pub use journals::excerpt::Excerpt;
pub use members::clients::first_that_answers;
pub use members::leader::{call_leader, leader_url};
pub use options::FleetOptions;
pub use records::host_log::{Note, file as host_log_file};
pub use state::hosts::{Fleet, ports};
