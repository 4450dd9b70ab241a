//! The facts about a host's files and file systems.

use std::collections::{BTreeMap, BTreeSet};

/// The file systems.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Mounts {
    /// What a boot mounts: the mount points in /etc/fstab and of ZFS, and the names of mount units.
    pub at_boot: BTreeSet<String>,
    /// The mount points of file systems from which no program can be run. Only listed before the first deploy.
    pub noexec: BTreeSet<String>,
    /// The free space, by path of the inventory.
    pub space: BTreeMap<String, Space>,
    /// Paths of the inventory that are not writable.
    pub read_only: Vec<String>,
}

/// Files and folders that are in the member's way.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PathProblems {
    /// A file of the member's data that does not belong to its user, which etcd therefore may not be able to use.
    pub not_owned: Option<String>,
    /// The folders above the data of an adopted member that the user of our unit may not enter.
    pub closed_parents: BTreeSet<String>,
    /// The folders of the releases and the generations that etcd's user may not enter.
    pub closed_own_folders: BTreeSet<String>,
    /// Another program's file in the folder of an adopted member's log.
    pub beside_log: Option<String>,
    /// A folder above the releases or the configuration that another user than root can change.
    pub exposed: Option<String>,
    /// Whether that folder is above the configuration.
    pub config_is_exposed: bool,
    /// The files in the settings that do not exist, and those that etcd's user may not use.
    pub missing_files: BTreeSet<String>,
    pub closed_files: BTreeSet<String>,
    /// Paths that exist but are not files.
    pub non_regular_files: Vec<String>,
}

/// The free space at a path, which does not have to exist yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Space {
    /// Free bytes.
    pub free: u64,
    /// The mount point.
    pub mount: String,
    /// Whether the files are kept in memory, and are gone after a reboot.
    pub in_memory: bool,
    /// Free inodes, if the file system has a limit.
    pub free_inodes: Option<u64>,
}

impl Space {
    /// Whether there is no room for one more request, which can have 1 MiB (etcd's `--max-request-bytes`).
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.free < 1 << 20 || self.free_inodes == Some(0)
    }
}

/// A file, folder or link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileState {
    /// Its kind.
    pub kind: FileKind,
    /// Its permission bits.
    pub mode: u32,
    /// Its owner, as `user:group`.
    pub owner: String,
}

impl FileState {
    pub(super) fn sha256(&self) -> Option<&str> {
        if let FileKind::File { sha256 } = &self.kind { Some(sha256) } else { None }
    }

    pub(super) fn target(&self) -> Option<&str> {
        if let FileKind::Link { target } = &self.kind { Some(target) } else { None }
    }
}

/// The kind of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File {
        /// Its SHA-256, in lower-case hex.
        sha256: String,
    },
    /// A folder.
    Folder,
    /// A symbolic link.
    Link {
        /// Its target.
        target: String,
    },
    /// Another kind.
    Other,
}

/// The types of file systems in memory, which are empty after a reboot.
pub const IN_MEMORY: [&str; 3] = ["tmpfs", "ramfs", "devtmpfs"];
