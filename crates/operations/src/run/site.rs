//! What a run works with: the hosts, and the user. The simulation has its own of both.

use super::outcome::{NotStarted, Outcome};
use super::side_steps::SideStep;
use crate::engine::{Plan, World};
use crate::planner::evidence::{Evidence, Need};
use crate::planner::next_pass::Remark;
use crate::planner::pass::Pass;
use crate::request::Request;
use common::error::Error;
use hosts::fleet::TaskError;
use model::cluster::Scope;
use model::host::HostFacts;
use model::inventory::Inventory;
use std::sync::Arc;

/// The hosts of all passes. Their connections and locks last until the run ends.
pub trait Site {
    type World: World;

    /// The hosts of the current scope.
    fn world(&self) -> &Self::World;

    /// Turns to another scope. After [`Site::lock`], its hosts are locked, too.
    fn enter(&mut self, scope: &Scope) -> impl Future<Output = Result<(), TaskError>>;

    /// Locks the hosts, and drops what was observed before.
    fn lock(&mut self) -> impl Future<Output = Result<(), TaskError>>;

    /// Waits for a limited time if a member was defragmenting itself when the hosts were locked.
    fn await_end_of_maintenance(&self) -> impl Future<Output = Result<(), TaskError>> {
        std::future::ready(Ok(()))
    }

    /// The inventory of the current scope. One without a version gets that of its cluster.
    fn inventory(&mut self) -> impl Future<Output = Result<Arc<Inventory>, TaskError>>;

    /// Adds what a decision needs to the evidence.
    fn find_out(&mut self, need: Need, evidence: &mut Evidence) -> impl Future<Output = Result<(), TaskError>>;

    /// Whether [`Site::find_out`] gets the snapshot of a member's data by a copy on its host. That needs the user's consent, and a
    /// dry run ends before it.
    fn copies_data(&self) -> bool {
        true
    }

    /// Fails if the hosts' history shows that the request would undo a later deploy with an old copy of the inventory.
    fn refuse_old_inventory(
        &self,
        _request: &Request,
        _passes: &[Pass],
        _evidence: &Evidence,
    ) -> impl Future<Output = Result<(), TaskError>> {
        std::future::ready(Ok(()))
    }

    /// The warning if the hosts' history suggests that this plan comes from an old copy of the inventory.
    fn warning_about(&self, _request: &Request, _plan: &Plan) -> impl Future<Output = Option<String>> {
        std::future::ready(None)
    }

    /// What the hosts of the current scope showed when they were last observed. No host is asked for that.
    fn last_facts(&self) -> impl Future<Output = Vec<Arc<HostFacts>>> {
        std::future::ready(Vec::new())
    }

    /// Takes a step that no playbook has. A site that is only previewed gets none.
    fn take_side_step(&mut self, _step: &SideStep) -> impl Future<Output = Result<(), TaskError>> {
        std::future::ready(Ok(()))
    }

    /// From now on, no silent host gets more than the short wait.
    fn do_without_silent_hosts(&self) {}

    /// Lets the run check and stage during the wait for silent hosts. The engine finishes that wait before it does more.
    fn begin_head_start(&self) {}

    /// Finishes that wait, and returns the names of the hosts that seemed silent but have answered in time.
    fn take_passed_over_live_hosts(&self) -> impl Future<Output = Vec<String>> {
        std::future::ready(Vec::new())
    }

    /// Called before a pass changes anything.
    fn begin(&mut self, _pass: &Pass) -> impl Future<Output = ()> {
        std::future::ready(())
    }
}

/// The user who made the request.
pub trait User {
    /// Whether the user wants to see the plan before anything changes.
    fn reviews(&self) -> bool;

    /// Shows the plan, and asks. Returns false if the plan is the run's result: it has failed, or has nothing to do.
    fn confirm(&self, preview: &Outcome) -> impl Future<Output = Result<bool, NotStarted>>;

    /// Asks whether the cluster may lose this. No plan can be shown before that.
    fn accept(&self, loss: &str) -> impl Future<Output = Result<(), NotStarted>>;

    /// Whether [`User::allows_takeover`] shows a question.
    fn is_asked_about_takeover(&self) -> bool {
        false
    }

    /// Asks whether members that something else has set up may be taken over. Returns false if there is nobody to ask.
    fn allows_takeover(&self) -> impl Future<Output = Result<bool, NotStarted>> {
        std::future::ready(Ok(false))
    }

    fn tell(&self, remark: &Remark);

    /// Brings the inventory's file up to date after a pass.
    ///
    /// # Errors
    /// It cannot be written, which ends the run.
    fn record(&self, pass: &Pass) -> Result<(), Error>;
}
