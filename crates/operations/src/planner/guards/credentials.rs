//! What a request can do with a controller that is not the current one: one whose credentials are refused, or whose PKI folder is
//! lost or old.

use crate::planner::evidence::{Evidence, Halt, Need, or_ask, refused};
use crate::planner::kept_credentials::{can_deploy_without_pki_folder, describe_unfit_pki};
use crate::planner::next_pass::Remark;
use crate::planner::pass::Step;
use crate::planner::planning::Planning;
use crate::request::Intent;
use crate::tasks::require_unfrozen;
use diagnosis::refusal::{CertificateObstacle, RestoreObstacle};
use hosts::fleet::TaskError;
use model::cluster::health::AccessDenial;
use model::cluster::{Cluster, Fact, LocalPki};
use model::desired::{CertificateFile, have_expired};
use model::inventory::{Host, MemberSpec};

/// Whether the host's member needs certificates that the PKI folder cannot issue.
pub(crate) fn needs_unobtainable_certificates(cluster: &Cluster<'_>, host: &Host) -> bool {
    let uses_certificates = host.tls.has_certificates();
    // A pod has kubeadm's certificates.
    if !uses_certificates || host.supervisor().gets_files_from_kubeadm() {
        return false;
    }
    let is_pki_folder_lost_or_outdated = cluster.unfit_folder().is_some();
    is_pki_folder_lost_or_outdated && !has_usable_certificates(cluster, host)
}

/// Whether the host's active configuration has a CA file and valid certificates. False if the host was not inspected.
fn has_usable_certificates(cluster: &Cluster<'_>, host: &Host) -> bool {
    let Fact::Known(facts) = cluster.node(host).facts() else { return false };
    let Some(active_config) = facts.generation() else { return false };
    let has_ca_file = active_config.sha256("ssl/ca.pem").is_some();
    let now = cluster.local.begun;
    let serial = facts.tls.certificates.get("peer").and_then(|text| pki::details(text, now)).map(|peer| peer.serial);
    let is_revoked =
        serial.is_some_and(|serial| cluster.observed().any(|(_, other)| other.tls.revoked.contains(&serial)));
    has_ca_file && CertificateFile::active(host, facts).is_some() && !have_expired(facts, now) && !is_revoked
}

/// Returns what is in the PKI folder on this machine. If the observation lacks that, the run has to observe again first.
pub(crate) fn ask_for_pki_folder<'c>(cluster: &'c Cluster<'_>, evidence: &Evidence) -> Result<&'c LocalPki, Halt> {
    evidence.require_pki()?;
    let pki_folder = cluster.local.pki.as_ref().required().map_err(TaskError::from)?;
    Ok(pki_folder)
}

/// Returns why this machine cannot sign with the members' CA, or `None` if it can. A dry run does not try the key, since a plan holds
/// for all machines.
pub(crate) fn find_obstacle_to_signing(planning: &Planning<'_>) -> Result<Option<String>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    if let Some(unfit_pki) = cluster.unfit_folder() {
        return Ok(Some(describe_unfit_pki(&request.inventory, unfit_pki)));
    }
    if cluster.local.lacks_ca_key {
        return Ok(Some("this machine has no CA key".to_owned()));
    }
    if request.dry_run {
        return Ok(None);
    }
    Ok(or_ask(planning.evidence.ca_key.clone(), || Need::CaKey)?.err())
}

/// Refuses a deploy, replacement, repair or restore while a member runs with an expired CA. No new connection would succeed.
pub(crate) fn refuse_restarts_with_expired_ca(intent: &Intent, cluster: &Cluster<'_>) -> Result<(), Halt> {
    if matches!(intent, Intent::Deploy { .. } | Intent::Replace { .. } | Intent::Repair | Intent::Restore { .. }) {
        cluster.require_valid_ca()?;
    }
    Ok(())
}

/// Refuses a restore or a recovery if `auth.password` cannot be read, since this machine could not ask the restored members.
/// An undo only gets a warning.
pub(crate) fn require_password_for_restore(
    intent: &Intent,
    cluster: &Cluster<'_>,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    let Some(why) = cluster.local.password_problem.clone() else { return Ok(()) };
    if intent.works_without_password() {
        remarks.push(Remark::Warning(format!("{why}; this run goes on without the password")));
        return Ok(());
    }
    if matches!(intent, Intent::Restore { .. }) {
        let can_undo = cluster.unfinished_restore().is_some();
        return Err(refused(RestoreObstacle::NoPassword { why, can_undo }));
    }
    Ok(())
}

/// Refuses an intent that has to log in to etcd, if etcd's authentication keeps this machine out.
pub(crate) fn require_etcd_login(intent: &Intent, cluster: &Cluster<'_>, done_steps: &[Step]) -> Result<(), Halt> {
    // The members were not asked, so no denial is known.
    let Some(health) = &cluster.members else { return Ok(()) };
    // A deploy hands the password to the backup job, so it must be right even if a certificate logs this machine in.
    let deploys_wrong_password = matches!(intent, Intent::Deploy { .. }) && health.refuses_password();
    if deploys_wrong_password && let Some(password_error) = health.refused_login() {
        return Err(password_error.into());
    }
    if needs_working_login(intent, cluster, done_steps)
        && let Some(access_error) = health.denial()
    {
        return Err(access_error.into());
    }
    Ok(())
}

/// Refuses a deploy and its plan if etcd's authentication keeps this machine out, and no admin certificate could be signed.
/// Tells the user the changed keys first, which the hosts' files show without a login.
pub(crate) fn refuse_deploy_without_login(planning: &mut Planning<'_>) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let denial = cluster.members.as_ref().and_then(|health| health.denial());
    let is_denied_deploy = matches!(request.intent, Intent::Deploy { .. }) && denial == Some(AccessDenial::Rights);
    // The checks of the CA have a more precise refusal for a wrong PKI folder.
    if !is_denied_deploy || cluster.unfit_folder().is_some() {
        return Ok(());
    }
    if !request.dry_run && request.inventory.pki.key_command.is_none() {
        return Ok(());
    }
    for (host, facts) in cluster.observed() {
        let Some(state) = facts.spec_state() else { continue };
        for change in state.deployed.spec.changes_to(&MemberSpec::of(cluster.inventory, host)) {
            planning.remarks.push(Remark::Note(format!("{}: {change}\n", host.name)));
        }
    }
    Err(refused(CertificateObstacle::PlanNeedsLogin))
}

/// Whether this machine's login to etcd has to work before the intent starts.
fn needs_working_login(intent: &Intent, cluster: &Cluster<'_>, done_steps: &[Step]) -> bool {
    match intent {
        Intent::Remove { .. } | Intent::Replace { .. } | Intent::Maintain | Intent::PutBack(_) => true,
        // A normal deploy may fix the login by issuing certificates. One that runs without the PKI folder issues none.
        Intent::Deploy { prune, .. } => can_deploy_without_pki_folder(cluster, *prune, done_steps),
        _ => false,
    }
}

/// Refuses a `deploy --prune` that has to issue certificates although the user forbids changes of the PKI folder. The deploy's own
/// check would come only after members have been removed.
pub(crate) fn refuse_change_of_frozen_pki(
    intent: &Intent,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
) -> Result<(), Halt> {
    if !cluster.local.frozen_pki || !matches!(intent, Intent::Deploy { prune: true, .. }) {
        return Ok(());
    }
    let pki_folder = ask_for_pki_folder(cluster, evidence)?;
    if pki_folder.changes_folder {
        let certificates_to_issue = pki_folder.issue.join("; ");
        require_unfrozen(cluster, &certificates_to_issue)?;
    }
    Ok(())
}
