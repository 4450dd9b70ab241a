//! `swap_back`: returns a host to the data and the generation from before a restore. Restored data that etcd has used is kept.

use super::restoring::{request, run};
use super::swap_data::SwapData;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::bootstrap::wal_head;
use model::cluster::restore::{Action, Restore};
use model::cluster::{Change, HostNode, Needs};
use model::host::Stage;
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SwapBack {
    /// Whether the data from before was restored anew, with a higher revision, and waits beside the member's.
    #[serde(default)]
    pub staged: bool,
}

/// What a host does to return to the state from before a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UndoMethod {
    /// No host has stopped its member, so nothing is left of the restore.
    Cancel,
    /// This host has not stopped its member, and deletes the staged data.
    Unstage,
    /// The stop has failed, and the old member still runs. Only its unit is enabled and unblocked again.
    KeepRunning,
    SwapBackAndStart,
    /// The member did not run before the restore. `is_enabled` says whether a boot would have started it.
    SwapBackAndLeaveStopped {
        is_enabled: bool,
    },
}

impl UndoMethod {
    /// Chooses how this host undoes `restore`, by how far the host has come and by the state of its old member.
    #[must_use]
    pub fn choose(restore: &Restore, node: &HostNode<'_>) -> Self {
        if restore.action == Action::Cancel {
            return Self::Cancel;
        }
        let has_begun_to_stop_member = node.restore_stage().is_some_and(|stage| stage >= Stage::Stopped);
        if !has_begun_to_stop_member {
            return Self::Unstage;
        }
        // Only the run that has begun the restore knows which members ran. Any other run starts all of them.
        let Some(old_cluster) = &restore.old_cluster else { return Self::SwapBackAndStart };
        if let Some(&is_enabled) = old_cluster.stopped_members.get(&node.host.name) {
            return Self::SwapBackAndLeaveStopped { is_enabled };
        }
        let facts = node.facts;
        let has_old_data = wal_head(facts).is_some_and(|wal| wal.cluster == old_cluster.id);
        let still_runs = facts.unit.ready() && has_old_data && !facts.restores.fenced;
        // A pod may run for a moment after its manifest was parked, so it is always started anew.
        if still_runs && node.host.supervisor().uses_systemd() { Self::KeepRunning } else { Self::SwapBackAndStart }
    }

    /// Returns the calls of `restoring.sh` for this method.
    fn build_calls(self, restore: &Restore, host: &Host) -> String {
        let call = match self {
            Self::Cancel => "cancel",
            Self::Unstage => "unstage",
            Self::KeepRunning => "keep_running",
            Self::SwapBackAndStart if !host.supervisor().uses_systemd() => "swap_back start_former_member",
            Self::SwapBackAndStart => "swap_back",
            Self::SwapBackAndLeaveStopped { .. } if !host.supervisor().uses_systemd() => "swap_back keep_pod_parked",
            Self::SwapBackAndLeaveStopped { is_enabled: true } => "swap_back keep_unit_stopped",
            Self::SwapBackAndLeaveStopped { is_enabled: false } => "swap_back keep_unit_disabled",
        };
        let mut calls = String::new();
        if restore.old_cluster.is_some() {
            calls += "write restore/failed yes\n";
        }
        let swaps_data = matches!(self, Self::SwapBackAndStart | Self::SwapBackAndLeaveStopped { .. });
        if swaps_data && host.supervisor().gets_files_from_kubeadm() {
            let former_id = restore.record.former.cluster_id.unwrap_or_default();
            calls += &format!("note_cluster_id {former_id:x}\n");
        }
        if self != Self::Cancel && !host.supervisor().gets_files_from_kubeadm() {
            calls += &format!("note_undone_cluster {}\n", restore.record.cluster_id);
        }
        calls + call
    }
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
        let restore = request(node.cluster)?;
        let calls = UndoMethod::choose(restore, node).build_calls(restore, node.host);
        run(node, context, "undo the restore", &calls).await
    }
}
