//! The takeover, which gives adopted members etcd-ha's unit: the user's consent, and the pass that follows a rescue.
//!
//! A rescue takes over only the hosts whose files it has to change. The others follow one at a time, once the cluster is healthy.

use super::deploy::move_old::require_rolling_changes_possible;
use super::evidence::{Evidence, Halt, refused};
use super::guards::adopted::{find_adopted_hosts, require_hosts_fit_for_takeover};
use super::next_pass::Remark;
use super::pass::{Draft, Step};
use super::repair::build_deployed_inventory;
use crate::planner::planning::Planning;
use crate::playbook::Recipe;
use crate::request::{Intent, TakeOver};
use diagnosis::refusal::AdoptionObstacle;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use semver::Version;
use std::sync::Arc;

const TAKEOVER_FOLLOWS_NOTE: &str =
    "The takeover follows these steps: each member that lacks etcd-ha's unit gets it, and restarts once.\n";

/// Whether the user has agreed to a takeover so far: by `--take-over`, or in answer to a question.
pub(super) fn has_agreed_to_takeover(take_over: TakeOver, evidence: &Evidence) -> bool {
    take_over != TakeOver::No || evidence.takes_over == Some(true)
}

/// Whether the user agrees to a takeover. Without `--take-over`, the run has to ask the user first.
pub(super) fn ask_consent_to_takeover(take_over: TakeOver, evidence: &Evidence) -> Result<bool, Halt> {
    if take_over != TakeOver::No {
        return Ok(true);
    }
    evidence.ask_whether_to_take_over()
}

/// Whether any member lacks etcd-ha's unit, or the restart with that unit.
pub(super) fn any_member_awaits_takeover(cluster: &Cluster<'_>) -> bool {
    cluster.observed().any(|(host, facts)| host.supervisor().uses_systemd() && facts.awaits_takeover())
}

/// Whether the restarts of a takeover interrupt the service, because two voters have no quorum while one restarts.
pub(super) fn is_takeover_an_outage(cluster: &Cluster<'_>) -> bool {
    let has_two_voters = cluster.members.as_ref().is_some_and(|health| health.voters() == 2);
    has_two_voters && any_member_awaits_takeover(cluster)
}

/// Refuses a takeover that interrupts the service, unless the user allows an outage.
pub(super) fn require_takeover_outage_allowed(take_over: TakeOver, cluster: &Cluster<'_>) -> Result<(), Halt> {
    if is_takeover_an_outage(cluster) && take_over != TakeOver::WithOutage {
        return Err(refused(AdoptionObstacle::TwoMembers));
    }
    Ok(())
}

/// Plans the takeover, which gives etcd-ha's systemd unit to the members that still have another tool's.
/// `None` if no takeover is due. An optional takeover that is refused also yields `None`, with a warning.
pub(super) fn plan_remaining_takeover(planning: &mut Planning<'_>) -> Result<Option<Draft>, Halt> {
    let Planning { request, evidence, .. } = *planning;
    if !is_takeover_due(request.take_over, planning.cluster, evidence) {
        return Ok(None);
    }
    match plan_takeover(planning) {
        Ok(pass) => Ok(Some(pass)),
        Err(Halt::Refused(error)) if is_takeover_optional(&request.intent, evidence) => {
            planning.remarks.push(Remark::Warning(format!(
                "the other members are not taken over: {}",
                format_error_with_hint(&error)
            )));
            Ok(None)
        }
        Err(halt) => Err(halt),
    }
}

/// Whether this run still has to take members over, with the user's consent. A run does that at most once.
fn is_takeover_due(take_over: TakeOver, cluster: &Cluster<'_>, evidence: &Evidence) -> bool {
    if evidence.done.contains(&Step::TakeOver) {
        return false;
    }
    any_member_awaits_takeover(cluster) && has_agreed_to_takeover(take_over, evidence)
}

/// Whether the run may succeed without the takeover, because it has already done its main work, such as a repair.
fn is_takeover_optional(intent: &Intent, evidence: &Evidence) -> bool {
    // The `certs` commands cannot do without the takeover.
    if matches!(intent, Intent::Certificates { .. }) {
        return false;
    }
    let completed_steps = &evidence.done;
    !completed_steps.is_empty()
}

