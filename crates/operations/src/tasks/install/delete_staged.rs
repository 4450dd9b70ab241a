//! `delete_staged`: deletes the generations that a deploy has uploaded, but never activated.

use crate::tasks::scripts::DeleteStagedScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::{Change, HostNode};
use model::host::Installation;
use serde::Deserialize;

/// Delete the files that were staged, but never activated.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteStaged {}

impl HostTask for DeleteStaged {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !node.facts.has_leftovers() || node.facts.installation() != Installation::Ours {
            return Ok(Decision::Nothing);
        }
        // The engine allows no such change before the takeover of all members is complete.
        if node.cluster.observed().any(|(_, facts)| !facts.supervisor().starts_by_our_unit()) {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Harmless, "delete files that an interrupted run left staged"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = member_script(node.host, DeleteStagedScript.section());
        context.run(Script::new("delete the staged files", &text)).await
    }
}
