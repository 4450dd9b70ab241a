//! `compare_with_copy`: after a member has opened with data that never left its host, stores that data on the controller, and
//! compares the member's hash with it.

use super::restoring::{request, restoring_script};
use crate::tasks::{ControllerTask, Decision};
use backup::restore::save_source_of_restore;
use backup::{Notice, Opened, Workspace};
use common::error::{ExitStatus, line};
use common::shell::quote;
use hosts::fleet::{Fleet, TaskError, record_uncompared_members};
use hosts::host::Script;
use model::cluster::{Cluster, HostNode};
use model::host::{OtherHost, RestoreRecord, Stage};
use model::inventory::{Host, Inventory};
use report::ReportError;
use serde::Deserialize;

const TASK: &str = "compare_with_copy";

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CompareWithCopy {}

impl ControllerTask for CompareWithCopy {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let is_open_and_unfinished = cluster.restore_reached(Stage::Verified) && !cluster.restore_reached(Stage::Done);
        let is_due = request(cluster)?.record.is_copied_afterwards() && is_open_and_unfinished;
        Ok(if is_due { Decision::Probe } else { Decision::Nothing })
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let record = &request(cluster)?.record;
        let Some((host, facts)) = cluster.observed().next() else { return Ok(()) };
        let hash_of_member =
            read_recorded_hash(&HostNode { cluster, host, facts, turn: None, probe: None }, fleet).await?;
        let (copy, hash_of_copy) = match save_and_hash_copy(fleet, host, record).await {
            Ok(copy_and_hash) => copy_and_hash,
            // The member serves, so the restore has to finish. Otherwise no other member could be added.
            Err(error) => {
                let source = format!("{}/{}/source", host.paths.data, record.folder());
                leave_uncompared(
                    fleet,
                    host,
                    format!("its data stays in {source}, and was not copied: {}", line(&error)),
                )
                .await;
                return Ok(());
            }
        };
        fleet.controller.snapshot.get_or_init(|| copy.name.clone().into());
        let Some(hash_of_member) = hash_of_member else {
            leave_uncompared(fleet, host, "its member has told no hash before it opened".to_owned()).await;
            return Ok(());
        };
        if hash_of_member == hash_of_copy {
            return Ok(());
        }
        let problem = format!(
            "{} serves other data than its copy has: its hash is {hash_of_member:08x}, not {hash_of_copy:08x}",
            host.name
        );
        let hint = format!(
            "check that host's disk and memory; `etcd-ha restore {}{}` restores the copy, without the writes of clients since this recovery",
            quote(&copy.name),
            build_flag_for_gone_hosts(cluster.inventory, &request(cluster)?.left_out)
        );
        Err(TaskError::problem(ExitStatus::Unhealthy, problem, hint))
    }
}

/// Returns the hash that `verify_restore` has recorded on the host.
async fn read_recorded_hash(node: &HostNode<'_>, fleet: &Fleet) -> Result<Option<u32>, TaskError> {
    let text = restoring_script(node, "if [ -e restore/hash ]; then cat restore/hash; fi");
    let output = fleet.connection(node.host).await?.run(Script::new("read the member's hash", &text)).await?;
    Ok(String::from_utf8_lossy(&output).trim().parse().ok())
}

/// Stores the restore's source on the controller. Returns it with the hash of a member that is restored from it.
async fn save_and_hash_copy(fleet: &Fleet, host: &Host, record: &RestoreRecord) -> Result<(Opened, u32), TaskError> {
    let tell = |notice: Notice| report_notice(fleet, notice);
    let workspace = Workspace::from_environment(&fleet.inventory.cluster, &tell);
    let workspace = workspace.ok_or_else(|| TaskError::explained(&ReportError::NoStateFolder))?;
    fleet.progress("controller", TASK, format!("clients are served; downloading the data of {}", host.name));
    let copy = save_source_of_restore(fleet, &workspace, host, record).await?;
    let hash = copy.hash_after_restore(workspace.notifier, Some(record.revision)).await?;
    Ok((copy, hash))
}

async fn leave_uncompared(fleet: &Fleet, host: &Host, why: String) {
    fleet.warn(&host.name, why);
    record_uncompared_members(fleet, &[host]).await;
}

/// Returns ` --without` with those of the `left_out` hosts that the inventory's file still has. Only a finished run deletes them.
fn build_flag_for_gone_hosts(inventory: &Inventory, left_out: &[OtherHost]) -> String {
    let Ok(whole_inventory) = inventory.edited(inventory.written()) else { return String::new() };
    let mut names = Vec::new();
    for host in &whole_inventory.hosts {
        if left_out.iter().any(|gone| gone.address == host.address) {
            names.push(host.name.as_str());
        }
    }
    if names.is_empty() { String::new() } else { format!(" --without {}", names.join(",")) }
}

fn report_notice(fleet: &Fleet, notice: Notice) {
    match notice {
        Notice::Warning(text) => fleet.warn("controller", text),
        Notice::Step(text) => fleet.progress("controller", TASK, text),
        _ => {}
    }
}
