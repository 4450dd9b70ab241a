//! The soak test. It kills controllers at random moments of first deploys, setting changes, upgrades, while members
//! are replaced, added and removed, and during `restore`, `restore --undo` and `recover`. Some rounds also cut a host's
//! power or network. Then it runs the same command until it succeeds. Clients write all the time, and no acknowledged
//! write may be lost, except those that the last three have to lose ([`restores`]).
//!
//! Environment variables: `ETCD_HA_SOAK_ROUNDS` is the number of rounds, and `ETCD_HA_SOAK_LABS` the number of labs at
//! once. `ETCD_HA_SOAK_SEED` selects the schedule, and `ETCD_HA_SOAK_ROUND` selects one round of it.
//! `ETCD_HA_SOAK_OPERATIONS=replacement,join,removal` selects the operations. `make soak` sets it to `all`; without it,
//! the rounds have those that keep the quorum.
//! `ETCD_HA_SOAK_REPORT` is a file for the report.
//!
//! The test detects a loss of the quorum in two ways. It checks 50 times per second whether two members run on
//! reachable hosts ([`quorum::losses`]). If it runs alone, it also checks that no gap between acknowledged writes is longer than an
//! election ([`quorum::too_long`]). Neither applies during an outage that the user has confirmed.

pub mod ledger;
pub mod quorum;
pub mod report;
pub mod restores;
mod round;
mod runs;
pub mod schedule;
mod watched;

use crate::versions::upgrade_path;
use report::{Outcome, Report};
use schedule::{Operation, Round, schedule};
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
    let named = std::env::var("ETCD_HA_SOAK_OPERATIONS");
    let operations = named.map_or_else(|_| Operation::ONLINE.to_vec(), |list| Operation::named(&list));
    let names: Vec<String> = operations.iter().map(Operation::to_string).collect();
    let selection = format!("ETCD_HA_SOAK_OPERATIONS='{}'", names.join(","));
    let again = format!("ETCD_HA_SOAK_SEED={seed} ETCD_HA_SOAK_ROUNDS={count} {selection}");
    eprintln!("{again}");
    let mut rounds = schedule(seed, count, &operations);
    if let Some(only) = number("ETCD_HA_SOAK_ROUND") {
        rounds.retain(|round| round.number == only as usize);
    }
    let mut command = format!("make soak N={count} SEED={seed}");
    if operations != Operation::ALL {
        command += &format!(" {selection}");
    }
    let report = sweep(rounds, &operations, labs, command);
    if let Some(file) = std::env::var_os("ETCD_HA_SOAK_REPORT") {
        let head = "# Soak test\n\nWritten by `make soak`; `tests/lab/soak` describes the test.\n\n";
        std::fs::write(file, format!("{head}{}", report.markdown())).unwrap();
    }
    assert!(count != report.outcomes.len() || report.outcomes.iter().any(|outcome| outcome.killed), "no kill hit");
    let failed: Vec<_> = report.failures().map(|outcome| outcome.round.number).collect();
    assert!(failed.is_empty(), "rounds {failed:?} failed; {again} again");
}

pub fn a_killed_restore_undo_or_recovery_loses_only_what_it_must() {
    let operations = [Operation::Restore, Operation::Undo, Operation::Recover];
    let round =
        |(number, (operation, kill))| Round { number, operation, host: 1, kill, at_line: true, host_fault: None };
    let rounds = (1..).zip(operations.into_iter().zip([0.6, 0.75, 0.45])).map(round).collect();
    let report = sweep(rounds, &operations, 1, "make test T=soak::a_killed_restore".to_owned());
    assert!(report.outcomes.iter().any(|outcome| outcome.killed), "no kill hit");
    let failed: Vec<_> = report.failures().map(|outcome| outcome.round.number).collect();
    assert!(failed.is_empty(), "rounds {failed:?} failed");
}

/// Runs rounds of these operations on so many labs, and prints the report. `command` repeats them.
fn sweep(rounds: Vec<Round>, operations: &[Operation], labs: usize, command: String) -> Report {
    let rounds = Mutex::new(rounds.into_iter());
    let outcomes = Mutex::new(Vec::new());
    let begun = Instant::now();
    thread::scope(|scope| {
        for _ in 0..labs {
            scope.spawn(|| run_rounds(&rounds, operations, &outcomes));
        }
    });
    let mut outcomes = outcomes.into_inner().unwrap();
    outcomes.sort_by_key(|outcome: &Outcome| outcome.round.number);
    let versions = upgrade_path();
    let report = Report { command, versions, labs, took: begun.elapsed(), outcomes };
    eprintln!("{}", report.markdown());
    report
}

/// Runs rounds on a lab of its own until none is left.
fn run_rounds(rounds: &Mutex<impl Iterator<Item = Round>>, operations: &[Operation], outcomes: &Mutex<Vec<Outcome>>) {
    let needs_spare = operations.iter().any(|operation| matches!(operation, Operation::Join | Operation::Leave));
    let site = crate::site::Site::up(if needs_spare { schedule::SPARE } else { schedule::HOSTS });
    let mut cluster = round::Cluster::begin(&site, operations);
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
