//! `stop_found`: stops and disables an adopted member whose data is about to be moved, and gives that data to our user.

use super::stop::LIMIT;
use crate::tasks::scripts::StopFoundScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};
use model::desired::unit::give_data_command;
use model::host::USER;
use serde::Deserialize;

/// Stop an adopted member, also for reboots.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StopFound {}

impl HostTask for StopFound {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let (facts, unit) = (node.facts, &node.facts.unit);
        let is_due = !facts.supervisor().uses_our_files()
            && (!unit.stopped() || unit.is_enabled() || facts.path_problems.not_owned.is_some());
        Ok(if is_due {
            Decision::one(Change::Stop, "stop etcd: clients cannot read or write from here on")
        } else {
            Decision::Nothing
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let give_data = give_data_command(node.host, &format!("{USER}:{USER}"));
        let text = member_script(node.host, StopFoundScript.section()) + &give_data + "\n";
        context.run(Script::new("stop etcd", &text).extend_limit(LIMIT)).await
    }
}
