//! Advice previews a command on the observation at hand. That has to accept and refuse what `--dry-run` does on the hosts.

use crate::breakage::{BREAKAGES, SPARE, index_of_fault};
use crate::command::Command;
use crate::controller::Sim;
use crate::host_files::{MAX_HOSTS, Variant, name};
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use crate::screens::Reader;
use crate::sequence::{Sequence, take_backup};
use common::error::{ExitStatus, Explain as _, line};
use diagnosis::cause::Cause;
use diagnosis::command::{Command as Printed, Source};
use diagnosis::finding::Finding;
use diagnosis::remedy::Remedy;
use operations::engine::{Failure, RaisedBy};
use operations::{Evidence, Request, verify};

/// Consecutive seeds go through all faults.
pub fn run_comparison(runner: &Runner, seed: u64, with_trace: bool) -> (Option<Violation>, String) {
    let mut random = Random::new(seed);
    let size = random.pick(&[1, 3, 3, 3, 5]);
    let broken_host = random.below(size);
    let fault = usize::try_from(seed).unwrap() % BREAKAGES.len();
    runner.on_cluster(size, random.next(), with_trace, async |sequence| {
        sequence.pause(1000).await;
        let hosts = sequence.hosts();
        take_backup(&mut sequence.site.borrow_mut(), &hosts);
        sequence.break_cluster(&[(fault, broken_host)]).await;
        for printed in list_commands(&name(broken_host), &name((broken_host + 1) % size)) {
            compare_verdicts(sequence, &printed, &Command::printed(&printed)).await;
        }
        let fresh_host = find_fresh_host(sequence).expect("one fault leaves a host unused");
        let move_to_fresh_host = Command::Replace { host: broken_host, with: Some(fresh_host) };
        compare_verdicts(sequence, &Printed::ReplaceWithNew(name(broken_host)), &move_to_fresh_host).await;
    })
}

/// Returns the index of a simulated host that is up, and neither in the inventory nor in etcd's member list. Such a host can fill
/// the placeholder in a printed `replace --with NAME=ADDRESS`.
pub fn find_fresh_host(sequence: &Sequence<'_>) -> Option<usize> {
    let inventory_hosts = sequence.hosts();
    let site = sequence.site.borrow();
    for place in (0..MAX_HOSTS).rev() {
        let is_in_member_list = site.clusters.iter().any(|cluster| cluster.at(place).is_some());
        if site.machines[place].up && !inventory_hosts.contains(&place) && !is_in_member_list {
            return Some(place);
        }
    }
    None
}

fn list_commands(broken_host: &str, other_host: &str) -> Vec<Printed> {
    vec![
        Printed::DEPLOY,
        Printed::Prune,
        Printed::Stop(vec![other_host.to_owned()]),
        Printed::Remove(other_host.to_owned()),
        Printed::Remove(broken_host.to_owned()),
        Printed::Replace(broken_host.to_owned()),
        Printed::Restore(Source::Latest, Vec::new()),
        Printed::Restore(Source::Survivor(None), Vec::new()),
    ]
}

/// Reports a violation unless advice keeps the `printed` command exactly if the dry run of the `typed` one succeeds.
async fn compare_verdicts(sequence: &Sequence<'_>, printed: &Printed, typed: &Command) {
    if sequence.site.borrow().invariants.violation.is_some() {
        return;
    }
    let remedy = check_as_advice(sequence, printed).await;
    let is_advised = remedy.command() == Some(printed);
    let failure = find_failure_of_dry_run(sequence, typed).await;
    if is_advised != failure.is_none() {
        let advice = remedy.line("prod.yaml");
        let what = format!("for `{printed}`, the advice is \"{advice}\", but the dry run fails with {failure:?}");
        sequence.site.borrow_mut().invariants.report(13, what);
    }
}

/// Returns what becomes of a command when a finding advises it.
async fn check_as_advice(sequence: &Sequence<'_>, command: &Printed) -> Remedy {
    let twin = sequence.twin();
    twin.site.borrow_mut().controller = Default::default();
    let inventory = sequence.runner.cache.parsed(&twin.site.borrow().inventory);
    let mut hosts = Sim::new(&twin.site, &sequence.runner.cache, &inventory, Variant::Base, 0, &twin.shared);
    let finding = Finding::fault(Cause::Stopped).next([Remedy::run("", command.clone())]);
    let checked_findings = verify(&mut hosts, Evidence::default(), &[finding]).await.expect("no simulated host hangs");
    checked_findings[0].remedies[0].clone()
}

/// Returns why the dry run of a command fails or would wait. Faults that remain after its changes do not count.
async fn find_failure_of_dry_run(sequence: &Sequence<'_>, command: &Command) -> Option<String> {
    let twin = sequence.twin();
    let inventory = sequence.runner.cache.parsed(&twin.site.borrow().inventory);
    let request = Request { dry_run: true, ..command.request(inventory, 0) };
    let ended = sequence.runner.execute(&twin.site, &request, Variant::Base, &Reader::default(), &twin.shared).await;
    let run = match ended.expect("nothing kills the controller") {
        Ok(outcome) => outcome.run,
        Err(error) => return Some(line(&error)),
    };
    match run.failures.first() {
        Some(failure) if is_fault_after_changes(failure) && !run.plan.is_empty() => None,
        Some(failure) => Some(line(failure)),
        None => run.plan.rolling.into_iter().find(|member| !member.is_open).map(|member| member.gate),
    }
}

/// Whether the planner or the final health check reports an unhealthy cluster. Any other task that does so cannot make its change.
fn is_fault_after_changes(failure: &Failure) -> bool {
    let follows_the_changes = failure.raised_by == RaisedBy::Planner || failure.task == "health";
    follows_the_changes && failure.exit() == ExitStatus::Unhealthy
}

/// A voter that was added by hand and never started blocks each join but that of its own host.
#[test]
fn beside_a_voter_that_never_started_a_member_can_move_only_to_that_voters_host() {
    let voter_added = index_of_fault("voter-added");
    for size in [3, 5] {
        let (violation, _) = Runner::new().on_cluster(size, 1, false, async |sequence| {
            sequence.pause(1000).await;
            sequence.break_cluster(&[(voter_added, 1)]).await;

            let to_fresh_host = Command::Replace { host: 1, with: find_fresh_host(sequence) };
            let failure = find_failure_of_dry_run(sequence, &to_fresh_host).await.expect("a refusal");
            assert!(failure.contains("all voters have to be up to add a member"), "{failure}");
            compare_verdicts(sequence, &Printed::ReplaceWithNew(name(1)), &to_fresh_host).await;

            let to_voters_host = Command::Replace { host: 1, with: Some(SPARE) };
            assert_eq!(sequence.run(&to_voters_host, true).await, Some(ExitStatus::Done));
            let voters = sequence.site.borrow().clusters[0].voters();
            assert!(voters.len() == size && voters.contains(&SPARE) && !voters.contains(&1), "{voters:?}");
        });
        assert_eq!(violation.map(|violation| violation.what), None);
    }
}
