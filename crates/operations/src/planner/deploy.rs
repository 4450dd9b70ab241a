//! The passes of a deploy: lost members leave, stopovers lead to the inventory's version, and members that serve leave last.

pub(super) mod completion;
pub(super) mod move_old;
pub(super) mod new_cluster;
pub(super) mod peer_addresses;
mod transitions;

use self::move_old::plan_migration_of_old_etcd;
use self::transitions::plan_transitions;
use super::evidence::Halt;
use super::membership::plan_leave;
use super::pass::{Draft, Step};
use super::take_over::{has_agreed_to_takeover, is_takeover_an_outage, require_takeover_outage_allowed};
use crate::planner::planning::Planning;
use crate::playbook::{Playbook, Recipe};
use crate::request::{NamedHost, Request};
use common::words::ValueProblem;
use hosts::fleet::TaskError;
use model::cluster::health::UnknownHost;
use model::cluster::{Cluster, HostNode, MemberState};
use model::desired::stopovers::stopovers;
use model::desired::upgrade::Choice;
use model::inventory::Inventory;
use std::sync::Arc;

/// What the user has chosen for a deploy.
pub(super) struct DeployOptions<'a> {
    pub playbook: &'a Playbook,
    pub upgrade: &'a Choice,
    /// Whether the members that the inventory lacks leave the cluster.
    pub prune: bool,
}

/// Plans the passes that bring the cluster to what the inventory says.
/// With `--prune`, that includes the removal of surplus members: those that the inventory lacks.
pub(super) fn plan_deploy(planning: &mut Planning<'_>, options: &DeployOptions<'_>) -> Result<Vec<Draft>, Halt> {
    let evidence = planning.evidence;
    // etcd 3.1 and 3.2 have to be migrated first. The planner is called again after that pass.
    if let Some(migration) = plan_migration_of_old_etcd(planning)? {
        return Ok(vec![migration]);
    }
    let surplus_members =
        if options.prune { find_surplus_members(planning.cluster, &evidence.done) } else { Vec::new() };
    // On the call after the deploy itself has run, only the removals are left.
    if evidence.done.contains(&Step::Deploy) {
        return plan_pruning(&planning.request.inventory, surplus_members);
    }
    plan_deploy_between_removals(planning, options, surplus_members)
}

/// Plans a deploy together with the removal of `surplus_members`, which the inventory lacks:
/// 1. Surplus members that are down leave, since etcd adds no member while a voter is down.
/// 2. The inventory's members are prepared, and get its version and settings.
/// 3. Surplus members that serve leave. They go last so that the cluster can spare a member all the time.
fn plan_deploy_between_removals(
    planning: &Planning<'_>,
    options: &DeployOptions<'_>,
    surplus_members: Vec<UnknownHost>,
) -> Result<Vec<Draft>, Halt> {
    let request = planning.request;
    let (serving_surplus, dead_surplus) = surplus_members.into_iter().partition(|member| member.serves);
    let takes_over = has_agreed_to_takeover(request.take_over, planning.evidence);

    let mut passes = plan_pruning(&request.inventory, dead_surplus)?;
    // A takeover restarts another tool's members with etcd-ha's unit. Whether that is an outage depends on the number of members
    // that stay, so plan again after the removals.
    if takes_over && let Some(last_removal) = passes.last_mut() {
        last_removal.decides_again = true;
    }
    passes.extend(plan_transitions(planning, options)?);
    passes.extend(plan_upgrade_path(planning, options)?);
    if takes_over {
        check_and_mark_takeover_outage(request, planning.cluster, &mut passes)?;
    }
    passes.extend(plan_pruning(&request.inventory, serving_surplus)?);
    Ok(passes)
}

/// Returns the members that the inventory lacks, and that this run has not removed yet.
fn find_surplus_members(cluster: &Cluster<'_>, done_steps: &[Step]) -> Vec<UnknownHost> {
    let Some(health) = &cluster.members else { return Vec::new() };
    let mut surplus_members = health.unknown_hosts();
    surplus_members.retain(|member| !done_steps.contains(&Step::Leave(member.name.clone())));
    surplus_members
}

