//! `discard_old_data`: deletes the data that restores and their undos have put aside.

use super::restoring::run;
use super::{Decision, HostTask, TaskContext};
use crate::cluster::gate::why_keep_old_data;
use crate::cluster::{Change, HostNode};
use crate::fleet::TaskError;
use crate::host::RESTORE_DATA;
use common::error::ExitStatus;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiscardOldData {}

impl HostTask for DiscardOldData {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.facts.restore.is_none() && !node.facts.restore_data {
            return Ok(Decision::Nothing);
        }
        let folders = format!("{}/{RESTORE_DATA}*", node.host.paths.data);
        if let Some(problem) = why_keep_old_data(node.member()) {
            let hint = format!("repair the cluster first, or delete `{folders}` by hand");
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        Ok(Decision::one(Change::DiscardOld, format!("delete {folders}: no restore can be undone after that")))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        run(node, context, "delete the old data", "discard_old_data").await
    }
}
