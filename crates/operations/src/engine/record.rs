//! Reports events during a run, and collects the results for its end.

use super::failure::{Failure, RaisedBy};
use super::plan::{Pending, Plan};
use crate::tasks::Summary;
use diagnosis::refusal::Refusal;
use hosts::fleet::TaskError;
use model::cluster::{Change, Cluster};
use model::inventory::Host;
use report::{Event, Outcome};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Reports and counts events.
pub(super) struct Record<'a> {
    report: &'a dyn Fn(Event),
    /// The changes that were made.
    pub plan: RefCell<Plan>,
    /// The events of refusals whose commands are not checked yet.
    pub withheld: RefCell<Vec<(Event, Refusal)>>,
    /// The number of changes that were made.
    pub changes: Cell<usize>,
    /// The hosts on which a change has failed while it was made or verified.
    pub partly_changed: RefCell<Vec<String>>,
    /// The members that a rolling play is changing: when their turn began, and what was changed.
    turns: RefCell<BTreeMap<String, (Instant, Vec<Change>)>>,
    warned: RefCell<Vec<(String, String)>>,
    /// The titles of the running tasks, by host and task.
    titles: RefCell<BTreeMap<(String, String), String>>,
}

impl<'a> Record<'a> {
    pub fn new(report: &'a dyn Fn(Event)) -> Self {
        Self {
            report,
            plan: RefCell::default(),
            withheld: RefCell::default(),
            changes: Cell::default(),
            partly_changed: RefCell::default(),
            turns: RefCell::default(),
            warned: RefCell::default(),
            titles: RefCell::default(),
        }
    }

    /// Notes the title under which the next result of this task is shown.
    pub fn set_title(&self, host: &str, task: &str, title: Option<&str>) {
        if let Some(title) = title {
            self.titles.borrow_mut().insert((host.to_owned(), task.to_owned()), title.to_owned());
        }
    }

    pub fn started(&self, host: &str, task: &str) -> Instant {
        (self.report)(Event::TaskStarted { host: host.to_owned(), task: task.to_owned() });
        Instant::now()
    }

    pub fn finished(&self, host: &str, task: &str, begun: Instant, result: Result<&[Summary], &TaskError>) {
        let outcome = match result {
            Ok([]) => Outcome::Ok,
            Ok(changes) => {
                self.changes.update(|before| before + changes.len());
                Outcome::Changed { changes: changes.iter().map(|change| change.text.clone()).collect() }
            }
            Err(error) => Outcome::of_error(error),
        };
        let seconds = begun.elapsed().as_secs_f64();
        let title = self.titles.borrow_mut().remove(&(host.to_owned(), task.to_owned()));
        let event = Event::TaskFinished { host: host.to_owned(), task: task.into(), title, outcome, seconds };
        match result.err().and_then(TaskError::refusal) {
            Some(refusal) if refusal.commands().next().is_some() => {
                self.withheld.borrow_mut().push((event, refusal.clone()))
            }
            _ => (self.report)(event),
        }
    }

    pub fn turn_begins(&self, host: &str) {
        self.turns.borrow_mut().insert(host.to_owned(), (Instant::now(), Vec::new()));
    }

    /// Notes a change that was made.
    pub fn changed(&self, host: &str, task: &str, change: Change, parts: &[Summary]) {
        if let Some((_, changes)) = self.turns.borrow_mut().get_mut(host) {
            // A user's commands may be all that happens in a turn. Other harmless changes are not worth a word.
            let is_first_command = task == "command" && !changes.contains(&Change::Harmless);
            if change.done().is_some() || is_first_command {
                changes.push(change);
            }
        }
        let pending = |summary| Pending { host: host.to_owned(), task: task.to_owned(), change, summary };
        self.plan.borrow_mut().add(parts.iter().cloned().map(pending));
    }

    /// Notes the number of voters after a change of this cluster's member list.
    pub fn count_votes(&self, cluster: &Cluster<'_>, host: Option<&Host>, change: Change) {
        let Some(members) = cluster.members.as_deref() else { return };
        let votes = host.and_then(|host| members.member(&host.name)).is_some_and(|member| members.votes(member));
        let after = match change {
            Change::Promote => members.voters() + 1,
            Change::RemoveMember if votes => members.voters().saturating_sub(1),
            _ => return,
        };
        let all = &mut self.plan.borrow_mut().votes;
        all.extend(all.is_empty().then_some(members.voters()));
        all.push(after);
    }

    /// Reports a turn after which the member is as it should be, unless nothing was changed.
    pub fn turn_ends(&self, host: &str) {
        let Some((begun, changes)) = self.turns.borrow_mut().remove(host) else { return };
        if changes.is_empty() {
            return;
        }
        // A command after a stop does not start the member.
        let last_change_of_member = changes.iter().rfind(|change| **change != Change::Harmless);
        let healthy = (last_change_of_member != Some(&Change::Stop)).then_some("healthy");
        let words: Vec<&str> =
            changes.iter().map(|change| change.done().unwrap_or("commands ran")).chain(healthy).collect();
        self.turn_finished(host, &words, begun);
    }

    /// Reports that a member runs with the files from before its last change.
    pub fn rolled_back(&self, host: &str, begun: Instant) {
        self.turns.borrow_mut().remove(host);
        self.turn_finished(host, &["rolled back", "healthy with its previous configuration"], begun);
    }

    fn turn_finished(&self, host: &str, changes: &[&str], begun: Instant) {
        let changes = changes.iter().map(|&change| change.to_owned()).collect();
        let seconds = begun.elapsed().as_secs_f64();
        (self.report)(Event::TurnFinished { host: host.to_owned(), changes, seconds });
    }

    /// Reports a failure that does not belong to a task.
    pub fn failed(&self, host: &str, task: &str, error: TaskError) -> Failure {
        self.finished(host, task, Instant::now(), Err(&error));
        Failure { host: host.to_owned(), task: task.to_owned(), raised_by: RaisedBy::Engine, source: error }
    }

    pub fn warn(&self, host: &str, messages: Vec<String>) {
        for message in messages {
            let said = (host.to_owned(), message);
            let mut warned = self.warned.borrow_mut();
            if !warned.contains(&said) {
                (self.report)(Event::Warning { host: Some(said.0.clone()), message: said.1.clone() });
                warned.push(said);
            }
        }
    }

    pub fn progress(&self, host: &str, task: &str, message: &str) {
        (self.report)(Event::progress(host, task, message, None, None));
    }
}
