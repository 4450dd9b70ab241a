//! How a deploy gives members the safeguards that they lack.
//!
//! etcd checks a peer's name in both directions. So all peer certificates get the name first, without a restart. Each member then
//! starts to require the name in its turn, and the files to which its host may roll back have the name, too.

use super::put_before_deploy;
use crate::planner::as_running::has_mixed_versions;
use crate::planner::certificates::build_inventory_as_deployed;
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::guards::credentials::find_obstacle_to_signing;
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::playbook::Recipe;
use crate::request::{Intent, Request, TakeOver};
use diagnosis::differs_in_start;
use model::cluster::Cluster;
use model::cluster::safeguards::{
    MissingSafeguards, choose_safeguards, do_members_refuse_our_name, fit_safeguards_to_member,
    list_configured_members, read_peer_name,
};
use model::host::{HostFacts, Installation};
use model::inventory::{Host, SafeguardGoal, Safeguards};
use std::sync::Arc;

/// When the members can restart for their new safeguards.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Timing {
    Now,
    /// Once the passes that are planned have run.
    AfterPasses,
    /// Not in this run, for this reason.
    Pending(String),
}

/// Adds the safeguards that members lack to the passes of a deploy, or says why they stay pending.
pub(super) fn add_missing_safeguards(planning: &mut Planning<'_>, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let safeguards = choose_safeguards(cluster);
    if !has_data(cluster) {
        give_safeguards_to_new_cluster(cluster, &safeguards, passes);
        return Ok(());
    }
    let missing = MissingSafeguards::of(cluster);
    if !missing.any() {
        return Ok(());
    }
    let needs_new_names = lacks_named_certificates(cluster, &safeguards);
    let has_any_list = list_configured_members(cluster).iter().any(|(_, _, safeguards)| safeguards.revocation_list);
    let issues_certificates = cluster.inventory.hosts.iter().any(|host| host.tls.is_issued());
    let needs_ca_key = (needs_new_names && issues_certificates) || (missing.revocation_list && !has_any_list);

    let mut timing = choose_timing(planning.request, cluster, passes);
    let waits_for_settings = needs_new_names && do_members_refuse_our_name(cluster);
    if timing == Timing::Now && waits_for_settings {
        timing = Timing::AfterPasses;
    }
    if timing == Timing::Now && needs_new_names && !can_get_names_first(cluster, evidence) {
        timing = Timing::AfterPasses;
    }
    if timing == Timing::AfterPasses && passes.is_empty() {
        timing = Timing::Pending("not all members are ready for a restart".to_owned());
    }
    let is_pending = matches!(timing, Timing::Pending(_));
    if needs_ca_key
        && !is_pending
        && let Some(obstacle) = find_obstacle_to_signing(planning)?
    {
        timing = Timing::Pending(obstacle);
    }
    match timing {
        Timing::Pending(reason) => {
            planning.remarks.push(Remark::Warning(format!("after this deploy, {missing}: {reason}")))
        }
        Timing::AfterPasses => decide_again_after(passes, needs_new_names && !waits_for_settings),
        // A single member has no peer that would check its certificate.
        Timing::Now if needs_new_names && cluster.inventory.hosts.len() > 1 => {
            plan_names_first(cluster, evidence, passes)?
        }
        Timing::Now if missing.compaction && !does_any_member_run(cluster) => {
            // The snapshot of the history needs a member that runs.
            require_safeguards(planning, &Safeguards { compaction: false, ..safeguards }, passes)?;
            decide_again_after(passes, false);
        }
        Timing::Now => require_safeguards(planning, &safeguards, passes)?,
    }
    Ok(())
}

fn does_any_member_run(cluster: &Cluster<'_>) -> bool {
    list_configured_members(cluster).iter().any(|(_, facts, _)| facts.unit.runs())
}

fn has_data(cluster: &Cluster<'_>) -> bool {
    cluster.observed().any(|(_, facts)| facts.has_wal())
}

/// Gives a new cluster the safeguards that it would not get by default: those for certificates from elsewhere, and those that files of an
/// earlier cluster on the hosts lack.
fn give_safeguards_to_new_cluster(cluster: &Cluster<'_>, safeguards: &Safeguards, passes: &mut [Draft]) {
    let has_external_certificates = cluster.inventory.hosts.iter().any(|host| host.tls.files.is_some());
    let needs_external_name = has_external_certificates && safeguards.peer_name.is_some();
    if !needs_external_name && !MissingSafeguards::of(cluster).any() {
        return;
    }
    for pass in passes.iter_mut().filter(|pass| pass.applies_inventory()) {
        set_safeguards(cluster, safeguards, pass);
    }
}

/// Whether a member has a peer certificate without the name that `safeguards` require.
fn lacks_named_certificates(cluster: &Cluster<'_>, safeguards: &Safeguards) -> bool {
    let Some(required) = &safeguards.peer_name else { return false };
    let members = list_configured_members(cluster);
    members.iter().any(|(_, facts, _)| read_peer_name(facts).is_some_and(|name| name != *required))
}

/// Whether a pass can replace only the members' certificates. It needs the release that they run, which an upgrade may not have.
fn can_get_names_first(cluster: &Cluster<'_>, evidence: &Evidence) -> bool {
    if cluster.inventory.hosts.len() == 1 {
        return true;
    }
    let keeps_version = cluster.versions().iter().all(|member| member.version == cluster.inventory.version);
    keeps_version && !evidence.done.contains(&Step::PeerNames)
}

