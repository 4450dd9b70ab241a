//! The passes of `certs renew`, `revoke` and `rotate-ca`. One changes the PKI folder, and the next brings that to the members.

mod checks;
pub(super) mod recorded_clients;
mod rollout;
mod rotation;

use self::checks::{
    check_pki_folder_for_action, is_blocked_by_expiry, refuse_revocation_of_presented_serial,
    require_pki_folder_of_members, require_settled_cluster,
};
use self::recorded_clients::{explain_incomplete_revocation, protect_clients_of_other_folders};
use self::rollout::{Rollout, build_rollout_inventory, plan_pki_change_or_rollout, plan_rollout};
pub(super) use self::rollout::{build_inventory_as_deployed, do_all_members_read_list};
use self::rotation::{
    announce_outage_of_rotation, plan_abort_of_rotation, plan_finish_of_rotation, plan_start_of_rotation,
    skip_unremovable_dead_members,
};
use super::evidence::{Evidence, Halt, refused};
use super::guards::adopted::{find_adopted_hosts, refuse_guessed_settings, require_replaceable_unit};
use super::guards::credentials::ask_for_pki_folder;
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use super::take_over::plan_remaining_takeover;
use crate::files::is_client_of_etcd_ha;
use crate::planner::planning::Planning;
use crate::playbook::Playbook;
use crate::request::CertificateAction;
use crate::tasks::{ChangePki, ControllerTaskKind, Issued, no_other_list, require_tls_fit};
use diagnosis::clock::require_right_clock;
use diagnosis::refusal::{CertificateObstacle, ChangeObstacle, RotationObstacle};
use diagnosis::rules::is_renewable;
use model::cluster::Cluster;
use model::cluster::former_members::{WorkingKeys, list_working_keys};
use model::inventory::{ClientCertificates, Host, Inventory};
use pki::{PkiError, Stage};
use std::sync::Arc;

/// Refuses to go on with a rotation to a CA that is not valid yet. The members would restart for nothing.
fn require_valid_new_ca(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<(), Halt> {
    if cluster.local.rotation.is_none_or(|stage| stage == Stage::Abort) {
        return Ok(());
    }
    require_right_clock(cluster.observed().map(|(_, facts)| facts)).map_err(hosts::fleet::TaskError::Refused)?;
    match ask_for_pki_folder(cluster, evidence)?.new_ca_valid_from {
        Some(start) if start > cluster.local.begun => {
            Err(refused(ChangeObstacle::NewCaNotValidYet { start: pki::format_time(start) }))
        }
        _ => Ok(()),
    }
}

/// Plans the next passes of a `certs` command: a renewal, a revocation, or a step in the rotation of the CA. With `allow_outage`,
/// all members may restart at once if they cannot do so one by one.
pub(super) fn plan_certificates(
    planning: &mut Planning<'_>,
    action: &CertificateAction,
    allow_outage: bool,
) -> Result<Vec<Draft>, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    use CertificateAction::{Abort, Finish, Renew, Revoke, Rotate, Supersede};
    let inventory = &planning.request.inventory;
    check_pki_folder_for_action(inventory, cluster, evidence, action)?;
    if let Revoke(name) = action {
        refuse_revocation_of_presented_serial(cluster, evidence, name)?;
    }
    if matches!(action, Rotate | Finish) {
        require_valid_new_ca(cluster, evidence)?;
    }
    // Members that another tool has set up may need a pass first. The planner is called again after it.
    if let Some(pass) = prepare_adopted_members(planning, action, allow_outage)? {
        return Ok(vec![pass]);
    }
    require_settled_cluster(cluster)?;
    protect_clients_of_other_folders(planning, action)?;
    let rollout = prepare_rollout(planning, action, allow_outage)?;
    check_new_certificates_against_settings(cluster, &rollout.inventory, action, planning.remarks)?;
    match action {
        Renew { ca } => Ok(vec![plan_renewal(cluster, evidence, &rollout, *ca)?]),
        Revoke(client) => Ok(vec![plan_revocation_of_client(planning, inventory, &rollout, client)?]),
        Rotate | Supersede => plan_start_of_rotation(inventory, cluster, evidence, rollout),
        Finish => plan_finish_of_rotation(planning, inventory, rollout),
        Abort => plan_abort_of_rotation(planning, inventory, rollout),
    }
}

/// Decides which members get new certificate files. Usually all do. A CA rotation that may cause an outage can skip dead members,
/// and its dry run tells the user if the outage is needed.
fn prepare_rollout(
    planning: &mut Planning<'_>,
    action: &CertificateAction,
    allow_outage: bool,
) -> Result<Rollout, Halt> {
    let cluster = planning.cluster;
    let mut rollout = Rollout { inventory: build_rollout_inventory(cluster)?, allow_outage, skips_dead_members: false };
    // `Supersede` is a rotation that takes the place of one begun from another PKI folder.
    let rotates_ca = matches!(action, CertificateAction::Rotate | CertificateAction::Supersede);
    if rotates_ca && allow_outage {
        skip_unremovable_dead_members(cluster, &mut rollout, planning.remarks);
        if planning.request.dry_run {
            announce_outage_of_rotation(cluster, planning.remarks);
        }
    }
    Ok(rollout)
}

