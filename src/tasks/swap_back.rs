//! `swap_back`: returns a host to the data and the generation from before a restore. Restored data that etcd has used is kept.

use super::restoring::{request, run};
use super::{Decision, HostTask, TaskContext};
use crate::cluster::{Change, Node};
use crate::fleet::TaskError;
use crate::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SwapBack {}

impl HostTask for SwapBack {
    fn check(&self, node: &Node<'_>) -> Result<Decision, TaskError> {
        let record = &request(node.cluster)?.record;
        Ok(match node.restore_stage() {
            None | Some(Stage::Undone) => Decision::Nothing,
            Some(Stage::Staging | Stage::Staged) => {
                Decision::one(Change::Harmless, format!("delete what {record} has staged"))
            }
            Some(_) => Decision::one(Change::Start, format!("return to the data from before {record}")),
        })
    }

    async fn apply(&self, node: &Node<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let untouched = node.restore_stage() <= Some(Stage::Staged);
        run(node, context, "undo the restore", if untouched { "unstage" } else { "swap_back" }).await
    }
}
