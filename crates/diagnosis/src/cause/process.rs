//! What keeps a member's process from working, as its host shows it.

use common::text::human_bytes;
use model::host::facts::Suspension;

/// A state or a limit of the process, its unit or its file system. Sizes are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProcessFault {
    #[error("etcd is suspended: {}", describe_suspension(*.0))]
    Suspended(Suspension),
    #[error("its process has ended while its unit was frozen, and systemd can neither thaw nor start that unit")]
    StaysFrozen,
    #[error("etcd is defragmenting its database, and answers again afterwards")]
    Defragmenting,
    #[error("etcd does not answer, and probably waits for its disk")]
    WaitsForDisk,
    #[error("the file system with its data is read-only")]
    ReadOnlyDisk,
    #[error("etcd is at its limit of {limit} open files, so new clients cannot connect")]
    OpenFiles { limit: u64 },
    #[error("etcd needs more memory than its unit's limit of {}", human_bytes(*.limit))]
    Memory { limit: u64 },
    #[error("the kernel has killed etcd, since its slice or container has reached a memory limit of {}", human_bytes(*.limit))]
    OuterMemory { limit: u64 },
    #[error("the kernel has killed etcd, since the host ran out of memory")]
    HostMemory,
    #[error("something has killed etcd with SIGKILL, and systemd has not started it again")]
    Killed,
    #[error("etcd cannot create threads; its unit has a limit of {limit} tasks")]
    Tasks { limit: u64 },
    #[error("etcd does not answer, and its unit allows it only {percent} % of one CPU")]
    CpuQuota { percent: u64 },
    #[error("etcd cannot write its data, since its unit limits files to {}", human_bytes(*.limit))]
    FileSize { limit: u64 },
}

fn describe_suspension(suspension: Suspension) -> &'static str {
    match suspension {
        Suspension::Signal => "a signal has stopped its process",
        Suspension::Freezer => "its control group is frozen",
    }
}

impl ProcessFault {
    /// Whether a setting of the unit causes the fault, so that the host and the data are sound.
    #[must_use]
    pub fn is_resource_limit(self) -> bool {
        matches!(
            self,
            Self::OpenFiles { .. }
                | Self::Memory { .. }
                | Self::OuterMemory { .. }
                | Self::Tasks { .. }
                | Self::CpuQuota { .. }
                | Self::FileSize { .. }
        )
    }

    /// The name in JSON. Scripts read it, so it never changes.
    #[must_use]
    pub fn kind(self) -> &'static str {
        match self {
            // Released versions report these states under the name of any member that does not answer.
            Self::Suspended(_) | Self::WaitsForDisk => "silent",
            Self::StaysFrozen => "frozen-unit",
            Self::Killed => "killed",
            Self::Defragmenting => "defragmenting",
            Self::ReadOnlyDisk => "read-only-disk",
            Self::OpenFiles { .. } => "open-files",
            Self::Memory { .. } | Self::OuterMemory { .. } | Self::HostMemory => "out-of-memory",
            Self::Tasks { .. } => "task-limit",
            Self::CpuQuota { .. } => "cpu-quota",
            Self::FileSize { .. } => "file-size-limit",
        }
    }
}
