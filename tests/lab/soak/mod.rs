//! The soak test. It kills controllers at random moments of first deploys, setting changes, upgrades, and while members
//! are replaced, added and removed. Some rounds also cut a host's power or network. Then it runs the same command until
//! it succeeds. Clients write all the time, and no acknowledged write may be lost.
//!
//! Environment variables: `ETCD_HA_SOAK_ROUNDS` is the number of rounds, and `ETCD_HA_SOAK_LABS` the number of labs at
//! once. `ETCD_HA_SOAK_SEED` selects the schedule, and `ETCD_HA_SOAK_ROUND` selects one round of it.
//! `ETCD_HA_SOAK_OPERATIONS=replacement,join,removal` selects the rounds of some operations.
//! `ETCD_HA_SOAK_REPORT` is a file for the report.
//!
//! The test detects a loss of the quorum in two ways. It checks 50 times per second whether two members run on
//! reachable hosts ([`quorum::losses`]). If it runs alone, it also checks that no gap between acknowledged writes is longer than an
//! election ([`quorum::too_long`]).

pub mod ledger;
pub mod quorum;
pub mod report;
mod round;
mod runs;
pub mod schedule;
mod watched;

use crate::fixture::version_of;
use report::{Outcome, Report};
use schedule::schedule;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{name}={value} is no number")))
}

pub fn the_same_command_finishes_a_killed_run_without_data_loss() {
    let count = number("ETCD_HA_SOAK_ROUNDS").unwrap_or(8) as usize;
    let seed = number("ETCD_HA_SOAK_SEED").unwrap_or(1);
    let labs = number("ETCD_HA_SOAK_LABS").unwrap_or(1) as usize;
    eprintln!("ETCD_HA_SOAK_SEED={seed} ETCD_HA_SOAK_ROUNDS={count}");
    let mut rounds = schedule(seed, count);
    if let Some(only) = number("ETCD_HA_SOAK_ROUND") {
        rounds.retain(|round| round.number == only as usize);
    }
    let mut command = format!("make soak N={count} SEED={seed}");
    if let Ok(only) = std::env::var("ETCD_HA_SOAK_OPERATIONS") {
        command += &format!(" ETCD_HA_SOAK_OPERATIONS={only}");
        rounds.retain(|round| only.split(',').any(|name| name == round.operation.to_string()));
    }
    let rounds = Mutex::new(rounds.into_iter());
    let outcomes = Mutex::new(Vec::new());
    let begun = Instant::now();
    thread::scope(|scope| {
        for _ in 0..labs {
            scope.spawn(|| run_rounds(&rounds, &outcomes));
        }
    });
    let mut outcomes = outcomes.into_inner().unwrap();
    outcomes.sort_by_key(|outcome: &Outcome| outcome.round.number);
    let versions = ["bookworm", "trixie", "sid"].map(version_of).to_vec();
    let report = Report { command, versions, labs, took: begun.elapsed(), outcomes };
    let text = report.markdown();
    eprintln!("{text}");
    if let Some(file) = std::env::var_os("ETCD_HA_SOAK_REPORT") {
        let head =
            "# Results of the last soak test\n\nWritten by `make soak`; `tests/lab/soak` describes the test.\n\n";
        std::fs::write(file, format!("{head}{text}")).unwrap();
    }
    assert!(count != report.outcomes.len() || report.outcomes.iter().any(|outcome| outcome.killed), "no kill hit");
    let failed: Vec<_> = report.failures().map(|outcome| outcome.round.number).collect();
    assert!(failed.is_empty(), "rounds {failed:?} failed; ETCD_HA_SOAK_SEED={seed} ETCD_HA_SOAK_ROUNDS={count} again");
}

/// Runs rounds on a lab of its own until none is left.
fn run_rounds(rounds: &Mutex<impl Iterator<Item = schedule::Round>>, outcomes: &Mutex<Vec<Outcome>>) {
    let site = crate::site::Site::up(schedule::SPARE);
    let mut cluster = round::Cluster::begin(&site);
    loop {
        let Some(round) = rounds.lock().unwrap().next() else { return };
        let mut outcome = Outcome::of(round.clone());
        let begun = Instant::now();
        let played = catch_unwind(AssertUnwindSafe(|| cluster.play(&round, &mut outcome)));
        outcome.took = begun.elapsed();
        let mut result = "converged".to_owned();
        if let Err(panic) = played {
            let said = panic.downcast_ref::<String>().cloned();
            let said = said.or_else(|| panic.downcast_ref::<&str>().map(|said| (*said).to_owned()));
            let said = said.unwrap_or_else(|| "a panic without a message".to_owned());
            result = format!("FAILED: {said}\n{}", cluster.journals());
            outcome.failure = Some(said);
            cluster.discard();
        }
        let Outcome { killed, tries, locked, acknowledged, gap, took, .. } = &outcome;
        let end = if *killed { "killed" } else { "had ended" };
        eprintln!(
            "{round}: {end}, {tries} tries ({locked} locked), {acknowledged} keys, gap {gap:.2?}, {took:.1?}: {result}"
        );
        outcomes.lock().unwrap().push(outcome);
    }
}
