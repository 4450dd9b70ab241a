//! The runs of a round: the one that is killed, and those that finish its work. A host may fail meanwhile.

use super::quorum::Outage;
use super::report::Outcome;
use super::schedule::{Fault, HostFault, Operation, Profile, Round};
use super::watched::{Progress, WatchedRun};
use crate::members::node;
use crate::site::{Ran, Site};
use crate::waiting::eventually;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

/// The maximum number of runs once all hosts are healthy.
const TRIES: usize = 6;

/// The maximum number of runs that may be stopped by the lock of the killed one.
const LOCKED: usize = 15;

/// What a run has printed to stderr.
pub struct Output {
    pub begun: Instant,
    pub text: String,
}

/// The state of a host fault.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd)]
pub enum Stage {
    #[default]
    Before,
    During,
    After,
}

#[derive(Default)]
pub struct SharedStage(Mutex<Stage>);

impl SharedStage {
    pub fn set(&self, stage: Stage) {
        *self.0.lock().unwrap() = stage;
    }

    fn reached(&self, stage: Stage) -> bool {
        *self.0.lock().unwrap() >= stage
    }
}

/// Waits for the right moment, breaks the host's power or network, and repairs it.
pub fn inject_fault(site: &Site, host_fault: &HostFault, progress: &Progress, stage: &SharedStage) -> Outage {
    let HostFault { fault, host, at, lasts } = host_fault;
    while progress.now() < *at {
        thread::sleep(Duration::from_millis(5));
    }
    let (start, end) = match fault {
        Fault::Power => ("kill", "start"),
        Fault::Link => ("cut", "heal"),
    };
    stage.set(Stage::During);
    let from = Instant::now();
    site.lab.run(&[start, &node(*host)]);
    thread::sleep(*lasts);
    site.lab.run(&[end, &node(*host)]);
    stage.set(Stage::After);
    Outage { host: *host, from, to: Instant::now() }
}

/// Runs the operation and kills it at the given moment. Returns whether it was still running. If a host fault ends the
/// run earlier, the next run is killed.
pub fn kill_at(
    site: &Site,
    words: &str,
    round: &Round,
    profile: &Profile,
    progress: &Progress,
    stage: &SharedStage,
    outputs: &mut Vec<Output>,
) -> bool {
    let line = profile.lines_at(round.kill);
    // A run that hangs prints no further line.
    let latest = round.kill + if round.at_line { 0.3 } else { 0.0 };
    for run in 0..TRIES {
        let begun = Instant::now();
        let mut running = WatchedRun::start(site, words);
        while !running.ended() {
            let (lines, since) = running.output_progress();
            let now = profile.progress(lines, since);
            if run == 0 {
                progress.set(now);
            }
            if now >= latest || (round.at_line && lines >= line) {
                running.kill();
                break;
            }
            thread::sleep(Duration::from_millis(2));
        }
        let (code, _, said) = running.wait();
        eprintln!("round {}: exit code {code:?} after: {}", round.number, said.last().map_or("", String::as_str));
        let text = said.join("\n");
        let is_complete = run > 0 && is_refused_as_complete(round.operation, code, &text);
        outputs.push(Output { begun, text });
        if code.is_none() || code == Some(0) || is_complete {
            // A run that has printed its result has ended, even if its process has not.
            return code.is_none() && !said.iter().any(|line| line.starts_with("ok: lab"));
        }
        let disturbed = round.host_fault.is_some() && stage.reached(Stage::During);
        assert!(disturbed, "it failed by itself, exit code {code:?}:\n{}", said.join("\n"));
        thread::sleep(Duration::from_secs(1));
    }
    panic!("it failed {TRIES} times before it could be killed")
}

/// Runs the same command until it succeeds and the host fault is over.
pub fn finish(
    site: &Site,
    words: &str,
    hosts: usize,
    host_fault: Option<&HostFault>,
    stage: &SharedStage,
    outcome: &mut Outcome,
    outputs: &mut Vec<Output>,
) {
    let number = outcome.round.number;
    let mut since_over = 0;
    loop {
        let over = stage.reached(Stage::After);
        let begun = Instant::now();
        let ran = site.run(words);
        outputs.push(Output { begun, text: ran.stderr.clone() });
        let is_complete = is_refused_as_complete(outcome.round.operation, ran.code, &ran.stderr);
        let last = ran.stderr.lines().last().unwrap_or_default();
        eprintln!("round {number}: exit code {:?} after {:.1?}: {last}", ran.code, ran.took);
        if ran.code == Some(5) {
            outcome.locked += 1;
            assert!(outcome.locked <= LOCKED, "the lock is not released: {}", ran.report());
        } else if is_complete || (ran.code == Some(0) && reported_healthy(&ran, hosts)) {
            if over {
                outcome.tries += 1;
                return;
            }
            eventually("the host fault is over", Duration::from_secs(60), || stage.reached(Stage::After));
            continue;
        } else {
            outcome.tries += 1;
            let Some(host_fault) = host_fault.filter(|_| stage.reached(Stage::During)) else {
                panic!("the next run did not finish the operation: {}", ran.report());
            };
            // Exit code 6: the host was unreachable during its turn, and the change was rolled back.
            assert!(matches!(ran.code, Some(1 | 3 | 4 | 6)), "{}", ran.report());
            if over {
                since_over += 1;
                assert!(since_over < TRIES, "not finished after {TRIES} runs: {}", ran.report());
            } else {
                let host = node(host_fault.host);
                assert!(ran.stderr.contains(&host), "it does not name {host}: {}", ran.report());
            }
        }
        thread::sleep(Duration::from_secs(1));
    }
}

/// Whether a run has refused to replace the data a second time. The checks after the round show whether it was right.
fn is_refused_as_complete(operation: Operation, code: Option<i32>, text: &str) -> bool {
    let refusal = match operation {
        Operation::Restore => "is complete",
        Operation::Recover => "there is nothing to recover",
        _ => return false,
    };
    code == Some(4) && text.split_whitespace().collect::<Vec<_>>().join(" ").contains(refusal)
}

fn reported_healthy(ran: &Ran, hosts: usize) -> bool {
    let all = format!("{hosts} of {hosts} members");
    ran.stderr.lines().any(|line| line.starts_with("ok: lab") && line.contains(&all))
}
