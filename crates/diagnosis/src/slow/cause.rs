//! The causes of slowness, and what helps against each.

use super::evidence::Evidence;
use crate::command::command_line;
use crate::remedy::Remedy;
use etcd::symptom::Work;

/// Hosts are given by their indexes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SlownessCause {
    /// The names of the members that were down, and of those that are only known not to have answered.
    NoLeader {
        down: Vec<String>,
        silent: Vec<String>,
    },
    OomKill(usize),
    Crash(usize),
    /// The log has a start, but no end before it.
    HostDown(usize),
    Stop(usize),
    Frozen(usize),
    Memory(usize),
    Disk(usize),
    Cpu(usize),
    /// A host, and the other ends of its bad links.
    Link(usize, Vec<usize>),
    Requests(usize),
    /// Large writes, which all members apply.
    Writes,
    Work(usize, Work),
    Clock(usize),
    /// A command of etcd-ha.
    Run(String),
    /// The host, if at least that is known.
    Undecided(Option<usize>),
}

impl SlownessCause {
    /// The links as one cause if they share a host, and otherwise as one each.
    pub fn of_links(mut links: Vec<[usize; 2]>) -> Vec<Self> {
        links.iter_mut().for_each(|link| link.sort_unstable());
        links.sort_unstable();
        links.dedup();
        let ends = || links.iter().flatten().copied();
        match ends().find(|end| links.iter().all(|link| link.contains(end))) {
            Some(shared) => vec![Self::Link(shared, ends().filter(|end| *end != shared).collect())],
            None => links.iter().map(|[one, other]| Self::Link(*one, vec![*other])).collect(),
        }
    }

    pub fn host(&self) -> Option<usize> {
        match self {
            Self::OomKill(host)
            | Self::Crash(host)
            | Self::HostDown(host)
            | Self::Stop(host)
            | Self::Frozen(host)
            | Self::Memory(host)
            | Self::Disk(host)
            | Self::Cpu(host)
            | Self::Link(host, _)
            | Self::Requests(host)
            | Self::Work(host, _)
            | Self::Clock(host) => Some(*host),
            Self::Run(_) | Self::Writes | Self::NoLeader { .. } => None,
            Self::Undecided(host) => *host,
        }
    }

    pub fn is_of_clients(&self) -> bool {
        matches!(self, Self::Requests(_) | Self::Writes)
    }

    /// Whether an operator has asked for it, unlike a fault.
    pub fn is_planned(&self) -> bool {
        matches!(self, Self::Run(_) | Self::Stop(_))
    }

    pub fn concerns(&self, host: usize) -> bool {
        self.host() == Some(host) || matches!(self, Self::Link(_, others) if others.contains(&host))
    }

    /// Whether it can make this member slow by itself.
    pub fn is_on(&self, host: usize) -> bool {
        self.host().is_none_or(|own| own == host) && !matches!(self, Self::Link(..) | Self::NoLeader { .. })
    }

