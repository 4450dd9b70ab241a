//! Lets the members keep their password and certificates if this machine's own are refused, lost or old.

use super::as_running::has_mixed_versions;
use super::evidence::{Halt, refused};
use super::guards::credentials::needs_unobtainable_certificates;
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use super::planning::Planning;
use crate::request::{Intent, Request};
use diagnosis::refusal::CertificateObstacle;
use hosts::fleet::TaskError;
use model::cluster::presented::find_lockouts;
use model::cluster::{Cluster, Fact, LocalPki};
use model::host::Installation;
use model::inventory::Inventory;
use std::sync::Arc;

/// Takes the setup of the backup job out of the passes if etcd refuses this machine's password, which the job would get.
pub(crate) fn withhold_refused_password(cluster: &Cluster<'_>, passes: &mut [Draft]) {
    let is_password_refused = cluster.members.as_ref().is_some_and(|health| health.refuses_password());
    if !is_password_refused {
        return;
    }
    for pass in passes {
        pass.playbook.sets_up_backup_job = false;
    }
}

/// If the PKI folder on this machine is lost or outdated, makes the passes keep the members' present certificates, with a warning.
/// The members would otherwise get certificates of a CA that their peers do not trust.
pub(crate) fn keep_certificates_if_pki_is_unfit(
    planning: &mut Planning<'_>,
    done_steps: &[Step],
    passes: &mut [Draft],
) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let Some(unfit_pki) = cluster.unfit_folder() else { return Ok(()) };
    // An intent that needs the folder is left to the checks of its own tasks.
    if !can_do_without_pki_folder(&request.intent, cluster, done_steps) {
        return Ok(());
    }
    let why_unfit = describe_unfit_pki(&request.inventory, unfit_pki);
    let revocation_list = find_longest_revocation_list(cluster);
    for pass in passes.iter_mut().filter(|pass| pass.stages_config()) {
        require_certificates_to_keep(request, cluster, pass, &why_unfit)?;
        keep_certificates_in_pass(pass, &revocation_list);
        planning.remarks.push(Remark::Warning(format!("the members keep their certificates, since {why_unfit}")));
    }
    Ok(())
}

/// Returns the message that the PKI folder does not fit the members' CA. It ends with the CA's last change, if that is known.
pub(super) fn describe_unfit_pki(inventory: &Inventory, unfit_pki: &LocalPki) -> String {
    let last_change_suffix = unfit_pki.since();
    format!("`{}` does not fit the members' CA{last_change_suffix}", inventory.pki.dir.display())
}

/// Returns the revocation list of the member that knows the most revoked certificates, and if possible locks no
/// member out. Empty if no member has data.
fn find_longest_revocation_list(cluster: &Cluster<'_>) -> Vec<u8> {
    let members_with_data = cluster.observed().map(|(_, facts)| facts).filter(|facts| facts.has_wal());
    let lockouts = find_lockouts(cluster);
    let best_informed_member = members_with_data.max_by_key(|facts| {
        let lets_members_in = facts.tls.revoked.is_disjoint(&lockouts);
        (lets_members_in, facts.tls.revoked.len(), facts.tls.revocation_list.len())
    });
    best_informed_member.map(|facts| facts.tls.revocation_list.clone()).unwrap_or_default()
}

/// Makes the pass leave each host's CA file and certificates as they are, and give the host `revocation_list`.
fn keep_certificates_in_pass(pass: &mut Draft, revocation_list: &[u8]) {
    let mut inventory = Inventory::clone(&pass.scope.inventory);
    for host in inventory.hosts.iter_mut().filter(|host| host.tls.has_certificates()) {
        // Setting this field makes the host keep its CA file and certificates. Its value is the revocation list to use.
        host.kept_certificates = Some(revocation_list.to_vec());
    }
    pass.scope.inventory = Arc::new(inventory);
}

/// Refuses a pass that sets up a host without valid certificates, while the PKI folder cannot issue any. `why_unfit` tells the user
/// what is wrong with the folder.
fn require_certificates_to_keep(
    request: &Request,
    cluster: &Cluster<'_>,
    pass: &Draft,
    why_unfit: &str,
) -> Result<(), Halt> {
    let Some(host) = pass.hosts_within_limit().find(|host| needs_unobtainable_certificates(cluster, host)) else {
        return Ok(());
    };
    // A host that could not be inspected may well have certificates, so report why the inspection failed.
    if request.inventory.host(&host.name).is_some()
        && let Fact::Unknown(inspection_error) = cluster.node(host).facts()
    {
        return Err(Halt::Refused(TaskError::from(inspection_error)));
    }
    // The refusal suggests a removal, which needs no new certificates.
    let member_to_remove = match &request.intent {
        Intent::Replace { host: replaced_host, .. } => replaced_host,
        _ => &host.name,
    };
    Err(refused(CertificateObstacle::FolderCannotIssue {
        host: host.name.clone(),
        why: why_unfit.to_owned(),
        leaving: member_to_remove.clone(),
        in_restore: matches!(pass.step, Step::Restore { .. }),
    }))
}

/// Whether the intent may go on with the members' present certificates if this machine's PKI folder is lost or outdated. The
/// commands that rescue a cluster always may, a deploy only in special cases, and other commands never.
fn can_do_without_pki_folder(intent: &Intent, cluster: &Cluster<'_>, done_steps: &[Step]) -> bool {
    match intent {
        Intent::Repair | Intent::Rollback { .. } | Intent::Replace { .. } | Intent::Restore { .. } => true,
        Intent::Deploy { prune, .. } => can_deploy_without_pki_folder(cluster, *prune, done_steps),
        _ => false,
    }
}

/// Whether this machine has lost the CA, and a deploy may run all the same.
///
/// The remedy for a lost CA is a rotation to a new one. A deploy is allowed only to clear the way for that rotation.
pub(super) fn can_deploy_without_pki_folder(cluster: &Cluster<'_>, prune: bool, done_steps: &[Step]) -> bool {
    if !is_local_ca_lost(cluster) {
        return false;
    }
    // A deploy that has begun may finish, even if its first steps have cleared the way already.
    let has_deploy_begun = !done_steps.is_empty();
    would_deploy_unblock_ca_rotation(cluster, prune) || has_deploy_begun
}

/// Whether a deploy would clear what blocks a CA rotation: mixed versions of etcd, etcd-ha's old file layout, or members
/// that the inventory lacks. Only a deploy with `--prune` removes such members.
fn would_deploy_unblock_ca_rotation(cluster: &Cluster<'_>, prune: bool) -> bool {
    let has_old_layout = cluster.observed().any(|(_, facts)| facts.installation() == Installation::Layout1);
    let prunes_members_outside_inventory = prune && cluster.nodes().any(|node| node.host().is_none());
    has_mixed_versions(cluster) || has_old_layout || prunes_members_outside_inventory
}

/// Whether this machine has lost the members' CA: neither the PKI folder nor a folder beside it holds any CA.
fn is_local_ca_lost(cluster: &Cluster<'_>) -> bool {
    let Some(mismatched_pki) = cluster.unfit_folder() else { return false };
    let LocalPki { new_ca: lacks_ca, other_cas: cas_in_sibling_folders, .. } = mismatched_pki;
    *lacks_ca && cas_in_sibling_folders.is_empty()
}
