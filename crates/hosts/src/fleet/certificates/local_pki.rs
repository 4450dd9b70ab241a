//! Describes the PKI folder for the planner and the diagnosis, which read no files.

use super::pki_record::{does_any_member_ca_differ_from_folder, merge_pki_records};
use crate::fleet::{Controller, FactsCache, TaskError, read_past_runs};
use model::cluster::{LocalPki, Needs};
use model::desired::sha256;
use model::inventory::Inventory;
use pki::{Change, Pki, Rotation, Stage, format_time};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The subcommands of `certs` that change whom the members trust, as the hosts' logs name them.
const COMMANDS_CHANGING_TRUST: [&str; 2] = ["rotate-ca", "renew"];

/// Summarizes this machine's PKI folder if there is a reason to, and else returns `None`. There are two reasons:
/// - The folder is suspect: the hosts suggest that it is outdated or the wrong one.
/// - `needs` asks for the summary.
pub(crate) async fn inspect_pki_folder(
    inventory: &Inventory,
    controller: &Controller,
    facts_cache: &FactsCache,
    needs: Needs,
) -> Result<Option<LocalPki>, TaskError> {
    let is_folder_suspect = does_any_member_ca_differ_from_folder(controller, facts_cache).await
        || do_hosts_record_a_rotation(inventory, facts_cache).await;
    if is_folder_suspect {
        let summary = summarize_suspect_folder(inventory, controller, facts_cache, needs).await?;
        return Ok(Some(summary));
    }
    if needs.pki {
        let pki = controller.pki().await?;
        return Ok(Some(summarize_pki(inventory, &pki)?));
    }
    Ok(None)
}

/// Summarizes a PKI folder that may be outdated or the wrong one, with details that help the user to find the right folder.
/// A folder that cannot be loaded counts as empty if the run can do without it.
async fn summarize_suspect_folder(
    inventory: &Inventory,
    controller: &Controller,
    facts_cache: &FactsCache,
    needs: Needs,
) -> Result<LocalPki, TaskError> {
    let pki = match controller.pki().await {
        Ok(pki) => pki,
        Err(_) if can_run_without_folder(inventory, needs) => return Ok(summarize_empty_folder()),
        Err(error) => return Err(error),
    };
    let mut summary = summarize_pki(inventory, &pki)?;
    summary.other_cas = find_sibling_pki_folders(inventory);
    summary.last_change = describe_last_ca_change(inventory, facts_cache, &summary).await;
    Ok(summary)
}

/// Whether the run can go on without the PKI folder: it has not asked for it, or it lets members keep their certificates.
fn can_run_without_folder(inventory: &Inventory, needs: Needs) -> bool {
    !needs.pki || inventory.hosts.iter().any(|host| host.kept_certificates.is_some())
}

/// Returns the summary of a PKI folder without any certificates, for which a new CA would have to be created.
fn summarize_empty_folder() -> LocalPki {
    LocalPki { new_ca: true, ..LocalPki::default() }
}

async fn do_hosts_record_a_rotation(inventory: &Inventory, facts_cache: &FactsCache) -> bool {
    merge_pki_records(inventory, facts_cache).await.other_rotations(None).next().is_some()
}

/// Copies the certificates, the pending changes and the state of a CA rotation into a plain value without private keys.
///
/// # Errors
/// The PKI folder cannot be read.
pub fn summarize_pki(inventory: &Inventory, pki: &Pki) -> Result<LocalPki, TaskError> {
    let mut summary = LocalPki {
        warnings: pki.warnings().to_vec(),
        ca: pki.ca_pem().to_owned(),
        new_ca: pki.creates_ca(),
        admin: pki.admin().certificate.clone(),
        former_cas: pki::former_cas(&inventory.pki)?,
        revoked: pki.revocations().serials.clone(),
        left_out_serials: pki.left_out_serials().clone(),
        ..LocalPki::default()
    };
    add_changes_to_summary(&mut summary, pki);
    for host in &inventory.hosts {
        if let Some(member) = pki.member(&host.name) {
            summary.members.insert(host.name.clone(), member.server.certificate.clone());
        }
    }
    if let Some(rotation) = pki.rotation() {
        add_rotation_to_summary(&mut summary, rotation);
    }
    Ok(summary)
}

