//! Tests the operations, the gate and the engine with random histories of a simulated cluster. A seed determines each
//! history. `ETCD_HA_SIM_HISTORIES` sets the number of histories, and `ETCD_HA_SIM_SEED` the first seed. By default, the
//! histories are always the same, so that a failure comes from a change. `make soak` plays new ones.
//! With `ETCD_HA_SIM_ALL_PAIRS=1`, the tests of pairs play at least the histories that cover all pairs.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, missing_docs)]

mod act;
mod addresses;
mod breakage;
mod clients;
mod combination;
mod combinations;
mod command;
mod controller;
mod copies;
mod dead_hosts;
mod dependent;
mod diagnoses;
mod edits;
mod enumeration;
mod evidence;
mod facts;
mod failed_steps;
mod fault;
mod firewalls;
mod folder;
mod found;
mod fulfilled;
mod history;
mod host_files;
mod invariants;
mod ledger;
mod machine;
mod member_list;
mod misplaced;
mod mutants;
mod network;
mod observe;
mod outvoted;
mod pods;
mod previews;
mod promises;
mod quota;
mod raft;
mod random;
mod refusals;
mod repairs;
mod request;
mod restoring;
mod rollbacks;
mod runner;
mod scenario;
mod screens;
mod sequence;
mod shared;
mod side_steps;
mod site;
mod sources;
#[path = "../states/mod.rs"]
mod states;
mod style;
mod trust;
mod user;
mod users;
mod world;

use invariants::Violation;
use runner::Runner;
use std::panic::AssertUnwindSafe;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The default number of histories. Each tier of tests sets its own.
const HISTORIES: u64 = 1_000;

/// Plays the history of a seed, with or without a trace.
type Play = fn(&Runner, u64, bool) -> (Option<Violation>, String);

fn from_environment(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{name} is not a number: {value}")))
}

/// The program runs on its main thread, whose stack is four times that of other threads.
const STACK_OF_PROGRAM: usize = 8 << 20;

/// Runs histories on all cores. Returns the first seed whose history violates an invariant.
fn search(play: Play, from: u64, histories: u64, runner: impl Fn() -> Runner + Sync) -> Option<(u64, Violation)> {
    let next = AtomicU64::new(0);
    let found: Mutex<Option<(u64, Violation)>> = Mutex::new(None);
    let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            let thread = std::thread::Builder::new().stack_size(STACK_OF_PROGRAM);
            let spawned = thread.spawn_scoped(scope, || {
                let runner = runner();
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= histories {
                        return;
                    }
                    let played = std::panic::catch_unwind(AssertUnwindSafe(|| play(&runner, from + number, false).0));
                    let violation =
                        played.unwrap_or_else(|_| Some(Violation { invariant: 0, what: "panicked".to_owned() }));
                    if let Some(violation) = violation {
                        next.store(histories, Ordering::Relaxed);
                        // Another thread may find a violation with a lower seed later.
                        let mut found = found.lock().unwrap();
                        if found.as_ref().is_none_or(|(seed, _)| from + number < *seed) {
                            *found = Some((from + number, violation));
                        }
                    }
                }
            });
            spawned.unwrap();
        }
    });
    found.into_inner().unwrap()
}

/// Plays as many histories as `number` makes of the requested number. `test` is the name for a replay.
fn check(test: &str, play: Play, number: fn(u64) -> u64) {
    let from = from_environment("ETCD_HA_SIM_SEED").unwrap_or(1);
    let histories = number(from_environment("ETCD_HA_SIM_HISTORIES").unwrap_or(HISTORIES));
    let begun = Instant::now();
    if let Some((seed, violation)) = search(play, from, histories, Runner::new) {
        let played = std::panic::catch_unwind(|| play(&Runner::new(), seed, true).1);
        let story = played.unwrap_or_else(|_| "(the replay panics)".to_owned());
        panic!(
            "seed {seed} breaks invariant {}: {}\n\n{story}\n\
             replay: ETCD_HA_SIM_SEED={seed} ETCD_HA_SIM_HISTORIES=1 cargo test --test sim {test}",
            violation.invariant, violation.what
        );
    }
    eprintln!("{histories} histories from seed {from} in {:.1} s", begun.elapsed().as_secs_f64());
}

/// Raises a number of histories to the number that covers all pairs, if the tier asks for those.
fn covering(histories: u64, for_all_pairs: fn() -> u64) -> u64 {
    if from_environment("ETCD_HA_SIM_ALL_PAIRS") == Some(1) { histories.max(for_all_pairs()) } else { histories }
}

#[test]
fn no_history_breaks_an_invariant() {
    check("no_history_breaks", Runner::run_history, |histories| histories);
}

/// Such a history takes several times as long.
#[test]
fn no_history_of_several_commands_breaks_an_invariant() {
    check("no_history_of_several", Runner::run_sequence, |histories| histories.div_ceil(5));
}

#[test]
fn no_history_of_faults_is_beyond_the_advice_of_repair() {
    check("no_history_of_faults", repairs::run_repair, |histories| covering(histories.div_ceil(5), || repairs::PAIRS));
}

#[test]
fn no_history_of_a_rotation_splits_the_members() {
    check("no_history_of_a_rotation", trust::run_rotation, |histories| histories.div_ceil(20));
}

#[test]
fn no_history_of_an_outvoted_member_loses_its_writes() {
    check("no_history_of_an_outvoted", outvoted::run_outvoted, |histories| histories.div_ceil(50));
}

#[test]
fn no_history_of_a_failed_deploy_undoes_the_good_one() {
    check("no_history_of_a_failed_deploy", rollbacks::run_failed_deploy, |histories| histories.div_ceil(50));
}

#[test]
fn no_history_of_a_rollback_undoes_more_than_the_last_deploy() {
    check("no_history_of_a_rollback", rollbacks::run_rollback, |histories| histories.div_ceil(200));
}

#[test]
fn no_history_of_two_faults_gets_a_false_diagnosis() {
    check("no_history_of_two", diagnoses::run_diagnosis, |histories| {
        covering(histories.div_ceil(25), || breakage::all_faults().len().pow(2) as u64)
    });
}

#[test]
fn no_history_of_a_refusal_advises_a_refused_command() {
    check("no_history_of_a_refusal", refusals::run_refusal, |histories| histories.div_ceil(25));
}

#[test]
fn no_history_of_advice_differs_from_its_dry_run() {
    check("no_history_of_advice", previews::run_comparison, |histories| {
        covering(histories.div_ceil(50), || breakage::BREAKAGES.len() as u64)
    });
}

/// Each edit is played, unless fewer histories are requested than that takes.
#[test]
fn no_history_of_edits_surprises_a_client() {
    check("no_history_of_edits", edits::run_edits, |histories| {
        histories.div_ceil(48).max(histories.min(edits::round()))
    });
}

/// The number of combinations among so many histories.
fn combinations(histories: u64) -> u64 {
    histories.div_ceil(25)
}

#[test]
fn no_history_of_any_cluster_and_user_is_beyond_the_advice() {
    check("no_history_of_any", combinations::run_combination, |histories| {
        covering(combinations(histories), combination::histories_for_all_pairs)
    });
}

/// The tiers choose the states. Without a tier, it plays the sample of CI.
#[test]
fn every_state_has_a_way_out() {
    let selection = std::env::var("ETCD_HA_SIM_STATES");
    enumeration::check_states(selection.as_deref().unwrap_or("sample"));
}

// The 20,000 histories of the full tier include all pairs.
const _: () = assert!(repairs::PAIRS <= 20_000 / 5);
