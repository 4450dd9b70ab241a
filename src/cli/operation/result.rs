//! The result of an operation in words.

use crate::cli::operation::run_options::RunOptions;
use common::error::{ExitStatus, line};
use model::cluster::health::quorum;
use model::cluster::problem::Problem;
use model::desired::addresses::endpoints;
use model::inventory::Inventory;
use operations::Intent;
use operations::engine::{Run, Turns};
use report::count;

/// The result of a run. `health` has the numbers of healthy members and of all members. `problem` keeps the cluster from being
/// healthy.
pub(crate) fn message(
    run: &Run,
    options: &RunOptions<'_>,
    dry_run: bool,
    exit: ExitStatus,
    cluster: &str,
    health: Option<(usize, usize)>,
    problem: Option<&Problem>,
) -> String {
    if !run.failures.is_empty() || run.stopped_in.is_some() {
        return format!("{cluster}: {}", stopped(run, exit).join("; "));
    }
    if dry_run {
        return match (run.plan.is_empty(), run.plan.rolling.len()) {
            (true, _) => format!("{cluster}: no changes"),
            (false, 0) => format!("{cluster}: changes are pending; nothing was changed"),
            (false, members) => format!("{cluster}: {} to change; nothing was changed", count(members, "member")),
        };
    }
    let unchanged = run.changes == 0;
    let done = if unchanged { "nothing to do" } else { "done" };
    if let Some(problem) = problem.filter(|_| health.is_some_and(|(healthy, all)| healthy == all)) {
        return format!("{cluster}: {done}, but {problem}");
    }
    match health {
        Some((healthy, all)) if healthy < all => {
            format!("{cluster}: {done}, but only {healthy} of {all} members are healthy")
        }
        Some((healthy, all)) if unchanged && matches!(options.intent, Intent::Deploy { .. }) => {
            format!("{cluster} is up to date: {healthy} of {all} members healthy")
        }
        Some((healthy, all)) if unchanged => format!("{cluster}: nothing to do, {healthy} of {all} members healthy"),
        Some((healthy, all)) => {
            let spare = count(all - quorum(all), "failure");
            format!("{cluster} is healthy: {healthy} of {all} members, tolerates {spare}")
        }
        None if unchanged && options.ends.is_none() => format!("{cluster}: nothing to do"),
        None => format!("{cluster} is {}", options.ends.unwrap_or("changed")),
    }
}

/// Where a run stopped, the state of the members, and the next step.
fn stopped(run: &Run, exit: ExitStatus) -> Vec<String> {
    let mut parts = Vec::new();
    if let Some(play) = &run.stopped_in {
        let pass = run.last_pass().map(|pass| format!(" in {pass}")).unwrap_or_default();
        parts.push(format!("stopped at `{play}`{pass}"));
    }
    match run.failures.first() {
        _ if run.changes == 0 && !run.touched => parts.push("nothing was changed".to_owned()),
        Some(failure) if run.stopped_in.is_none() => parts.push(line(&failure.source)),
        _ => {}
    }
    parts.extend(turns(run));
    let next = match exit {
        ExitStatus::Interrupted => "run the same command again to continue",
        _ if run.lacks_stopover() => "`--via VERSION` selects another intermediate release",
        ExitStatus::Refused | ExitStatus::Usage | ExitStatus::RolledBack => return parts,
        _ => "fix the problem above, then run the same command again",
    };
    parts.push(next.to_owned());
    parts
}

/// The other members after a rolling play failed: `node01 was changed`.
fn turns(run: &Run) -> Vec<String> {
    let Turns { due, through } = &run.turns;
    let failed = |host: &String| run.failures.iter().any(|failure| failure.host == *host);
    let left: Vec<&String> = due.iter().filter(|host| !through.contains(host) && !failed(host)).collect();
    let mut parts = Vec::new();
    for (hosts, suffix) in [(through.iter().collect::<Vec<_>>(), "changed"), (left, "not changed")] {
        match &hosts[..] {
            [] => {}
            [host] => parts.push(format!("{host} was {suffix}")),
            [others @ .., last] => {
                let others = others.iter().map(|host| host.as_str()).collect::<Vec<_>>().join(", ");
                parts.push(format!("{others} and {last} were {suffix}"));
            }
        }
    }
    parts
}

