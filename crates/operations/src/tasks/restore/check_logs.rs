//! `check_logs`: checks that no member has taken a write since a recovery copied the survivor, and that no silent host is back. The
//! logs need no credentials.

use super::readmit_left_out::ReadmitLeftOut;
use super::restoring::{LIMIT, request, restoring_script};
use crate::tasks::decision::Decision;
use crate::tasks::task::ControllerTask;
use common::error::ExitStatus;
use diagnosis::refusal::RecoveryObstacle;
use etcd::wal::LogPosition;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, read_member_wal};
use hosts::host::Script;
use model::cluster::{Cluster, HostNode};
use model::host::Stage;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckLogs {}

/// Starts the members again, as an undo does. No data was swapped yet.
async fn resume_service(cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
    ReadmitLeftOut {}.apply(cluster, fleet).await?;
    let hosts = cluster.observed().map(async |(host, facts)| {
        let node = HostNode { cluster, host, facts, turn: None, probe: None };
        let calls =
            if node.restore_stage() == Some(Stage::Stopped) { "take_down undoing\nswap_back" } else { "unstage" };
        let text = restoring_script(&node, calls);
        let connection = fleet.connection(host).await?;
        fleet.count_write();
        connection.run(Script::new("undo the recovery", &text).extend_limit(LIMIT)).await?;
        fleet.forget(host).await;
        Ok(())
    });
    join_all(hosts).await.into_iter().collect()
}

impl ControllerTask for CheckLogs {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let restore = request(cluster)?;
        let is_due = if restore.recovers() {
            cluster.is_before_swap()
        } else {
            !restore.left_out.is_empty() && !cluster.restore_reached(Stage::Stopped)
        };
        Ok(if is_due { Decision::Probe } else { Decision::Nothing })
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let Some(objection) = find_objection(cluster, fleet).await? else { return Ok(()) };
        if cluster.restore_reached(Stage::Stopped) {
            resume_service(cluster, fleet).await?;
        }
        Err(objection)
    }
}

/// Returns why the restore must not go on, if there is a reason.
async fn find_objection(cluster: &Cluster<'_>, fleet: &Fleet) -> Result<Option<TaskError>, TaskError> {
    let restore = request(cluster)?;
    for host in &cluster.inventory.hosts {
        let Some(&(term, index)) = restore.record.former.logs.get(&host.name) else { continue };
        let log = read_member_wal(fleet.at(host)).await?;
        if log.is_some_and(|log| log.has_write_since(LogPosition { term, index })) {
            return Ok(Some(RecoveryObstacle::WritesSinceCopy { host: host.name.clone() }.into()));
        }
    }
    for host in &restore.left_out {
        if fleet.options.silence.has_come_back(&host.address) {
            let problem = format!("`{}` was silent when this run began, and answers now", host.name);
            let hint = "its member may serve the old data, or have newer writes; run the same command again to decide with \
                        that host. If it always answers late, set `ssh.connect_timeout`";
            return Ok(Some(TaskError::problem(ExitStatus::Refused, problem, hint)));
        }
    }
    Ok(None)
}
