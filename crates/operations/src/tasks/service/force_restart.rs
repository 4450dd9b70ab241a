//! `force_restart`: kills a member that hangs or has deleted data files, and starts it again.
//!
//! An orderly stop would only wait for a process that hangs. etcd syncs each write before it confirms it, so a kill loses none.

use super::adopted_unit::{
    build_data_folder_probe, reload_and_check_edited_unit, require_safe_start, require_safe_unit,
};
use super::save_open_files::save_files_and_kill_member;
use super::start::{require_not_retired, start};
use super::wait_healthy::readiness;
use crate::tasks::scripts::IsWorkingScript;
use crate::tasks::{BUSY, Decision, HostTask, TaskContext};
use common::error::ExitStatus;
use etcd::api::CallError;
use hosts::fleet::{TaskError, read_cluster_from_database, read_wal_in_folder};
use hosts::host::Script;
use model::cluster::{Change, HostNode};

/// Kill the member if it does not answer or has deleted data files, and start it again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForceRestart;

impl HostTask for ForceRestart {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        build_data_folder_probe(node)
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let runtime = &node.facts.runtime;
        require_not_retired(node)?;
        if runtime.holds_deleted_files {
            require_safe_unit(node)?;
            let summary = "write the deleted data files back from etcd's process, and restart etcd";
            return Ok(Decision::one(Change::ForceRestart, summary));
        }
        let is_silent =
            node.member().is_some_and(|member| matches!(member.probe.report, Err(CallError::Timeout { .. })));
        if !is_silent || runtime.is_defragmenting || !node.facts.unit.runs() {
            return Ok(Decision::Nothing);
        }
        require_safe_start(node)?;
        Ok(Decision::one(Change::ForceRestart, "kill etcd, which does not answer, and start it again"))
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        readiness(node)
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        reload_and_check_edited_unit(node, context).await?;
        let others_have_quorum = node.cluster.has_quorum();
        if !others_have_quorum && !node.facts.runtime.holds_deleted_files {
            context.progress("checking that it makes no progress, and that its data is intact");
            require_hang(node, context).await?;
            require_intact_data(node, context).await?;
        }
        save_files_and_kill_member(node, context).await?;
        start(node, context).await.map(drop)
    }
}

/// Fails unless the member's own host shows that it hangs: it does not answer there, and it neither computes nor writes.
async fn require_hang(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    // Without `--direct`, the call that has just timed out came from that host already.
    if context.fleet.options.direct && !context.fleet.clients.is_silent_on_own_host(node.host).await {
        return Err(refuse_restart(
            "its own host does not confirm that it hangs",
            "run the command without `--direct`",
        ));
    }
    let layout = node.layout();
    let script =
        IsWorkingScript { busy: &BUSY, data: &layout.paths.data, wal: &layout.wal, etcd_pid: &node.facts.runtime.pid };
    let output = context.connection.run(Script::read_only("watch etcd's process", &script.text())).await?;
    if !output.starts_with(b"idle") {
        return Err(refuse_restart("its process is working", "wait, or take load off the member"));
    }
    Ok(())
}

/// Fails unless the member's database and write-ahead log can be read from its disk, which its next start needs.
async fn require_intact_data(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    let database = read_cluster_from_database(context.connection, &node.host.paths.data).await?;
    let log = read_wal_in_folder(context.fleet.at(node.host), &node.layout().wal).await?;
    if database.is_none() || log.is_none_or(|log| log.is_damaged()) {
        return Err(refuse_restart("its data on the disk is damaged", "bring the other members back first"));
    }
    Ok(())
}

fn refuse_restart(reason: &str, hint: &str) -> TaskError {
    TaskError::problem(ExitStatus::Refused, format!("not restarted: there is no quorum, and {reason}"), hint)
}
