//! Joins the hosts' records of a run into one entry.

use crate::cli::terminal::times;
use hosts::fleet::Note;
use model::history::{Changes, Effect, short_run_id};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A run, as the hosts recorded it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry {
    /// The earliest record of the run.
    pub first: Note,
    /// The exit code and the result on each host that has a record; `None` if the host has none of the end.
    pub ends: BTreeMap<String, Option<(u8, String)>>,
    /// The highest exit code, if any record has the end.
    pub exit: Option<u8>,
    pub changes: Changes,
}

/// Combines the records of all hosts, the newest run first.
pub(super) fn merge_records(records: Vec<(String, Vec<Note>)>) -> Vec<Entry> {
    let mut notes_by_run: BTreeMap<String, Vec<Note>> = BTreeMap::new();
    for (host, notes) in records {
        for note in notes {
            notes_by_run.entry(note.run.clone()).or_default().push(note.into_copy(&host));
        }
    }
    let mut entries: Vec<Entry> = notes_by_run.into_values().filter_map(Entry::of).collect();
    entries.sort_by(|one, other| (other.first.time, &other.first.run).cmp(&(one.first.time, &one.first.run)));
    entries
}

impl Entry {
    /// `notes` are copies of the records of one run.
    fn of(mut notes: Vec<Note>) -> Option<Self> {
        notes.sort_by_key(|note| note.time);
        let exit = notes.iter().filter_map(|note| note.exit).max();
        let mut entry =
            Self { first: notes.first()?.clone(), ends: BTreeMap::new(), exit, changes: Changes::default() };
        for note in &notes {
            // What was planned counts only if nothing says what has happened.
            if note.exit.is_some() || exit.is_none() {
                entry.changes.merge(&note.changes);
            }
            let Some(host) = &note.host else { continue };
            let end = entry.ends.entry(host.clone()).or_default();
            if let Some(exit) = note.exit {
                *end = Some((exit, note.result.clone().unwrap_or_default()));
            }
        }
        if exit.is_none() {
            entry.mark_unreached_hosts();
        }
        Some(entry)
    }

    /// A killed run has not changed a host on which it has recorded no start.
    fn mark_unreached_hosts(&mut self) {
        for change in &mut self.changes.keys {
            for (host, effect) in &mut change.hosts {
                if !self.ends.contains_key(host) {
                    *effect = Effect::Untouched;
                }
            }
        }
    }

    pub fn has_id(&self, id: &str) -> bool {
        self.first.run == id || short_run_id(&self.first.run) == id
    }

    /// The hosts that have a record, and those of which a record tells.
    pub fn list_hosts(&self) -> BTreeSet<&str> {
        self.ends.keys().chain(self.changes.effects.keys()).map(String::as_str).collect()
    }

    /// The result on a host in a few words. Entries of earlier releases, and commands such as `exec`, have no effects.
    pub fn name_result_on(&self, host: &str) -> &str {
        match (self.changes.effects.get(host), self.ends.get(host)) {
            (Some(effect), _) => effect.words(),
            (None, Some(Some((_exit, result)))) => result,
            (None, _) => "not finished",
        }
    }

    /// The changes in one line, or else the command line.
    pub fn summarize(&self) -> String {
        let changes = self.changes.summarize();
        let invocation = &self.first.invocation;
        let mut parts = Vec::new();
        if let Some(playbook) = &invocation.playbook {
            parts.push(format!("playbook `{playbook}`"));
        }
        if changes.is_empty() {
            parts.extend(invocation.command_line.clone());
        } else {
            parts.push(changes);
        }
        parts.join("; ")
    }

    pub fn to_json(&self) -> Value {
        let describe_host = |host: &str| {
            let end = self.ends.get(host).and_then(Option::as_ref);
            let effect = self.changes.effects.get(host);
            // A host without a record of its own has the run's exit code, and its effect as the result.
            let (exit, result) = match end {
                Some((exit, result)) => (Some(*exit), Some(result.as_str())),
                None if self.ends.contains_key(host) => (None, None),
                None => (self.exit, effect.map(|effect| effect.words())),
            };
            json!({ "host": host, "exit": exit, "result": result, "effect": effect })
        };
        let Note { time, run, by, from, command, version, invocation, .. } = &self.first;
        let commit = invocation.commit.as_ref();
        json!({
            "v": 1, "run": run, "time": times::rfc3339(*time), "command": command, "by": by, "from": from, "version": version,
            "hosts": self.list_hosts().into_iter().map(describe_host).collect::<Vec<_>>(),
            "command_line": invocation.command_line, "playbook": invocation.playbook, "reason": invocation.reason,
            "commit": commit.map(|commit| &commit.id), "modified": commit.map(|commit| commit.is_modified),
            "summary": self.summarize(), "keys": self.changes.keys, "actions": self.changes.actions,
            "failures": self.changes.failures,
        })
    }
}
