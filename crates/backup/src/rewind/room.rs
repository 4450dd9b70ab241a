//! The memory of this machine, on which a member may run, too.

use common::error::ExitStatus;
use hosts::fleet::TaskError;
use report::human_bytes;

/// etcd does not work with fewer bytes of memory.
const LEAST_MEMORY: u64 = 256 << 20;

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
