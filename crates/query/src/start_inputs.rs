//! Reads what the members' starts depend on, if a member does not serve.

use crate::scripts::{StartPathsScript, StartStateScript};
use common::error::line;
use diagnosis::clues::{OwnRun, PathStates, StartInputs, StartState, list_inputs, needs_clues};
use diagnosis::finding::Finding;
use diagnosis::observation::Details;
use futures::future::join_all;
use hosts::fleet::{Fleet, Note, TaskError, read_past_runs};
use hosts::host::Script;
use model::cluster::Cluster;
use model::host::{HostFacts, HostLayout};
use model::inventory::Host;
use std::collections::BTreeMap;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

/// Adds the inputs of the members that do not serve, and of those that serve, for a comparison. Asks no host if all members serve.
pub(crate) async fn add_start_inputs(fleet: &Fleet, cluster: &Cluster<'_>, limit: Duration, details: &mut Details) {
    if !cluster.observed().any(|(host, facts)| needs_clues(cluster, host, facts)) {
        return;
    }
    let mut hosts = Vec::new();
    let mut reads = Vec::new();
    for (host, facts) in cluster.observed() {
        let is_faulty = needs_clues(cluster, host, facts);
        if facts.login.uid != Some(0) {
            // A file in a closed folder would seem to be missing.
            details.unexamined.push(format!("the files of {} (no root)", host.name));
        } else if is_faulty || cluster.node(host).serves() {
            hosts.push(host);
            reads.push(timeout(limit, read_start_inputs(fleet, host, facts, is_faulty)));
        }
    }
    for (host, result) in hosts.into_iter().zip(join_all(reads).await) {
        store_inputs(host, result, details);
    }
}

/// Adds the inputs of the hosts that these findings name, if their members serve, so that `explain` can list what has changed there.
pub(crate) async fn add_inputs_of_named_hosts(
    fleet: &Fleet,
    cluster: &Cluster<'_>,
    findings: &[Finding],
    limit: Duration,
    details: &mut Details,
) {
    let mut reads = Vec::new();
    for (host, facts) in cluster.observed() {
        let is_named = findings.iter().any(|finding| finding.host() == Some(&host.name));
        if is_named && facts.login.uid == Some(0) && cluster.node(host).serves() {
            let is_faulty = true;
            reads.push(async move { (host, timeout(limit, read_start_inputs(fleet, host, facts, is_faulty)).await) });
        }
    }
    for (host, result) in join_all(reads).await {
        store_inputs(host, result, details);
    }
}

fn store_inputs(host: &Host, result: Result<Result<StartInputs, TaskError>, Elapsed>, details: &mut Details) {
    let reason = match result {
        Ok(Ok(inputs)) => {
            details.start_inputs.insert(host.name.clone(), inputs);
            return;
        }
        Ok(Err(error)) => line(&error),
        Err(_elapsed) => "no answer in time".to_owned(),
    };
    details.unexamined.push(format!("the files of {} ({reason})", host.name));
}

/// Asks a host how its member is started, and then for the state of each file that the start names.
async fn read_start_inputs(
    fleet: &Fleet,
    host: &Host,
    facts: &HostFacts,
    is_faulty: bool,
) -> Result<StartInputs, TaskError> {
    let connection = fleet.connection(host).await?;
    // A process that keeps crashing may be gone in a moment, and its unit tells the same.
    let pid = if facts.unit.fails_to_start() { 0 } else { facts.runtime.pid };
    let script = StartStateScript {
        unit: &HostLayout::of(host).unit,
        pid: &pid,
        is_pod: &if host.is_of_kubeadm() { "yes" } else { "" },
        properties: &StartState::list_properties(),
    };
    let answer = connection.run(Script::read_only("read how etcd is started", &script.text())).await?;
    let state = StartState::parse(&String::from_utf8_lossy(&answer), facts);

    let inputs = list_inputs(host, facts, &state);
    let paths: Vec<&str> = inputs.iter().map(|input| input.path.as_str()).collect();
    let mut data_folders = Vec::new();
    if is_faulty {
        data_folders.push(host.paths.data.clone());
        data_folders.extend(host.paths.wal.clone());
    }
    let script = StartPathsScript {
        paths: &paths.join("\n"),
        data_folders: &data_folders.join("\n"),
        account: &state.find_testable_user().unwrap_or_default(),
    };
    let answer = connection.run(Script::read_only("read the times of etcd's files", &script.text())).await?;
    let paths = PathStates::parse(&String::from_utf8_lossy(&answer));

    let mut runs = Vec::new();
    if is_faulty {
        let notes = read_past_runs(&fleet.inventory.cluster, fleet.at(host)).await?;
        runs = collect_runs(notes, &host.name, facts.system.clock_correction());
    }
    Ok(StartInputs { state, inputs, paths, runs })
}

/// Joins the first and the last record of each run. Records have the controller's time, and `clock_skew` converts that to the host's.
fn collect_runs(notes: Vec<Note>, host: &str, clock_skew: f64) -> Vec<OwnRun> {
    let mut runs: BTreeMap<String, OwnRun> = BTreeMap::new();
    for note in notes {
        let time = (note.time - OffsetDateTime::UNIX_EPOCH).as_seconds_f64() + clock_skew;
        // The records have only the last word of that command.
        let command = if note.command == "run" { "playbook run".to_owned() } else { note.command };
        let first = OwnRun { id: note.run.clone(), by: note.by, command, begin: time, ..OwnRun::default() };
        let run = runs.entry(note.run).or_insert(first);
        // The last record knows which of the planned keys have lasted.
        run.keys.clear();
        for change in &note.changes.keys {
            if change.hosts.get(host).is_some_and(|effect| effect.may_last()) {
                run.keys.push(change.describe());
            }
        }
        if note.exit.is_some() {
            run.end = Some(time);
        }
    }
    runs.into_values().collect()
}
