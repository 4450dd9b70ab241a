//! The memory of this machine, on which a member may run, too.

use common::error::ExitStatus;
use hosts::fleet::TaskError;
use report::human_bytes;

/// etcd does not work with fewer bytes of memory.
const LEAST_MEMORY: u64 = 256 << 20;

/// Returns the bytes of memory that are available by the text of `/proc/meminfo`, or 0 if the text does not say.
fn parse_available_memory(meminfo: &str) -> u64 {
    let kib = |line: &str| line.strip_prefix("MemAvailable:")?.trim_end_matches("kB").trim().parse::<u64>().ok();
    meminfo.lines().find_map(kib).unwrap_or_default() << 10
}

/// Returns the bytes of memory that the etcd of a drill may use: half of what is available by the text of `/proc/meminfo`.
/// On a machine with little memory, it gets the least amount with which etcd works, since a small backup may still fit.
pub(crate) fn choose_drill_memory(meminfo: &str) -> u64 {
    (parse_available_memory(meminfo) / 2).max(LEAST_MEMORY)
}

/// The bytes of memory that a replay may use: half of what is available by the text of `/proc/meminfo`.
pub(super) fn memory_limit(meminfo: &str) -> Result<u64, TaskError> {
    let available = parse_available_memory(meminfo);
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
