//! `crash`: kills the member, and starts it again some seconds later, to see what clients notice.

use crate::tasks::scripts::CrashScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use diagnosis::refusal::ChangeObstacle;
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};
use serde::Deserialize;
use std::time::Duration;

/// The time limit. A member with a large database needs a while to start.
const LIMIT: Duration = Duration::from_secs(300);

/// Kill the member, and start it again 5 seconds later.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Crash {}

impl HostTask for Crash {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let members = node.cluster.inventory.hosts.len();
        if members < 3 {
            return Err(TaskError::refused(ChangeObstacle::TooSmallForDrill { members }));
        }
        if !node.facts.unit.ready() {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Crash, "kill etcd, and start it again 5 seconds later"))
    }

    fn verify(&self, _: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        context.progress("the member is down for 5 seconds");
        let text = member_script(node.host, CrashScript.section());
        context.run(Script::new("kill etcd and start it again", &text).extend_limit(LIMIT)).await
    }
}
