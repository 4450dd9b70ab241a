//! The automatic rollback: a host returns to its last generation by itself, unless its member becomes healthy with the
//! new one.
//!
//! Before a change is activated, the host starts a transient timer that rolls it back. The controller stops the timer once
//! the member is healthy, and has the host roll back at once if it is not. If the controller dies or its connection breaks,
//! the timer runs the same script.

use crate::tasks::TaskContext;
use crate::tasks::scripts::RollBackNowScript;
use hosts::fleet::{LONGEST, TaskError};
use hosts::host::{Script, member_script, rollback_script};
use model::cluster::HostNode;
use model::desired::addresses::own_address;
use model::inventory::Host;
use std::time::Duration;

/// The time between the controller's timeout and that of the rollback timer.
pub const GRACE: Duration = Duration::from_secs(30);

/// A process that is starting makes progress if its work grows by this much in a second: a twentieth of a CPU.
pub const BUSY: u64 = 5;

/// How long the controller waits for the host's script, beyond the script's own limits.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// Returns the script that the host's rollback timer runs. `patience` is how long the controller waits for a healthy member.
pub fn timer_rollback_script(host: &Host, patience: Duration) -> String {
    rollback_script(host, &own_address(host).url(), (patience * LONGEST).as_secs(), 2 * BUSY)
}

/// The new timeout, in seconds, of the rollback timer of an earlier run. That timer is about to expire, so it is restarted before
/// the member. Empty if no earlier change is unconfirmed.
pub(crate) fn renewed(node: &HostNode<'_>) -> String {
    let turn = node.turn.filter(|_| node.facts.unconfirmed().is_some());
    turn.map(|turn| (turn.patience + GRACE).as_secs().to_string()).unwrap_or_default()
}

/// Returns the script with which the controller has the host roll back at once, without waiting for the timer.
pub fn roll_back_now_script(host: &Host) -> String {
    member_script(host, RollBackNowScript.section())
}

/// Has the host roll back its last change now.
///
/// # Errors
/// The host failed to do it, or cannot be reached.
pub async fn roll_back(context: &TaskContext<'_>, host: &Host) -> Result<(), TaskError> {
    let text = roll_back_now_script(host);
    context.run(Script::new("roll back the last change", &text).extend_limit(LIMIT)).await
}
