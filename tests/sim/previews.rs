//! Advice previews a command on the observation at hand. It has to keep exactly the commands that help, as their dry
//! runs, their real runs and the simulated hosts show.

use crate::breakage::{BREAKAGES, SPARE, index_of_fault};
use crate::command::{Command, is_restoring};
use crate::controller::Sim;
use crate::fault::{Fault, Trigger};
use crate::host_files::{MAX_HOSTS, Variant, name};
use crate::invariants::Violation;
use crate::random::Random;
use crate::runner::Runner;
use crate::screens::Reader;
use crate::sequence::{Sequence, take_backup};
use crate::style::{Ended, exit_of};
use common::error::{ExitStatus, line};
use diagnosis::cause::Cause;
use diagnosis::command::{Command as Printed, Source};
use diagnosis::finding::Finding;
use diagnosis::remedy::Remedy;
use model::cluster::restore::Action;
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

/// What the user gets from a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trial {
    /// The real run is refused, at once or after a timeout.
    Refused,
    /// Its dry run succeeds. The real run may still fail, which no preview can know.
    Accepted,
    /// Its dry run fails, but the real run does its job. Only other faults remain.
    HelpsDespiteFailure,
    /// Its dry run fails, and the real run achieves nothing.
    Useless,
}

/// Reports a violation unless advice keeps the `printed` command exactly if the `typed` one helps. Returns how that one has fared, or
/// `None` after an earlier violation.
async fn compare_verdicts(sequence: &Sequence<'_>, printed: &Printed, typed: &Command) -> Option<Trial> {
    if sequence.site.borrow().invariants.violation.is_some() {
        return None;
    }
    let remedy = check_as_advice(sequence, printed).await;
    let is_advised = remedy.command() == Some(printed);
    let trial = try_command(sequence, typed).await;
    if is_advised != matches!(trial, Trial::Accepted | Trial::HelpsDespiteFailure) {
        let advice = remedy.line("prod.yaml");
        let what = format!("for `{printed}`, the advice is \"{advice}\", but the command is {trial:?}");
        sequence.site.borrow_mut().invariants.report(13, what);
    }
    Some(trial)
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

/// Runs the command on copies of the site, with and without `--dry-run`. Only exit codes and the simulated hosts decide.
async fn try_command(sequence: &Sequence<'_>, command: &Command) -> Trial {
    let dry_exit = exit_of(&dry_run(sequence, command).await);
    let with_run = sequence.twin();
    let real_exit = with_run.run(command, true).await;
    if matches!(real_exit, Some(ExitStatus::Refused | ExitStatus::Usage)) {
        return Trial::Refused;
    }
    if dry_exit == ExitStatus::Done {
        return Trial::Accepted;
    }
    if is_fulfilled_once_faults_end(sequence, &with_run, command).await {
        let without_run = sequence.twin();
        if !is_fulfilled_once_faults_end(sequence, &without_run, command).await {
            return Trial::HelpsDespiteFailure;
        }
    }
    Trial::Useless
}

async fn dry_run(sequence: &Sequence<'_>, command: &Command) -> Ended {
    let twin = sequence.twin();
    let inventory = sequence.runner.cache.parsed(&twin.site.borrow().inventory);
    let request = Request { dry_run: true, ..command.request(inventory, 0) };
    let ended = sequence.runner.execute(&twin.site, &request, Variant::Base, &Reader::default(), &twin.shared).await;
    ended.expect("nothing kills the controller")
}

/// Ends the faults of hosts and links and all alarms in `twin`, a copy of `original`. Returns whether it then is as the command asks.
async fn is_fulfilled_once_faults_end(original: &Sequence<'_>, twin: &Sequence<'_>, command: &Command) -> bool {
    twin.site.borrow_mut().end_all_faults();
    for machine in &mut twin.site.borrow_mut().machines {
        machine.alarm = false;
    }
    twin.pause(30_000).await;
    twin.runner.fulfils(command, &original.site.borrow(), &twin.site.borrow()).is_ok()
}

/// An alarm fails the last health check of a command, whatever the command has fixed before. No single fault leads there.
#[test]
fn beside_an_alarm_a_command_is_advised_if_it_mends_another_fault() {
    let runner = Runner::new();
    let mut trials = Vec::new();
    for fault in ["stopped", "unit-deleted", "learner-added"] {
        let (violation, _) = runner.on_cluster(5, 1, false, async |sequence| {
            sequence.pause(1000).await;
            sequence.break_cluster(&[(index_of_fault(fault), 1), (index_of_fault("corrupt-alarm"), 0)]).await;
            for printed in [Printed::DEPLOY, Printed::Prune, Printed::Replace(name(1)), Printed::Start(vec![name(1)])] {
                trials.extend(compare_verdicts(sequence, &printed, &Command::printed(&printed)).await);
            }
        });
        assert_eq!(violation.map(|violation| violation.what), None, "{fault}");
    }
    assert!(trials.contains(&Trial::HelpsDespiteFailure), "{trials:?}");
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
            let outcome = dry_run(sequence, &to_fresh_host).await.expect("the dry run begins");
            let failure = line(outcome.run.failures.first().expect("a refusal"));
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

/// The passes after the old member has left see only a host that is still empty in reality.
#[test]
fn a_preview_follows_the_only_member_onto_another_host() {
    let (violation, _) = Runner::new().on_cluster(1, 1, false, async |sequence| {
        sequence.pause(5000).await;
        let to_fresh_host = Command::Replace { host: 0, with: find_fresh_host(sequence) };
        let preview = dry_run(sequence, &to_fresh_host).await.expect("the dry run begins");
        assert_eq!(preview.run.exit(), ExitStatus::Done);
        assert!(!preview.run.founded);
        assert!(preview.passes.len() > 2, "no pass follows the join and the leave");
        assert_eq!(sequence.run(&to_fresh_host, true).await, Some(ExitStatus::Done));
    });
    assert_eq!(violation.map(|violation| violation.what), None);
}

/// Without its files, a host that has lost its data looks like a new one, until the other members tell their list.
#[test]
fn a_preview_says_that_it_takes_an_empty_host_for_a_new_one_while_no_member_answers() {
    let deploy = Command::Deploy { prune: false };
    for has_lost_data in [false, true] {
        let (violation, _) = Runner::new().on_cluster(3, 1, false, async |sequence| {
            if has_lost_data {
                sequence.site.borrow_mut().lose_disk(2);
            }
            sequence.pause(10_000).await;
            sequence.succeed(&Command::Destroy { data: false }).await;
            let preview = dry_run(sequence, &deploy).await.expect("the dry run begins");
            let mut warnings = preview.passes.iter().flat_map(|planned| &planned.pass.warnings);
            assert_eq!(warnings.any(|warning| warning.contains("`node03` counts as a new host")), has_lost_data);
            assert_eq!(preview.is_whole(), !has_lost_data);
            let expected = if has_lost_data { ExitStatus::Refused } else { ExitStatus::Done };
            assert_eq!(sequence.run(&deploy, true).await, Some(expected));
        });
        assert_eq!(violation.map(|violation| violation.what), None);
    }
}

#[test]
fn a_preview_says_that_it_cannot_show_what_a_prune_removes_while_no_member_answers() {
    for is_stopped in [false, true] {
        let (violation, _) = Runner::new().on_cluster(3, 1, false, async |sequence| {
            if is_stopped {
                sequence.succeed(&Command::Stop(None)).await;
            }
            let preview = dry_run(sequence, &Command::Deploy { prune: true }).await.expect("the dry run begins");
            let mut warnings = preview.passes.iter().flat_map(|planned| &planned.pass.warnings);
            assert_eq!(warnings.any(|warning| warning.contains("the plan shows no removal")), is_stopped);
            assert_eq!(preview.is_whole(), !is_stopped);
        });
        assert_eq!(violation.map(|violation| violation.what), None);
    }
}

#[test]
fn the_undo_of_a_staged_restore_names_an_earlier_one_that_is_unfinished() {
    for is_earlier_killed in [false, true] {
        let (violation, trace) = Runner::new().on_cluster(3, 1, true, async |sequence| {
            let hosts = sequence.hosts();
            let mut restores = Vec::new();
            for _ in 0..2 {
                sequence.pause(10_000).await;
                let mut site = sequence.site.borrow_mut();
                take_backup(&mut site, &hosts);
                let name = &site.backups.last().expect("a backup").name;
                restores.push(Command::read(&format!("restore -i prod.yaml {name} --again")));
            }
            sequence.site.borrow_mut().faults.extend(is_earlier_killed.then_some((Trigger::Step(30), Fault::Killed)));
            sequence.run(&restores[0], true).await;
            assert_eq!(is_restoring(&sequence.site.borrow(), &hosts), is_earlier_killed);
            sequence.site.borrow_mut().faults.push((Trigger::Step(12), Fault::Killed));
            assert_eq!(sequence.run(&restores[1], true).await, None);

            let undo = Command::read("restore -i prod.yaml --undo");
            let preview = dry_run(sequence, &undo).await.expect("the dry run begins");
            let pass = &preview.passes[0].pass;
            assert_eq!(pass.scope.restore.as_ref().map(|restore| restore.action), Some(Action::Cancel));
            let reason = pass.shortfall.as_ref().map(|shortfall| shortfall.reason()).unwrap_or_default();
            assert_eq!(reason.contains("is not finished"), is_earlier_killed);
            let expected = if is_earlier_killed { ExitStatus::Unhealthy } else { ExitStatus::Done };
            assert_eq!(sequence.run(&undo, true).await, Some(expected));
        });
        assert_eq!(violation, None, "{trace}");
    }
}

/// The members have no leader yet, so nothing shows that one of them is cut off.
#[test]
fn a_preview_names_the_wait_that_it_assumes_to_end() {
    let remove = Command::Remove { host: 2, forget: false };
    for is_cut_off in [false, true] {
        let (violation, trace) = Runner::new().on_cluster(3, 1, true, async |sequence| {
            sequence.pause(10_000).await;
            if is_cut_off {
                sequence.site.borrow_mut().start_fault(Fault::Alone(0));
            }
            let preview = dry_run(sequence, &remove).await.expect("the dry run begins");
            assert_eq!(preview.run.exit(), ExitStatus::Done);
            assert_eq!(!preview.run.plan.waits.is_empty(), is_cut_off, "{:?}", preview.run.plan);
        });
        assert_eq!(violation, None, "{trace}");
    }
}
