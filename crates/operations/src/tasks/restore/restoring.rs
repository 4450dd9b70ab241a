//! What the tasks of a restore share.

use crate::tasks::TaskContext;
use crate::tasks::scripts::RestoringScript;
use common::error::ExitStatus;
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::restore::Restore;
use model::cluster::{Cluster, HostNode};
use model::desired::unit::give_command;
use model::host::{RESTORE_DATA, USER};
use std::time::Duration;

/// The time limit for work on a large database.
pub(super) const LIMIT: Duration = Duration::from_secs(1800);

/// The restore of this run.
pub(crate) fn request<'a>(cluster: &Cluster<'a>) -> Result<&'a Restore, TaskError> {
    let hint = "only `etcd-ha restore` and `etcd-ha recover` can run this task";
    cluster.pass.restore.ok_or_else(|| TaskError::problem(ExitStatus::Usage, "there is nothing to restore", hint))
}

/// Whether the swap gives the data of another unit's member to our user.
pub(super) fn is_takeover(node: &HostNode<'_>) -> bool {
    node.facts.supervisor().starts_by_other_unit()
}

/// A script that calls functions of `restoring.sh`.
pub fn restoring_script(node: &HostNode<'_>, calls: &str) -> String {
    let status = node.member().and_then(|member| member.probe.report.as_ref().ok()).map(|report| &report.status);
    let leads = status.is_some_and(|status| status.leader == Some(status.member));
    let entries = format!("member wal {RESTORE_DATA}*");
    let take_data = is_takeover(node).then(|| give_command(node.host, &format!("{USER}:{USER}"), &entries));
    let script = RestoringScript {
        account: &node.facts.data_user(node.host),
        our_account: &USER,
        take_data: &take_data.unwrap_or_default(),
        data: &node.host.paths.data,
        wal: &node.host.paths.wal.as_deref().unwrap_or_default(),
        aside: &node.cluster.pass.restore.map_or(RESTORE_DATA.to_owned(), |restore| restore.record.folder()),
        leads: &if leads { "yes" } else { "" },
    };
    member_script(node.host, script.section()) + calls + "\n"
}

/// Runs such a script.
pub async fn run(node: &HostNode<'_>, context: &TaskContext<'_>, what: &str, calls: &str) -> Result<(), TaskError> {
    context.run(Script::new(what, &restoring_script(node, calls)).extend_limit(LIMIT)).await
}
