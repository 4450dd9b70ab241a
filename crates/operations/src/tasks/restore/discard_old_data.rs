//! `discard_old_data`: deletes the data that restores and their undos have put aside.

use super::restoring::run;
use crate::tasks::{Decision, HostTask, TaskContext};
use diagnosis::cause::Cause;
use diagnosis::refusal::{Joint, Refusal};
use hosts::fleet::TaskError;
use model::cluster::gate::{Closed, why_keep_old_data};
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
    /// For a host that has to keep that data.
    pub(crate) fn refusal(host: &Host, why: Closed) -> Refusal {
        let step = format!("repair the cluster first, or delete `{}` by hand", folders(host));
        Refusal::of(Cause::Gate(why.into())).text(Joint::Also, step)
    }
}

impl HostTask for DiscardOldData {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !node.facts.has_restore_files() {
            return Ok(Decision::Nothing);
        }
        if let Some(problem) = why_keep_old_data(node.member()) {
            return Err(Self::refusal(node.host, problem).into());
        }
        let folders = folders(node.host);
        Ok(Decision::one(Change::DiscardOld, format!("delete {folders}: no restore can be undone after that")))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        run(node, context, "delete the old data", "discard_old_data").await
    }
}
