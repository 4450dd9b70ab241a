//! Limits of the process, its unit and its file system that keep a member from working.

use crate::cause::{Cause, ProcessFault};
use crate::command::Command;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use common::text::human_bytes;
use etcd::journal::exit_reason;
use model::cluster::HostNode;
use model::cluster::health::MemberHealth;
use model::desired::unit::OPEN_FILES;
use model::host::HostFacts;
use model::host::facts::OomKill;

/// etcd keeps this many descriptors for itself, and accepts clients only with the rest.
const RESERVED_FILES: u64 = 150;
/// The memory that etcd needs for its program's pages. With less, it reads them from the disk again and again.
const PROGRAM_MEMORY: u64 = 32 << 20;
/// The kernel rounds a limit of memory down to whole pages, which have at most this size.
const LARGEST_PAGE: u64 = 64 << 10;
/// The CPU quota, in percent, up to which it explains that a member does not answer for seconds.
const STARVING_CPU_PERCENT: u64 = 10;
/// The most addresses of clients that a finding names.
const NAMED_CLIENTS: usize = 3;

/// Returns the finding if the member does not serve, and the file system with its database or its log is read-only.
pub(super) fn diagnose_read_only_disk(node: &HostNode<'_>) -> Option<Finding> {
    if node.member().is_some_and(MemberHealth::serves) {
        return None;
    }
    let paths = &node.host.paths;
    let mounts = &node.facts.mounts;
    let has_data = |folder: &&String| **folder == paths.data || Some(*folder) == paths.wal.as_ref();
    let folder = mounts.read_only.iter().find(has_data)?;
    let mount_point = mounts.space.get(folder).map_or(folder, |space| &space.mount);
    let evidence = format!("not even root can write to {folder}, on the file system at {mount_point}");
    Some(describe_obstacle(node, ProcessFault::ReadOnlyDisk).because([evidence]))
}

/// Returns the finding if systemd keeps the unit frozen after the end of its process.
pub(super) fn diagnose_unit_that_stays_frozen(node: &HostNode<'_>) -> Option<Finding> {
    if !node.facts.service.stays_frozen {
        return None;
    }
    Some(describe_obstacle(node, ProcessFault::StaysFrozen))
}

/// Returns the finding if the member has so many open files that it accepts no more clients. It names who holds the connections.
pub(super) fn diagnose_open_files(node: &HostNode<'_>) -> Option<Finding> {
    let limits = &node.facts.limits;
    let limit = limits.max_open_files?;
    if limits.open_files < limit.saturating_sub(RESERVED_FILES) {
        return None;
    }
    let mut evidence = format!("it has {} open files, and reserves {RESERVED_FILES} for itself", limits.open_files);
    for client in limits.top_clients.iter().take(NAMED_CLIENTS) {
        evidence += &format!("; connections from {}: {}", client.address, client.connections);
    }
    let finding = describe_obstacle(node, ProcessFault::OpenFiles { limit }).because([evidence]);
    if node.facts.awaits_takeover() && limit < OPEN_FILES {
        let effect =
            format!("loses nothing, but takes the members over; etcd-ha's unit allows {OPEN_FILES} open files");
        return Some(finding.choose(Command::TakeOver, effect));
    }
    Some(finding)
}

/// Returns the finding if a limit or the disk explains why a running member does not answer. A restart would not help then.
pub(super) fn diagnose_starved_process(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    if let Some(finding) = diagnose_open_files(node) {
        return Some(finding);
    }
    let limits = &node.facts.limits;
    if let Some(limit) = limits.max_memory
        && limits.anonymous_memory.saturating_add(PROGRAM_MEMORY) >= limit
    {
        let evidence =
            format!("it uses {}, without its program and its database", human_bytes(limits.anonymous_memory));
        return Some(describe_memory_limit(observation, node, limit).because([evidence]));
    }
    if let Some(percent) = limits.cpu_quota_percent
        && percent <= STARVING_CPU_PERCENT
    {
        return Some(describe_obstacle(node, ProcessFault::CpuQuota { percent }));
    }
    if node.facts.runtime.waits_for_disk {
        let evidence = "one of its threads is in uninterruptible sleep".to_owned();
        return Some(describe_obstacle(node, ProcessFault::WaitsForDisk).because([evidence]));
    }
    None
}

