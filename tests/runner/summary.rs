//! The report at the end of a run.

use crate::case::Outcome;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// What CI may skip, as tests print it after `skipped: `. With `LAB_RELEASES`, it has to have the releases.
const RELEASE_SKIPS: [&str; 2] = ["there is no release of etcd 3.6", "there is no release of etcd 3.7"];
const OTHER_SKIPS: [&str; 3] =
    ["Debian no longer has etcd 3.5.30", "there is no loop device", "there is no micromamba"];

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

/// Prints the report, and returns whether the run has passed. `left_out` has the number of lab tests that could not run, and why.
pub fn print(mut outcomes: Vec<Outcome>, left_out: Option<(usize, String)>, logs: &Path, took: Duration) -> bool {
    let (mut failed, mut skipped) = (0, 0);
    for Outcome { name, output, .. } in outcomes.iter().filter(|outcome| !outcome.passed) {
        println!("\n---- FAILED: {name}\n{output}run it alone: make test T={name}");
        failed += 1;
    }
    let mut is_complete = true;
    for Outcome { name, output, .. } in outcomes.iter().filter(|outcome| outcome.passed) {
        let reasons: BTreeSet<&str> = output.lines().filter_map(|line| Some(line.split_once("skipped: ")?.1)).collect();
        for reason in &reasons {
            let is_listed = OTHER_SKIPS.contains(reason) || (RELEASE_SKIPS.contains(reason) && !is_set("LAB_RELEASES"));
            println!(
                "skipped all or a part of {name}: {reason}{}",
                if is_listed { "" } else { " (CI FAILS FOR THIS)" }
            );
            is_complete &= is_listed;
        }
        skipped += usize::from(!reasons.is_empty());
    }
    let passed = outcomes.len() - failed - skipped;
    outcomes.sort_by(|one, other| other.wall.total_cmp(&one.wall));
    let times: Vec<String> =
        outcomes.iter().map(|one| format!("{:6.1} {:6.1}  {}\n", one.wall, one.cpu, one.name)).collect();
    let file = logs.join("times");
    std::fs::write(&file, times.concat()).unwrap();
    let cpu: f64 = outcomes.iter().map(|outcome| outcome.cpu).sum();
    println!("\n{} s, {cpu:.0} s of CPU time. The slowest tests, of all in {}:", took.as_secs(), file.display());
    println!("  wall    cpu\n{}", times[..times.len().min(10)].concat());
    if let Some((count, why)) = left_out {
        println!("LEFT OUT all {count} lab tests, since no host starts here (CI FAILS FOR THIS):\n{why}");
        (skipped, is_complete) = (skipped + count, false);
    }
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    failed == 0 && passed + skipped > 0 && (is_complete || !is_set("CI"))
}
