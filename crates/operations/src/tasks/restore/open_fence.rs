//! `open_fence`: stops a verified member, so that its next start listens for clients.

use super::restoring::{request, run};
use crate::tasks::service::pod::has_temporary_manifest;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::{Change, HostNode};
use model::desired::addresses::fence_address;
use model::host::{HostFacts, Stage};
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenFence {}

/// Whether the member runs behind the fence, or would start there.
pub(crate) fn is_closed_to_clients(host: &Host, facts: &HostFacts) -> bool {
    let fence = fence_address(host).url();
    let mut variables = facts.process.iter().flat_map(|process| &process.variables);
    let runs_behind_fence = variables.any(|line| line.ends_with(&fence));
    facts.restores.fenced || runs_behind_fence || has_temporary_manifest(facts)
}

impl HostTask for OpenFence {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        request(node.cluster)?;
        if node.restore_stage() >= Some(Stage::Verified) && !is_closed_to_clients(node.host, node.facts) {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Stop, "open etcd to clients, once all members have the same data as the backup"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        context.fleet.options.silence.end_outage();
        run(node, context, "open the fence", "open_fence").await
    }
}