/// Plans the pass that makes one change in the PKI folder on this machine. The next pass depends on the new files, so the planner
/// is called again, except after the end of a rotation.
pub(super) fn plan_pki_folder_change(inventory: &Arc<Inventory>, change: ChangePki) -> Draft {
    let playbook = Playbook::of_task("Change the PKI folder", ControllerTaskKind::ChangePki(change.clone()));
    let decides_again = change != ChangePki::EndRotation;
    Draft { decides_again, ..Draft::new(Step::ChangePki(change), playbook, inventory) }
}

/// Plans the next pass that adopted members (set up by another tool) need before a `certs` action. That is usually a takeover,
/// which gives them etcd-ha's systemd unit. `None` means that the caller goes on to plan the action itself.
fn prepare_adopted_members(
    planning: &mut Planning<'_>,
    action: &CertificateAction,
    allow_outage: bool,
) -> Result<Option<Draft>, Halt> {
    let are_adopted_files_renewed = planning.evidence.has_changed_pki(&ChangePki::RenewFound);
    match action {
        // A renewal begins with the members' own certificate files. The takeover follows on the planner's next call.
        CertificateAction::Renew { ca: extends_ca } if !are_adopted_files_renewed => {
            Ok(plan_renewal_of_adopted_files(&planning.request.inventory, planning.cluster, *extends_ca))
        }
        CertificateAction::Renew { ca: false } => plan_remaining_takeover(planning),
        _ => plan_takeover_unless_expired(planning, allow_outage),
    }
}

/// Plans the pass that signs the certificates of adopted members (set up by another tool) again, in their files on the hosts.
/// `None` if they cannot be signed again, or if the user also wants to extend the CA, which this pass does not do.
fn plan_renewal_of_adopted_files(inventory: &Arc<Inventory>, cluster: &Cluster<'_>, extends_ca: bool) -> Option<Draft> {
    if extends_ca || !is_renewable(cluster) {
        return None;
    }
    Some(plan_pki_folder_change(inventory, ChangePki::RenewFound))
}

/// Plans the takeover, which restarts another tool's members with etcd-ha's systemd unit. `None` if no separate pass is due.
///
/// Members with expired certificates cannot restart one by one. They are taken over later, when all restart at once for a new CA.
/// If the user allows that outage, this only checks that they are fit for it. Otherwise, a later step refuses the outage.
fn plan_takeover_unless_expired(planning: &mut Planning<'_>, allow_outage: bool) -> Result<Option<Draft>, Halt> {
    let cluster = planning.cluster;
    if !is_blocked_by_expiry(cluster) {
        return plan_remaining_takeover(planning);
    }
    if allow_outage {
        for (host, facts) in find_adopted_hosts(cluster) {
            refuse_guessed_settings(cluster.inventory, host, facts)?;
            require_replaceable_unit(host, facts, planning.remarks)?;
        }
    }
    Ok(None)
}

/// If the action issues new certificates for the members, checks that those will fit the members' TLS settings. A conflict that
/// exists already is only a warning.
fn check_new_certificates_against_settings(
    cluster: &Cluster<'_>,
    inventory: &Inventory,
    action: &CertificateAction,
    remarks: &mut Vec<Remark>,
) -> Result<(), Halt> {
    let Some(new_certificates) = predict_new_member_certificates(action, cluster.local.rotation) else { return Ok(()) };
    let existing_conflicts = require_tls_fit(cluster, inventory, new_certificates)?;
    remarks.extend(existing_conflicts.into_iter().map(Remark::Warning));
    Ok(())
}

/// Returns whether the action starts to replace the members' certificates by a renewal or by a rotation of the CA. `None` if it
/// starts neither. `ongoing_rotation` is the stage of the CA rotation that is under way, if any.
fn predict_new_member_certificates(
    action: &CertificateAction,
    ongoing_rotation: Option<Stage>,
) -> Option<Issued<'static>> {
    let is_rotating = ongoing_rotation.is_some();
    // A rotation pauses so that clients can get their new files. `--finish` then gives the members certificates of the new CA.
    let is_rotation_paused = ongoing_rotation == Some(Stage::Clients);
    match action {
        CertificateAction::Renew { .. } if !is_rotating => Some(Issued::ByRenewal),
        CertificateAction::Rotate | CertificateAction::Supersede if !is_rotating => Some(Issued::ByRotation),
        CertificateAction::Finish if is_rotation_paused => Some(Issued::ByRotation),
        _ => None,
    }
}

