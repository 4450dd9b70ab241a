//! The decisions of all tasks, as tables of scenes with the exact messages.

mod access;
pub(crate) mod adopted;
mod attacker;
mod controller;
mod firewall;
mod general;
mod joining;
mod kept_files;
mod nodes;
mod occupied;
mod preflight;
mod removing;
mod restoring;
mod running;
pub(crate) mod scripts;
mod space;
mod staging;

use super::{Decision, Entry, HostTaskKind, TaskKind};
use common::error::{Explain as _, line};
use hosts::fleet::TaskError;
use model::cluster::scene::Scene;
use model::cluster::{Cluster, Needs};

/// A task in a scene, and its expected decision.
#[derive(Clone)]
struct Case {
    what: &'static str,
    task: TaskKind,
    scene: Scene,
    want: Want,
}

/// A decision with its messages.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Want {
    Nothing,
    Probe,
    Changes(Vec<String>),
    NotYet(String),
    Fails(String),
}

/// A task as written in a playbook, in JSON, or a task that only the engine runs.
fn task(written: &str) -> TaskKind {
    match written {
        "move_leadership" => return TaskKind::Host(HostTaskKind::move_leadership()),
        "wait_healthy" => return TaskKind::Host(HostTaskKind::wait_healthy()),
        "confirm" => return TaskKind::Host(HostTaskKind::confirm(false)),
        _ => {}
    }
    let text = if written.starts_with('{') { written.to_owned() } else { format!("\"{written}\"") };
    serde_json::from_str::<Entry>(&text).unwrap_or_else(|error| panic!("{written}: {error}")).task
}

fn case(written: &str, what: &'static str, scene: Scene, want: Want) -> Case {
    Case { what, task: task(written), scene, want }
}

fn nothing() -> Want {
    Want::Nothing
}

fn probe() -> Want {
    Want::Probe
}

fn changes<const N: usize>(changes: [&str; N]) -> Want {
    Want::Changes(changes.map(str::to_owned).to_vec())
}

fn not_yet(reason: &str) -> Want {
    Want::NotYet(reason.to_owned())
}

fn fails(words: &str) -> Want {
    Want::Fails(words.to_owned())
}

fn said(decision: Result<Decision, TaskError>) -> Want {
    match decision {
        Ok(Decision::Nothing) => Want::Nothing,
        Ok(Decision::Probe) => Want::Probe,
        Ok(Decision::Do(_, changes)) => Want::Changes(changes.into_iter().map(|change| change.text).collect()),
        Ok(Decision::Wait(waiting)) => Want::NotYet(waiting.reason),
        Err(error) => Want::Fails(line(&error)),
    }
}

fn all() -> Vec<Case> {
    [
        access::cases(),
        adopted::cases(),
        preflight::cases(),
        occupied::cases(),
        staging::cases(),
        running::cases(),
        general::cases(),
        joining::cases(),
        kept_files::cases(),
        controller::cases(),
        firewall::cases(),
        removing::cases(),
        restoring::cases(),
        restoring::guard_cases(),
        space::cases(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

#[test]
fn every_task_decides_as_its_table_says() {
    for case in all() {
        let scene = &case.scene;
        let decided = match &case.task {
            TaskKind::Host(task) => said(task.check(&scene.node(&scene.cluster_for(task.needs())))),
            TaskKind::Controller(task) => said(task.check(&scene.cluster_for(task.needs()))),
        };
        assert_eq!(decided, case.want, "{}: {}", case.task.name(), case.what);
    }
}

#[test]
fn every_task_has_a_case_with_something_to_do_and_one_with_nothing() {
    let cases = all();
    let mut lacking = Vec::new();
    for name in TaskKind::names() {
        let mut own = cases.iter().filter(|case| case.task.name() == name);
        if !own.clone().any(|case| matches!(case.want, Want::Nothing | Want::Probe)) {
            lacking.push(format!("`{name}` has no case with nothing to do"));
        }
        if !own.any(|case| case.want != Want::Nothing) {
            lacking.push(format!("`{name}` has no case with something to do"));
        }
    }
    assert!(lacking.is_empty(), "{}", lacking.join("\n"));
}

/// Changes appear in plans, logs and JSON, so each is a phrase on one line, without a full stop and without keys.
#[test]
fn changes_are_phrases_without_secrets() {
    for case in all() {
        let Want::Changes(changes) = &case.want else { continue };
        for change in changes {
            assert!(!change.ends_with('.') && !change.contains('\n'), "{change}");
        }
        let cluster = case.scene.cluster();
        let TaskKind::Host(task) = &case.task else { continue };
        let Ok(Decision::Do(_, changes)) = task.check(&case.scene.node(&cluster)) else { continue };
        assert!(!format!("{changes:?}").contains("PRIVATE"), "{}", case.task.name());
    }
}

/// A check fails if something that it needs is missing.
#[test]
fn a_task_without_the_facts_that_it_needs_fails() {
    let forgotten = |flag: &str| fails(&format!("internal error: the task does not request `{flag}`"));
    for (name, _) in HostTaskKind::ABOUT {
        let Ok(entry) = serde_json::from_str::<Entry>(&format!("\"{name}\"")) else { continue };
        let TaskKind::Host(task) = entry.task else { continue };
        let Needs { desired, installed, .. } = task.needs();
        let scene = Scene { desired: std::collections::BTreeMap::new(), ..Scene::deployed() };
        let cluster = scene.cluster();
        let decided = task.check(&scene.node(&cluster));
        if desired || installed {
            let flag = if desired { "desired" } else { "installed" };
            assert_eq!(said(decided), forgotten(flag), "{name}");
        }
    }
    for (written, flag) in [
        ("certificates", "pki"),
        ("fetch_release", "releases"),
        (r#"{"snapshot": {"before": "destroy"}}"#, "snapshots"),
        ("schedule_backups", "backup_job"),
    ] {
        let scene = Scene::deployed();
        let cluster = scene.cluster_for(Needs::default());
        let decided = match task(written) {
            TaskKind::Host(task) => task.check(&scene.node(&cluster)),
            TaskKind::Controller(task) => task.check(&cluster),
        };
        assert_eq!(said(decided), forgotten(flag), "{written}");
    }
}

/// The exit status of a refusal, and its hint.
fn refusal(case: &Case, cluster: &Cluster<'_>) -> (common::error::ExitStatus, Option<String>) {
    let decided = match &case.task {
        TaskKind::Host(task) => task.check(&case.scene.node(cluster)),
        TaskKind::Controller(task) => task.check(cluster),
    };
    match decided {
        Err(error) => (error.exit(), error.hint()),
        Ok(decision) => panic!("{}: {decision:?}", case.what),
    }
}
