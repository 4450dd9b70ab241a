//! What a change of certificates requires of the PKI folder and of the members.

use crate::planner::as_running::has_mixed_versions;
use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::guards::credentials::ask_for_pki_folder;
use crate::request::CertificateAction;
use crate::tasks::same_trust;
use diagnosis::cause::Obstacle;
use diagnosis::fitness::data_problems;
use diagnosis::refusal::{CertificateObstacle, RotationObstacle};
use diagnosis::rules::expired_certificates_hide_quorum;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::DataProblem;
use model::cluster::former_members::list_working_keys;
use model::cluster::presented::find_presented;
use model::cluster::{Cluster, Fact, HostNode, LocalPki};
use model::host::HostFacts;
use model::inventory::{Host, Inventory};
use pki::ClientName;
use semver::Version;
use std::collections::BTreeSet;

/// Refuses a `certs` action from a PKI folder that is behind the members, such as an old copy or that of a second machine.
pub(super) fn check_pki_folder_for_action(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    action: &CertificateAction,
) -> Result<(), Halt> {
    let folder_has_no_rotation = cluster.local.rotation.is_none();
    if folder_has_no_rotation && conflicts_with_rotation_of_other_folder(action) {
        refuse_rotation_of_other_folder(cluster)?;
    }
    check_folder_after_aborted_rotation(cluster, evidence, action)?;
    let rotates_ca = matches!(action, CertificateAction::Rotate | CertificateAction::Supersede);
    if folder_has_no_rotation && rotates_ca {
        refuse_untrusted_ca(inventory, cluster)?;
    }
    Ok(())
}

/// Whether `action` is refused at once while the members are in a CA rotation that was begun from another PKI folder.
fn conflicts_with_rotation_of_other_folder(action: &CertificateAction) -> bool {
    use CertificateAction::{Abort, Finish, Renew, Revoke, Rotate, Supersede};
    match action {
        Renew { .. } | Rotate | Finish | Abort => true,
        // `Supersede` exists to replace such a rotation. For `Revoke`, the folder is checked later.
        Supersede | Revoke(_) => false,
    }
}

/// If the PKI folder is still at a CA rotation that was aborted from elsewhere, requires that it has what the members trust.
fn check_folder_after_aborted_rotation(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    action: &CertificateAction,
) -> Result<(), Halt> {
    // `--abort` is how such a folder catches up, so it is exempt.
    if *action == CertificateAction::Abort {
        return Ok(());
    }
    if was_rotation_aborted_on_any_host(cluster) {
        require_pki_folder_of_members(cluster, evidence)?;
    }
    Ok(())
}

/// Refuses if the members are in the middle of a CA rotation that was begun from another PKI folder.
fn refuse_rotation_of_other_folder(cluster: &Cluster<'_>) -> Result<(), Halt> {
    let Fact::Known(pki_folder) = &cluster.local.pki else { return Ok(()) };
    if cluster.has_other_rotation(pki_folder) {
        return Err(RotationObstacle::OtherRotation { since: pki_folder.since() }.into());
    }
    Ok(())
}

/// Whether the PKI folder is at a CA rotation that some host has recorded as aborted.
fn was_rotation_aborted_on_any_host(cluster: &Cluster<'_>) -> bool {
    let Fact::Known(pki_folder) = &cluster.local.pki else { return false };
    cluster.observed().any(|(_, facts)| pki_folder.is_aborted_on(facts))
}

/// Refuses if this machine's PKI folder is out of date and holds a CA that the members do not trust: they have dropped that CA, or
/// never had it. A rotation first makes the members trust both the folder's CA and the new one, so it would let that CA in.
fn refuse_untrusted_ca(inventory: &Inventory, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let Some(outdated_folder) = cluster.unfit_folder() else { return Ok(()) };
    // This check does not cover a CA that is yet to be created, or an external one that the inventory names.
    if !holds_own_ca(inventory, outdated_folder) {
        return Ok(());
    }
    if cluster.trusts_none_of(&outdated_folder.ca) {
        let ca_file = inventory.pki.ca_files().certificate;
        let note_on_last_ca_change = outdated_folder.since();
        return Err(refused(CertificateObstacle::NotTrusted { ca: ca_file, since: note_on_last_ca_change }));
    }
    Ok(())
}

/// Whether the PKI folder already has a CA, other than an external one that the inventory names.
fn holds_own_ca(inventory: &Inventory, pki_folder: &LocalPki) -> bool {
    let is_ca_yet_to_be_created = pki_folder.new_ca;
    if is_ca_yet_to_be_created || pki_folder.ca.is_empty() {
        return false;
    }
    inventory.pki.external_ca.is_none()
}

/// Refuses to revoke the certificates of a client or a former member if a present member has one of their serial numbers in its chain.
pub(super) fn refuse_revocation_of_presented_serial(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    name: &ClientName,
) -> Result<(), Halt> {
    let record = cluster.trusted().record.merged(evidence.ask_for_issued_certificates()?);
    let mut serials = BTreeSet::from_iter(record.serials_of(name));
    if let Some(keys) = list_working_keys(cluster).remove(&name.to_string()) {
        serials.extend(keys.presented_serials);
    }
    let Some(presented) = find_presented(cluster, &serials).into_iter().next() else { return Ok(()) };
    let names_own_ca = cluster.inventory.pki.external_ca.is_some();
    Err(refused(CertificateObstacle::SerialOfMember { name: name.to_string(), presented, names_own_ca }))
}

