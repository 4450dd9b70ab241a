//! `open_fence`: stops a verified member, so that its next start listens for clients.

use super::restoring::{request, run};
use crate::tasks::service::pod::has_temporary_manifest;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::{Change, HostNode};
use model::desired::config::fence_address;
use model::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenFence {}

impl HostTask for OpenFence {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        request(node.cluster)?;
        let fence = fence_address(node.host).url();
        let runs_fenced =
            node.facts.process.iter().flat_map(|process| &process.variables).any(|line| line.ends_with(&fence))
                || has_temporary_manifest(node);
        if node.restore_stage() >= Some(Stage::Verified) && !node.facts.restores.fenced && !runs_fenced {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Stop, "open etcd to clients, once all members have the same data as the backup"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        run(node, context, "open the fence", "open_fence").await
    }
}
