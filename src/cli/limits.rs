//! The resource limits of this process.

use crate::cli::failure::usage;
use common::error::Error;
use report::count;
use rlimit::Resource;

/// Disables core files of this process, because its memory holds keys and passwords. Child processes may enable theirs.
pub(super) fn disable_core_files() {
    // If the limit cannot be changed, the program still works.
    if let Ok((_, hard)) = Resource::CORE.get() {
        let _ = Resource::CORE.set(0, hard);
    }
}

/// The descriptors that a run needs in addition to one connection per host.
const BASE_DESCRIPTORS: u64 = 64;

/// Raises the soft limit of open files, usually 1024, so that every host can have a connection at the same time.
pub(super) fn allow_connections(hosts: usize) -> Result<(), Error> {
    let needed = hosts as u64 + BASE_DESCRIPTORS;
    match rlimit::increase_nofile_limit(needed) {
        Ok(limit) if limit < needed => Err(usage(
            format!("a run on {} takes {needed} open files, and this process may have {limit}", count(hosts, "host")),
            format!("raise the hard limit (`ulimit -H -n {needed}`, LimitNOFILE= of a service)"),
        )),
        // A system that reports no limit may have none.
        Ok(_) | Err(_) => Ok(()),
    }
}