/// Plans the next pass of `certs renew`, which gives the members new certificates and, with `extends_ca`, extends the CA first.
/// Refuses during a rotation of the CA.
fn plan_renewal(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    rollout: &Rollout,
    extends_ca: bool,
) -> Result<Draft, Halt> {
    if cluster.local.rotation.is_some() {
        return Err(PkiError::Rotating.into());
    }
    let hosts = &rollout.inventory.hosts;
    let all_are_external = hosts.iter().all(|host| host.tls.files.is_some());
    if all_are_external {
        plan_reload_of_external_certificates(cluster, evidence, rollout)
    } else if extends_ca {
        plan_extension_of_ca(cluster, evidence, rollout)
    } else {
        plan_renewal_with_present_ca(cluster, evidence, rollout)
    }
}

/// Plans the pass in which the members load their external certificates (not issued by etcd-ha). Refuses unless
/// an earlier pass of this run has renewed those files on the hosts.
fn plan_reload_of_external_certificates(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    rollout: &Rollout,
) -> Result<Draft, Halt> {
    let are_files_renewed = evidence.has_changed_pki(&ChangePki::RenewFound);
    if !are_files_renewed {
        return Err(RotationObstacle::ExternalCertificates.into());
    }
    plan_rollout(cluster, evidence, rollout)
}

/// Plans the next pass of a renewal that extends the CA's lifetime. Refuses if a host has external certificates (not issued by
/// etcd-ha), because that host would not get the extended CA.
fn plan_extension_of_ca(cluster: &Cluster<'_>, evidence: &Evidence, rollout: &Rollout) -> Result<Draft, Halt> {
    if has_external_certificates(&rollout.inventory) {
        return Err(RotationObstacle::ExternalCertificates.into());
    }
    plan_pki_change_or_rollout(cluster, evidence, rollout, ChangePki::RenewCa)
}

/// Plans the next pass of a renewal that leaves the CA as it is. The CA must be valid, and the one that the members trust.
fn plan_renewal_with_present_ca(cluster: &Cluster<'_>, evidence: &Evidence, rollout: &Rollout) -> Result<Draft, Halt> {
    if let Some(expired_ca) = cluster.expired_ca() {
        return Err(expired_ca.into());
    }
    require_pki_folder_of_members(cluster, evidence)?;
    plan_pki_change_or_rollout(cluster, evidence, rollout, ChangePki::RenewMembers)
}

/// Whether any host names its own certificate files, which etcd-ha does not issue.
fn has_external_certificates(inventory: &Inventory) -> bool {
    inventory.hosts.iter().any(|host| host.tls.files.is_some())
}

/// Plans the next pass of `certs revoke`. A certificate that etcd-ha itself uses cannot be revoked during a rotation of the CA.
fn plan_revocation_of_client(
    planning: &mut Planning<'_>,
    inventory: &Inventory,
    rollout: &Rollout,
    client: &pki::ClientName,
) -> Result<Draft, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    if cluster.local.rotation.is_some() && is_client_of_etcd_ha(inventory, client) {
        return Err(PkiError::Rotating.into());
    }
    let name = client.to_string();
    // A name that has working keys, and is no client, is that of a member that has left.
    if let Some(keys) = list_working_keys(cluster).get(&name)
        && !cluster.local.client_names.contains(&name)
    {
        return plan_revocation_of_former_member(cluster, evidence, rollout, name, keys);
    }
    require_effective_revocation(&rollout.inventory.hosts, planning.remarks)?;
    require_pki_folder_of_members(cluster, evidence)?;
    let mut pass = plan_pki_change_or_rollout(cluster, evidence, rollout, ChangePki::Revoke(client.clone()))?;
    pass.shortfall = explain_incomplete_revocation(inventory, cluster, client);
    Ok(pass)
}

/// Plans the next pass of `certs revoke` for a member that has left. The command fails if that member may have unknown certificates.
fn plan_revocation_of_former_member(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    rollout: &Rollout,
    name: String,
    keys: &WorkingKeys,
) -> Result<Draft, Halt> {
    rollout.inventory.hosts.iter().try_for_each(no_other_list)?;
    require_pki_folder_of_members(cluster, evidence)?;
    let mut pass =
        plan_pki_change_or_rollout(cluster, evidence, rollout, ChangePki::RevokeMembers(vec![name.clone()]))?;
    if keys.has_unknown {
        pass.shortfall = Some(CertificateObstacle::UnknownKeysOfMember { name }.into());
    }
    Ok(pass)
}

/// Refuses a revocation that a member would ignore, because it uses another revocation list or checks no client certificates.
/// Warns if the revoked client could still connect without TLS.
fn require_effective_revocation(hosts: &[Host], remarks: &mut Vec<Remark>) -> Result<(), Halt> {
    for host in hosts {
        no_other_list(host)?;
        if !host.tls.serves_https() || host.tls.client_certificates == ClientCertificates::Ignore {
            return Err(refused(CertificateObstacle::NoClientCertificates { host: host.name.clone() }));
        }
    }
    if hosts.iter().any(|host| host.tls.serves_http()) {
        remarks.push(Remark::Warning("the members also serve every client without TLS".to_owned()));
    }
    Ok(())
}
