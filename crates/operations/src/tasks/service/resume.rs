//! `resume`: continues a member whose process a signal has stopped, or whose control group is frozen.

use super::wait_healthy::readiness;
use crate::tasks::scripts::ResumeScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode};

/// Continue the member's process if it is suspended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resume;

impl HostTask for Resume {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.facts.runtime.suspension.is_none() {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Resume, "continue etcd's process"))
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.facts.runtime.suspension.is_some() { self.check(node) } else { readiness(node) }
    }

    fn comes_up_later(&self) -> bool {
        true
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = ResumeScript { unit: &node.layout().unit, etcd_pid: &node.facts.runtime.pid }.text();
        context.run(Script::new("continue etcd", &text)).await
    }
}
