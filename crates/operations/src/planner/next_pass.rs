//! Decides the passes that lead from the observed cluster to a request.

use super::absent_hosts::{adapt_passes_to_absent_hosts, advise_replacement_instead_of_restore, note_unreached_hosts};
use super::certificates::plan_certificates;
use super::copies::advise_put_back_before_undo;
use super::deploy::completion::complete_deploy_passes;
use super::deploy::new_cluster::announce_new_cluster;
use super::deploy::{DeployOptions, plan_deploy};
use super::evidence::{Evidence, Halt};
use super::found_certificates::reissue_lost_certificates;
use super::guards::adopted::check_request_on_adopted_cluster;
use super::guards::client_networks::require_limit_of_clients;
use super::guards::clients::{protect_clients_of_leaving_members, warn_of_patroni_before_upgrade};
use super::guards::credentials::{
    refuse_change_of_frozen_pki, refuse_deploy_without_login, refuse_restarts_with_expired_ca, require_etcd_login,
    require_password_for_restore,
};
use super::guards::edits::{refuse_edits_that_hide_members, refuse_renaming_of_cluster};
use super::guards::gateway::refuse_gateway_collision;
use super::guards::old_systemd::refuse_old_systemd;
use super::guards::own_writes::{protect_own_writes, report_own_writes_before_data_loss, require_one_cluster};
use super::guards::unresolved_names::refuse_restart_of_unresolved_member;
use super::kept_credentials::{keep_certificates_if_pki_is_unfit, withhold_refused_password};
use super::kept_disks::{find_disk_to_take_over, plan_takeover_of_disks, refuse_restore_over_foreign_disks};
use super::known_defects::warn_of_new_release_with_defects;
use super::kubeadm_reset::{avoid_data_folder_of_kubeadm, refuse_data_folder_of_kubeadm};
use super::maintain::plan_maintenance;
use super::membership::former_keys::end_keys_of_former_members;
use super::membership::{plan_remove, plan_replace};
use super::pass::{Draft, Pass};
use super::pods::{adapt_passes_to_pods, plan_deploy_of_backup_job};
use super::put_back::plan_put_back;
use super::repair::plan_repair;
use super::restore::plan_restore;
use super::restore::v2_keys::refuse_backups_without_v2_keys;
use super::rollback::plan_rollback;
use super::safeguards::plan_safeguards;
use super::single_playbook::{plan_destroy, plan_playbook, plan_stop};
use super::start_order::start_newest_log_first;
use super::take_over::announce_following_takeover;
use super::users::{add_pass_for_users, explain_change_of_own_password};
use crate::planner::planning::Planning;
use crate::request::{Intent, Request};
use backup::PutBack;
use common::error::ExitStatus;
use diagnosis::finding::Finding;
use hosts::fleet::TaskError;
use model::cluster::offer::ClientEffect;
use model::cluster::{Cluster, Restriction};
use semver::Version;
use std::sync::Arc;

