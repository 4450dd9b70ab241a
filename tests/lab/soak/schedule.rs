//! The random schedule of a soak test. It depends only on the seed.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use std::fmt;
use std::time::Duration;

/// The number of hosts of a cluster.
pub const HOSTS: usize = 3;
/// A further host, whose member joins and leaves.
pub const SPARE: usize = HOSTS + 1;

/// An operation during which the controller is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    FirstDeploy,
    Change,
    Upgrade,
    /// A host has lost its disk.
    Replace,
    /// The inventory has a further host.
    Join,
    Leave,
    /// Of a backup from earlier in the round.
    Restore,
    /// Of the last round if that was a restore, or else of a restore from earlier in the round.
    Undo,
    /// Two hosts have lost their data.
    Recover,
}

impl Operation {
    pub const ALL: [Self; 9] = [
        Self::FirstDeploy,
        Self::Change,
        Self::Upgrade,
        Self::Replace,
        Self::Join,
        Self::Leave,
        Self::Restore,
        Self::Undo,
        Self::Recover,
    ];

    /// Those that keep the quorum.
    pub const ONLINE: &[Self] = Self::ALL.split_at(Self::Restore as usize).0;

    /// The operations of a list like `join,removal`, or of `all`.
    pub fn named(list: &str) -> Vec<Self> {
        let names: Vec<&str> = list.split(',').collect();
        let is_named = |operation: &Self| list == "all" || names.contains(&operation.to_string().as_str());
        let named: Vec<Self> = Self::ALL.into_iter().filter(is_named).collect();
        assert!(named.len() >= names.len(), "{list:?} has an unknown or repeated operation");
        named
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::FirstDeploy => "first deploy",
            Self::Change => "setting change",
            Self::Upgrade => "upgrade",
            Self::Replace => "replacement",
            Self::Join => "join",
            Self::Leave => "removal",
            Self::Restore => "restore",
            Self::Undo => "undo",
            Self::Recover => "recover",
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Power,
    Link,
}

/// A host fault during the operation.
#[derive(Clone, Debug, PartialEq)]
pub struct HostFault {
    pub fault: Fault,
    pub host: usize,
    /// When it starts: 0 is the start of the operation, 1 its expected end. Later ones happen in the run after the
    /// killed one.
    pub at: f64,
    /// How long the host is off or without network.
    pub lasts: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Round {
    /// Starts with 1.
    pub number: usize,
    pub operation: Operation,
    /// The host that has lost its disk in a replacement, or the only one that keeps its data in a recovery.
    pub host: usize,
    /// When the controller is killed: 0 is its start, 1 its expected end.
    pub kill: f64,
    /// Whether to kill it right after it prints a line. It prints one at the end of every task.
    pub at_line: bool,
    pub host_fault: Option<HostFault>,
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, operation, kill, at_line, host_fault, .. } = self;
        let line = if *at_line { ", at the next line" } else { "" };
        write!(f, "round {number}: {operation}, killed at {:.1} %{line}", kill * 100.0)?;
        if let Some(HostFault { fault, host, at, lasts }) = host_fault {
            let what = match fault {
                Fault::Power => "loses its power",
                Fault::Link => "loses its link",
            };
            write!(f, "; node{host:02} {what} at {:.1} % for {:.1} s", at * 100.0, lasts.as_secs_f64())?;
        }
        Ok(())
    }
}

/// Creates the rounds. Operations and host faults are combined evenly, and the kills of each operation are distributed
/// over its whole duration. Only the order and the exact moments are random.
pub fn schedule(seed: u64, rounds: usize, operations: &[Operation]) -> Vec<Round> {
    let mut chance = StdRng::seed_from_u64(seed);
    let mut kinds: Vec<_> = (0..rounds)
        .map(|round| {
            let (lap, index) = (round / operations.len(), round % operations.len());
            let fault = match (index + 3 * lap) % 4 {
                1 => Some(Fault::Power),
                3 => Some(Fault::Link),
                _ => None,
            };
            (operations[index], fault)
        })
        .collect();
    kinds.shuffle(&mut chance);
    let mut kills = Operation::ALL.map(|operation| {
        let count = kinds.iter().filter(|(of, _)| *of == operation).count();
        let part = |number: usize| (number as f64 + chance.random_range(0.0..1.0)) / count as f64;
        let mut moments: Vec<_> = (0..count).map(part).collect();
        moments.shuffle(&mut chance);
        moments
    });
    let mut round = |(index, (operation, fault)): (usize, (Operation, Option<Fault>))| {
        let host = chance.random_range(1..=HOSTS);
        Round {
            number: index + 1,
            operation,
            host,
            // There is one for each round of the operation.
            kill: kills[operation as usize].pop().unwrap_or_default(),
            at_line: chance.random_bool(0.5),
            host_fault: fault.map(|fault| HostFault {
                fault,
                // Three members cannot bear the loss of two.
                host: if operation == Operation::Replace { host } else { chance.random_range(1..=HOSTS) },
                at: chance.random_range(0.0..1.2),
                lasts: Duration::from_millis(chance.random_range(500..8000)),
            }),
        }
    };
    kinds.into_iter().enumerate().map(&mut round).collect()
}

