//! Detects when fewer than a quorum of members ran on reachable hosts, and whether a host fault explains it.
//!
//! The hosts run on this machine, so their cgroups show whether etcd runs, at no cost for the hosts.

use super::schedule::HOSTS;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const QUORUM: usize = HOSTS / 2 + 1;

/// A restart can coincide with a host fault if both happen within this time. The restart was safe when it began: the
/// check before it, the leadership transfer and the stop take that long on a busy machine.
const RESTART_MARGIN: Duration = Duration::from_secs(5);

/// The longest gap between acknowledged writes without a host fault. An election on a busy machine takes that long.
const MAX_GAP: Duration = Duration::from_secs(5);

/// The longest gap around a host fault, from its start until this long after its end.
const MAX_GAP_NEAR_FAULT: Duration = Duration::from_secs(10);

/// A member's process started or ended.
#[derive(Clone, Copy, Debug)]
pub struct ProcessChange {
    pub at: Instant,
    pub host: usize,
    pub runs: bool,
}

/// When a host was off or without network.
#[derive(Clone, Copy, Debug)]
pub struct Outage {
    pub host: usize,
    pub from: Instant,
    pub to: Instant,
}

/// A time without a quorum.
#[derive(Clone, Debug, PartialEq)]
pub struct Loss {
    pub from: Instant,
    pub lasted: Duration,
    /// Not explained by a single host fault that coincided with a restart.
    pub avoidable: bool,
    /// The members that were down, for the error message.
    pub how: String,
}

/// Finds the times without a quorum after the cluster first had one. `changes` are sorted by time, and start with the
/// state of each host.
pub fn losses(changes: &[ProcessChange], outage: Option<Outage>, first_quorum: Instant, end: Instant) -> Vec<Loss> {
    let mut moments: Vec<Instant> = changes.iter().map(|change| change.at).collect();
    moments.extend(outage.iter().flat_map(|outage| [outage.from, outage.to]));
    moments.push(first_quorum);
    moments.retain(|at| (first_quorum..end).contains(at));
    moments.sort_unstable();
    moments.dedup();
    let mut found: Vec<Loss> = Vec::new();
    let mut open: Option<(Instant, bool, String)> = None;
    for at in moments {
        let cut = outage.filter(|outage| (outage.from..outage.to).contains(&at));
        // When each stopped member stopped, and whether it ever ran.
        let last = |host: usize| changes.iter().rev().find(|change| change.host == host && change.at <= at);
        let stopped = |host: usize| last(host).filter(|change| !change.runs).map(|change| change.at);
        let ran = |host: usize| changes.iter().any(|change| change.host == host && change.at <= at && change.runs);
        let gone = |host: &usize| stopped(*host).is_some() || cut.is_some_and(|outage| outage.host == *host);
        let down: Vec<usize> = (1..=HOSTS).filter(gone).collect();
        if HOSTS - down.len() >= QUORUM {
            found.extend(open.take().map(|(from, avoidable, how)| Loss { from, lasted: at - from, avoidable, how }));
        } else if open.is_none() {
            let active = outage.filter(|outage| outage.from <= at && down.contains(&outage.host));
            // The other members that ran before: the time between their stop and the fault.
            let others = down.iter().filter(|host| active.is_none_or(|outage| outage.host != **host) && ran(**host));
            let apart = |host: &usize| {
                let (stopped, outage) = (stopped(*host)?, active?);
                Some(stopped.max(outage.from) - stopped.min(outage.from))
            };
            let apart: Vec<_> = others.map(apart).collect();
            let explained = match apart[..] {
                // The other members never ran, because the first deploy was not finished.
                [] => active.is_some(),
                [Some(apart)] => apart <= RESTART_MARGIN,
                _ => false,
            };
            open = Some((at, !explained, format!("down were {down:?}; fault and restart were apart: {apart:?}")));
        }
    }
    found.extend(open.map(|(from, avoidable, how)| Loss { from, lasted: end - from, avoidable, how }));
    found
}

