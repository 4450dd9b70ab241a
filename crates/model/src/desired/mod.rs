//! What the hosts should have: their files, and the versions on the upgrade path.

pub mod addresses;
mod backup_job;
mod boot_check;
mod certificates;
pub mod config;
pub mod deployed;
mod files;
pub mod former;
pub mod kept_version;
mod membership;
pub mod next_record;
pub mod safeguards;
pub mod served;
mod sha256;
pub mod stopovers;
mod time_marks;
pub mod unit;
pub mod upgrade;
mod without_spec;

pub use backup_job::{BackupJob, JobFiles};
pub use boot_check::BootCheck;
pub use certificates::{CertificateFile, describe_holding, have_expired};
pub use files::Desired;
pub(crate) use membership::join_file;
pub use membership::{Founding, Membership};
pub use sha256::sha256;
pub use time_marks::marks_unit;
