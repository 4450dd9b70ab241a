//! Where the controller runs the programs of a release, for a replay or a drill.

use common::error::ExitStatus;
use hosts::fleet::TaskError;
use release::Arch;
#[cfg(target_os = "linux")]
use rustix::fs::{Access, StatVfsMountFlags, access, statvfs};
use std::path::{Path, PathBuf};

#[cfg(not(target_os = "linux"))]
fn allows_programs(_: &Path) -> bool {
    true
}

#[cfg(target_os = "linux")]
fn allows_programs(folder: &Path) -> bool {
    // A folder that cannot be examined is passed over. The callers have just written a file in their own folder.
    access(folder, Access::WRITE_OK).is_ok()
        && statvfs(folder).is_ok_and(|mount| !mount.f_flag.contains(StatVfsMountFlags::NOEXEC))
}

/// The value of `$PROGRAMS` for a script that works below `scratch`. Hardened machines mount the home with `noexec`.
pub(crate) fn folder_for_programs(scratch: &Path) -> Result<PathBuf, TaskError> {
    if allows_programs(scratch) {
        return Ok(".".into());
    }
    let mut others = ["XDG_RUNTIME_DIR", "TMPDIR"].into_iter().filter_map(std::env::var_os).map(PathBuf::from);
    others.find(|folder| folder.is_absolute() && allows_programs(folder)).ok_or_else(|| {
        let problem = format!("the private etcd cannot run in `{}`, which is mounted with `noexec`", scratch.display());
        let hint = "set `TMPDIR` to a folder in which you may run programs, or move `XDG_STATE_HOME` to one";
        TaskError::problem(ExitStatus::Failed, problem, hint)
    })
}

/// Returns this machine's architecture if etcd has a Linux release that runs here. Otherwise fails with `hint` as the advice.
pub(crate) fn require_local_arch(hint: &str) -> Result<Arch, TaskError> {
    if cfg!(target_os = "linux")
        && let Some(arch) = Arch::from_uname(std::env::consts::ARCH)
    {
        return Ok(arch);
    }
    Err(TaskError::problem(ExitStatus::Failed, "etcd's release does not run here", hint))
}