/// Plans the pass that replaces another tool's systemd unit with etcd-ha's on all adopted members. They keep their version and
/// settings. Refuses if a host is unfit, if its etcd is too old, or if the restarts are an outage that the user has not allowed.
fn plan_takeover(planning: &mut Planning<'_>) -> Result<Draft, Halt> {
    let Planning { request, cluster, .. } = *planning;
    require_hosts_fit_for_takeover(cluster, &find_adopted_hosts(cluster), planning.remarks)?;
    require_rolling_changes_possible(&request.inventory, cluster)?;
    warn_of_versions_in_takeover(&request.inventory.version, cluster, planning.remarks);
    let playbook = Recipe::built_in("deploy")?.without_backup_job();
    require_takeover_outage_allowed(request.take_over, cluster)?;
    let deployed_inventory = Arc::new(build_deployed_inventory(cluster));
    let mut pass = Draft::new(Step::TakeOver, playbook, &deployed_inventory);
    pass.outage = is_takeover_an_outage(cluster);
    pass.decides_again = true;
    Ok(pass)
}

/// A takeover (the change to etcd-ha's systemd unit) keeps the cluster at one version of etcd. Warns if the members or the
/// inventory would lead the user to expect another.
pub(super) fn warn_of_versions_in_takeover(
    inventory_version: &Version,
    cluster: &Cluster<'_>,
    remarks: &mut Vec<Remark>,
) {
    let Some(kept_version) = cluster.found_version() else { return };
    if let Some(lowest_running_version) = find_later_minor_of_all_answering(cluster, &kept_version) {
        remarks.push(Remark::Warning(format!(
            "all members that answer run etcd {lowest_running_version}: if the last one with {kept_version} is replaced, \
             the cluster goes to {lowest_running_version}"
        )));
        // The cluster may not stay at `kept_version`, as the warnings below would claim.
        return;
    }
    warn_of_hosts_with_other_version(cluster, &kept_version, remarks);
    warn_of_upgrade_by_next_deploy(inventory_version, &kept_version, remarks);
}

/// If all members that answer run a later minor version of etcd than `version`, returns the lowest of their versions.
fn find_later_minor_of_all_answering(cluster: &Cluster<'_>, version: &Version) -> Option<Version> {
    let running_versions = cluster.answering();
    let lowest_version = running_versions.min()?;
    if lowest_version.minor > version.minor { Some(lowest_version) } else { None }
}

/// Warns if the inventory names a later version of etcd than the cluster keeps, since the next deploy would be an upgrade.
fn warn_of_upgrade_by_next_deploy(inventory_version: &Version, kept_version: &Version, remarks: &mut Vec<Remark>) {
    if inventory_version > kept_version {
        remarks.push(Remark::Warning(format!(
            "the cluster keeps etcd {kept_version}. Set `etcd.version` to that, or the next `deploy` upgrades it to {inventory_version}"
        )));
    }
}

/// Warns of each adopted host (one that another tool has set up) whose etcd has another version than the cluster keeps.
fn warn_of_hosts_with_other_version(cluster: &Cluster<'_>, kept_version: &Version, remarks: &mut Vec<Remark>) {
    for (host, _) in find_adopted_hosts(cluster) {
        let Some(program) = cluster.program_version(host) else { continue };
        if program.version != *kept_version {
            remarks.push(Remark::Warning(format!(
                "`{}` has etcd {}, but the takeover keeps the cluster at {kept_version}",
                host.name, program.version
            )));
        }
    }
}

/// Tells the user if a takeover of adopted members will follow these passes. It is planned only after they have run, so the plan
/// does not show it.
pub(super) fn announce_following_takeover(planning: &mut Planning<'_>, take_over: TakeOver, passes: &[Draft]) {
    let Some(last_pass) = passes.last() else { return };
    if !may_precede_takeover(last_pass) {
        return;
    }
    if has_agreed_to_takeover(take_over, planning.evidence) && !find_adopted_hosts(planning.cluster).is_empty() {
        planning.remarks.push(Remark::Note(TAKEOVER_FOLLOWS_NOTE.to_owned()));
    }
}

/// Whether a takeover can follow the pass. That needs a repair or a change of certificates or members, after which the run plans
/// its next passes anew.
fn may_precede_takeover(pass: &Draft) -> bool {
    let plans_anew_afterwards = pass.decides_again;
    plans_anew_afterwards && matches!(pass.step, Step::Repair(..) | Step::ChangePki(_) | Step::Join(_) | Step::Leave(_))
}

/// An error and its hint in one line.
pub(crate) fn format_error_with_hint(error: &TaskError) -> String {
    use common::error::{Explain as _, line};
    [line(error)].into_iter().chain(error.hint()).collect::<Vec<_>>().join("; ")
}
