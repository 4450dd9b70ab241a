//! What is known about one host, and where its files are. The crate `hosts` observes and changes a host.

mod abilities;
mod access;
mod backup_timer;
mod close_up;
mod configured;
mod connection_marks;
mod drop_ins;
pub mod facts;
mod firewall;
mod installation;
mod installed;
pub mod installer;
mod job_failure;
mod journal;
mod layout;
mod lock_holder;
mod other_host;
mod passed_drill;
mod pod;
mod record_gap;
mod remembered;
mod resources;
mod restore;
mod script;
mod spec_record;
mod start_block;
mod started;
mod supervisor;
mod unit;

pub use abilities::Inabilities;
pub use access::{BECOME_ROOT, HostAccess, HostFailure};
pub use backup_timer::{BackupTimer, JobComparison};
pub use close_up::{CloseUp, Holder, JournalLine};
pub use configured::list_unit_variables;
pub use connection_marks::{ClosingStep, ConnectionMarks, find_ports_for_clients, identify_process};
pub use drop_ins::{DropIns, OverriddenOption};
pub use facts::{
    DataDir, DataFile, FileKind, FileState, Generation, HostFacts, OtherEtcd, Package, Process, Release, Space,
    digest_of,
};
pub use firewall::{HostFirewall, OpenPort};
pub use installation::{Installation, RetiredBy};
pub use installed::{InstalledFile, InstalledFiles, InstalledKind};
pub use installer::{install_hint, programs};
pub use job_failure::{FailureKind, JobFailure};
pub use journal::{Entry, LONGEST_MESSAGE, bytes};
pub use layout::{
    BINARIES, FOUND, GENERATION, HostLayout, LAYOUT, LAYOUT1_MARK, MARK, OLD_DATA, SettingFile, TRASH_DIR, UNIT, USER,
    is_ours, log_files,
};
pub use lock_holder::{LOCK_FOLDER, LockHolder, RunName};
pub use other_host::OtherHost;
pub use passed_drill::PassedDrill;
pub use pod::{API_SERVER, ApiServer, Manifest, StaticPod, build_pod_program_functions};
pub use record_gap::{RecordGap, find_record_gap};
pub use remembered::{LeftV2Keys, Logins, Remembered, has_lost_certificates};
pub use resources::{Mount, Resources};
pub use restore::{ComparedBy, Former, HostRestore, RESTORE_DATA, RestoreRecord, RestoredUsers, Stage, UnreadRestore};
pub use script::{
    APPEND_TO_LOG, AS_USER, ENTER, LISTENS, OPEN_ETCDCTL, POD_FILES, POD_PROGRAMS, RECEIVE, SYNC, enter_own, run_own,
};
pub use spec_record::{Deploy, Deployed, FormerNames, SPEC_RECORD, SpecRecord, SpecState, Undo};
pub use start_block::{BOOT_CHECK_DROP_IN, StartBlock};
pub use started::{CertificateSource, Started, decode};
pub use supervisor::{OtherUnit, Supervisor};
pub use unit::{UnitState, units_in};
