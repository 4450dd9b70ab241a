//! The rollout: the pass that gives the members what the PKI folder has for them.

use super::checks::{
    is_controller_locked_out, is_login_denied, list_members_with_data, require_trust_change_reaches_all,
};
use super::plan_pki_folder_change;
use crate::planner::absent_hosts::build_check_with_prevented_work;
use crate::planner::deploy::peer_addresses::has_other_peer_url;
use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::guards::credentials::ask_for_pki_folder;
use crate::planner::pass::{Draft, Step};
use crate::planner::repair::build_deployed_inventory;
use crate::playbook::Recipe;
use crate::tasks::ChangePki;
use diagnosis::refusal::{CertificateObstacle, RotationObstacle};
use diagnosis::rules::expired_certificates_hide_quorum;
use model::cluster::safeguards::reads_revocation_list;
use model::cluster::{Cluster, Fact, LocalPki};
use model::desired::sha256;
use model::host::{HostFacts, Installation};
use model::inventory::Inventory;
use std::sync::Arc;

/// Which members get new certificate files, and what the user allows for that.
pub(super) struct Rollout {
    /// The members as they are deployed.
    pub inventory: Arc<Inventory>,
    /// Whether all members may restart at once if they cannot do so one by one.
    pub allow_outage: bool,
    /// Whether `inventory` lacks members that are dead.
    pub skips_dead_members: bool,
}

/// Returns an inventory of the members exactly as they are deployed, so that a pass with it changes only their certificates.
pub(crate) fn build_inventory_as_deployed(cluster: &Cluster<'_>) -> Inventory {
    let mut inventory = build_deployed_inventory(cluster);
    for host in &mut inventory.hosts {
        let Fact::Known(facts) = cluster.facts.of(&host.name) else { continue };
        // Pin the host's present systemd unit. Otherwise the pass would generate one, which may differ and force a restart.
        host.kept_unit = find_unmodified_unit(facts);
    }
    inventory
}

/// Returns the inventory of a rollout. Refuses if a member needs a deploy first, or if no member uses certificates.
pub(super) fn build_rollout_inventory(cluster: &Cluster<'_>) -> Result<Arc<Inventory>, Halt> {
    let inventory = build_inventory_as_deployed(cluster);
    for host in &inventory.hosts {
        let Fact::Known(facts) = cluster.facts.of(&host.name) else { continue };
        // Only a deploy migrates the file layout of older etcd-ha releases, or changes a member's address.
        if facts.installation() == Installation::Layout1 {
            return Err(RotationObstacle::OldLayout { host: host.name.clone() }.into());
        }
        if has_other_peer_url(facts, host) {
            return Err(RotationObstacle::AddressPending { host: host.name.clone() }.into());
        }
    }
    if !inventory.hosts.iter().any(|host| host.tls.has_certificates()) {
        return Err(RotationObstacle::NoCertificates.into());
    }
    Ok(Arc::new(inventory))
}

/// Returns the text of the host's systemd unit, if it is still the one that etcd-ha has deployed.
fn find_unmodified_unit(facts: &HostFacts) -> Option<String> {
    let unit_text = facts.service.unit_text.as_ref()?;
    let deployed_digest = facts.generation()?.sha256("etcd.service")?;
    if deployed_digest == sha256(unit_text) { Some(unit_text.clone()) } else { None }
}

/// Plans the next pass of a change of certificates. There are two, and the planner is called once for each:
/// 1. `change` is made in the PKI folder on this machine.
/// 2. The folder's new files are rolled out to the members.
pub(super) fn plan_pki_change_or_rollout(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    rollout: &Rollout,
    change: ChangePki,
) -> Result<Draft, Halt> {
    let is_folder_changed = evidence.has_changed_pki(&change);
    let revokes_in_place =
        matches!(change, ChangePki::Revoke(_) | ChangePki::RevokeMembers(_)) && do_all_members_read_list(cluster);
    if is_folder_changed {
        let mut pass = plan_rollout(cluster, evidence, rollout)?;
        if revokes_in_place {
            leave_out_silent_hosts(cluster, &mut pass);
        }
        return Ok(pass);
    }
    if revokes_in_place {
        // A silent host must not keep a revoked client in on the others.
        let mut hosts = rollout.inventory.hosts.clone();
        hosts.retain(|host| cluster.node(host).is_observed());
        require_trust_change_reaches_all(cluster, &hosts)?;
    } else if changes_whom_members_trust(cluster, &change) {
        // Make sure that the rollout will be possible before the folder is changed.
        require_trust_change_reaches_all(cluster, &rollout.inventory.hosts)?;
        refuse_unwanted_outage(cluster, rollout.allow_outage)?;
    }
    Ok(plan_pki_folder_change(&rollout.inventory, change))
}

/// Whether each observed member reads a revocation list, so that a revocation needs no restart.
pub(crate) fn do_all_members_read_list(cluster: &Cluster<'_>) -> bool {
    list_members_with_data(cluster).into_iter().all(reads_revocation_list)
}

