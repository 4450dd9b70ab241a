//! Reports events during a run, and collects the results for its end.

use super::failure::Failure;
use super::plan::{Pending, Plan};
use crate::cluster::Change;
use crate::fleet::TaskError;
use crate::report::{Event, Outcome, Reporter};
use crate::tasks::Summary;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Reports and counts events.
pub(super) struct Record<'a> {
    reporter: &'a Reporter,
    dry: bool,
    pub plan: RefCell<Plan>,
    /// The number of changes that were made.
    pub changes: Cell<usize>,
    /// Whether a member has joined or moved, or would.
    pub changes_endpoints: Cell<bool>,
    /// The members that a rolling play is changing: when their turn began, and what was changed.
    turns: RefCell<BTreeMap<String, (Instant, Vec<Change>)>>,
    warned: RefCell<Vec<(String, String)>>,
}

impl<'a> Record<'a> {
    pub fn new(reporter: &'a Reporter, dry: bool) -> Self {
        Self {
            reporter,
            dry,
            plan: RefCell::default(),
            changes: Cell::default(),
            changes_endpoints: Cell::default(),
            turns: RefCell::default(),
            warned: RefCell::default(),
        }
    }

    pub fn started(&self, host: &str, task: &str) -> Instant {
        self.reporter.emit(Event::TaskStarted { host: host.to_owned(), task: task.to_owned() });
        Instant::now()
    }

    pub fn finished(&self, host: &str, task: &str, begun: Instant, result: Result<&[Summary], &TaskError>) {
        let outcome = match result {
            Ok([]) => Outcome::Ok,
            Ok(changes) => {
                self.changes.update(|before| before + changes.len());
                Outcome::Changed { changes: changes.iter().map(|change| change.text.clone()).collect() }
            }
            Err(error) => {
                Outcome::Failed { error: common::error::line(error), hint: common::error::Explain::hint(error) }
            }
        };
        let event = Event::TaskFinished {
            host: host.to_owned(),
            task: task.to_owned(),
            outcome,
            seconds: begun.elapsed().as_secs_f64(),
        };
        // A dry run reports failures only. The plan shows the rest.
        if !self.dry || result.is_err() {
            self.reporter.emit(event);
        }
    }

    pub fn turn_begins(&self, host: &str) {
        self.turns.borrow_mut().insert(host.to_owned(), (Instant::now(), Vec::new()));
    }

    /// Notes a change in a member's turn.
    pub fn changed(&self, host: &str, change: Change) {
        self.note_endpoints(change);
        if let (Some((_, changes)), Some(_)) = (self.turns.borrow_mut().get_mut(host), change.done()) {
            changes.push(change);
        }
    }

    fn note_endpoints(&self, change: Change) {
        let does = matches!(change, Change::AddMember | Change::Promote | Change::MoveMember);
        self.changes_endpoints.update(|before| before || does);
    }

    /// Reports a turn after which the member is as it should be, unless nothing was changed.
    pub fn turn_ends(&self, host: &str) {
        let Some((begun, changes)) = self.turns.borrow_mut().remove(host) else { return };
        let Some(last) = changes.last() else { return };
        let healthy = (*last != Change::Stop).then_some("healthy");
        let words: Vec<&str> = changes.iter().filter_map(|change| change.done()).chain(healthy).collect();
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
        self.reporter.emit(Event::TurnFinished { host: host.to_owned(), changes, seconds });
    }

    /// Reports a failure that does not belong to a task.
    pub fn failed(&self, host: &str, task: &str, error: TaskError) -> Failure {
        self.finished(host, task, Instant::now(), Err(&error));
        Failure { host: host.to_owned(), task: task.to_owned(), source: error }
    }

    pub fn warn(&self, host: &str, messages: Vec<String>) {
        for message in messages {
            let said = (host.to_owned(), message);
            let mut warned = self.warned.borrow_mut();
            if !warned.contains(&said) {
                self.reporter.emit(Event::Warning { host: Some(said.0.clone()), message: said.1.clone() });
                warned.push(said);
            }
        }
    }

    /// Adds changes to the plan. A change that a later play finds again counts once.
    pub fn pending(&self, host: &str, task: &str, change: Change, parts: &[Summary]) {
        self.note_endpoints(change);
        let mut plan = self.plan.borrow_mut();
        for summary in parts {
            let same = |old: &Pending| old.host == host && old.task == task && old.summary.text == summary.text;
            if !plan.pending.iter().any(same) {
                let (host, task, summary) = (host.to_owned(), task.to_owned(), summary.clone());
                plan.pending.push(Pending { host, task, change, summary });
            }
        }
    }

    pub fn progress(&self, host: &str, task: &str, message: &str) {
        self.reporter.emit(Event::TaskProgress {
            host: host.to_owned(),
            task: task.to_owned(),
            message: message.to_owned(),
            done: None,
            total: None,
        });
    }
}
