//! `swap_data`: puts the restored data and its generation in place, and closes the fence.
//!
//! Behind the fence, etcd listens for clients only on an unusual loopback address. That also keeps out clients on the host itself,
//! and those that verify no certificates.

use super::restoring::{LIMIT, request, restoring_script};
use crate::tasks::install::activate::activation;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::{Change, HostNode, Needs};
use model::desired::addresses::fence_address;
use model::desired::next_record::Occasion;
use model::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SwapData {}

impl HostTask for SwapData {
    fn needs(&self) -> Needs {
        Needs { desired: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !node.host.supervisor().gets_files_from_kubeadm() {
            node.desired()?;
        }
        let folder = request(node.cluster)?.record.folder();
        if node.restore_stage() >= Some(Stage::Swapped) {
            return Ok(Decision::Nothing);
        }
        let old =
            node.facts.data.as_ref().map(|_| format!("; keep the current data in {}/{folder}", node.host.paths.data));
        Ok(Decision::one(Change::Activate, format!("put the restored data in place{}", old.unwrap_or_default())))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let text = swap_data_script(node)?;
        context.run(Script::new("swap the data", &text).extend_limit(LIMIT)).await
    }
}

/// Returns the script that puts the restored data in place, activates the member's new files, and records the stage `swapped`.
/// Until the restore is verified, the member listens only at its fence address, which clients do not know.
///
/// # Errors
/// The member's desired files are unknown.
pub fn swap_data_script(node: &HostNode<'_>) -> Result<String, TaskError> {
    let activate = if node.host.supervisor().gets_files_from_kubeadm() {
        format!("note_cluster_id {:x}\n", request(node.cluster)?.record.cluster_id)
    } else {
        let generation = node.desired()?.generation_on(node.host, node.facts);
        let record = node.next_record(&Occasion::Restore, &generation);
        activation(node, &generation, "fallback", None, Some(&record))
    };
    let calls = format!("swap_data {}\n{activate}write restore/stage swapped", fence_address(node.host).url());
    Ok(restoring_script(node, &calls))
}
