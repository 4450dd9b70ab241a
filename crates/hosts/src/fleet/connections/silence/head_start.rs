//! Lets a run prepare its change during the wait for silent hosts.
//!
//! With a head start, a call to a host that seems silent fails early. The run checks and stages as if that host were gone, and waits
//! for the rest of the time before it changes a member. If the host answers within that time, the run decides again.

use super::machine::Machine;
use super::{Silence, lock};
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How long a host has to be silent before the run goes ahead. Each route has been tried by then.
const SHORTEST_WAIT: Duration = Duration::from_millis(700);

/// Clones share their state. By default, the run has no head start.
#[derive(Debug, Clone, Default)]
pub(super) struct HeadStart(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    is_on: bool,
    /// A login takes several round trips, so a live host on the same link has answered by its end.
    has_logged_in_anywhere: bool,
}

impl HeadStart {
    pub fn begin(&self) {
        self.0.send_modify(|state| state.is_on = true);
    }

    pub fn end(&self) {
        self.0.send_modify(|state| state.is_on = false);
    }

    pub fn note_login(&self) {
        self.0.send_modify(|state| state.has_logged_in_anywhere = true);
    }

    /// Never returns without a head start.
    pub async fn wait_until_run_may_go_ahead(&self, silent_since: Instant) {
        sleep_until(silent_since + SHORTEST_WAIT).await;
        // This fails only without a sender, and `self` has one.
        let _ = self.0.subscribe().wait_for(|state| state.is_on && state.has_logged_in_anywhere).await;
    }
}

impl Silence {
    /// Cuts the short waits for silent hosts even shorter, until [`Self::end_head_start`].
    pub fn begin_head_start(&self) {
        self.head_start.begin();
    }

    /// Waits until each host that the head start has passed over has had its full time, or has answered.
    pub async fn end_head_start(&self) {
        self.head_start.end();
        let machines: Vec<Arc<Machine>> = lock(&self.machines).values().cloned().collect();
        join_all(machines.iter().map(|machine| machine.finish_skipped_waits())).await;
    }

    /// Whether a host that the head start has passed over has answered in time.
    #[must_use]
    pub fn has_passed_over_live_host(&self) -> bool {
        lock(&self.machines).values().any(|machine| machine.has_answered_in_skipped_wait())
    }

    /// Returns the names of those hosts, and treats them from now on like any host that has answered.
    #[must_use]
    pub fn take_passed_over_live_hosts(&self) -> Vec<String> {
        let mut names = Vec::new();
        for machine in lock(&self.machines).values() {
            if machine.has_answered_in_skipped_wait() {
                machine.forget_skipped_waits();
                names.push(machine.name.clone());
            }
        }
        names
    }
}
