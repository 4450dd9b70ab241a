//! One Linux host: root access, scripts and facts.
//!
//! Nothing is installed on a host. It needs a POSIX shell, coreutils, util-linux, tar, gzip and systemd. Each step is
//! one script and one round trip: a root shell stays on the host for the whole run.

mod abilities;
mod access;
mod backup_timer;
mod close_up;
mod configured;
mod connection;
mod disk;
mod elevate;
mod error;
pub mod facts;
mod firewall;
mod framing;
mod held;
mod installation;
mod installed;
mod installer;
mod job_failure;
mod journal;
mod layout;
mod lock;
mod lock_holder;
mod lock_script;
mod observe;
mod other_host;
mod privilege;
mod resources;
mod restore;
mod run;
mod script;
mod shared;
mod spec_record;
mod started;
mod stream;
mod sudo_log;
mod unit;

pub use abilities::Inabilities;
pub use access::{BECOME_ROOT, HostAccess, HostFailure, access_after};
pub use backup_timer::BackupTimer;
pub use close_up::{CloseUp, Holder, JournalLine, close_up};
pub use connection::Connection;
pub use disk::sync_times;
pub use error::HostError;
pub use facts::{
    DataDir, DataFile, FileKind, FileState, Generation, HostFacts, OtherEtcd, Package, Process, Release, Space,
    digest_of,
};
pub use firewall::{HostFirewall, OpenPort};
pub use held::Held;
pub use installation::{Installation, RetiredBy};
pub use installed::{InstalledFile, InstalledFiles, InstalledKind, find_installed_files, installed_files_script};
pub use installer::install_hint;
pub use job_failure::JobFailure;
pub(crate) use journal::Lines;
pub use journal::{Begin, Entry, Journal, PATIENCE, Part};
pub use layout::{
    BINARIES, FOUND, GENERATION, HostLayout, LAYOUT, LAYOUT1_MARK, MARK, SettingFile, UNIT, USER, is_ours, log_files,
};
pub use lock::HostLock;
pub use lock_holder::{LockHolder, RunName};
pub use lock_script::apart;
pub use observe::{FORMER_ROUTES, IN_MEMORY, OLD_DATA, Observer, TRASH_DIR};
pub use other_host::OtherHost;
pub use privilege::{Password, Refusal};
pub use resources::{Mount, Resources, read_resources};
pub use restore::{Former, HostRestore, RESTORE_DATA, RestoreRecord, Stage};
pub use run::Script;
pub use script::{
    AS_USER, ENTER, LISTENS, OPEN_ETCDCTL, ORIGIN, RECEIVE, RETIRE, SELINUX, STARTED, SUDO_LOG, UNTRUSTED, VISIBLE,
    WAL_HEAD, enter_own, member_script, rollback_script, run_own, with_parameters,
};
pub use spec_record::{Deploy, Deployed, FormerNames, SpecRecord, SpecState, Undo};
pub use started::{CertificateSource, Started, decode};
pub use stream::Stream;
pub use unit::UnitState;
