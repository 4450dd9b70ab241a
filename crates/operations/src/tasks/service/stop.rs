//! `stop`: stops the member. If another unit would start it again, its start is blocked. A reboot starts it again.
//!
//! The engine checks the quorum gate first, unless the user confirmed an outage.

use crate::tasks::scripts::{StopScript, WouldBeStartedScript};
use crate::tasks::{Decision, HostTask, Summary, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};
use serde::Deserialize;
use std::time::Duration;

/// The time limit. systemd kills a member after 20 seconds.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// Stop the member.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stop {}

/// Whether the probe has found a unit that would start the member again, and nothing blocks that start yet.
fn needs_block(node: &HostNode<'_>) -> bool {
    node.probe == Some(0) && node.facts.service.start_blocks.is_empty()
}

impl HostTask for Stop {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        if !node.facts.unit.is_loaded() || !node.facts.service.start_blocks.is_empty() {
            return None;
        }
        Some(WouldBeStartedScript { unit: &node.layout().unit }.text())
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let unit = &node.facts.unit;
        // A crashed member has no process now, but systemd is about to start it again, unless it has given up.
        let idle = unit.stopped() || unit.active == "failed";
        let mut changes = Vec::new();
        if !idle {
            changes.push(Summary::new("stop etcd"));
        }
        if needs_block(node) {
            changes.push(Summary::new("block its start, since another unit would start it again"));
        }
        Ok(Decision::all(Change::Stop, changes))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        stop(node, context, needs_block(node)).await
    }
}

/// Stops the member, and waits until it has ended. With `blocks_start`, no other unit can start it before a reboot.
pub(crate) async fn stop(node: &HostNode<'_>, context: &TaskContext<'_>, blocks_start: bool) -> Result<(), TaskError> {
    context.progress("waiting until it has ended");
    let blocks = if blocks_start { "yes" } else { "" };
    let text = member_script(node.host, StopScript { blocks: &blocks }.section());
    context.run(Script::new("stop etcd", &text).extend_limit(LIMIT)).await
}
