//! Finds and announces what a restore leaves behind besides the keys: logins, v2 keys, and the record of issued certificates.

use super::logins::find_logins_of_swap_back;
use super::v2_keys::{find_v2_keys, require_consent_to_lose_v2_keys};
use crate::planner::evidence::{Evidence, Halt, Origin};
use crate::planner::next_pass::Remark;
use crate::planner::planning::Planning;
use model::cluster::Cluster;
use model::cluster::restore::{Action, Restore};
use model::host::{RESTORE_DATA, Stage, has_lost_certificates};
use model::inventory::Inventory;

/// Checks and announces what is known before a member's data is copied, since the user confirms a recovery and an undo at that point.
pub(super) fn announce_before_copy(planning: &mut Planning<'_>, origin: &Origin) -> Result<(), Halt> {
    require_consent_to_lose_v2_keys(planning, Some(origin))?;
    // The folder's name follows from the ID of the restored cluster, which is not chosen yet.
    let any_folder = format!("{RESTORE_DATA}*");
    for keys in find_v2_keys(planning, origin, &any_folder)? {
        planning.remarks.push(Remark::Warning(keys.to_string()));
    }
    Ok(())
}

/// Checks and announces what an undo leaves behind that only swaps the data back.
fn announce_swap_back(planning: &mut Planning<'_>, undo: &mut Restore) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let Some(last_restore) = cluster.last_restore() else { return Ok(()) };
    if last_restore.was_open_to_clients() {
        require_consent_to_lose_v2_keys(planning, None)?;
    }
    if !last_restore.is_at(Stage::Undone) {
        undo.hanging_logins = find_logins_of_swap_back(cluster.inventory, &last_restore);
        planning.remarks.extend(undo.hanging_logins.as_ref().map(|logins| Remark::Warning(logins.to_string())));
    }
    Ok(())
}

/// Warns of all that the user has not been told yet, and puts all findings into the record of a new restore. `inventory` is that
/// of the restored members.
pub(super) fn announce_and_record(
    planning: &mut Planning<'_>,
    inventory: &Inventory,
    restore: &mut Restore,
) -> Result<(), Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    match restore.action {
        Action::Cancel => return Ok(()),
        Action::Undo => return announce_swap_back(planning, restore),
        Action::Restore => {}
    }
    let record = &mut restore.record;
    let on_hosts = cluster.last_restore().filter(|last| last.record == record);
    if let Some((origin, snapshot)) = &evidence.snapshot {
        if on_hosts.as_ref().is_none_or(|last| last.is_only_staged()) {
            require_consent_to_lose_v2_keys(planning, Some(origin))?;
        }
        // The hosts compare records, so that of an interrupted run has to stay as it is.
        if on_hosts.is_none() {
            record.former.remembered.v2_keys = find_v2_keys(planning, origin, &record.folder())?;
            record.former.remembered.lost_certificates = is_record_of_certificates_lost(cluster, evidence, inventory);
        }
        if record.former.remembered.lost_certificates {
            restore.pki_record = snapshot.pki_record.clone();
            // A certificate may have been issued after the last backup.
            restore.pki_record.note_loss();
        }
    }
    let mut news = record.former.remembered.clone();
    // Another warning about the same would repeat the question.
    if let Some((Origin::Survivor(..) | Origin::Before(..), _)) = &evidence.snapshot {
        news.v2_keys.clear();
    }
    planning.remarks.extend(news.describe().into_iter().map(Remark::Warning));
    Ok(())
}

/// Whether the restored members will accept client certificates that these hosts have no record of. A backup has the record only up
/// to its own time.
fn is_record_of_certificates_lost(cluster: &Cluster<'_>, evidence: &Evidence, inventory: &Inventory) -> bool {
    let issues_certificates =
        inventory.hosts.iter().any(|host| host.tls.is_issued() && !host.supervisor().gets_files_from_kubeadm());
    let record = cluster.observed().fold(pki::Record::default(), |all, (_, facts)| all.merged(&facts.tls.pki_record));
    if !issues_certificates || !inventory.serves_https() {
        return false;
    }
    // After a rotation, the members refuse all certificates of the earlier CA.
    if record.has_finished_rotation() {
        return false;
    }
    let are_hosts_new = cluster.observed().all(|(_, facts)| !facts.has_wal());
    // An earlier attempt has written the record of its backup.
    if are_hosts_new && record.has_loss() {
        return true;
    }
    if !record.is_empty() {
        // A record that is younger than the backup was begun by a deploy to new hosts, and lacks the earlier certificates.
        return evidence.of_snapshot.time_of_backup_with_own_ca.is_some_and(|taken| record.begins_after(taken));
    }
    let has_new_ca = cluster.local.pki.as_ref().required().is_ok_and(|pki| pki.new_ca);
    let reuses_ca_on_new_hosts = are_hosts_new && !has_new_ca;
    let was_lost_by_earlier_restore = cluster.observed().any(|(_, facts)| has_lost_certificates(facts));
    reuses_ca_on_new_hosts || was_lost_by_earlier_restore
}
