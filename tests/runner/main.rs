//! Runs each test in a process of its own, with a deadline, and reports failures, skips and the slowest tests.
//!
//! `make test` passes the output of `cargo test --no-run --message-format json` on stdin. `TIER` selects the tests, unless
//! arguments select them by parts of their names. `PART=2/4` runs the second quarter. `LABS` is the number of labs at once.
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
mod skips;
mod summary;
mod tier;

use case::{Case, Group, Outcome};
use journal::{Journal, Mode, State};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Instant;
use std::{env, fs, io, thread};
use tier::Tier;

/// The lab test that shows whether this machine can run hosts.
const LAB_CHECK: &str = "fixture::a_host_starts";

struct Run<'a> {
    /// The folder for the output of failed tests.
    logs: PathBuf,
    /// A temporary folder in which lab tests share prepared clusters.
    shared: &'a Path,
    tier: Tier,
    journal: Journal,
    outcomes: Mutex<Vec<Outcome>>,
}

impl Run<'_> {
    /// Runs the cases in their order, so many at once.
    fn all(&self, cases: &[&Case], at_once: usize) {
        let at_once = if self.tier == Tier::Limits { 1 } else { at_once };
        let queue = Mutex::new(cases.iter());
        let next = || queue.lock().unwrap().next();
        thread::scope(|scope| {
            for _ in 0..at_once {
                scope.spawn(|| {
                    while let Some(case) = next() {
                        let outcome = case.run(&self.logs, self.shared, self.tier);
                        self.journal.record(&case.key(), if outcome.passed { State::Passed } else { State::Failed });
                        if !outcome.passed || case.group != Group::Plain {
                            println!(
                                "{} {} ({:.0} s)",
                                if outcome.passed { "ok    " } else { "FAILED" },
                                case.name,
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

fn variable(name: &str, default: &str) -> String {
    env::var(name).ok().filter(|value| !value.is_empty()).unwrap_or(default.into())
}

/// The tier of this run, and its tests.
fn select(cases: &[Case]) -> Result<(Tier, Vec<&Case>), String> {
    let (tier, part) = (variable("TIER", "quick"), variable("PART", "1/1"));
    let tier = Tier::named(&tier).ok_or(format!("TIER is `{tier}`, not quick, ci, full or limits"))?;
    let (part, parts): (usize, usize) = part
        .split_once('/')
        .and_then(|(part, parts)| Some((part.parse().ok()?, parts.parse().ok()?)))
        .filter(|(part, parts)| (1..=*parts).contains(part))
        .ok_or(format!("PART is `{part}`; the second of four parts is `2/4`"))?;
    if let Some(entry) = tier::stale_entry(cases) {
        return Err(format!("tests/runner/tier.rs lists `{entry}`, but no test begins with that"));
    }
    let filters: Vec<String> = env::args().skip(1).collect();
    if let Some(filter) = filters.iter().find(|filter| !cases.iter().any(|case| case.name.contains(*filter))) {
        return Err(format!("no test has `{filter}` in its name"));
    }
    let is_selected = |case: &&Case| {
        if filters.is_empty() { tier.includes(case) } else { filters.iter().any(|filter| case.name.contains(filter)) }
    };
    let groups: &[Group] = match variable("ONLY", "all").as_str() {
        "all" => &[Group::Plain, Group::Simulation, Group::Lab, Group::Quiet],
        "hermetic" => &[Group::Plain, Group::Simulation],
        "lab" => &[Group::Lab, Group::Quiet],
        other => return Err(format!("ONLY is `{other}`, not all, hermetic or lab")),
    };
    let cases_in_groups = cases.iter().filter(|case| groups.contains(&case.group));
    Ok((tier, cases_in_groups.filter(is_selected).skip(part - 1).step_by(parts).collect()))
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

/// Returns whether the run has passed.
fn run_selected() -> Result<bool, String> {
    let begun = Instant::now();
    let cases = case::list(&io::read_to_string(io::stdin()).unwrap());
    let (tier, mut selected) = select(&cases)?;
    let others = cases.len() - selected.len();
    let mode = Mode::named(&variable("RUN", "new"))?;
    let code = code::name();
    if code.is_none() && mode == Mode::Continue {
        return Err("RUN=continue needs a git checkout, to know that the code is the same".to_owned());
    }
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name(format!("test-results-{}", tier.name()));
    let journal = Journal::open(&path, code.as_deref().unwrap_or("unknown-code"));
    let choice = journal.begin(mode, selected.iter().map(|case| case.key()).collect())?;
    selected.retain(|case| choice.tests.contains(&case.key()));
    if selected.is_empty() && mode != Mode::New {
        println!("no test is left\nthis was {}", choice.description);
        return Ok(true);
    }
    let of = |group: Group| selected.iter().copied().filter(|case| case.group == group).collect::<Vec<_>>();
    let shared = tempfile::Builder::new().prefix("etcd-ha-shared-").tempdir().unwrap();
    let logs = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-logs");
    if mode == Mode::New {
        let _ = fs::remove_dir_all(&logs);
    }
    fs::create_dir_all(&logs).unwrap();
    let run = Run { logs, shared: shared.path(), tier, journal, outcomes: Mutex::default() };
    let cores = thread::available_parallelism().map_or(2, usize::from);
    // Lab tests wait about half of their time. There are nine labs, and one test needs two.
    let labs: usize =
        env::var("LABS").map_or(2 * cores + 1, |labs| labs.parse().expect("LABS is a number")).clamp(1, 8);

    let (plain, mut lab, mut quiet) = (of(Group::Plain), of(Group::Lab), of(Group::Quiet));
    println!("{} unit and hermetic tests", plain.len());
    run.all(&plain, 2 * cores + 1);
    let mut left_out = None;
    if let count @ 1.. = lab.len() + quiet.len() {
        let check = cases.iter().find(|case| case.name == LAB_CHECK).expect("the lab tests are built");
        let outcome = check.run(&run.logs, run.shared, tier);
        if outcome.passed {
            println!("{count} lab tests, after {:.0} s", begun.elapsed().as_secs_f64());
        } else {
            left_out = Some((count, outcome.output));
            (lab, quiet) = Default::default();
        }
    }
    thread::scope(|scope| {
        scope.spawn(|| run.all(&of(Group::Simulation), 1));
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
        &run.logs,
        begun.elapsed(),
        &choice.description,
    );
    Ok(passed)
}
