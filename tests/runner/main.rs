//! Runs each test in a process of its own, with a deadline, and reports failures, skips and the slowest tests.
//!
//! `make test` passes the output of `cargo test --no-run --message-format json` on stdin. `TIER` selects the tests, unless
//! arguments select them by parts of their names. `PART=2/4` runs the second quarter. `LABS` is the number of labs at once.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "it is a test, and prints its report"
)]

mod case;
mod skips;
mod summary;
mod tier;

use case::{Case, Group, Outcome};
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

/// The tier of this run, and its tests.
fn select(cases: &[Case]) -> Result<(Tier, Vec<&Case>), String> {
    let variable =
        |name, default: &str| env::var(name).ok().filter(|value| !value.is_empty()).unwrap_or(default.into());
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
    Ok((tier, cases.iter().filter(is_selected).skip(part - 1).step_by(parts).collect()))
}

fn main() -> ExitCode {
    let begun = Instant::now();
    let cases = case::list(&io::read_to_string(io::stdin()).unwrap());
    let (tier, selected) = match select(&cases) {
        Ok(selection) => selection,
        Err(message) => {
            println!("error: {message}");
            return ExitCode::FAILURE;
        }
    };
    let of = |group: Group| selected.iter().copied().filter(|case| case.group == group).collect::<Vec<_>>();
    let shared = tempfile::Builder::new().prefix("etcd-ha-shared-").tempdir().unwrap();
    let logs = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-logs");
    let _ = fs::remove_dir_all(&logs);
    fs::create_dir_all(&logs).unwrap();
    let run = Run { logs, shared: shared.path(), tier, outcomes: Mutex::default() };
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
    run.all(&quiet, 1);
    let passed = summary::print(
        run.outcomes.into_inner().unwrap(),
        left_out,
        tier,
        cases.len() - selected.len(),
        &run.logs,
        begun.elapsed(),
    );
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
