//! `compare_with_copy`: after a member has opened with data that never left its host, stores that data on the controller, and
//! compares the member's hash with it.

use super::restoring::request;
use super::verify_restore::comparison::ask_first_hash;
use crate::tasks::{ControllerTask, Decision};
use backup::restore::save_source_of_restore;
use backup::{Notice, Workspace};
use common::error::ExitStatus;
use common::shell::quote;
use hosts::fleet::{Fleet, TaskError, record_uncompared_members};
use model::cluster::Cluster;
use model::host::{OtherHost, Stage};
use model::inventory::Inventory;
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
        let Some(host) = cluster.inventory.hosts.first() else { return Ok(()) };
        // The hash comes first, since a client may compact the history during the download.
        let hash_of_member = ask_first_hash(fleet, host, record).await?;

        let tell = |notice: Notice| report_notice(fleet, notice);
        let workspace = Workspace::from_environment(&cluster.inventory.cluster, &tell);
        let workspace = workspace.ok_or_else(|| TaskError::explained(&ReportError::NoStateFolder))?;
        fleet.progress("controller", TASK, format!("clients are served; downloading the data of {}", host.name));
        let copy = save_source_of_restore(fleet, &workspace, host, record).await?;
        fleet.controller.snapshot.get_or_init(|| copy.name.clone().into());

        let Some(hash_of_member) = hash_of_member else {
            fleet.warn(&host.name, "its member cannot tell its hash from before a compaction".to_owned());
            record_uncompared_members(fleet, &[host]).await;
            return Ok(());
        };
        let hash_of_copy = copy.hash_after_restore(workspace.notifier, Some(record.revision)).await?;
        if hash_of_member == hash_of_copy {
            return Ok(());
        }
        let problem = format!(
            "{} serves other data than its copy has: its hash is {hash_of_member:08x}, not {hash_of_copy:08x}",
            host.name
        );
        let hint = format!(
            "check that host's disk and memory; `etcd-ha restore {}{}` restores the copy, without the writes since the opening",
            quote(&copy.name),
            build_flag_for_gone_hosts(cluster.inventory, &request(cluster)?.left_out)
        );
        Err(TaskError::problem(ExitStatus::Unhealthy, problem, hint))
    }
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