/// Requires that every member trusts what the PKI folder on this machine says, before anything is written into that folder.
pub(super) fn require_pki_folder_of_members(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    let pki_folder = ask_for_pki_folder(cluster, evidence)?;
    for (host, facts) in cluster.observed() {
        same_trust(host, facts, &pki_folder.ca, pki_folder)?;
    }
    Ok(())
}

/// Refuses a change of certificates if the cluster has no members, or if a restore or an upgrade has to be completed first.
pub(super) fn require_settled_cluster(cluster: &Cluster<'_>) -> Result<(), Halt> {
    if let Some(unfinished_restore) = cluster.unfinished_restore() {
        return Err(unfinished_restore.into());
    }
    if list_members_with_data(cluster).is_empty() {
        // A silent host may have a member, so its error comes first.
        for node in cluster.nodes() {
            node.facts().required().map_err(TaskError::from)?;
        }
        return Err(RotationObstacle::NoMembers.into());
    }
    refuse_mixed_versions(cluster)
}

/// Refuses if the members run different versions of etcd. The refusal says whether the newest is ahead of the inventory's.
fn refuse_mixed_versions(cluster: &Cluster<'_>) -> Result<(), Halt> {
    if has_mixed_versions(cluster)
        && let Some(newest) = cluster.versions().into_iter().map(|member| member.version).max()
    {
        let is_ahead = newest > cluster.inventory.version;
        return Err(Obstacle::VersionsDiffer { newest, is_ahead }.into());
    }
    Ok(())
}

/// Refuses a change of the trusted CAs or of the revocation list if a member could end up with the old ones:
/// - A host is silent, so it would miss the change.
/// - A member has lost its data, so the change would stop at its host.
/// - A member is not in the inventory, so it would miss the change, too.
/// - Undoing the last restore would bring back another tool's systemd unit, with its old certificate files.
pub(super) fn require_trust_change_reaches_all(cluster: &Cluster<'_>, hosts: &[Host]) -> Result<(), Halt> {
    if let Some(silent_host) = hosts.iter().find(|host| !cluster.node(host).is_observed()) {
        // Tells the refusal whether it may advise removing the silent host.
        let can_remove = !needs_new_ca_to_remove_members(cluster);
        return Err(RotationObstacle::HostWouldMissChange { host: silent_host.name.clone(), can_remove }.into());
    }
    // A machine that needs a new CA first can rebuild no member.
    if !needs_new_ca_to_remove_members(cluster) {
        refuse_member_to_rebuild(cluster, hosts)?;
    }
    let mut members_outside_inventory = cluster.members.iter().flat_map(|health| health.unknown_members());
    if let Some(member) = members_outside_inventory.next() {
        return Err(RotationObstacle::OutsiderWouldMissChange { name: member.name.clone() }.into());
    }
    if list_members_with_data(cluster).into_iter().any(would_undo_return_to_foreign_unit) {
        return Err(RotationObstacle::UndoWouldTrustOld.into());
    }
    Ok(())
}

/// Refuses if the member of one of these hosts has lost its data, so that the user rebuilds that member first. Without a quorum
/// no rebuild is possible, so such a loss is left to the checks on the hosts.
fn refuse_member_to_rebuild(cluster: &Cluster<'_>, hosts: &[Host]) -> Result<(), TaskError> {
    let mut losses = Vec::new();
    for (host, facts) in cluster.observed() {
        if hosts.iter().any(|selected| selected.name == host.name) {
            losses.extend(data_problems(&HostNode { cluster, host, facts, turn: None, probe: None }));
        }
    }
    losses.retain(|error| matches!(error.problem, DataProblem::Lost { quorum: true, .. }));
    if losses.is_empty() { Ok(()) } else { Err(losses.into()) }
}

/// Whether the undo of the host's last restore would return to an etcd that is too old for etcd-ha to install, and thus to the unit
/// and the certificates of another tool.
fn would_undo_return_to_foreign_unit(facts: &HostFacts) -> bool {
    let Some(last_restore) = &facts.restores.last else { return false };
    let Ok(version_before) = last_restore.old_release.parse::<Version>() else { return false };
    let keeps_old_data = last_restore.has_old;
    keeps_old_data && version_before.minor < etcd::version::oldest().minor
}

/// Returns the facts of the observed hosts that have a member's raft log.
pub(super) fn list_members_with_data<'c>(cluster: &'c Cluster<'_>) -> Vec<&'c HostFacts> {
    cluster.observed().map(|(_, facts)| facts).filter(|facts| facts.has_wal()).collect()
}

/// Whether etcd's authentication keeps this machine out.
pub(super) fn is_login_denied(cluster: &Cluster<'_>) -> bool {
    cluster.members.as_ref().is_some_and(|health| health.denial().is_some())
}

/// Whether new connections fail because the CA or the members' certificates have expired.
pub(super) fn is_blocked_by_expiry(cluster: &Cluster<'_>) -> bool {
    expired_certificates_hide_quorum(cluster) || cluster.expired_ca().is_some()
}

/// Whether only a new CA lets this machine change the member list.
pub(super) fn needs_new_ca_to_remove_members(cluster: &Cluster<'_>) -> bool {
    is_login_denied(cluster) || is_blocked_by_expiry(cluster)
}

/// Whether the members run, but this machine cannot use them: they deny its login, or no quorum of them answers it.
pub(super) fn is_controller_locked_out(cluster: &Cluster<'_>) -> bool {
    if is_login_denied(cluster) {
        return true;
    }
    let quorum_answers = cluster.has_quorum();
    let all_members_run = list_members_with_data(cluster).iter().all(|facts| facts.unit.ready());
    all_members_run && !quorum_answers
}
