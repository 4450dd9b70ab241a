//! The resource limits of the member's process and unit, and how much of them is in use.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// The limits of a member. `None` means that there is no limit, or that it is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Limits {
    pub max_open_files: Option<u64>,
    pub open_files: u64,
    /// The addresses with the most connections to the member, in descending order. Only read near the limit of open files.
    pub top_clients: Vec<ConnectionCount>,
    /// The lowest of the unit's `MemoryHigh`, `MemoryMax` and `MemoryLimit`, in bytes.
    pub max_memory: Option<u64>,
    /// The memory of the process in bytes, without the cached files that the kernel can drop.
    pub anonymous_memory: u64,
    /// Why the kernel has killed the last process, if its log says so and the member has not become ready since.
    pub oom_kill: Option<OomKill>,
    /// The unit's limit of processes and threads.
    pub max_tasks: Option<u64>,
    /// The unit's share of one CPU, in percent. Only known if it is below 100.
    pub cpu_quota_percent: Option<u64>,
    /// The size in bytes beyond which the unit cannot write to a file.
    pub max_file_size: Option<u64>,
}

/// Whose memory had run out when the kernel killed a process. A limit is in bytes, and is the one at that time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OomKill {
    Unit {
        limit: u64,
    },
    /// A slice or a container around the unit.
    OuterGroup {
        limit: u64,
    },
    Host,
}

/// How many connections come from one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionCount {
    pub address: IpAddr,
    pub connections: u64,
}

impl Limits {
    /// The properties to ask systemd for.
    pub const PROPERTIES: &'static str =
        "MemoryHigh,MemoryMax,MemoryLimit,TasksMax,CPUQuotaPerSecUSec,LimitFSIZESoft,LimitNOFILESoft,LimitNPROCSoft";

    /// Stores one fact that the host has printed about the process. Ignores unknown keys and invalid numbers.
    pub(super) fn read_fact(&mut self, key: &str, value: &str) {
        let number = value.parse::<u64>().ok();
        match key {
            "usage-max-open-files" => self.max_open_files = number,
            "usage-open-files" => self.open_files = number.unwrap_or_default(),
            "usage-memory-kib" => self.anonymous_memory = number.unwrap_or_default().saturating_mul(1024),
            "usage-oom-kill" => self.oom_kill = parse_oom_kill(value),
            "usage-connections" => self.top_clients.extend(parse_connection_count(value)),
            _ => {}
        }
    }

    /// Stores the limits in the output of `systemctl show`. systemd prints `infinity` for a limit that is not set.
    pub(super) fn read_unit_properties(&mut self, properties: &BTreeMap<&str, &str>) {
        let read_number = |name: &str| properties.get(name)?.parse::<u64>().ok();
        self.max_memory = ["MemoryHigh", "MemoryMax", "MemoryLimit"].into_iter().filter_map(read_number).min();
        // A running process may have another limit than its unit.
        self.max_open_files = self.max_open_files.or(read_number("LimitNOFILESoft"));
        self.max_tasks = ["TasksMax", "LimitNPROCSoft"].into_iter().filter_map(read_number).min();
        self.max_file_size = read_number("LimitFSIZESoft");
        self.cpu_quota_percent = properties.get("CPUQuotaPerSecUSec").copied().and_then(parse_cpu_quota_percent);
    }
}

/// Converts CPU time per second, such as `50ms`, to percent. `None` from one second on, which systemd prints in another unit.
fn parse_cpu_quota_percent(time_per_second: &str) -> Option<u64> {
    const MILLISECONDS_PER_PERCENT: u64 = 10;
    let milliseconds: u64 = time_per_second.strip_suffix("ms")?.parse().ok()?;
    Some(milliseconds.div_ceil(MILLISECONDS_PER_PERCENT))
}

/// Parses `host`, or `unit` or `outer` with a limit in KiB.
fn parse_oom_kill(line: &str) -> Option<OomKill> {
    if line == "host" {
        return Some(OomKill::Host);
    }
    let (owner, limit_kib) = line.split_once(' ')?;
    let limit = limit_kib.parse::<u64>().ok()?.saturating_mul(1024);
    match owner {
        "unit" => Some(OomKill::Unit { limit }),
        "outer" => Some(OomKill::OuterGroup { limit }),
        _ => None,
    }
}

/// Parses a count and an address, such as `900 10.0.0.7` or `900 [::ffff:10.0.0.7]`.
fn parse_connection_count(line: &str) -> Option<ConnectionCount> {
    let (count, address) = line.trim().split_once(' ')?;
    let address: IpAddr = address.trim_matches(['[', ']']).parse().ok()?;
    Some(ConnectionCount { address: address.to_canonical(), connections: count.parse().ok()? })
}