/// Decides whether the members can restart in this run.
fn choose_timing(request: &Request, cluster: &Cluster<'_>, passes: &[Draft]) -> Timing {
    if let Some(reason) = find_lasting_obstacle(request, cluster) {
        return Timing::Pending(reason);
    }
    let members = list_configured_members(cluster);
    let deploys_now = passes.iter().any(Draft::applies_inventory);
    if !does_any_member_run(cluster) {
        // The deploy starts all members anyway.
        return if deploys_now { Timing::Now } else { Timing::AfterPasses };
    }
    let Some(health) = cluster.members.as_deref() else { return Timing::AfterPasses };
    // A member outside of the inventory gets no certificate with the name.
    if let Some(outsider) = health.unknown_members().next() {
        let is_pruned = matches!(request.intent, Intent::Deploy { prune: true, .. });
        let reason = format!("the inventory lacks the member `{}`", outsider.name);
        return if is_pruned { Timing::AfterPasses } else { Timing::Pending(reason) };
    }
    if health.voters() < 3 {
        let restarts_only_member = match &members[..] {
            [(host, facts, _)] => deploys_now && differs_in_start(cluster.inventory, host, facts),
            _ => false,
        };
        if !restarts_only_member && request.take_over != TakeOver::WithOutage {
            return Timing::Pending(
                "ending that takes restarts with an outage, which `--allow-outage` allows".to_owned(),
            );
        }
    } else if health.serving() < 3 && !members.iter().any(|(_, _, safeguards)| safeguards.peer_name.is_some()) {
        // If a member requires the name already, this run continues an interrupted one.
        return Timing::Pending("ending that takes restarts, and fewer than three voters serve".to_owned());
    }
    let is_healthy = |name: &str| health.member(name).is_some_and(|member| member.issue.is_none());
    let are_all_healthy = members.iter().all(|(host, ..)| is_healthy(&host.name));
    let has_other_work_first = !deploys_now && (!passes.is_empty() || has_mixed_versions(cluster));
    if are_all_healthy && !has_other_work_first { Timing::Now } else { Timing::AfterPasses }
}

/// Returns a reason against new safeguards that no pass of this run removes.
fn find_lasting_obstacle(request: &Request, cluster: &Cluster<'_>) -> Option<String> {
    if !request.limit.is_empty() {
        return Some("only a deploy without `--limit` ends that".to_owned());
    }
    if let Some(host) = cluster.inventory.hosts.iter().find(|host| !cluster.node(host).is_observed()) {
        return Some(format!("`{}` cannot be reached", host.name));
    }
    if cluster.local.rotation.is_some() {
        return Some("the rotation of the CA has to end first".to_owned());
    }
    if cluster.observed().any(|(_, facts)| facts.installation() == Installation::Layout1) {
        return Some("the next deploy ends that, since this one can still be rolled back to the old files".to_owned());
    }
    None
}

/// Has the planner decide again after the passes. With `needs_new_names`, they give the peer certificates the name meanwhile.
fn decide_again_after(passes: &mut [Draft], needs_new_names: bool) {
    for pass in passes.iter_mut().filter(|pass| needs_new_names && pass.applies_inventory()) {
        pass.edit_hosts(prepare_host);
    }
    if let Some(last_pass) = passes.last_mut() {
        last_pass.decides_again = true;
    }
}

fn prepare_host(host: &mut Host) {
    if host.safeguard_goal == SafeguardGoal::Keep && host.tls.is_issued() {
        host.safeguard_goal = SafeguardGoal::Prepare;
    }
}

/// Puts the pass that gives all peer certificates the name before the others, which are planned again after it.
fn plan_names_first(cluster: &Cluster<'_>, evidence: &Evidence, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let inventory = Arc::new(build_inventory_as_deployed(cluster));
    let mut naming = Draft::new(Step::PeerNames, Recipe::built_in("certs-in-place")?, &inventory);
    naming.edit_hosts(prepare_host);
    naming.decides_again = true;
    // The deploy may be the remedy for whatever keeps the present files from being staged again.
    naming.consequence_of_failure =
        Some("the members get their new peer certificates with the other changes".to_owned());
    put_before_deploy(cluster, evidence, naming, passes)
}

/// Has the passes give the members their safeguards, with the restarts of any other change. If the deploy has run, adds a pass for that.
fn require_safeguards(planning: &Planning<'_>, safeguards: &Safeguards, passes: &mut Vec<Draft>) -> Result<(), Halt> {
    let cluster = planning.cluster;
    if passes.is_empty() && !planning.evidence.done.contains(&Step::Safeguards) {
        let inventory = Arc::new(build_inventory_as_deployed(cluster));
        passes.push(Draft::new(Step::Safeguards, Recipe::built_in("certs")?.without_backup_job(), &inventory));
    }
    let begins_compaction = safeguards.compaction && MissingSafeguards::of(cluster).compaction && has_data(cluster);
    let cannot_spare_member = cluster.members.as_ref().is_some_and(|health| health.voters() == 2);
    let is_outage = cannot_spare_member && planning.request.take_over == TakeOver::WithOutage;
    // The pass for new addresses restarts no member.
    for pass in passes.iter_mut().filter(|pass| pass.applies_inventory() && pass.step != Step::PeerAddresses) {
        set_safeguards(cluster, safeguards, pass);
        pass.outage |= is_outage;
        if begins_compaction {
            pass.playbook.saves_history = true;
        }
    }
    Ok(())
}

fn set_safeguards(cluster: &Cluster<'_>, safeguards: &Safeguards, pass: &mut Draft) {
    let no_facts = HostFacts::default();
    pass.edit_hosts(|entry| {
        let observed = cluster.observed().find(|(host, _)| host.is_at_place_of(entry));
        let facts = observed.map_or(&no_facts, |(_, facts)| facts);
        entry.safeguard_goal = SafeguardGoal::Exactly(fit_safeguards_to_member(safeguards, entry, facts));
    });
}
