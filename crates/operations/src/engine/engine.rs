//! What a run needs.

use super::unreached::UnreachedHost;
use crate::playbook::Playbook;
use crate::tasks::Decision;
use diagnosis::refusal::Refusal;
use futures::future::LocalBoxFuture;
use hosts::fleet::TaskError;
use model::cluster::Restriction;
use model::cluster::gate::{GateFn, Margin};
use model::host::HostFacts;
use model::inventory::Inventory;
use report::Event;
use std::time::Duration;
use tokio::sync::watch;

/// Everything that a run of a playbook needs.
pub struct Engine<'a, W> {
    /// The hosts and members.
    pub world: &'a W,
    /// The inventory.
    pub inventory: &'a Inventory,
    /// Receives the events of the run.
    pub report: &'a dyn Fn(Event),
    /// How long a member may take to become healthy.
    pub health_timeout: Duration,
    /// Decides whether a member may be taken down: [`model::cluster::gate::gate`]. The simulation replaces it with broken
    /// gates, to test that it detects them.
    pub gate: GateFn,
    /// Whether the user wants all members to be stopped. The gate is not asked then.
    pub outage: bool,
    /// Limits the changes, if something else manages the members.
    pub restriction: Option<&'a Restriction>,
    /// The playbook to run.
    pub playbook: &'a Playbook,
    /// The maximum number of hosts that a parallel play works on at once.
    pub forks: usize,
    /// The hosts that may be changed; empty means all. The other hosts are only observed.
    pub limit: &'a [String],
    /// The hosts that the planner could not observe. No task runs there, even if they answer by now.
    pub unreached_hosts: &'a [UnreachedHost],
    /// Asks the user before each member of a rolling play except the first.
    pub ask: Option<&'a Ask>,
    /// Becomes true when the user asks to stop.
    pub stop: watch::Receiver<bool>,
}

impl<W> Engine<'_, W> {
    /// Refuses a change that the restriction does not allow, on a host with these facts or from the controller.
    pub(super) fn require_allowed(&self, decided: &Decision, facts: Option<&HostFacts>) -> Result<(), TaskError> {
        match (self.restriction, decided) {
            (Some(restriction), Decision::Do(change, _)) if !restriction.allows(*change, facts) => {
                Err(Refusal::from(restriction.clone()).into())
            }
            _ => Ok(()),
        }
    }
}

/// Asks whether the next member's turn may begin.
pub type Ask = dyn Fn(Between) -> LocalBoxFuture<'static, bool>;

/// The pause between two members of a rolling play.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Between {
    /// The host whose turn has ended.
    pub done: String,
    /// The host whose turn is next.
    pub next: String,
    /// The gate's quorum margin for the next host.
    pub margin: Margin,
}
