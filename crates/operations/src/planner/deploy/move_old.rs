//! The takeover of etcd 3.1 and 3.2, whose data has to be moved by a snapshot.

use crate::planner::evidence::{Evidence, Halt, Origin, refused};
use crate::planner::guards::adopted::find_adopted_hosts;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::planner::restore::build_restore_pass;
use crate::planner::restore::record::{NewRestore, prepare_new_restore, require_installable_version};
use crate::playbook::Playbook;
use crate::request::{Request, TakeOver};
use diagnosis::cause::Obstacle;
use diagnosis::refusal::AdoptionObstacle;
use etcd::version;
use hosts::fleet::{TaskError, V2Keys, survivors};
use model::cluster::restore::{Action, Restore};
use model::cluster::transfer::Download;
use model::cluster::{Cluster, member_version};
use model::inventory::{Host, Inventory};
use semver::Version;
use std::sync::Arc;

const OUTAGE: &str = "This stops all members until their data is moved.";

/// Plans the next pass of the migration from etcd 3.1 or 3.2, which cannot be upgraded member by member. First all members stop,
/// then the newest data is restored into new members. `None` if the cluster needs no migration, or this run has completed it.
pub(super) fn plan_migration_of_old_etcd(planning: &mut Planning<'_>) -> Result<Option<Draft>, Halt> {
    let Planning { request, cluster, .. } = *planning;
    let inventory = &request.inventory;
    let has_this_run_migrated = planning.evidence.done.iter().any(|step| matches!(step, Step::Restore { .. }));
    if has_this_run_migrated {
        return Ok(None);
    }
    if let Some(restore) = find_interrupted_migration(request, cluster) {
        return build_migration_pass(restore, inventory).map(Some);
    }
    let Some(old_version) = find_version_too_old_to_roll(cluster) else {
        // No migration is needed, but the deploy must not install such an old version either.
        require_installable_version(&inventory.version)?;
        return Ok(None);
    };
    require_migration_possible(planning, &old_version)?;
    plan_stop_or_restore(planning, &old_version).map(Some)
}

/// Plans the next of a migration's two passes. The first stops all members of `old_version`. The second restores their data.
fn plan_stop_or_restore(planning: &mut Planning<'_>, old_version: &Version) -> Result<Draft, Halt> {
    let Planning { request, evidence, .. } = *planning;
    let is_stop_done = evidence.done.contains(&Step::StopOld) || are_old_members_stopped(planning.cluster);
    if !is_stop_done {
        return plan_stop_of_old_members(&request.inventory, evidence, old_version);
    }
    let restore = prepare_restore_of_old_data(planning)?;
    build_migration_pass(restore, &request.inventory)
}

/// Checks what a migration from `old_version` needs: the user's consent to stop all members, a target version that etcd-ha can
/// install, access to every member, and no loss of v2 keys that are still wanted.
fn require_migration_possible(planning: &Planning<'_>, old_version: &Version) -> Result<(), Halt> {
    let request = planning.request;
    let inventory = &request.inventory;
    let allows_full_outage = request.take_over == TakeOver::WithOutage && request.limit.is_empty();
    if !allows_full_outage || version::is_old(&inventory.version) {
        return Err(advise_migration(inventory, old_version.clone()).into());
    }
    require_all_old_members(inventory, planning.cluster)?;
    refuse_loss_of_wanted_v2_keys(inventory, planning.evidence)
}

/// Refuses a change that restarts members one by one if an adopted member runs etcd 3.1 or 3.2, which cannot take part in that.
pub(crate) fn require_rolling_changes_possible(inventory: &Inventory, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let Some(old_version) = find_version_too_old_to_roll(cluster) else { return Ok(()) };
    Err(advise_migration(inventory, old_version).into())
}

/// Returns the version of an adopted member that runs etcd before 3.3, if there is one. Such a version lacks the calls that a
/// rolling change needs: for a hash of the data, and to move the leadership.
fn find_version_too_old_to_roll(cluster: &Cluster<'_>) -> Option<Version> {
    const FIRST_MINOR_THAT_ROLLS: u64 = 3;
    for (host, facts) in find_adopted_hosts(cluster) {
        let Some(member) = member_version(&host.name, cluster.members.as_deref(), Some(facts)) else { continue };
        if version::is_old(&member.version) && member.version.minor < FIRST_MINOR_THAT_ROLLS {
            return Some(member.version);
        }
    }
    None
}

/// Builds the refusal that tells the user to migrate from `old_version` with an outage. It names the inventory's version as the
/// target, or the recommended release if the inventory's is too old to install.
fn advise_migration(inventory: &Inventory, old_version: Version) -> Obstacle {
    let target = if version::is_old(&inventory.version) { version::recommended() } else { inventory.version.clone() };
    Obstacle::TooOldToRoll { old: old_version, target, file: inventory.shell_path() }
}

/// Returns the restore with which an earlier run began to migrate an adopted cluster, if it is unfinished and the request allows
/// the outage to go on.
fn find_interrupted_migration(request: &Request, cluster: &Cluster<'_>) -> Option<Restore> {
    if request.take_over != TakeOver::WithOutage || request.inventory.adopted().is_none() {
        return None;
    }
    let last_restore = cluster.last_restore()?;
    let unfinished = last_restore.unfinished()?;
    // A migration is recorded as a recovery, since its data comes from a member.
    if !last_restore.record.recovers || unfinished.undoing {
        return None;
    }
    Some(Restore::of(Action::Restore, last_restore.record.clone()))
}

