//! Runs each test in a process of its own, with a deadline, and reports failures, skips and the slowest tests.
//!
//! `TIER` selects the tests, unless arguments select them by parts of their names. The runner builds what it runs.
//! `PART=2/4` runs the second quarter. `LABS` is the number of labs at once.
//! `ONLY=hermetic` leaves out the lab tests, and `ONLY=lab` all others.
//! `RUN=continue` leaves out the tests that have passed with the same code, and `RUN=failed` takes only those that have failed.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "it is a test, and prints its report"
)]

mod case;
mod code;
mod journal;
mod names;
mod programs;
mod seeds;
mod selection;
mod skips;
mod summary;
mod tier;

use case::{Case, Outcome, Surroundings, WITH_NEW_SEED};
use journal::{Journal, Mode, State};
use programs::REPOSITORY;
use selection::{Selection, variable};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs, thread};
use tier::{Group, Tier};

/// The lab test that shows whether this machine can run hosts.
const LAB_CHECK: &str = "fixture::a_host_starts";

/// The hermetic test that runs alone. It limits the program's CPU time, which other tests on the same cores raise by half.
const MEASURES_CPU_TIME: &str = "many_hosts::a_thousand_hosts_can_be_observed";

struct Run {
    surroundings: Surroundings,
    journal: Journal,
    outcomes: Mutex<Vec<Outcome>>,
}

impl Run {
    /// Runs the cases in their order, so many at once.
    fn all(&self, cases: &[&Case], at_once: usize) {
        let at_once = if self.surroundings.tier == Tier::Limits { 1 } else { at_once };
        let queue = Mutex::new(cases.iter());
        let next = || queue.lock().unwrap().next();
        thread::scope(|scope| {
            for _ in 0..at_once {
                scope.spawn(|| {
                    while let Some(case) = next() {
                        let outcome = case.run(&self.surroundings);
                        self.journal.record(&case.key(), if outcome.passed { State::Passed } else { State::Failed });
                        if !outcome.passed || case.group != Group::Plain {
                            println!(
                                "{} {} ({:.0} s)",
                                if outcome.passed { "ok    " } else { "FAILED" },
                                outcome.name,
                                outcome.wall
                            );
                        }
                        if !outcome.passed {
                            // A log that is cut in the middle still has the cause.
                            let cause = outcome.output.lines().skip_while(|line| !line.contains("panicked at"));
                            cause.take(12).for_each(|line| println!("    {line:.300}"));
                        }
                        self.outcomes.lock().unwrap().push(outcome);
                    }
                });
            }
        });
    }
}

fn main() -> ExitCode {
    match run_selected() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(message) => {
            println!("error: {message}");
            ExitCode::FAILURE
        }
    }
}

/// Runs the lab test that shows whether hosts start here. Their images are made before, outside of any test's deadline.
fn check_lab(cases: &[Case], surroundings: &Surroundings) -> Outcome {
    let made = Command::new("make").args(["--silent", "lab-images"]).current_dir(REPOSITORY).status().unwrap();
    if !made.success() {
        println!("not all images of the lab could be made");
    }
    cases.iter().find(|case| case.name == LAB_CHECK).expect("the lab tests are built").run(surroundings)
}

/// Returns whether the run has passed.
fn run_selected() -> Result<bool, String> {
    let selection = Selection::from_environment()?;
    let tier = selection.tier;
    let mode = Mode::named(&variable("RUN", "new"))?;
    let code = code::name();
    if code.is_none() && mode == Mode::Continue {
        return Err("RUN=continue needs a git checkout, to know that the code is the same".to_owned());
    }
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name(format!("test-results-{}", tier.name()));
    let journal = Journal::open(&path, code.as_deref().unwrap_or("unknown-code"));
    let built = selection.build()?;
    let begun = Instant::now();
    let mut selected = selection.select(&built.cases)?;
    let others = built.cases.len() - selected.len();
    if tier == Tier::Full {
        // A failure must not vanish because its test gets another seed.
        let keep = mode != Mode::New || journal.has_failure_ending_in(WITH_NEW_SEED);
        let seed = seeds::choose_seed(&path.with_file_name("test-seed"), keep);
        let with_new_seed: Vec<Case> = selected.iter().filter_map(|case| case.with_seed(seed)).collect();
        println!("{} random tests also run with the new seed {seed}", with_new_seed.len());
        selected.extend(with_new_seed);
    }
    let choice = journal.begin(mode, selected.iter().map(|case| case.key()).collect())?;
    selected.retain(|case| choice.tests.contains(&case.key()));
    if selected.is_empty() && mode != Mode::New {
        println!("no test is left\nthis was {}", choice.description);
        return Ok(true);
    }
    let of = |group: Group| selected.iter().filter(|case| case.group == group).collect::<Vec<_>>();
    let shared = tempfile::Builder::new().prefix("etcd-ha-shared-").tempdir().unwrap();
    let logs = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-logs");
    if mode == Mode::New {
        let _ = fs::remove_dir_all(&logs);
    }
    fs::create_dir_all(&logs).unwrap();
    let surroundings = Surroundings { tier, logs, shared, etcd_ha: built.etcd_ha };
    let run = Run { surroundings, journal, outcomes: Mutex::default() };
    let cores = thread::available_parallelism().map_or(2, usize::from);
    // More labs would only make each test longer, while its members use CPU time for their heartbeats. There are nine labs, and
    // one test needs two.
    let labs: usize = env::var("LABS").map_or(cores + 1, |labs| labs.parse().expect("LABS is a number")).clamp(1, 8);

    let (plain, mut lab, mut quiet) = (of(Group::Plain), of(Group::Lab), of(Group::Quiet));
    println!("{} unit and hermetic tests", plain.len());
    let (alone, together): (Vec<&Case>, Vec<&Case>) = plain.iter().partition(|case| case.name == MEASURES_CPU_TIME);
    run.all(&alone, 1);
    let mut left_out = None;
    thread::scope(|scope| {
        // These have the lowest priority, and take the CPU time that all others leave. Many of them use only one core.
        scope.spawn(|| run.all(&of(Group::Simulation), cores));
        run.all(&together, 2 * cores + 1);
        if let count @ 1.. = lab.len() + quiet.len() {
            let outcome = check_lab(&built.cases, &run.surroundings);
            if outcome.passed {
                println!("{count} lab tests, after {:.0} s", begun.elapsed().as_secs_f64());
            } else {
                left_out = Some((count, outcome.output));
                (lab, quiet) = Default::default();
            }
        }
        run.all(&lab, labs);
    });
    if !quiet.is_empty() {
        println!("{} lab tests that run alone, after {:.0} s", quiet.len(), begun.elapsed().as_secs_f64());
    }
    run.all(&quiet, 1);
    let passed = summary::print(
        run.outcomes.into_inner().unwrap(),
        left_out,
        tier,
        others,
        &run.surroundings.logs,
        begun.elapsed(),
        &choice.description,
    );
    Ok(passed)
}
