//! The data with which a restore begins, and the facts for the decision about it.

pub(crate) mod certificates;
mod checks;
mod history;
mod last_snapshot;
mod own_writes;
mod replayed;
mod stakes;
mod survivor;
mod upload;
mod users;

pub use certificates::{CertificatesOfBackups, take_certificates_from_backups};
pub use checks::{
    NewerBackupSearch, explain_foreign_backup, read_live_auth, refuse_damaged_backup, search_for_newer_backup,
};
pub use history::read_history_of_backups;
pub use last_snapshot::complete_last_snapshot;
pub use own_writes::OwnWritesCheck;
pub use replayed::{ReplayedCopy, RestoreSource, save_source_of_restore};
pub use stakes::Stakes;
pub use survivor::{delete_working_copies, salvage_data_before_restore, salvage_survivor};
pub use upload::{compress_for_upload, should_compress_upload};
pub use users::{accepts_own_password, find_user_of_own_certificate, read_auth_flag_from_databases};
