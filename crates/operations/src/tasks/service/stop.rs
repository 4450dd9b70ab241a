//! `stop`: stops the member. A reboot starts it again.
//!
//! The engine checks the quorum gate first, unless the user confirmed an outage.

use crate::tasks::install::rollback::parameters;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode};
use serde::Deserialize;
use std::time::Duration;

/// The time limit. systemd kills a member after 20 seconds.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// Stop the member.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stop {}

impl HostTask for Stop {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let unit = &node.facts.unit;
        // A crashed member has no process now, but systemd is about to start it again, unless it has given up.
        let idle = unit.stopped() || unit.active == "failed";
        Ok(if idle { Decision::Nothing } else { Decision::one(Change::Stop, "stop etcd") })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        stop(node, context).await
    }
}

/// Stops the member, and waits until it has ended.
pub(crate) async fn stop(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    context.progress("waiting until it has ended");
    // The rollback timer must not start the member. An unconfirmed change stays unconfirmed.
    let text = "note_dependents\nsystemctl stop \"$TIMER.timer\" 2>/dev/null || :\nstop_member\n";
    context.run(Script::new("stop etcd", &parameters(node.host, &[], text)).extend_limit(LIMIT)).await
}