/// Limits the rollout of a revocation to the hosts that answer. If any does not, the pass ends as unhealthy, and names that host.
fn leave_out_silent_hosts(cluster: &Cluster<'_>, pass: &mut Draft) {
    let mut silent_hosts = Vec::new();
    let mut observed_hosts = Vec::new();
    for host in &pass.scope.inventory.hosts {
        let names = if cluster.node(host).is_observed() { &mut observed_hosts } else { &mut silent_hosts };
        names.push(host.name.clone());
    }
    if silent_hosts.is_empty() {
        return;
    }
    let prevented_work = format!(
        "the revocation has not reached {}, whose member accepts the certificate until it is replaced, or gets the list by \
         `etcd-ha repair`",
        silent_hosts.join(", ")
    );
    pass.playbook.checks_health = false;
    pass.playbook.final_check = Some(build_check_with_prevented_work(cluster, &prevented_work));
    pass.limit = observed_hosts;
}

/// Whether `change` of the PKI folder may give the members other CAs or another revocation list.
fn changes_whom_members_trust(cluster: &Cluster<'_>, change: &ChangePki) -> bool {
    // The members' new certificates come from the same CA.
    if *change == ChangePki::RenewMembers {
        return false;
    }
    // The folder only catches up with what the members trust already.
    if was_rotation_aborted_on_all_members(cluster) {
        return false;
    }
    true
}

/// Whether the PKI folder is at a CA rotation that all members have recorded as aborted, so that only the folder is behind.
fn was_rotation_aborted_on_all_members(cluster: &Cluster<'_>) -> bool {
    let Fact::Known(pki_folder) = &cluster.local.pki else { return false };
    list_members_with_data(cluster).iter().all(|facts| pki_folder.is_aborted_on(facts))
}

/// Plans the pass that gives the members the certificates, CAs and revocations of the PKI folder. Members that have to restart do
/// so one by one if possible, and otherwise all at once.
pub(super) fn plan_rollout(cluster: &Cluster<'_>, evidence: &Evidence, rollout: &Rollout) -> Result<Draft, Halt> {
    let pki_folder = ask_for_pki_folder(cluster, evidence)?;
    let members = list_members_with_data(cluster);
    let needs_restarts = members.iter().any(|facts| needs_restart_for_rollout(facts, pki_folder));
    if needs_restarts {
        refuse_unwanted_outage(cluster, rollout.allow_outage)?;
    }
    let is_outage = needs_restarts && find_reason_for_outage(cluster).is_some();
    let mut recipe = Recipe::built_in(if is_outage { "certs-outage" } else { "certs" })?;
    // The backup job is set up again only if it has a client certificate, which may have changed.
    let has_backup_job = members.iter().any(|facts| facts.backups.timer.is_some());
    recipe.sets_up_backup_job = has_backup_job && rollout.inventory.backup.client.is_some();
    // The dead members would fail the health check.
    recipe.checks_health = !rollout.skips_dead_members;
    // `with_host_limit` also marks the pass as an outage if its playbook stops all members.
    let no_limit = [];
    Ok(Draft::new(Step::Certificates, recipe, &rollout.inventory).with_host_limit(&no_limit))
}

/// Whether a member has to restart to use the files of the PKI folder. etcd reloads its own certificate and its revocation list, but
/// other CAs, a first list, or files that were activated after its start need a restart.
fn needs_restart_for_rollout(facts: &HostFacts, pki_folder: &LocalPki) -> bool {
    let keeps_external_ca = !pki_folder.is_rotating && !facts.tls.sources.is_empty();
    let gets_other_ca = !keeps_external_ca && facts.trusted_ca() != Some(&sha256(&pki_folder.ca));
    let gets_first_list = !pki_folder.revoked.is_empty() && !reads_revocation_list(facts);
    let runs_outdated_files = facts.unit.runs() && !facts.runs_active();
    gets_other_ca || gets_first_list || runs_outdated_files
}

/// Returns why the members can only restart all at once, as a phrase for the user. `None` if they can restart one by one.
pub(super) fn find_reason_for_outage(cluster: &Cluster<'_>) -> Option<String> {
    if let Err(expired_ca) = cluster.require_valid_ca() {
        return Some(expired_ca.to_string());
    }
    if expired_certificates_hide_quorum(cluster) {
        return Some("their certificates have expired".to_owned());
    }
    if is_login_denied(cluster) {
        return Some("they take this machine for no user of etcd".to_owned());
    }
    if is_controller_locked_out(cluster) {
        return Some("the members run, but no quorum of them answers".to_owned());
    }
    let members = list_members_with_data(cluster);
    let all_members_run = members.iter().all(|facts| facts.unit.ready());
    // The quorum of two members is two, so the restart of either stops the service.
    if members.len() == 2 && all_members_run {
        return Some("two members cannot spare one".to_owned());
    }
    None
}

/// Refuses if the members can only restart all at once, and the user has not allowed that.
pub(super) fn refuse_unwanted_outage(cluster: &Cluster<'_>, allow_outage: bool) -> Result<(), Halt> {
    if !allow_outage && let Some(why) = find_reason_for_outage(cluster) {
        return Err(refused(CertificateObstacle::NeedsOutage { why }));
    }
    Ok(())
}