/// Refuses a migration unless every host shows its old installation, and every member is in the inventory. A member that is out of
/// reach could not be stopped.
fn require_all_old_members(inventory: &Inventory, cluster: &Cluster<'_>) -> Result<(), Halt> {
    for host in &inventory.hosts {
        let has_old_member = cluster.node(host).facts().is_known_and(|facts| !facts.supervisor().uses_our_files());
        if !has_old_member {
            return Err(refused(AdoptionObstacle::OldMemberOutOfReach { name: host.name.clone() }));
        }
    }
    if let Some(member_without_host) = cluster.nodes().find(|node| node.host().is_none()) {
        return Err(refused(AdoptionObstacle::OldMemberOutOfReach { name: member_without_host.to_string() }));
    }
    Ok(())
}

/// Refuses a migration if the inventory enables the v2 API and the v2 store has keys. A snapshot does not carry those keys.
fn refuse_loss_of_wanted_v2_keys(inventory: &Inventory, evidence: &Evidence) -> Result<(), Halt> {
    let enables_v2 = |host: &Host| host.settings.get("enable-v2").is_some_and(|value| value == "true");
    if !inventory.hosts.iter().any(enables_v2) {
        return Ok(());
    }
    match ask_for_v2_keys_of_members(inventory, evidence)? {
        Some(keys) => Err(refused(AdoptionObstacle::V2KeysWouldStay { keys: keys.to_string() })),
        None => Ok(()),
    }
}

/// Returns the v2 keys of the first member that has any. Fails if a host cannot be searched, since its keys could be lost unnoticed.
fn ask_for_v2_keys_of_members<'e>(inventory: &Inventory, evidence: &'e Evidence) -> Result<Option<&'e V2Keys>, Halt> {
    let hosts = Vec::from_iter(&inventory.hosts);
    let mut first_keys = None;
    for search in evidence.ask_for_v2_keys_on(&hosts, None)? {
        match search {
            Ok(keys) => first_keys = first_keys.or(keys.as_ref()),
            Err(error) => return Err(TaskError::explained(&**error).into()),
        }
    }
    Ok(first_keys)
}

/// Whether all adopted members are stopped, and their data has the right owner.
fn are_old_members_stopped(cluster: &Cluster<'_>) -> bool {
    find_adopted_hosts(cluster).iter().all(|(_, facts)| facts.unit.stopped() && facts.path_problems.not_owned.is_none())
}

/// Plans the first pass of a migration, which stops all members. It warns of the outage, and of v2 keys that will be lost.
fn plan_stop_of_old_members(
    inventory: &Arc<Inventory>,
    evidence: &Evidence,
    old_version: &Version,
) -> Result<Draft, Halt> {
    let mut pass = Draft::new(Step::StopOld, Playbook::built_in("stop-old")?, inventory);
    pass.outage = true;
    pass.decides_again = true;
    let new_version = &inventory.version;
    pass.warnings
        .push(format!("the members are down until the data of etcd {old_version} is restored into {new_version}"));
    if let Some(v2_keys) = ask_for_v2_keys_of_members(inventory, evidence)? {
        pass.warnings.push(format!("the new members will lack {v2_keys}"));
    }
    Ok(pass)
}

/// Prepares the restore that moves the newest data of the stopped old members into new members.
fn prepare_restore_of_old_data(planning: &mut Planning<'_>) -> Result<Restore, Halt> {
    let Planning { request, evidence, .. } = *planning;
    let inventory = &request.inventory;
    let source_host = find_host_with_newest_log(inventory, planning.cluster, evidence)?;
    let snapshot = evidence.ask_for_snapshot(Origin::Survivor(source_host.clone().into(), Download::BeforeStaging))?;
    // The restore counts as a recovery, since its data comes from a member.
    let new_restore = NewRestore {
        snapshot,
        inventory,
        is_recovery: true,
        restricts_users: false,
        gone_hosts: &[],
        nonce: request.nonce,
    };
    let mut restore = prepare_new_restore(planning, &new_restore)?;
    // All members count as having served, so that an undo brings them all back.
    restore.record.serving = inventory.hosts.len();
    Ok(restore)
}

/// Returns the host of the member with the newest raft log. Raft would elect that member: it has every entry that a quorum had.
/// Refuses unless all members are stopped, and all logs could be read.
fn find_host_with_newest_log<'a>(
    inventory: &Inventory,
    cluster: &Cluster<'a>,
    evidence: &Evidence,
) -> Result<&'a Host, Halt> {
    let members_newest_first = survivors(cluster, evidence.ask_for_raft_logs()?);
    let all_have_data = members_newest_first.len() == inventory.hosts.len();
    let all_last_entries_are_known = members_newest_first.iter().all(|member| member.last.is_some());
    let can_compare_logs = all_have_data && all_last_entries_are_known && are_old_members_stopped(cluster);
    match members_newest_first.first() {
        Some(newest_member) if can_compare_logs => Ok(newest_member.host),
        _ => Err(Obstacle::OldMembersNotStopped.into()),
    }
}

/// Builds the pass that restores the old members' data. The rest of the deploy is planned after it has run.
fn build_migration_pass(restore: Restore, inventory: &Arc<Inventory>) -> Result<Draft, Halt> {
    let mut pass = build_restore_pass(restore, inventory, OUTAGE)?;
    pass.decides_again = true;
    Ok(pass)
}
