//! `swap_back`: returns a host to the data and the generation from before a restore. Restored data that etcd has used is kept.

use super::restoring::{request, run};
use super::swap_data::SwapData;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::restore::Action;
use model::cluster::{Change, HostNode, Needs};
use model::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SwapBack {
    /// Whether the data from before was restored anew, with a higher revision, and waits beside the member's.
    #[serde(default)]
    pub staged: bool,
}

impl HostTask for SwapBack {
    fn needs(&self) -> Needs {
        Needs { desired: self.staged, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if self.staged {
            return SwapData {}.check(node);
        }
        let record = &request(node.cluster)?.record;
        Ok(match node.restore_stage() {
            None | Some(Stage::Undone) => Decision::Nothing,
            Some(Stage::Staging | Stage::Staged) => {
                Decision::one(Change::Harmless, format!("delete what {record} has staged"))
            }
            Some(_) => Decision::one(Change::Start, format!("return to the data from before {record}")),
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        if self.staged {
            return SwapData {}.apply(node, context).await;
        }
        let call = match request(node.cluster)?.action {
            Action::Cancel => "cancel",
            _ if node.restore_stage() <= Some(Stage::Staged) => "unstage",
            _ if node.host.is_pod() => {
                let former_id = request(node.cluster)?.record.former.cluster_id.unwrap_or_default();
                &format!("note_cluster_id {former_id:x}\nswap_back start_former_member")
            }
            _ => "swap_back",
        };
        run(node, context, "undo the restore", call).await
    }
}