/// What the user of a new cluster needs next.
pub(crate) fn notes_on_new_cluster(inventory: &Inventory, has_working_backup_job: bool) -> Vec<String> {
    let file = inventory.shell_path();
    let key = if inventory.pki.external_ca.is_some() {
        "it holds the administrator's key"
    } else {
        "it holds the only CA key"
    };
    let default_backups = if has_working_backup_job {
        format!("hourly, only in {} on the members", inventory.backup.member_folder)
    } else {
        format!("NONE, since the members' job does not work; `etcd-ha status -i {file}` says why")
    };
    let notes = [
        Some(format!("endpoints  {}", endpoints(&inventory.hosts))),
        (!inventory.pki.is_without_ca_key()).then(|| format!("back up    {} ({key})", inventory.pki.dir.display())),
        inventory.backup.is_default_job.then(|| format!("backups    {default_backups}")),
        Some(format!("next       `etcd-ha status -i {file}`, `etcd-ha connect --help`")),
    ];
    notes.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::operation::run_options::playbook;
    use hosts::fleet::TaskError;
    use operations::engine::{Failure, RaisedBy};

    fn names(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    fn failed(host: &str) -> Failure {
        Failure {
            host: host.to_owned(),
            task: "restart".to_owned(),
            raised_by: RaisedBy::Engine,
            source: TaskError::Interrupted,
        }
    }

    #[test]
    fn describes_the_other_members() {
        for (due, through, failures, want) in [
            ("", "", "node01", ""),
            ("node01 node02 node03", "", "node01", "node02 and node03 were not changed"),
            ("node01 node02 node03", "node01", "node02", "node01 was changed; node03 was not changed"),
            ("node01 node02 node03", "node01 node02", "node03", "node01 and node02 were changed"),
            ("node01 node02 node03 node04", "", "", "node01, node02, node03 and node04 were not changed"),
        ] {
            let turns = Turns { due: names(due), through: names(through) };
            let failures = names(failures).iter().map(|host| failed(host)).collect();
            let run = Run { turns, failures, ..Run::default() };
            assert_eq!(super::turns(&run).join("; "), want, "{due}: {through}");
        }
    }

    #[test]
    fn results() {
        let options = RunOptions::new("restart", playbook("restart", None).unwrap());
        let told = |run: &Run, exit, health| message(run, &options, false, exit, "prod", health, None);
        let changed = Run { changes: 3, ..Run::default() };
        let done = ExitStatus::Done;
        assert_eq!(told(&changed, done, Some((3, 3))), "prod is healthy: 3 of 3 members, tolerates 1 failure");
        assert_eq!(told(&changed, done, Some((2, 2))), "prod is healthy: 2 of 2 members, tolerates 0 failures");
        assert_eq!(told(&changed, done, Some((2, 3))), "prod: done, but only 2 of 3 members are healthy");
        assert_eq!(told(&Run::default(), done, Some((3, 3))), "prod: nothing to do, 3 of 3 members healthy");
        assert_eq!(
            message(&changed, &options, false, done, "prod", Some((3, 3)), Some(&Problem::Alarm("CORRUPT".into()))),
            "prod: done, but the alarm CORRUPT is raised, so the cluster refuses writes"
        );
        let stopped_in = Some("Verify".to_owned());
        let stopped = Run { stopped_in, failures: vec![failed("node01")], ..Run::default() };
        assert_eq!(told(&stopped, ExitStatus::Refused, None), "prod: stopped at `Verify`; nothing was changed");
        let stopped = Run { changes: 1, ..stopped };
        assert_eq!(
            told(&stopped, ExitStatus::Failed, None),
            "prod: stopped at `Verify`; fix the problem above, then run the same command again"
        );
    }
}