/// The output of an operation without a kill: the time of each line, and the duration.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    pub lines: Vec<Duration>,
    pub took: Duration,
}

impl Profile {
    /// The progress of a run, where 1 is the end. `lines` is the number of lines so far, and `since` the time since the
    /// last one. Between two lines, the progress follows the clock, so a run that hangs is also killed. Each line
    /// corrects it for the speed of the machine.
    pub fn progress(&self, lines: usize, since: Duration) -> f64 {
        let said = match lines {
            0 => Duration::ZERO,
            lines => self.lines.get(lines - 1).copied().unwrap_or(self.took),
        };
        (said + since).as_secs_f64() / self.took.as_secs_f64()
    }

    /// The number of lines that a run has printed at the first line after this moment.
    pub fn lines_at(&self, moment: f64) -> usize {
        let moment = self.took.mul_f64(moment);
        self.lines.partition_point(|said| *said < moment) + 1
    }
}

pub fn a_seed_determines_the_rounds() {
    let schedule = |seed, rounds| schedule(seed, rounds, &Operation::ALL);
    assert_eq!(schedule(7, 40), schedule(7, 40));
    assert_ne!(schedule(7, 40), schedule(8, 40));
    assert!(schedule(7, 0).is_empty());
}

pub fn operations_faults_and_kill_times_are_spread_evenly() {
    let selections = [Operation::named("all"), Operation::ONLINE.to_vec(), Operation::named("restore,undo,recover")];
    assert_eq!(selections.each_ref().map(Vec::len), [9, 6, 3]);
    for (seed, operations) in (0..60).zip(selections.iter().cycle()) {
        let rounds = schedule(seed, 40 * operations.len(), operations);
        for &operation in operations {
            let mut kills: Vec<_> =
                rounds.iter().filter(|round| round.operation == operation).map(|round| round.kill).collect();
            kills.sort_by(f64::total_cmp);
            assert_eq!(kills.len(), 40);
            for (part, kill) in kills.iter().enumerate() {
                assert!((part as f64..=part as f64 + 1.0).contains(&(kill * 40.0)), "{seed}: {part}: {kill}");
            }
            for fault in [Fault::Power, Fault::Link] {
                let met = |round: &&Round| {
                    round.operation == operation && round.host_fault.as_ref().is_some_and(|one| one.fault == fault)
                };
                assert_eq!(rounds.iter().filter(met).count(), 10, "{operation} {fault:?}");
            }
        }
        for host_fault in rounds.iter().filter_map(|round| round.host_fault.as_ref()) {
            assert!((1..=HOSTS).contains(&host_fault.host), "{host_fault:?}");
        }
        assert!(rounds.iter().enumerate().all(|(index, round)| round.number == index + 1));
    }
}

pub fn progress_follows_the_output_and_the_clock() {
    let seconds = Duration::from_secs_f64;
    let profile = Profile { lines: [1.0, 2.0, 8.0].map(seconds).to_vec(), took: seconds(10.0) };
    for (lines, since, progress) in [
        (0, 0.0, 0.0),
        (0, 0.5, 0.05),
        // A late first line does not change the expected time of the others.
        (1, 0.0, 0.1),
        (2, 3.0, 0.5),
        // A run that hangs.
        (2, 9.0, 1.1),
        (3, 1.0, 0.9),
        // More lines than in the profile.
        (4, 0.0, 1.0),
    ] {
        let found = profile.progress(lines, seconds(since));
        assert!((found - progress).abs() < 1e-9, "{lines} lines, {since} s ago: {found}");
    }
    for (moment, lines) in [(0.0, 1), (0.1, 1), (0.11, 2), (0.5, 3), (0.8, 3), (0.9, 4)] {
        assert_eq!(profile.lines_at(moment), lines, "{moment}");
    }
}
