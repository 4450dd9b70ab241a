//! The remedies for adopted units that must not start, and for a member that was started with `--force-new-cluster`.

use crate::command::Command;
use crate::finding::{Finding, Severity};
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{Fix, Remedy};
use model::cluster::bootstrap::strays::forced_by;
use model::cluster::health::{ClusterHealth, quorum};
use model::cluster::start_hazard::{StartHazard, find_hazard_in_unit, find_start_hazard, may_have_forced_others_out};
use model::cluster::{Cluster, HostNode};
use model::desired::served::{is_on, present_options};

/// Replaces each fix that would start an adopted unit with harmful options or a harmful program.
pub(super) fn replace_unsafe_starts(observation: &Observation<'_>, findings: &mut [Finding]) {
    for node in observation.nodes() {
        let Some(hazard) = find_hazard_in_unit(&node) else { continue };
        for finding in findings.iter_mut() {
            if finding.host() == Some(&node.host.name) && finding.remedies.iter().any(starts_present_unit) {
                replace_unsafe_start(observation, &node, &hazard, finding);
            }
        }
    }
    offer_start_without_forced_member(observation, findings);
}

fn starts_present_unit(remedy: &Remedy) -> bool {
    matches!(remedy, Remedy::Repair(Fix::Start | Fix::Restart | Fix::SaveOpenFiles))
}

/// Gives the finding the ways around a `hazard` in its member's adopted unit: a correction by hand, or a command that does not
/// use that unit.
fn replace_unsafe_start(
    observation: &Observation<'_>,
    node: &HostNode<'_>,
    hazard: &StartHazard,
    finding: &mut Finding,
) {
    finding.evidence.insert(0, hazard.to_string());
    // This drops all fixes and commands.
    finding.postpone();
    finding.remedies.extend(choose_remedy_without_unit(observation, node));
    let correction = format!("{}; then run `repair` again", hazard.describe_correction());
    finding.remedies.push(Remedy::Manual(ManualStep::RemoveObstacle, correction));
}

/// Chooses how etcd-ha can bring back a member whose adopted unit must not start. `None` if another step has to come first.
fn choose_remedy_without_unit(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Remedy> {
    if node.facts.runtime.holds_deleted_files {
        let effect = "writes the deleted files back, and leaves the member stopped";
        return Some(Remedy::Choose(Command::Stop(vec![node.host.name.clone()]), effect.to_owned()));
    }
    if !node.facts.has_data() {
        return None;
    }
    let would_turn_majority_away =
        may_have_forced_others_out(node) && list_majority_without_hazard(observation).is_some();
    if !would_turn_majority_away {
        // This fix starts the same data with etcd-ha's own unit and program.
        return Some(Remedy::Repair(Fix::RestoreFiles));
    }
    if !node.cluster.has_quorum() {
        return None;
    }
    let loss = "gives it the data of the others, and loses the writes that only this member has";
    Some(Remedy::Choose(Command::Replace(node.host.name.clone()), loss.to_owned()))
}

/// Lists the hosts that have their data and are safe to start. `None` if they are too few for a quorum.
fn list_majority_without_hazard(observation: &Observation<'_>) -> Option<Vec<String>> {
    let safe_nodes = observation.nodes().filter(|node| node.facts.has_data() && find_start_hazard(node).is_none());
    let host_names: Vec<String> = safe_nodes.map(|node| node.host.name.clone()).collect();
    let member_count = observation.cluster.inventory.hosts.len();
    if host_names.len() >= quorum(member_count) { Some(host_names) } else { None }
}

/// Offers to start the other members while one with `force-new-cluster` is down, and no member serves.
///
/// That is the user's choice, since the forced member may have served alone for long. It replaces the other remedies for those
/// members: they only look removed, because the forced member has told them so.
fn offer_start_without_forced_member(observation: &Observation<'_>, findings: &mut [Finding]) {
    if observation.cluster.has_quorum() {
        return;
    }
    let Some(forced_node) = observation.nodes().find(may_have_forced_others_out) else { return };
    let Some(other_hosts) = list_majority_without_hazard(observation) else { return };
    let forced_host = &forced_node.host.name;
    let loss = format!(
        "forms the cluster without {forced_host}, so clients lose sight of the writes that only {forced_host} has"
    );
    let choice = Remedy::Choose(Command::Start(other_hosts.clone()), loss);
    for finding in findings.iter_mut().filter(|finding| finding.severity == Severity::Fault) {
        if other_hosts.iter().any(|name| finding.host() == Some(name)) {
            finding.remedies.retain(|remedy| matches!(remedy, Remedy::Manual(..) | Remedy::Shell(_)));
            finding.remedies.push(choice.clone());
        }
    }
}

/// Whether a member's present options have `force-new-cluster`.
pub(super) fn has_member_with_force_option(cluster: &Cluster<'_>) -> bool {
    let mut options_of_members = cluster.observed().filter_map(|(_, facts)| present_options(facts));
    options_of_members.any(|options| is_on(&options, "force-new-cluster"))
}

/// If a single member turns most others away, as after `--force-new-cluster`, adds the choice to stop that member.
pub(super) fn offer_stop_of_forced_member(cluster: &Cluster<'_>, members: &ClusterHealth, finding: Finding) -> Finding {
    let Some(host) = forced_by(&cluster.found(), members) else { return finding };
    let evidence = format!("`{host}` turns most members away, as after `--force-new-cluster`");
    let caution =
        format!("leave every data dir and unit as it is; replace this member only if `{host}` has the right data");
    let loss = format!(
        "lets the others form their cluster again, which lacks the writes that {host} has acknowledged since; `repair` then saves those"
    );
    finding.because([evidence]).outside(caution).choose(Command::Stop(vec![host]), loss)
}
