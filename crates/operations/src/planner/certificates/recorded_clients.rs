//! The clients that only another copy of the PKI folder has. A rotation from this copy cannot give them new files.

use super::checks::list_members_with_data;
use crate::planner::evidence::{Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use crate::request::CertificateAction;
use diagnosis::refusal::{CertificateObstacle, Refusal};
use model::cluster::Cluster;
use model::cluster::health::quorum;
use model::host::{RecordGap, find_record_gap};
use model::inventory::Inventory;
use pki::{ClientName, Record, Stage};
use std::collections::BTreeSet;

/// Why the members may accept certificates that neither the hosts nor this PKI folder know.
fn find_gap(cluster: &Cluster<'_>) -> Option<RecordGap> {
    let is_dropping_old_ca = cluster.local.rotation == Some(Stage::Drop);
    find_record_gap(cluster.inventory, &list_members_with_data(cluster), is_dropping_old_ca)
}

/// Says why a revocation of all known certificates of `client` may leave others working. `None` if it is complete.
pub(super) fn explain_incomplete_revocation(
    inventory: &Inventory,
    cluster: &Cluster<'_>,
    client: &ClientName,
) -> Option<Refusal> {
    let gap = find_gap(cluster)?;
    let is_rotating = cluster.local.rotation.is_some();
    let file = inventory.shell_path();
    Some(CertificateObstacle::UnrecordedCertificates { name: client.to_string(), gap, is_rotating, file }.into())
}

/// Names the recorded clients that would get no new files in a rotation. `--finish` cuts them off only if the user allows that.
pub(super) fn protect_clients_of_other_folders(
    planning: &mut Planning<'_>,
    action: &CertificateAction,
) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let begins = matches!(action, CertificateAction::Rotate | CertificateAction::Supersede);
    let ends_pause = *action == CertificateAction::Finish && cluster.local.rotation == Some(Stage::Clients);
    if !begins && !ends_pause {
        return Ok(());
    }
    if find_gap(cluster) == Some(RecordGap::LostHosts) {
        let warning = "the hosts from before a restore may have known certificates that no backup has, so `--finish` may cut off \
                       clients that this PKI folder lacks";
        planning.remarks.push(Remark::Warning(warning.to_owned()));
    }
    let names = list_clients_missing_in_folder(cluster);
    if names.is_empty() {
        return Ok(());
    }
    let obstacle = CertificateObstacle::ClientsOfOtherFolder { names, file: request.inventory.shell_path() };
    if ends_pause && !request.cuts_off_clients {
        return Err(refused(obstacle));
    }
    planning.remarks.push(Remark::Warning(obstacle.to_string()));
    Ok(())
}

/// Lists the recorded clients that this PKI folder lacks. One that most members call revoked or expired does not count; the word
/// of a single host must not let a rotation go on.
pub(crate) fn list_clients_missing_in_folder(cluster: &Cluster<'_>) -> Vec<String> {
    let members = list_members_with_data(cluster);
    let mut revoked_serials = BTreeSet::new();
    for serial in members.iter().flat_map(|facts| &facts.tls.revoked) {
        let refusing_members = members.iter().filter(|facts| facts.tls.revoked.contains(serial)).count();
        if refusing_members >= quorum(members.len()) {
            revoked_serials.insert(serial.clone());
        }
    }
    let records: Vec<&Record> = members.iter().map(|facts| &facts.tls.pki_record).collect();
    let mut names = Record::agreed_by(&records).list_valid_clients(&revoked_serials, cluster.local.begun);
    names.retain(|name| !cluster.local.client_names.contains(name));
    Vec::from_iter(names)
}
