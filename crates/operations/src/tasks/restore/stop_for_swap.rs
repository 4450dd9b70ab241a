//! `stop_for_swap`: stops and disables the member before its data is swapped, in either direction.

use super::restoring::{request, run};
use super::swap_back::UndoMethod;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::restore::Action;
use model::cluster::{Change, HostNode};
use model::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StopForSwap {}

impl HostTask for StopForSwap {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let may_run = !node.facts.unit.stopped() || node.facts.unit.is_enabled();
        let restore = request(node.cluster)?;
        let due = match (restore.action, node.restore_stage()) {
            (Action::Undo, _) if UndoMethod::choose(restore, node) == UndoMethod::KeepRunning => false,
            (Action::Undo, Some(Stage::Undoing)) => may_run,
            (Action::Undo, stage) => (Some(Stage::Stopped)..Some(Stage::Undoing)).contains(&stage),
            (_, Some(Stage::Stopped)) => may_run,
            (_, stage) => stage < Some(Stage::Stopped),
        };
        Ok(if due {
            Decision::one(Change::Stop, "stop etcd: clients cannot read or write from here on")
        } else {
            Decision::Nothing
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let restore = request(node.cluster)?;
        let undoes = restore.action == Action::Undo;
        if !undoes {
            // This machine will have to call the restored members. No check can ask for that, since a preview issues no certificates.
            context.fleet.credentials.get_valid().await?;
            // To give up on a host early only helps if the run can bring the old cluster back.
            if restore.old_cluster.is_some() {
                context.fleet.connections.watch_during_outage(node.host).await?;
            }
        }
        run(node, context, "stop etcd", if undoes { "take_down undoing" } else { "take_down stopped" }).await
    }
}
