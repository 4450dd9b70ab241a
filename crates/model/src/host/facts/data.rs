//! The facts about a member's data.

use crate::host::{BackupTimer, HostRestore, OtherHost, UnreadRestore};

/// What restores have left on a host.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Restores {
    /// The last restore.
    pub last: Option<HostRestore>,
    /// The restore before that one.
    pub previous: Option<HostRestore>,
    /// One of the two that cannot be read. The observation fails then.
    pub unread: Option<UnreadRestore>,
    /// The hosts that restores have left out.
    pub left_out: Vec<OtherHost>,
    /// Whether a restore has put data beside the member's.
    pub has_data: bool,
    /// Whether the next start keeps clients out.
    pub fenced: bool,
}

/// What a member has left behind that must not start again.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Retirement {
    /// The path of the mark that keeps a retired member from starting.
    pub mark: Option<String>,
    /// Whether `destroy` has left that mark, which `deploy` may remove.
    pub destroyed: bool,
    /// Whether the data of a removed member lies beside the member's.
    pub old_data: bool,
    /// The members that stayed when this host's member was removed.
    pub successors: Vec<OtherHost>,
}

/// The units that take backups and note time marks.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BackupUnits {
    pub timer: Option<BackupTimer>,
    /// The text of the unit that notes time marks, and whether that unit is enabled and runs.
    pub marks_unit: Option<String>,
    pub notes_marks: bool,
    pub last_drill: Option<crate::host::PassedDrill>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataFile {
    Database,
    Log,
}

/// A data directory with content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataDir {
    /// The first bytes of the newest WAL file.
    pub wal: Vec<u8>,
    /// The last raft entry in the newest raft snapshot. 0 if there is none.
    pub raft_snapshot: u64,
}

/// The state of the files that a member needs for its start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataFiles {
    pub wal: FileHealth,
    pub database: FileHealth,
    /// Whether the member's folder has neither a log nor a database. Only `wal` is `Missing` then.
    pub lacks_both_files: bool,
    /// The number of WAL files.
    pub wal_count: u64,
    /// The size of the database in bytes, as etcd counts it. It is only read while the member is not ready, and else 0.
    pub database_size: u64,
    /// Only known if the host has a log, and no configuration.
    pub kept_disk: Option<KeptDisk>,
    /// Whether `member` is a link to nothing. This and the next field are only known for a member that has lost its log.
    pub has_dangling_link: bool,
    /// When a database was written that a mount at the data folder hides, in seconds since the epoch.
    pub last_write_below_mount: Option<i64>,
}

/// A member's data on a host whose system may have been installed anew.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptDisk {
    /// `UID:GID`. The new system may have no account for those numbers.
    pub owner: String,
    /// In seconds since the epoch.
    pub last_write: i64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FileHealth {
    /// The content of a file is only examined if its member crashes.
    #[default]
    NoFaultKnown,
    /// The file is missing or empty, although the member has other data.
    Missing,
    Damaged,
}

impl DataFiles {
    pub fn lacks_wal(&self) -> bool {
        self.wal == FileHealth::Missing
    }

    pub fn has_database_without_wal(&self) -> bool {
        self.lacks_wal() && !self.lacks_both_files
    }

    pub fn lacks_database(&self) -> bool {
        self.database == FileHealth::Missing
    }

    /// The file in which an examination has found damage.
    pub fn damaged(&self) -> Option<DataFile> {
        match (self.database, self.wal) {
            (FileHealth::Damaged, _) => Some(DataFile::Database),
            (_, FileHealth::Damaged) => Some(DataFile::Log),
            _ => None,
        }
    }

    pub fn mark_damaged(&mut self, file: DataFile) {
        let health = match file {
            DataFile::Database => &mut self.database,
            DataFile::Log => &mut self.wal,
        };
        // The file may have been deleted since the examination.
        if *health != FileHealth::Missing {
            *health = FileHealth::Damaged;
        }
    }
}
