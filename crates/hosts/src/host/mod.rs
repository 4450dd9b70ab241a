//! One Linux host: root access, scripts and facts.
//!
//! Nothing is installed on a host. It needs a POSIX shell, coreutils, util-linux, tar, gzip and systemd. Each step is
//! one script and one round trip: a root shell stays on the host for the whole run.

mod close_up;
mod connection;
mod disk;
mod elevate;
mod error;
mod framing;
mod held;
mod installed;
mod journal;
mod link_rate;
mod lock;
mod lock_script;
mod observe;
#[cfg(test)]
mod pod_tests;
mod privilege;
mod resources;
mod run;
mod script;
pub mod scripts;
mod shared;
mod stream;
mod sudo_log;

pub use close_up::close_up;
pub use connection::Connection;
pub use disk::sync_times;
pub use error::{HostError, access_after};
pub use held::Held;
pub use installed::{find_installed_files, installed_files_script};
pub use journal::{Begin, Journal, Lines, PATIENCE, Part};
pub use link_rate::{measure_upload_rate, should_compress_download};
pub use lock::HostLock;
pub use lock_script::apart;
pub use observe::{FORMER_ROUTES, Observer};
pub use privilege::{ElevationFailure, Password};
pub use resources::read_resources;
pub use run::Script;
pub use script::{
    AS_USER, DELETED_FILES, FREEZER, MARK_CONNECTIONS, MemberSection, ORIGIN, RETIRE, SELINUX, START_BLOCK, STARTED,
    STOP_UNIT, SUDO_LOG, UNTRUSTED, VISIBLE, WAL_HEAD, WORK, member_script, member_script_for_kept_disk,
    rollback_script,
};
pub use stream::Stream;