    /// The name for programs, and the words for users.
    pub fn names(&self, evidence: &Evidence) -> (&'static str, String) {
        let (kind, words) = match self {
            Self::NoLeader { down, silent } => return ("past-no-leader", missing_members(down, silent)),
            Self::OomKill(_) => ("oom-kill", "the OOM killer ended etcd"),
            Self::Crash(_) => ("past-crash", "etcd crashed or was killed"),
            Self::HostDown(_) => ("past-outage", "etcd or the host was down"),
            Self::Stop(_) => ("past-stop", "etcd was stopped, but not by etcd-ha"),
            Self::Frozen(_) => ("frozen-host", "the host or the process was frozen"),
            Self::Memory(_) => ("memory-pressure", "too little memory"),
            Self::Disk(_) => ("slow-disk", "a slow disk"),
            Self::Cpu(_) => ("slow-cpu", "too little CPU"),
            Self::Link(_, others) => {
                let others: Vec<&str> = others.iter().map(|other| evidence.name(*other)).collect();
                return ("slow-link", format!("a slow or lossy link to {}", others.join(" and ")));
            }
            Self::Requests(_) => ("expensive-requests", "expensive requests"),
            Self::Writes => ("expensive-requests", "large writes or deletions"),
            Self::Work(_, Work::Defragmentation) => ("defragmentation", "a defragmentation"),
            Self::Work(_, Work::Snapshot) => ("snapshot", "sending a snapshot"),
            Self::Work(_, Work::Hash) => ("hashing", "hashing the database"),
            Self::Work(_, Work::Compaction) => ("compaction", "a compaction"),
            Self::Clock(_) => ("clock-drift", "the clock was wrong"),
            Self::Run(command) => return ("own-run", format!("`etcd-ha {command}` was at work")),
            Self::Undecided(_) => ("slow", "slow or silent, and the evidence does not decide why"),
        };
        (kind, words.to_owned())
    }

    /// `file` is the inventory's path, and `when` has the flags of `logs` for the worst moment.
    pub fn remedies(&self, evidence: &Evidence, file: &str, when: &str) -> Vec<Remedy> {
        let host = self.host().map_or("", |host| evidence.name(host));
        let line = |command: &str, arguments: &str| Some(Remedy::Shell(command_line(file, command, arguments.trim())));
        let logs = line("logs", &format!("{host} {when}"));
        let (advice, command) = match self {
            Self::OomKill(_) | Self::Memory(_) => {
                ("add memory, raise the limit of etcd, or move other programs away", None)
            }
            Self::Crash(_) | Self::Stop(_) => ("read the last messages:", logs),
            Self::HostDown(_) => ("look for a reboot or a power cut, and read the last messages:", logs),
            Self::NoLeader { .. } => {
                ("look for power, storage or a network that the members share, and read the messages:", logs)
            }
            Self::Writes => ("have the client write smaller values, and delete fewer keys at once", None),
            Self::Frozen(_) => ("look for a snapshot or a migration of the VM at that time", None),
            Self::Disk(_) => {
                ("give etcd a fast disk of its own; this measures the disk:", line("check", &format!("--limit {host}")))
            }
            Self::Cpu(_) => ("add CPUs, raise the limit of etcd, or move other programs away", None),
            Self::Link(..) => {
                ("check the network between these hosts; this measures round trips:", line("check", "--no-disk"))
            }
            Self::Requests(_) => {
                ("have the client use pages or a watch; this lists the large prefixes:", line("usage", ""))
            }
            Self::Work(_, Work::Defragmentation) => {
                ("defragment at a quiet time, one member after the other, as `maintain` does", None)
            }
            Self::Work(_, Work::Snapshot | Work::Hash) => {
                ("take backups and compare members at a quiet time, and not on the leader", None)
            }
            Self::Work(_, Work::Compaction) => ("compact more often, so that each compaction has less to do", None),
            Self::Clock(_) => {
                ("synchronize all hosts with the same time servers:", line("exec", &format!("{host} -- timedatectl")))
            }
            Self::Run(_) => ("if clients noticed, choose a quieter time; this lists the runs:", line("history", "")),
            Self::Undecided(_) => ("run `explain` again during the slowness; these are the messages:", logs),
        };
        [Remedy::text(advice)].into_iter().chain(command).collect()
    }
}

/// Says why no leader could be elected.
fn missing_members(down: &[String], silent: &[String]) -> String {
    let mut parts = Vec::new();
    if !down.is_empty() {
        parts.push(format!("{} {} down", down.join(" and "), if down.len() == 1 { "was" } else { "were" }));
    }
    if !silent.is_empty() {
        parts.push(format!("{} did not answer", silent.join(" and ")));
    }
    if parts.is_empty() {
        return "no member won an election".to_owned();
    }
    parts.join(", and ")
}
