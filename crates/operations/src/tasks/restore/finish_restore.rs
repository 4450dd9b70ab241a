//! `finish_restore`: notes that the restore is complete, so that other commands work again.

use super::restoring::{request, run};
use crate::tasks::{Decision, HostTask, TaskContext};
use backup::restore::delete_working_copies;
use hosts::fleet::TaskError;
use model::cluster::{Change, HostNode};
use model::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinishRestore {}

impl HostTask for FinishRestore {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        request(node.cluster)?;
        let due = node.restore_stage() == Some(Stage::Verified);
        Ok(if due { Decision::one(Change::Harmless, "note that the restore is complete") } else { Decision::Nothing })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let mut calls = "write restore/stage done".to_owned();
        if request(node.cluster)?.record.is_copied_afterwards() {
            // The run that has made this copy may have been killed.
            let fleet = context.fleet;
            delete_working_copies(std::slice::from_ref(node.host), &fleet.facts_cache).await?;
            calls += "\ndrop_source";
        }
        run(node, context, "finish the restore", &calls).await
    }
}
