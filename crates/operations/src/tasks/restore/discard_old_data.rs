//! `discard_old_data`: deletes the data that restores and their undos have put aside.

use super::restoring::run;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::gate::why_keep_old_data;
use model::cluster::{Change, HostNode};
use model::host::RESTORE_DATA;
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiscardOldData {}

fn folders(host: &Host) -> String {
    format!("{}/{RESTORE_DATA}*", host.paths.data)
}

impl DiscardOldData {
    /// What to do if a host has to keep that data.
    pub(crate) fn hint(host: &Host) -> String {
        format!("repair the cluster first, or delete `{}` by hand", folders(host))
    }
}

impl HostTask for DiscardOldData {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !node.facts.has_restore_files() {
            return Ok(Decision::Nothing);
        }
        if let Some(problem) = why_keep_old_data(node.member()) {
            return Err(TaskError::refused(problem.to_string(), Self::hint(node.host)));
        }
        let folders = folders(node.host);
        Ok(Decision::one(Change::DiscardOld, format!("delete {folders}: no restore can be undone after that")))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        run(node, context, "delete the old data", "discard_old_data").await
    }
}
