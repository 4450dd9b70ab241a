//! The members' safeguards: the revocation list, the name that admits only members to the peer port, and the default compaction.
//!
//! A member keeps its safeguards in every pass, and a new member gets those of the others. Only a deploy adds safeguards.

mod additions;
mod external;

use self::additions::add_missing_safeguards;
use self::external::{lift_peer_name, refuse_access_for_whole_ca, refuse_open_peer_port, refuse_peers_without_name};
use super::deploy::peer_addresses::plan_checks_of;
use super::evidence::{Evidence, Halt};
use super::guards::credentials::{ask_for_pki_folder, find_obstacle_to_signing};
use super::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::request::Intent;
use crate::tasks::{Issued, require_tls_fit};
use model::cluster::Cluster;
use model::cluster::safeguards::{
    find_required_peer_name, list_configured_members, read_external_peer_name, read_peer_name,
};
use model::desired::safeguards::wants_default_compaction;
use model::host::{FOUND, HostFacts, LAYOUT1_MARK};
use model::inventory::{Host, SafeguardGoal, Safeguards};

const RESTORE_OPENS_PEER_PORT: &str = "this machine cannot give all members a peer certificate with the required name, so the \
    port for peers admits clients until a deploy with the CA key";

/// Decides which safeguards the members have after each pass, and adds the passes that a deploy needs for new ones.
pub(super) fn plan_safeguards(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let cluster = planning.cluster;
    if planning.request.inventory.has_pods() {
        return Ok(());
    }
    for pass in passes.iter_mut().filter(|pass| pass.stages_config()) {
        let drops_name = must_restore_drop_peer_name(planning, pass)?;
        if drops_name {
            pass.warnings.push(RESTORE_OPENS_PEER_PORT.to_owned());
        }
        give_new_members_safeguards_of_others(cluster, pass, drops_name);
    }
    if deploys_own_members(planning) {
        if lift_peer_name(planning, passes)? {
            return Ok(());
        }
        refuse_access_for_whole_ca(cluster, planning.evidence)?;
        refuse_open_peer_port(planning)?;
        add_missing_safeguards(planning, passes)?;
    }
    refuse_peers_without_name(planning, passes)
}

/// Puts a pass before the others, and the deploy's checks before that pass: a deploy that is refused must not have changed anything.
fn put_before_deploy(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    first: Draft,
    passes: &mut Vec<Draft>,
) -> Result<(), Halt> {
    let mut checks = None;
    if let Some(deploy) = passes.iter().find(|pass| pass.applies_inventory()) {
        let pki_folder = ask_for_pki_folder(cluster, evidence)?;
        require_tls_fit(cluster, &deploy.scope.inventory, Issued::InFolder(pki_folder))?;
        checks = Some(plan_checks_of(deploy)?);
    }
    passes.splice(..0, checks.into_iter().chain([first]));
    Ok(())
}

/// Whether the request is a deploy that activates files, and that takes no member over. A takeover, or the move from layout 1,
/// keeps the members' options, so that `rollback` can return to the old unit.
fn deploys_own_members(planning: &Planning<'_>) -> bool {
    let evidence = planning.evidence;
    let Intent::Deploy { playbook, .. } = &planning.request.intent else { return false };
    if !playbook.stages_config() || !playbook.has_rolling_play() {
        return false;
    }
    if evidence.done.iter().any(|step| matches!(step, Step::TakeOver | Step::StopOld)) {
        return false;
    }
    for (_, facts) in planning.cluster.observed() {
        let had_layout1 =
            facts.config.previous_environment.as_deref().is_some_and(|text| text.starts_with(LAYOUT1_MARK));
        let had_other_unit = had_layout1 || facts.config.previous.as_deref() == Some(FOUND);
        if facts.awaits_takeover() || (had_other_unit && evidence.done.contains(&Step::Deploy)) {
            return false;
        }
    }
    true
}

/// Whether the pass is a restore that cannot give each member a peer certificate with the required name. Such members could not
/// reach each other, and a rescue must not wait for the CA key.
fn must_restore_drop_peer_name(planning: &Planning<'_>, pass: &Draft) -> Result<bool, Halt> {
    let cluster = planning.cluster;
    if pass.scope.restore.is_none() {
        return Ok(false);
    }
    let Some(required) = find_required_peer_name(cluster) else { return Ok(false) };
    let mut needs_named_certificate = false;
    for (host, facts) in cluster.observed() {
        let Some(entry) = pass.find_planned_host(host) else { continue };
        match find_fixed_peer_name(entry, facts) {
            Some(name) if name != required => return Ok(true),
            Some(_) => {}
            None => needs_named_certificate |= read_peer_name(facts).as_ref() != Some(&required),
        }
    }
    if !needs_named_certificate || ask_for_pki_folder(cluster, planning.evidence)?.issue.is_empty() {
        return Ok(false);
    }
    Ok(find_obstacle_to_signing(planning)?.is_some())
}

/// Gives the hosts of the pass that have no member the safeguards that the cluster's members have. With `drops_name`, all hosts get
/// them without the requirement of a name.
fn give_new_members_safeguards_of_others(cluster: &Cluster<'_>, pass: &mut Draft, drops_name: bool) {
    let members = list_configured_members(cluster);
    if members.is_empty() {
        return;
    }
    let mut safeguards = Safeguards {
        revocation_list: members.iter().any(|(_, _, safeguards)| safeguards.revocation_list),
        peer_name: find_required_peer_name(cluster),
        compaction: members.iter().any(|(_, _, safeguards)| safeguards.compaction),
    };
    if drops_name {
        safeguards.peer_name = None;
    }
    let is_default = is_default_for_new_members(cluster, &safeguards);
    let limit = pass.limit.clone();
    pass.edit_hosts(|host| {
        let is_member = members.iter().any(|(member, ..)| member.is_at_place_of(host));
        let is_silent = cluster
            .inventory
            .hosts
            .iter()
            .any(|known| known.is_at_place_of(host) && !cluster.node(known).is_observed());
        let is_within_limit = limit.is_empty() || limit.contains(&host.name);
        // Another entry costs the pass another observation.
        let observed = cluster.observed().find(|(known, _)| known.is_at_place_of(host));
        let gets_safeguards_anyway = observed.is_some_and(|(_, facts)| match Safeguards::on_host(facts) {
            Some(present) => present == safeguards,
            None => is_default && host.kept_certificates.is_none(),
        });
        if is_within_limit && !is_silent && !gets_safeguards_anyway && (!is_member || drops_name) {
            host.safeguard_goal = SafeguardGoal::Exactly(safeguards.clone());
        }
    });
}

/// Whether a host without files gets these safeguards, even if its entry names none.
fn is_default_for_new_members(cluster: &Cluster<'_>, safeguards: &Safeguards) -> bool {
    let requires_our_name = safeguards.peer_name.as_deref() == Some(pki::PEER_NAME);
    let compacts_as_usual = safeguards.compaction == wants_default_compaction(cluster.inventory);
    cluster.inventory.issues_all_certificates() && safeguards.revocation_list && requires_our_name && compacts_as_usual
}

/// The common name of the peer certificate that a pass gives the host, unless etcd-ha issues that certificate and chooses the name.
fn find_fixed_peer_name(entry: &Host, facts: &HostFacts) -> Option<String> {
    if entry.kept_certificates.is_some() { read_peer_name(facts) } else { read_external_peer_name(facts) }
}
