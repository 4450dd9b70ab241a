//! `save_open_files`: writes back the deleted data files that a member has open, and stops the member.
//!
//! The engine runs it before any task takes such a member down, since the files would end with the process.

use crate::tasks::scripts::KillMemberScript;
use crate::tasks::{Decision, HostTask, TaskContext};
use common::units::disk_time;
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::space::quota_in_settings;
use model::cluster::{Change, HostNode};
use model::host::OLD_DATA;

/// Write deleted, open data files back to the disk, and stop the member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaveOpenFiles;

impl HostTask for SaveOpenFiles {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.facts.runtime.holds_replaced_files {
            let summary = format!("save the deleted data files of etcd's process in {}", name_side_folder(node));
            return Ok(Decision::one(Change::Stop, summary));
        }
        if !node.facts.runtime.holds_deleted_files {
            return Ok(Decision::Nothing);
        }
        Ok(Decision::one(Change::Stop, "write the deleted data files back from etcd's process"))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        save_files_and_kill_member(node, context).await
    }
}

/// Returns the folder for a process's deleted files if other data has taken their place.
fn name_side_folder(node: &HostNode<'_>) -> String {
    format!("{}/{OLD_DATA}process-{}", node.host.paths.data, node.facts.runtime.pid)
}

/// Writes back the deleted data files that the member has open, if there are any. Then kills the process, and stops its unit.
/// If the files cannot be written, the process stays as it is.
pub(super) async fn save_files_and_kill_member(
    node: &HostNode<'_>,
    context: &TaskContext<'_>,
) -> Result<(), TaskError> {
    let layout = node.layout();
    let script = KillMemberScript {
        aside: &name_side_folder(node),
        data: &layout.paths.data,
        wal: &layout.wal,
        etcd_pid: &node.facts.runtime.pid,
    };
    let text = member_script(node.host, script.section());
    // No database is much larger than its quota.
    let copy_limit = disk_time(quota_in_settings(&node.host.settings));
    context.run(Script::new("end etcd's process", &text).extend_limit(copy_limit + super::stop::LIMIT)).await
}
