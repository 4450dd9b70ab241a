//! The disk space and the memory of this machine, on which a member may run, too.

use crate::session::Backups;
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use report::human_bytes;
use storage::StorageError;

/// So many bytes of the disk stay free. A member needs room for its next WAL files.
const RESERVE: u64 = 256 << 20;
/// etcd does not work with fewer bytes of memory.
const LEAST_MEMORY: u64 = 256 << 20;

impl Backups<'_> {
    /// Fails unless the folder for temporary files has room for so many bytes.
    pub(super) fn require_space(&self, what: &str, bytes: u64) -> Result<(), TaskError> {
        let disk = rustix::fs::statvfs(self.temporary()?.path()).map_err(|error| StorageError::Io(error.into()))?;
        let (free, needed) = (disk.f_bavail.saturating_mul(disk.f_frsize), bytes.saturating_add(RESERVE));
        if free >= needed {
            return Ok(());
        }
        let (needed, folder, free) = (human_bytes(needed), self.state.display(), human_bytes(free));
        let problem = format!("{what} needs {needed} in `{folder}`, and only {free} are free");
        Err(TaskError::problem(
            ExitStatus::Failed,
            problem,
            "free disk space, or set `XDG_STATE_HOME` to another folder",
        ))
    }
}

/// The bytes of memory that a replay may use: half of what is available by the text of `/proc/meminfo`.
pub(super) fn memory_limit(meminfo: &str) -> Result<u64, TaskError> {
    let kib = |line: &str| line.strip_prefix("MemAvailable:")?.trim_end_matches("kB").trim().parse::<u64>().ok();
    let available = meminfo.lines().find_map(kib).unwrap_or_default() << 10;
    if available / 2 >= LEAST_MEMORY {
        return Ok(available / 2);
    }
    let (needed, available) = (human_bytes(2 * LEAST_MEMORY), human_bytes(available));
    let problem = format!("the replay needs {needed} of memory, and this machine has only {available} available");
    Err(TaskError::problem(ExitStatus::Failed, problem, "free memory, or run the command on another machine"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_memory_is_left_to_others() {
        assert_eq!(memory_limit("MemFree: 9 kB\nMemAvailable:    2097152 kB\n").unwrap(), 1 << 30);
        assert!(memory_limit("MemAvailable:     400000 kB\n").is_err());
    }
}
