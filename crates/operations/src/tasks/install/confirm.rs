//! `confirm`: the member is healthy with its last change, so its rollback timer is stopped.

use crate::tasks::scripts::ConfirmScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};

/// Stop the rollback timer of a healthy member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Confirm {
    /// Confirm even if the process does not run with the active files.
    pub always: bool,
}

impl HostTask for Confirm {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let facts = node.facts;
        Ok(if facts.kept().is_some() && (self.always || facts.runs_active()) {
            Decision::one(Change::Confirm, "confirm the change: stop the rollback timer")
        } else if facts.config.rolled_back.is_some() && facts.unit.ready() {
            // The run has already reported the rollback.
            Decision::one(Change::Confirm, "forget the change that the host rolled back by itself")
        } else {
            Decision::Nothing
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = member_script(node.host, ConfirmScript.section());
        context.run(Script::new("confirm the change", &text)).await
    }
}
