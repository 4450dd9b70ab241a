//! Loads playbooks.

use super::embedded::embedded;
use super::model::{Hooks, LEADER, NamedTask, Play, Playbook, Tasks};
use crate::files::read_document;
use crate::tasks::{Entry, HostTaskKind, Mode, TaskKind};
use common::words::quoted;
use model::yaml::{At, DocumentError, Field, Format, Problem, Texts};
use serde::Deserialize;
use std::collections::HashSet;
use std::path::Path;

const FORMAT: Format = Format {
    name: "playbook",
    starter: "`etcd-ha playbook show deploy` prints the one that `etcd-ha deploy` runs, to begin with",
    respell: |_| {},
};

#[derive(Deserialize)]
struct WrittenPlaybook {
    name: String,
    plays: At<Vec<Field<WrittenPlay>>>,
}

type Entries = Vec<Field<Entry>>;

#[derive(Deserialize)]
struct WrittenPlay {
    name: String,
    #[serde(default)]
    hosts: Field<Texts>,
    #[serde(default)]
    mode: Field<Mode>,
    tasks: At<Entries>,
    #[serde(default)]
    before: Field<Entries>,
    #[serde(default)]
    after: Field<Entries>,
}

impl Playbook {
    /// Loads a playbook file.
    ///
    /// # Errors
    /// The file cannot be read, or has problems. The error has all of them.
    pub fn load(path: &Path) -> Result<Self, DocumentError> {
        Self::parse(path, &read_document(FORMAT, path)?)
    }

    /// The embedded playbook of this name.
    ///
    /// # Errors
    /// There is none.
    pub fn built_in(name: &str) -> Result<Self, DocumentError> {
        Self::parse(format!("playbooks/{name}.yaml"), embedded(name).unwrap_or_default())
    }

    /// Reads a playbook from its text. `path` is for messages.
    ///
    /// # Errors
    /// The text has problems. The error has all of them.
    pub fn parse(path: impl AsRef<Path>, text: &str) -> Result<Self, DocumentError> {
        FORMAT.parse(path.as_ref(), text, |written: WrittenPlaybook, _, problems| {
            if written.plays.value.is_empty() {
                problems.push(Problem::new("there are no plays", written.plays.span));
            }
            let written_plays = written.plays.value.into_iter().filter_map(Field::value);
            Self::new(&written.name, written_plays.map(|play| check(play, problems)).collect())
        })
    }
}

/// Checks a play. The result is only valid if there are no problems.
fn check(play: WrittenPlay, problems: &mut Vec<Problem>) -> Play {
    if play.tasks.value.is_empty() {
        problems.push(Problem::new(format!("play {} has no tasks", quoted(&play.name)), play.tasks.span.clone()));
    }
    let mode = play.mode.at.as_ref().map(|mode| mode.value).unwrap_or_default();
    for (key, tasks) in [("before", &play.before), ("after", &play.after)] {
        if let Some(tasks) = tasks.at.as_ref().filter(|_| mode != Mode::Rolling) {
            let message = format!("`{key}` is only allowed in a play with `mode: rolling`");
            problems.push(Problem::new(message, tasks.span.clone()));
        }
    }
    let hosts = hosts(play.hosts, problems);
    if hosts.as_deref() == Some(&["controller".to_owned()]) {
        if let Some(mode) = play.mode.at {
            problems.push(Problem::new("a play on the controller has no mode", mode.span));
        }
        let tasks = tasks(play.tasks.value, problems, |task| match task {
            TaskKind::Controller(task) => Ok(task),
            TaskKind::Host(task) => {
                Err(format!("`{}` runs on hosts; put it into a play with `hosts: all`", task.name()))
            }
        });
        return Play { name: play.name, tasks: Tasks::Controller(tasks) };
    }
    let mut on_hosts = |entries: Entries| {
        tasks(entries, problems, |task| match task {
            TaskKind::Host(task) => task.misplaced(mode).map_or(Ok(task), Err),
            TaskKind::Controller(task) => {
                Err(format!("`{}` runs on the controller; put it into a play with `hosts: controller`", task.name()))
            }
        })
    };
    let tasks: Vec<NamedTask<HostTaskKind>> = on_hosts(play.tasks.value);
    let hooks = Hooks {
        before: on_hosts(play.before.value().unwrap_or_default()),
        after: on_hosts(play.after.value().unwrap_or_default()),
    };
    Play { name: play.name, tasks: Tasks::Hosts { hosts, mode, tasks, hooks } }
}

/// The names of the hosts, or `None` for all.
fn hosts(written: Field<Texts>, problems: &mut Vec<Problem>) -> Option<Vec<String>> {
    let At { value: Texts(names), span } = written.at?;
    if names.is_empty() {
        problems.push(Problem::new("there is no host in the list", span));
    }
    let mut unique = HashSet::new();
    for At { value: name, span } in &names {
        if names.len() > 1 && ["all", "controller", LEADER].contains(&name.as_str()) {
            let message = format!("`{name}` cannot be combined with hosts; write `hosts: {name}`");
            problems.push(Problem::new(message, span.clone()));
        }
        if !unique.insert(name) {
            problems.push(Problem::new(format!("host {} is given twice", quoted(name)), span.clone()));
        }
    }
    let names: Vec<_> = names.into_iter().map(|name| name.value).collect();
    Some(names).filter(|names| *names != ["all"])
}

/// The tasks that `check` accepts. Its error is the message of a problem.
fn tasks<T>(
    entries: Entries,
    problems: &mut Vec<Problem>,
    check: impl Fn(TaskKind) -> Result<T, String>,
) -> Vec<NamedTask<T>> {
    let mut tasks = Vec::new();
    for At { value: Entry { title, task }, span } in entries.into_iter().filter_map(|entry| entry.at) {
        match check(task) {
            Ok(task) => tasks.push(NamedTask { title, task }),
            Err(message) => problems.push(Problem::new(message, span)),
        }
    }
    tasks
}