/// Returns the finding if the member's last process has ended at a limit.
pub(super) fn diagnose_crash_at_limit(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    if let Some(finding) = diagnose_oom_kill(observation, node) {
        return Some(finding);
    }
    let last_error = exit_reason(node.facts.service.journal.lines());
    let fault = find_fatal_limit(node.facts, last_error.as_deref().unwrap_or_default())?;
    Some(describe_obstacle(node, fault).because(last_error.map(|error| format!("its last message: {error}"))))
}

/// Returns the finding if the kernel has killed the member's last process for lack of memory.
fn diagnose_oom_kill(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let finding = match find_oom_kill(node.facts)? {
        OomKill::Unit { limit } if is_raised_since(node.facts, limit) => {
            let evidence = "the kernel has killed its last process, but that limit has been raised since".to_owned();
            return Some(Finding::of(node.host, Cause::Process(ProcessFault::Memory { limit })).because([evidence]));
        }
        OomKill::Unit { limit } => describe_memory_limit(observation, node, limit)
            .because(["the kernel has killed its last process for lack of memory".to_owned()]),
        OomKill::OuterGroup { limit } => describe_obstacle(node, ProcessFault::OuterMemory { limit }),
        OomKill::Host => describe_obstacle(node, ProcessFault::HostMemory),
    };
    let is_assumed = node.facts.limits.oom_kill.is_none();
    let doubt =
        "without the kernel's log, it is unknown whether the limit was that of the unit, a container or the host";
    Some(finding.because(is_assumed.then(|| doubt.to_owned())))
}

/// Finds out whether etcd was killed for lack of memory, and at which limit. The kernel's log says both. Without that log, as in a
/// container, systemd may still report the kill, and the unit's own limit is assumed.
fn find_oom_kill(facts: &HostFacts) -> Option<OomKill> {
    if facts.limits.oom_kill.is_some() {
        return facts.limits.oom_kill;
    }
    let last_error = exit_reason(facts.service.journal.lines()).unwrap_or_default();
    if facts.unit.result != "oom-kill" && !last_error.contains("OOM killer") {
        return None;
    }
    Some(facts.limits.max_memory.map_or(OomKill::Host, |limit| OomKill::Unit { limit }))
}

/// Whether the unit now allows more memory than this limit.
fn is_raised_since(facts: &HostFacts, earlier_limit: u64) -> bool {
    facts.limits.max_memory.is_none_or(|limit| limit >= earlier_limit.saturating_add(LARGEST_PAGE))
}

/// Whether the last process has ended at a limit of memory that still applies, and that is in no file of etcd-ha.
pub(super) fn is_killed_at_foreign_limit(facts: &HostFacts) -> bool {
    match find_oom_kill(facts) {
        Some(OomKill::Unit { limit }) => {
            !is_raised_since(facts, limit) && !facts.service.drop_ins.find_memory_limits().is_empty()
        }
        Some(OomKill::OuterGroup { .. } | OomKill::Host) => true,
        None => false,
    }
}

/// Builds the finding for a unit with too little memory, with the command that applies a new limit.
fn describe_memory_limit(observation: &Observation<'_>, node: &HostNode<'_>, limit: u64) -> Finding {
    let reload = observation.exec(node.host, "systemctl daemon-reload");
    describe_obstacle(node, ProcessFault::Memory { limit }).next([reload])
}

