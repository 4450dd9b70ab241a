//! `check_restore`: checks that a restore, or its undo, can go through on all hosts and harms no other cluster.

use super::prerequisites;
use super::restoring::request;
use crate::tasks::check::preflight::{refuse, require_space};
use crate::tasks::service::pod::require_startable_pod;
use crate::tasks::{Decision, HostTask};
use common::error::ExitStatus;
use diagnosis::fitness::foreign::{foreign, occupant};
use diagnosis::fitness::kept_files::object_to_start;
use diagnosis::fitness::overrides::{find_overridden_options, object_to_override};
use diagnosis::fitness::setting_files::unusable_files;
use diagnosis::fitness::{DATA_SPACE, Subject, unfit};
use diagnosis::refusal::{RecoveryObstacle, RestoreObstacle};
use hosts::fleet::TaskError;
use model::cluster::bootstrap::{DataProblem, Found, of_others};
use model::cluster::restore::{Action, Restore};
use model::cluster::transfer::OwnCopy;
use model::cluster::{Cluster, HostNode};
use model::host::{Stage, decode};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckRestore {}

/// The request was made before the hosts were locked.
fn is_current(cluster: &Cluster<'_>, restore: &Restore) -> bool {
    match cluster.last_restore() {
        Some(last) if *last.record == restore.record => match restore.action {
            Action::Restore => !last.reached(Stage::Undoing),
            Action::Undo => true,
            Action::Cancel => last.is_only_staged(),
        },
        Some(last) => last.record.number < restore.record.number && (last.allows_another() || restore.supersedes),
        None => restore.file.is_some(),
    }
}

fn check_members(cluster: &Cluster<'_>, restore: &Restore) -> Result<(), TaskError> {
    let Some(members) = &cluster.members else { return Ok(()) };
    if restore.recovers() && !restore.record.former.is_overruled && members.has_undisputed_quorum() {
        return Err(RecoveryObstacle::QuorumIsBack.into());
    }
    let Some(other) = cluster.nodes().find(|node| node.host().is_none() && node.serves()) else { return Ok(()) };
    Err(RecoveryObstacle::OutsiderWouldServe { outsider: other.to_string() }.into())
}

fn check_host(node: &HostNode<'_>, restore: &Restore) -> Result<(), TaskError> {
    refuse(occupant(node.host, node.facts).into_iter().collect(), ExitStatus::Refused)?;
    let found = Found::on(node.host, node.facts);
    let mut problems = of_others(std::slice::from_ref(&found), &node.cluster.inventory.cluster, true);
    // Damaged data and another address are reasons for a restore.
    // The planner has checked whose a kept disk is.
    let is_unclaimed = found.environment.is_none() && !(found.is_kept_disk && found.wal.is_some());
    problems.retain(|error| is_unclaimed || matches!(error.problem, DataProblem::OtherName { .. }));
    if !problems.is_empty() {
        return Err(problems.into());
    }
    if !node.host.supervisor().uses_systemd() {
        require_startable_pod(node)?;
    } else {
        require_host_fit_for_unit(node)?;
    }
    if node.restore_stage() >= Some(Stage::Staged) {
        return Ok(());
    }
    // The staging writes the snapshot, and restores it. A working copy is deleted in between, and leaves room for one of the two.
    let has_working_copy = matches!(restore.sources.own_copies.get(&node.host.name), Some(OwnCopy::WorkingCopy { .. }));
    let new_files = if has_working_copy { 1 } else { 2 };
    let needed = restore.record.size.saturating_mul(new_files).saturating_add(DATA_SPACE);
    require_space(node, needed, true)
}

/// Refuses a host on which a step after the stop would fail.
fn require_prerequisites(node: &HostNode<'_>) -> Result<(), TaskError> {
    refuse(prerequisites::find_objection(node).into_iter().collect(), ExitStatus::Refused)
}

/// Refuses a host on which etcd-ha's own unit could not run the restored member.
fn require_host_fit_for_unit(node: &HostNode<'_>) -> Result<(), TaskError> {
    let objections = unfit(node);
    if !objections.is_empty() && objections.iter().all(|objection| objection.subject == Subject::Writing) {
        // The probe can tell why a folder cannot be written.
        require_prerequisites(node)?;
    }
    refuse(objections, ExitStatus::Failed)?;
    refuse(foreign(node.host, node.facts), ExitStatus::Refused)?;
    refuse(unusable_files(node.host, node.facts), ExitStatus::Refused)?;
    // Drop-ins may override options. A tuning setting must not hold the restore up, unlike an address or a folder.
    let overrides = find_overridden_options(node.host, node.facts, &node.cluster.inventory.version);
    let is_tuning_setting = |option: &String| node.host.settings.contains_key(option);
    let harmful_overrides = overrides.iter().filter(|entry| !is_tuning_setting(&entry.option));
    refuse(harmful_overrides.map(object_to_override).collect(), ExitStatus::Refused)?;
    Ok(())
}

/// Refuses an undo that would take a restored cluster down for files with which a member could not start. Before the restored
/// members serve, and once the undo has begun, the cluster is down anyway, and the other members still help.
fn check_files_from_before(node: &HostNode<'_>) -> Result<(), TaskError> {
    if node.restore_stage() < Some(Stage::Verified) || node.cluster.restore_reached(Stage::Undoing) {
        return Ok(());
    }
    if !node.host.supervisor().uses_systemd() {
        return require_startable_pod(node);
    }
    let Some(restore) = &node.facts.restores.last else { return Ok(()) };
    refuse(object_to_start(node, &decode(&restore.old_environment)), ExitStatus::Refused)
}

impl HostTask for CheckRestore {
    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        prerequisites::build_probe(node)
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let (cluster, name) = (node.cluster, &node.host.name);
        let restore = request(cluster)?;
        if !is_current(cluster, restore) {
            return Err(TaskError::overtaken());
        }
        if restore.action == Action::Cancel {
            return Ok(Decision::Nothing);
        }
        if cluster.is_before_swap() {
            check_members(cluster, restore)?;
        }
        if restore.action == Action::Undo {
            let is_restored =
                Found::on(node.host, node.facts).wal.is_some_and(|wal| wal.cluster.0 == restore.record.cluster_id);
            let was_touched = (Some(Stage::Stopped)..Some(Stage::Undone)).contains(&node.restore_stage());
            if (is_restored || was_touched) && !node.has_restored_data() {
                return Err(TaskError::refused(RestoreObstacle::NoEarlierData {
                    host: name.clone(),
                    joined_later: is_restored,
                }));
            }
            check_files_from_before(node)?;
        } else if !cluster.restore_reached(Stage::Stopped) {
            check_host(node, restore)?;
        } else if !node.has_restored_data() {
            return Err(RecoveryObstacle::RestoredDataMissing { host: name.clone() }.into());
        } else if restore.record.version != cluster.inventory.version {
            return Err(TaskError::refused(RestoreObstacle::BeganWithOtherVersion {
                version: restore.record.version.to_string(),
            }));
        }
        require_prerequisites(node)?;
        Ok(Decision::Nothing)
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        let others = node.cluster.nodes().filter(|other| other.host().is_none() && !other.serves());
        others
            .map(|host| format!("the member {host} is left out, and must never start with its old data again"))
            .collect()
    }
}
