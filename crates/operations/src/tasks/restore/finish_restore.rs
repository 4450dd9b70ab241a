//! `finish_restore`: notes that the restore is complete, so that other commands work again.

use super::restoring::{request, run};
use crate::tasks::{Decision, HostTask, TaskContext};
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
        run(node, context, "finish the restore", "write restore/stage done").await
    }
}