/// A takeover restarts another tool's members with etcd-ha's systemd unit. If that stops the service, this requires the user's
/// consent, and marks the pass as an outage. The takeover happens in the first pass that deploys a version of etcd.
fn check_and_mark_takeover_outage(request: &Request, cluster: &Cluster<'_>, passes: &mut [Draft]) -> Result<(), Halt> {
    let Some(takeover) = passes.iter_mut().find(|pass| pass.version().is_some()) else { return Ok(()) };
    require_takeover_outage_allowed(request.take_over, cluster)?;
    takeover.outage |= is_takeover_an_outage(cluster);
    Ok(())
}

/// Plans one pass for each of the members that the inventory lacks, in which that member leaves the cluster.
fn plan_pruning(inventory: &Arc<Inventory>, surplus_members: Vec<UnknownHost>) -> Result<Vec<Draft>, Halt> {
    let mut passes = Vec::new();
    for member in surplus_members {
        // After the removal of a dead member, the deploy that follows repairs the others, and checks their health.
        let recipe = Recipe { checks_health: member.serves, ..Recipe::built_in("remove")? };
        let host = NamedHost { name: member.name, address: Some(member.address) };
        passes.push(plan_leave(inventory, &host, recipe)?);
    }
    Ok(passes)
}

/// Plans a pass for each version on the way to the inventory's version. etcd cannot skip a minor version, so the way may have
/// versions in between: the stopovers.
fn plan_upgrade_path(planning: &Planning<'_>, options: &DeployOptions<'_>) -> Result<Vec<Draft>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let inventory_per_version = stopovers(&request.inventory, &request.limit, options.upgrade, &cluster.versions())
        .map_err(TaskError::refused)?;

    let mut passes = Vec::new();
    for (inventory, warnings) in inventory_per_version {
        let mut pass = plan_pass_to_version(request, &inventory, &planning.evidence.done, options)?;
        pass.warnings = warnings;
        note_assumed_new_hosts(cluster, &mut pass);
        if options.prune && pass.step == Step::Deploy {
            note_unknown_surplus_members(cluster, &mut pass);
        }
        passes.push(pass);
    }
    Ok(passes)
}

/// Warns of the empty hosts that the pass takes for new ones because no member tells the member list. After a `destroy`, a host
/// that has lost its data looks the same.
fn note_assumed_new_hosts(cluster: &Cluster<'_>, pass: &mut Draft) {
    for (host, facts) in cluster.observed() {
        let node = HostNode { cluster, host, facts, turn: None, probe: None };
        let is_assumed_new = node.member_state() == MemberState::Unknown && node.is_to_be_added();
        if is_assumed_new && pass.find_planned_host(host).is_some() {
            pass.lacks_member_list = true;
            pass.warnings.push(format!(
                "no member answers, so `{}` counts as a new host; if the cluster still has a member for it, \
                 the run stops there, and says how to rebuild that member",
                host.name
            ));
        }
    }
}

/// Warns that `--prune` may remove members which the plan does not show, if no member tells the member list.
fn note_unknown_surplus_members(cluster: &Cluster<'_>, pass: &mut Draft) {
    let is_list_known = cluster.members.as_ref().is_some_and(|health| !health.list().is_empty());
    if !cluster.stands() || is_list_known {
        return;
    }
    pass.lacks_member_list = true;
    pass.warnings.push(
        "the member list is unknown, so the plan shows no removal; later in the run, `--prune` removes the members that the inventory lacks"
            .to_owned(),
    );
}

/// Plans the pass that brings the members to the etcd version of `inventory`. That is either the requested version, or a stopover
/// on the way to it.
fn plan_pass_to_version(
    request: &Request,
    inventory: &Arc<Inventory>,
    done_steps: &[Step],
    options: &DeployOptions<'_>,
) -> Result<Draft, Halt> {
    let version = &inventory.version;
    let is_stopover = *version != request.inventory.version;
    let step = if is_stopover { Step::Stopover(version.clone()) } else { Step::Deploy };
    // A pass that is due again after it has run would repeat forever.
    if done_steps.contains(&step) {
        let problem = ValueProblem::new(format!("not all members run etcd {version} yet"));
        return Err(Halt::Refused(problem.into()));
    }
    let mut pass = Draft::new(step, options.playbook.clone(), inventory).with_host_limit(&request.limit);
    // What follows, a later version or the removal of surplus members, is planned again from the result of this pass.
    pass.decides_again = options.prune || is_stopover;
    Ok(pass)
}