#[derive(Debug)]
pub struct Next {
    /// The next pass, and those that follow as far as that is known. Empty if the request is fulfilled.
    pub passes: Result<Vec<Pass>, Halt>,
    /// What a repair has found, which the user reads before the remarks. Their advice is a proposal, which the run checks.
    pub findings: Vec<Finding>,
    /// What the user should know, also if there is no pass.
    pub remarks: Vec<Remark>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remark {
    /// Whole lines.
    Note(String),
    Warning(String),
    Clients(ClientEffect),
    /// What becomes of each key.
    PutBack(Arc<PutBack>),
}

/// [`next_pass`], or a mutant of the simulation.
pub type NextPassFn = fn(&Request, &Cluster<'_>, &Evidence) -> Next;

/// Plans the passes (runs of a playbook) that fulfil the request. `cluster` was observed through the request's inventory.
///
/// This is a pure function. If it lacks a fact, it ends with [`Halt::Needs`]; the caller adds the fact to `evidence`, and calls again.
#[must_use]
pub fn next_pass(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let mut findings = Vec::new();
    let mut remarks = Vec::new();
    let passes = plan_request(&mut Planning { request, cluster, evidence, remarks: &mut remarks }, &mut findings);
    Next { passes, findings, remarks }
}

/// Refuses changes to a cluster whose minor version is later than all known ones.
///
/// # Errors
/// It is such a version.
pub fn require_known_version(version: &Version) -> Result<(), TaskError> {
    if !etcd::version::is_unknown(version) {
        return Ok(());
    }
    let hint = "plans and changes need a newer etcd-ha; `status`, `explain` and `backup` work with this one";
    Err(TaskError::problem(ExitStatus::Usage, format!("etcd {version} is not supported"), hint))
}

/// The order decides which refusal the user sees.
fn plan_request(planning: &mut Planning<'_>, findings: &mut Vec<Finding>) -> Result<Vec<Pass>, Halt> {
    let restriction = check_request(planning)?;

    // Choose the recipes. The guards have the graver refusals and warnings, so those of the completion wait for them.
    let mut drafts = plan_intent(planning, findings)?;
    let mut later_remarks = Vec::new();
    let completion =
        complete_drafts(&mut Planning { remarks: &mut later_remarks, ..*planning }, &mut drafts, restriction);

    let passes: Vec<Pass> = drafts.into_iter().map(Draft::build).collect();

    check_passes(planning, &passes)?;
    planning.remarks.append(&mut later_remarks);
    completion?;
    Ok(passes)
}

/// Refuses a request that no pass could fulfil. Returns the limit to the changes, if something else manages the members.
fn check_request(planning: &mut Planning<'_>) -> Result<Option<Restriction>, Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let Request { inventory, intent, .. } = request;
    require_known_version(&inventory.version)?;
    refuse_old_systemd(intent, cluster)?;
    require_password_for_restore(intent, cluster, planning.remarks)?;
    refuse_edits_that_hide_members(&inventory.cluster, cluster)?;
    require_one_cluster(intent, cluster)?;
    let restriction = check_request_on_adopted_cluster(planning)?;
    refuse_restarts_with_expired_ca(intent, cluster)?;
    explain_change_of_own_password(planning);
    require_etcd_login(intent, cluster, &evidence.done)?;
    refuse_deploy_without_login(planning)?;
    refuse_change_of_frozen_pki(intent, cluster, evidence)?;
    report_own_writes_before_data_loss(planning, intent)?;
    advise_put_back_before_undo(planning)?;
    refuse_restore_over_foreign_disks(planning)?;
    refuse_restart_of_unresolved_member(planning)?;
    Ok(restriction)
}

/// Fills in what the passes of several intents share, and adds the passes that they need beside their own.
fn complete_drafts(
    planning: &mut Planning<'_>,
    drafts: &mut Vec<Draft>,
    restriction: Option<Restriction>,
) -> Result<(), Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    if request.inventory.has_pods() {
        adapt_passes_to_pods(&request.inventory, cluster, drafts);
    }
    note_unreached_hosts(cluster, evidence, drafts)?;
    complete_deploy_passes(planning, drafts)?;
    announce_following_takeover(planning, request.take_over, drafts);
    reissue_lost_certificates(request, cluster, drafts)?;
    withhold_refused_password(cluster, drafts);
    keep_certificates_if_pki_is_unfit(planning, &evidence.done, drafts)?;
    adapt_passes_to_absent_hosts(planning, drafts)?;
    plan_safeguards(planning, drafts)?;
    end_keys_of_former_members(planning, drafts)?;
    add_pass_for_users(planning, drafts)?;
    announce_new_cluster(planning, drafts)?;
    start_newest_log_first(planning, drafts)?;
    warn_of_new_release_with_defects(planning, drafts);
    avoid_data_folder_of_kubeadm(planning, drafts)?;
    for draft in drafts {
        draft.restriction.clone_from(&restriction);
        draft.scope.downgrade = request.intent.allows_downgrade();
    }
    Ok(())
}

/// Refuses passes that would harm the cluster or its clients.
fn check_passes(planning: &mut Planning<'_>, passes: &[Pass]) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    refuse_renaming_of_cluster(&request.inventory.cluster, cluster, passes)?;
    require_limit_of_clients(planning)?;
    refuse_data_folder_of_kubeadm(request, cluster)?;
    refuse_gateway_collision(planning, passes)?;
    refuse_backups_without_v2_keys(planning)?;
    protect_own_writes(planning, passes)?;
    protect_clients_of_leaving_members(planning, passes)?;
    warn_of_patroni_before_upgrade(planning)
}

/// Calls the planner of the request's intent, and returns its passes in the order in which they run.
fn plan_intent(planning: &mut Planning<'_>, findings: &mut Vec<Finding>) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let passes = match &request.intent {
        Intent::Playbook(playbook) => vec![plan_playbook(request, playbook.clone())],
        Intent::Stop => vec![plan_stop(request)?],
        Intent::Destroy { data } => vec![plan_destroy(planning, *data)?],
        Intent::Maintain => vec![plan_maintenance(request, cluster)?],
        Intent::PutBack(wanted) => plan_put_back(planning, wanted)?,
        Intent::Deploy { .. } if request.inventory.has_pods() => {
            vec![plan_deploy_of_backup_job(request, planning.remarks)?]
        }
        Intent::Deploy { playbook, prune, .. } if let Some(disk) = find_disk_to_take_over(planning) => {
            vec![plan_takeover_of_disks(planning, &disk, playbook, *prune)?]
        }
        Intent::Deploy { playbook, upgrade, prune } => {
            let options = DeployOptions { playbook, upgrade, prune: *prune };
            plan_deploy(planning, &options)?
        }
        Intent::Rollback { last_applied } => plan_rollback(planning, *last_applied)?,
        Intent::Remove { host, forget } => plan_remove(planning, host, *forget)?,
        Intent::Replace { host, with } => plan_replace(planning, host, with.as_ref())?,
        Intent::Repair => vec![plan_repair(planning, findings)?],
        Intent::Certificates { action, allow_outage } => plan_certificates(planning, action, *allow_outage)?,
        Intent::Restore { data, without } => {
            let planned = plan_restore(planning, data, without);
            vec![planned.map_err(|halt| advise_replacement_instead_of_restore(cluster, without, halt))?]
        }
    };
    Ok(passes)
}
