//! Stops the units that depend on the member. That can take minutes, so the engine does it before it asks the gate for the last time.

use super::stop::LIMIT;
use crate::tasks::install::rollback::renewed;
use crate::tasks::scripts::StopDependentsScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StopDependents;

impl HostTask for StopDependents {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let unit = &node.facts.unit;
        if unit.dependents.is_empty() || !unit.ready() {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Harmless, "stop the units that depend on etcd"))
    }

    fn verify(&self, _node: &HostNode<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        if !node.host.supervisor().uses_systemd() {
            return super::pod::stop_api_server(node, context).await;
        }
        let script = StopDependentsScript { limit: &LIMIT.as_secs(), renew: &renewed(node) };
        let text = member_script(node.host, script.section());
        context.progress("stopping the units that depend on etcd");
        context.run(Script::new("stop the units that depend on etcd", &text).extend_limit(LIMIT)).await
    }
}
