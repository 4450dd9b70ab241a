//! The report at the end of a run.

use crate::case::Outcome;
use crate::skips;
use crate::tier::Tier;
use std::path::Path;
use std::time::Duration;

/// Prints the report, and returns whether the run has passed. `left_out` has the number of lab tests that could not run, and why.
/// `others` is the number of tests that were not selected.
pub fn print(
    mut outcomes: Vec<Outcome>,
    left_out: Option<(usize, String)>,
    tier: Tier,
    others: usize,
    logs: &Path,
    took: Duration,
    kind_of_run: &str,
) -> bool {
    let (mut failed, mut skipped) = (0, 0);
    for Outcome { name, command, output, .. } in outcomes.iter().filter(|outcome| !outcome.passed) {
        println!("\n---- FAILED: {name}\n{output}run it alone: {command}");
        failed += 1;
    }
    let mut is_complete = true;
    for Outcome { name, output, .. } in outcomes.iter().filter(|outcome| outcome.passed) {
        let reasons = skips::reasons(output);
        reasons.iter().for_each(|reason| println!("skipped all or a part of {name}: {reason}"));
        skipped += usize::from(!reasons.is_empty());
    }
    let passed = outcomes.len() - failed - skipped;
    outcomes.sort_by(|one, other| other.wall.total_cmp(&one.wall));
    let times: Vec<String> = outcomes
        .iter()
        .map(|one| format!("{:6.1} {:6.1} {:6.1}  {}\n", one.wall, one.controller_cpu, one.hosts_cpu, one.name))
        .collect();
    let file = logs.join("times");
    std::fs::write(&file, times.concat()).unwrap();
    let hosts_cpu: f64 = outcomes.iter().map(|outcome| outcome.hosts_cpu).sum();
    let cpu = hosts_cpu + outcomes.iter().map(|outcome| outcome.controller_cpu).sum::<f64>();
    println!("\nThe slowest tests, of all in {}:", file.display());
    println!("  wall    cpu  hosts\n{}", times[..times.len().min(10)].concat());
    if let Some((count, why)) = left_out {
        println!("LEFT OUT all {count} lab tests, since no host starts here (CI FAILS FOR THIS):\n{why}");
        (skipped, is_complete) = (skipped + count, false);
    }
    let budget = match tier.budget() {
        Some(budget) if cpu > budget => format!("OVER ITS BUDGET of {budget} s"),
        Some(budget) => format!("of a budget of {budget} s"),
        None => "without a budget".to_owned(),
    };
    println!(
        "tier {}: {} s, and {cpu:.0} s of CPU time ({hosts_cpu:.0} s on hosts), {budget}",
        tier.name(),
        took.as_secs()
    );
    println!("{others} tests of the programs that were built are left to other tiers or parts");
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    println!("this was {kind_of_run}");
    failed == 0 && passed + skipped > 0 && (is_complete || tier == Tier::Quick)
}
