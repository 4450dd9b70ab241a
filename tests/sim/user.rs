//! The user of a sequence, who reads each plan and each warning.

use crate::command::Command;
use crate::fault::Trigger;
use crate::found::agree_to_takeover;
use crate::site::Site;
use crate::style::{Style, steps};
use common::error::Error;
use operations::{NotStarted, Outcome, Pass, Remark, User};
use std::cell::RefCell;
use std::collections::BTreeSet;

pub struct Operator<'a> {
    pub site: &'a RefCell<Site>,
    pub command: &'a Command,
    /// The hosts of the inventory.
    pub hosts: &'a [usize],
    /// The answer to every question.
    pub agrees: bool,
    pub style: Style,
    /// The changes of members in the plans that the user has seen.
    pub seen: RefCell<BTreeSet<String>>,
}

impl Operator<'_> {
    /// Checks that a repair has asked about each of its changes.
    pub fn check_consent(&self, outcome: &Outcome) {
        if !matches!(self.command, Command::Repair) || !self.reviews() || outcome.dry {
            return;
        }
        if let Some(change) = steps(outcome).difference(&self.seen.borrow()).next() {
            self.site.borrow_mut().invariants.report(21, format!("no plan has shown {change}"));
        }
    }

    fn answer(&self, loses_writes: bool) -> Result<(), NotStarted> {
        if !self.agrees {
            return Err(NotStarted::Declined);
        }
        let Site { clients, machines, .. } = &mut *self.site.borrow_mut();
        clients.consent.loses_writes |= loses_writes;
        if let Command::Restore { without, .. } = self.command {
            let deleted =
                (0..machines.len()).filter(|place| !self.hosts.contains(place) && machines[*place].disk.data.is_some());
            clients.abandoned.extend(deleted.chain(without.iter().copied()));
        }
        Ok(())
    }
}

impl User for Operator<'_> {
    fn reviews(&self) -> bool {
        !self.agrees || self.style == Style::Terminal || matches!(self.command, Command::Restore { .. })
    }

    async fn confirm(&self, preview: &Outcome) -> Result<bool, NotStarted> {
        if preview.is_final() {
            return Ok(false);
        }
        self.seen.borrow_mut().extend(steps(preview));
        self.answer(preview.passes.iter().any(|planned| planned.pass.loss.is_some())).map(|()| true)
    }

    async fn accept(&self, loss: &str) -> Result<(), NotStarted> {
        self.answer(!loss.is_empty())
    }

    async fn allows_takeover(&self) -> Result<bool, NotStarted> {
        Ok(self.agrees && self.style == Style::Terminal && agree_to_takeover(&mut self.site.borrow_mut()))
    }

    fn tell(&self, remark: &Remark) {
        let lowers = matches!(remark, Remark::Warning(text) if text.contains("cannot raise the revision"));
        self.site.borrow_mut().clients.consent.lowers_revision |= lowers;
    }

    fn record(&self, pass: &Pass) -> Result<(), Error> {
        let mut site = self.site.borrow_mut();
        site.start_faults_at(Trigger::PassDone);
        if let Some(edit) = pass.edit.as_ref().filter(|_| !site.controller.dead) {
            assert!(edit.old == site.inventory || edit.new == site.inventory, "{edit:?}");
            site.inventory.clone_from(&edit.new);
        }
        Ok(())
    }
}