/// Names the settings with which drop-ins limit the memory, and their files. `None` if there are none.
fn name_memory_settings(facts: &HostFacts) -> Option<String> {
    let limits = facts.service.drop_ins.find_memory_limits();
    if limits.is_empty() {
        return None;
    }
    let settings: Vec<String> = limits.iter().map(|(setting, path)| format!("`{setting}` in {path}")).collect();
    Some(settings.join(" and "))
}

/// Returns the limit that has ended the last process, by the error of the kernel or the Go runtime.
fn find_fatal_limit(facts: &HostFacts, last_error: &str) -> Option<ProcessFault> {
    let limits = &facts.limits;
    if last_error.contains("read-only file system") {
        return Some(ProcessFault::ReadOnlyDisk);
    }
    if last_error.contains("file too large") {
        return Some(ProcessFault::FileSize { limit: limits.max_file_size? });
    }
    let cannot_execute = last_error.contains("step EXEC") && last_error.contains("Resource temporarily unavailable");
    if cannot_execute || last_error.contains("newosproc") || facts.service.journal.contains("pthread_create failed") {
        return Some(ProcessFault::Tasks { limit: limits.max_tasks? });
    }
    if last_error.contains("too many open files") || last_error.contains("file descriptor limit") {
        return Some(ProcessFault::OpenFiles { limit: limits.max_open_files? });
    }
    None
}

/// Builds the finding for a fault that only a person can remove, with the step that does so.
fn describe_obstacle(node: &HostNode<'_>, fault: ProcessFault) -> Finding {
    let finding = Finding::of(node.host, Cause::Process(fault));
    let unit = node.layout().unit;
    let step = match fault {
        ProcessFault::ReadOnlyDisk => format!(
            "make it writable for {unit}. The kernel mounts a disk read-only after errors, so read `dmesg` on the host first"
        ),
        ProcessFault::OpenFiles { .. } => format!(
            "have the clients close their connections, or raise `LimitNOFILE` of {unit}, which applies from its next start"
        ),
        ProcessFault::Memory { .. } => match name_memory_settings(node.facts) {
            Some(settings) => format!("raise or remove {settings} on the host, then:"),
            None => format!("raise `MemoryMax` and `MemoryHigh` of {unit}, then:"),
        },
        ProcessFault::OuterMemory { .. } => {
            format!("raise `MemoryMax` of the slice that {unit} is in, or give the container more memory")
        }
        ProcessFault::StaysFrozen => "reboot the host".to_owned(),
        ProcessFault::HostMemory => "give the host more memory, or stop other programs there".to_owned(),
        ProcessFault::Tasks { .. } => format!("raise `TasksMax` of {unit}, and `LimitNPROC` if that is set"),
        ProcessFault::CpuQuota { .. } => format!("raise or remove `CPUQuota` of {unit}"),
        ProcessFault::FileSize { .. } => format!("remove `LimitFSIZE` from {unit}"),
        ProcessFault::WaitsForDisk => {
            "check the disk with `dmesg` on the host, and whether a snapshot has left its file system frozen".to_owned()
        }
        ProcessFault::Suspended(_) | ProcessFault::Killed | ProcessFault::Defragmenting => return finding,
    };
    finding.by_hand(ManualStep::RemoveObstacle, step)
}

/// Lists the limits that someone has set on the unit, as evidence for a fault whose cause is unknown. `None` if there are none.
pub(super) fn describe_unit_limits(facts: &HostFacts) -> Option<String> {
    let limits = &facts.limits;
    let mut parts = Vec::new();
    if let Some(bytes) = limits.max_memory {
        let origin = name_memory_settings(facts).map(|settings| format!(" ({settings})")).unwrap_or_default();
        parts.push(format!("{} of memory{origin}", human_bytes(bytes)));
    }
    parts.extend(limits.cpu_quota_percent.map(|percent| format!("{percent} % of one CPU")));
    parts.extend(limits.max_file_size.map(|bytes| format!("files of {}", human_bytes(bytes))));
    if parts.is_empty() {
        return None;
    }
    Some(format!("its unit limits it to {}", parts.join(", ")))
}