/// The gaps that neither an election nor an excused loss of the quorum explains. After a host fault, several elections
/// may fail in a row, especially in etcd 3.4, which has no pre-vote. That is acceptable if no other member was stopped.
pub fn too_long(
    gaps: &[(Instant, Duration)],
    changes: &[ProcessChange],
    outage: Option<Outage>,
    losses: &[Loss],
) -> Vec<(Instant, Duration)> {
    let excused: Duration = losses.iter().filter(|loss| !loss.avoidable).map(|loss| loss.lasted).sum();
    let long = |&(from, gap): &(Instant, Duration)| {
        let near = |outage: &Outage| from + gap >= outage.from && from <= outage.to + MAX_GAP_NEAR_FAULT;
        let Some(outage) = outage.filter(near) else { return gap > MAX_GAP };
        let meanwhile = |change: &&ProcessChange| change.at + RESTART_MARGIN >= from && change.at <= from + gap;
        let stopped = changes.iter().filter(meanwhile).any(|change| !change.runs && change.host != outage.host);
        stopped && gap > MAX_GAP_NEAR_FAULT + excused
    };
    gaps.iter().filter(|gap| long(gap)).copied().collect()
}

/// Observes the members' processes until it is stopped.
pub struct Watch {
    stop: Arc<AtomicBool>,
    looking: JoinHandle<Vec<ProcessChange>>,
}

impl Watch {
    pub fn begin(lab: u8) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let looking = thread::spawn(move || {
            let mut changes: Vec<ProcessChange> = Vec::new();
            let mut last = [None; HOSTS];
            while !stopped.load(Ordering::Relaxed) {
                for (host, last) in (1..=HOSTS).zip(&mut last) {
                    let runs = runs(lab, host);
                    if *last != Some(runs) {
                        *last = Some(runs);
                        changes.push(ProcessChange { at: Instant::now(), host, runs });
                    }
                }
                thread::sleep(Duration::from_millis(20));
            }
            changes
        });
        Self { stop, looking }
    }

    pub fn end(self) -> Vec<ProcessChange> {
        self.stop.store(true, Ordering::Relaxed);
        self.looking.join().unwrap()
    }
}

/// Whether the unit's cgroup contains a process, in any cgroup hierarchy of this machine.
fn runs(lab: u8, host: usize) -> bool {
    let unit = format!("lab{lab}/node{host:02}/host/payload/system.slice/etcd.service/cgroup.procs");
    let tops = ["", "systemd", "unified"].map(|top| Path::new("/sys/fs/cgroup").join(top));
    let file: Option<PathBuf> = tops.iter().map(|top| top.join(&unit)).find(|file| file.exists());
    // The folder is removed with the last process.
    file.is_some_and(|file| fs::read(file).is_ok_and(|pids| !pids.is_empty()))
}

