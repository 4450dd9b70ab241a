//! `stop`: stops the member. If another unit would start it again, its start is blocked. A reboot starts it again.
//!
//! The engine checks the quorum gate first, unless the user confirmed an outage.

use crate::tasks::scripts::{StopScript, WouldBeStartedScript};
use crate::tasks::{Decision, HostTask, Summary, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::start_hazard::find_start_hazard;
use model::cluster::{Change, HostNode};
use serde::Deserialize;
use std::time::Duration;

/// The time limit. systemd kills a member after 20 seconds.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);

/// Stop the member.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stop {}

/// Exit statuses of the probe, `would_be_started.sh`.
const WOULD_BE_STARTED: i64 = 0;
const STAYS_STOPPED: i64 = 1;

/// Returns why the member's next start has to be blocked. `None` if no other unit would start it, or a block exists.
fn find_reason_for_block(node: &HostNode<'_>) -> Option<&'static str> {
    if !node.facts.service.start_blocks.is_empty() {
        return None;
    }
    match node.probe? {
        STAYS_STOPPED => None,
        WOULD_BE_STARTED => Some("another unit would start it again"),
        _ => Some("systemd does not say whether another unit would start it again"),
    }
}

impl HostTask for Stop {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        if !node.host.supervisor().uses_systemd()
            || !node.facts.unit.is_loaded()
            || !node.facts.service.start_blocks.is_empty()
        {
            return None;
        }
        Some(WouldBeStartedScript { unit: &node.layout().unit }.text())
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        super::pod::require_stoppable_pod(node)?;
        let unit = &node.facts.unit;
        // A crashed member has no process now, but systemd is about to start it again, unless it has given up.
        let idle = unit.stopped() || unit.active == "failed";
        let mut changes = Vec::new();
        if !idle {
            changes.push(Summary::new("stop etcd"));
        }
        if let Some(reason) = find_reason_for_block(node) {
            changes.push(Summary::new(format!("block its start, since {reason}")));
        }
        Ok(Decision::all(Change::Stop, changes))
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        match find_start_hazard(node) {
            Some(hazard) => vec![format!("`start` will refuse this member, and its host should not reboot: {hazard}")],
            None if !node.host.supervisor().uses_systemd() => {
                vec!["etcd and the API server stay stopped until `etcd-ha start`, even after a reboot".to_owned()]
            }
            None => Vec::new(),
        }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        stop(node, context, find_reason_for_block(node).is_some()).await
    }
}

/// Stops the member, and waits until it has ended. With `blocks_start`, no other unit can start it before a reboot.
pub(crate) async fn stop(node: &HostNode<'_>, context: &TaskContext<'_>, blocks_start: bool) -> Result<(), TaskError> {
    context.progress("waiting until it has ended");
    let blocks = if blocks_start { "yes" } else { "" };
    let text = member_script(node.host, StopScript { blocks: &blocks }.section());
    context.run(Script::new("stop etcd", &text).extend_limit(LIMIT)).await
}
