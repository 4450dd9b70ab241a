//! `start_dependents`: starts the units that systemd has stopped with the member, and waits until they are active.

use crate::tasks::scripts::StartDependentsScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};
use model::host::HostFacts;
use report::one_line;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartDependents;

/// The warnings for a member that stops for good.
pub(crate) fn left_stopped(facts: &HostFacts) -> Vec<String> {
    let units = facts.unit.dependents.union(&facts.service.stopped_dependents);
    units.map(|unit| stays_stopped(unit)).collect()
}

pub(crate) fn stays_stopped(unit: &str) -> String {
    if unit == model::host::API_SERVER {
        return "its API server stays stopped: both manifests are parked until the host has a member again".to_owned();
    }
    format!("`{unit}` depends on this member, and stays stopped until you start it")
}

impl HostTask for StartDependents {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let facts = node.facts;
        if facts.service.stopped_dependents.is_empty() || !facts.unit.ready() || facts.restores.fenced {
            return Ok(Decision::Nothing);
        }
        if !node.host.supervisor().uses_systemd() && !super::pod::is_fit_for_api_server(node) {
            return Ok(Decision::Nothing);
        }
        let units = Vec::from_iter(facts.service.stopped_dependents.iter().cloned()).join(", ");
        Ok(Decision::one(Change::StartDependents, format!("start {units} again")))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        if !node.host.supervisor().uses_systemd() {
            return super::pod::start_api_server(node, context).await;
        }
        let limit = context.fleet.options.health_timeout;
        let text = member_script(node.host, StartDependentsScript { limit: &limit.as_secs() }.section());
        context.progress("waiting for the units that depend on etcd");
        let inactive =
            context.output(Script::new("start the units that depend on etcd", &text).extend_limit(limit)).await?;
        if inactive.trim().is_empty() {
            return Ok(());
        }
        let units = one_line(inactive.trim());
        Err(TaskError::problem(
            ExitStatus::Failed,
            format!("etcd serves again, but units that stopped with it are not active: {units}"),
            "`systemctl status` on that host says why; start them before you go on. `--health-timeout` gives them more time",
        ))
    }
}