/// Sorts the pending changes into those that the cluster needs, and those that only bring this copy of the folder up to date.
fn add_changes_to_summary(summary: &mut LocalPki, pki: &Pki) {
    // A new CA and a rotation exist only in this folder, so the cluster depends on all of its changes.
    let is_only_copy = pki.creates_ca() || pki.rotation().is_some();
    for change in pki.changes() {
        if is_only_copy || !change.is_upkeep() {
            summary.issue.push(change.to_string());
        } else {
            summary.upkeep.push(change.to_string());
        }
        if is_only_copy && !matches!(change, Change::Restrict { .. }) {
            summary.changes_folder = true;
        }
    }
    if summary.issue.is_empty() && pki.members_await_signature() {
        summary.issue.push("sign one list with the revocations of all members".to_owned());
    }
}

/// Notes in `summary` that a CA rotation is under way, and which CA file the members have yet to get at its end.
fn add_rotation_to_summary(summary: &mut LocalPki, rotation: &Rotation) {
    let is_aborting = rotation.stage == Stage::Abort;
    summary.is_rotating = true;
    summary.new_ca_valid_from = pki::details(&rotation.new, time::OffsetDateTime::now_utc()).map(|ca| ca.not_before);
    summary.rotation = Some((rotation.id.clone(), is_aborting));
    // The last stage drops the old CA, so its CA file is already the final one.
    let is_last_stage = rotation.stage == Stage::Drop;
    if !is_last_stage {
        let final_ca_pem = &rotation.new;
        summary.later_ca = Some(sha256(final_ca_pem));
    }
}

/// Says who last changed the members' CA, and when, from the log of a host whose CA the PKI folder lacks.
/// `None` if there is no such host, or its log does not tell.
async fn describe_last_ca_change(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    pki_folder: &LocalPki,
) -> Option<String> {
    let observed_hosts = facts_cache.observed_hosts().await;
    let (host, _) = observed_hosts.iter().find(|(host, facts)| pki_folder.lacks_ca_of(host, facts))?;
    let runs = read_past_runs(&inventory.cluster, facts_cache.at(host)).await.ok()?;
    let last_run = runs.iter().rfind(|run| COMMANDS_CHANGING_TRUST.contains(&run.command.as_str()))?;
    Some(format!("{} ran `etcd-ha certs {}` on {}", last_run.by, last_run.command, format_time(last_run.time)))
}

/// Lists the readable PKI folders beside the configured one, keyed by the SHA-256 of their CA file. One of them may be the
/// right one, because renaming an inventory file changes its default PKI folder.
pub(crate) fn find_sibling_pki_folders(inventory: &Inventory) -> BTreeMap<String, PathBuf> {
    let parent = inventory.pki.dir.parent().unwrap_or(Path::new(""));
    let is_next_to_inventory = inventory.path.parent() == Some(parent);
    // A bare folder name has an empty parent, which `read_dir` does not accept.
    let searched_folder = if parent == Path::new("") { Path::new(".") } else { parent };
    let mut folders_by_ca = BTreeMap::new();
    let Ok(entries) = std::fs::read_dir(searched_folder) else { return folders_by_ca };
    for entry in entries.flatten() {
        let name = entry.file_name();
        if inventory.pki.dir.file_name() == Some(&name) {
            continue;
        }
        let Ok(ca) = std::fs::read_to_string(entry.path().join("ca.pem")) else { continue };
        // A folder beside the inventory file needs only its name. Any other gets its absolute path.
        if is_next_to_inventory {
            folders_by_ca.insert(sha256(&ca), PathBuf::from(name));
        } else if let Ok(absolute_path) = std::path::absolute(entry.path()) {
            folders_by_ca.insert(sha256(&ca), absolute_path);
        }
    }
    folders_by_ca
}