pub fn a_quorum_loss_is_excused_only_by_a_single_host_fault() {
    let start = Instant::now();
    let at = |second: f64| start + Duration::from_secs_f64(second);
    let all = [1, 2, 3].map(|host| (0.0, host, true));
    // Changes after all members run, the host fault, and the expected losses.
    let cases = [
        ("one after the other", vec![(1.0, 1, false), (2.0, 1, true), (2.1, 2, false), (3.0, 2, true)], None, vec![]),
        (
            "two at once",
            vec![(1.0, 1, false), (1.5, 2, false), (2.0, 1, true), (3.0, 2, true)],
            None,
            vec![(0.5, true)],
        ),
        ("a fault alone", vec![(5.0, 2, false), (7.0, 2, true)], Some((2, 5.0, 6.0)), vec![]),
        ("a restart before a fault", vec![(4.0, 1, false), (5.5, 1, true)], Some((2, 5.0, 9.0)), vec![(0.5, false)]),
        ("a restart right after a cut", vec![(6.0, 1, false), (7.0, 1, true)], Some((2, 5.0, 9.0)), vec![(1.0, false)]),
        (
            "a restart while a host is cut",
            vec![(12.0, 1, false), (13.0, 1, true)],
            Some((2, 5.0, 20.0)),
            vec![(1.0, true)],
        ),
        (
            "a restart while a host boots",
            vec![(5.0, 2, false), (17.5, 1, false), (18.0, 2, true), (19.0, 1, true)],
            Some((2, 5.0, 17.0)),
            vec![(0.5, true)],
        ),
        ("left down, and then a fault", vec![(5.0, 1, false)], Some((2, 15.0, 18.0)), vec![(3.0, true)]),
        (
            "two at once, and then a fault of one of them",
            vec![(1.0, 1, false), (1.5, 2, false), (2.5, 1, true), (4.0, 2, true)],
            Some((2, 3.0, 3.5)),
            vec![(1.0, true)],
        ),
        ("two that are never up again", vec![(5.0, 1, false), (6.0, 3, false)], None, vec![(24.0, true)]),
    ];
    for (what, changes, fault, expected) in cases {
        let changes = all.iter().chain(&changes);
        let changes: Vec<_> =
            changes.map(|&(second, host, runs)| ProcessChange { at: at(second), host, runs }).collect();
        let outage = fault.map(|(host, from, to)| Outage { host, from: at(from), to: at(to) });
        let found = losses(&changes, outage, at(0.5), at(30.0));
        let found: Vec<_> = found.iter().map(|loss| (loss.lasted.as_secs_f64(), loss.avoidable)).collect();
        let same = found.len() == expected.len()
            && found.iter().zip(&expected).all(|(one, other)| (one.0 - other.0).abs() < 1e-6 && one.1 == other.1);
        assert!(same, "{what}: {found:?}");
    }
    // A first deploy with two running members. The third one is not down, it never ran. Then one member's host fails,
    // or the member stops.
    let begun = [(0.0, 1, false), (0.0, 2, false), (0.0, 3, false), (1.0, 1, true), (2.0, 2, true)];
    let change = |&(second, host, runs): &(f64, usize, bool)| ProcessChange { at: at(second), host, runs };
    let changes: Vec<_> = begun.iter().map(change).collect();
    assert_eq!(losses(&changes, None, at(2.5), at(9.0)), []);
    let outage = Some(Outage { host: 1, from: at(4.0), to: at(6.0) });
    let found = losses(&changes, outage, at(2.5), at(9.0));
    assert!(found.len() == 1 && !found[0].avoidable, "{found:?}");
    let changes: Vec<_> = begun.iter().chain(&[(4.0, 1, false)]).map(change).collect();
    let found = losses(&changes, None, at(2.5), at(9.0));
    assert!(found.len() == 1 && found[0].avoidable, "{found:?}");
}

pub fn the_limit_for_gaps_depends_on_faults_and_restarts() {
    let start = Instant::now();
    let at = |second: f64| start + Duration::from_secs_f64(second);
    let outage = Some(Outage { host: 1, from: at(20.0), to: at(24.0) });
    let met = [Loss { from: start, lasted: Duration::from_secs(3), avoidable: false, how: String::new() }];
    let ours = [Loss { from: start, lasted: Duration::from_secs(3), avoidable: true, how: String::new() }];
    let stops = |host| [ProcessChange { at: at(19.0), host, runs: false }];
    let (another, own) = (stops(2), stops(1));
    for (from, gap, changes, outage, losses, long) in [
        (1.0, 4.9, &another, None, &[][..], false),
        (1.0, 5.1, &another, None, &[], true),
        // The gap ends before the fault, or begins long after it.
        (1.0, 5.1, &another, outage, &[], true),
        (40.0, 5.1, &another, outage, &[], true),
        (18.0, 9.9, &another, outage, &[], false),
        (30.0, 9.9, &another, outage, &[], false),
        (18.0, 12.9, &another, outage, &[], true),
        (18.0, 12.9, &own, outage, &[], false),
        (25.0, 12.9, &another, outage, &[], false),
        (18.0, 12.9, &another, outage, &met, false),
        (18.0, 12.9, &another, outage, &ours, true),
    ] {
        let gaps = [(at(from), Duration::from_secs_f64(gap)), (at(60.0), Duration::from_secs(1))];
        assert_eq!(!too_long(&gaps, changes, outage, losses).is_empty(), long, "{gap} s from {from} on");
    }
}
