//! Decides the next pass of a repair. Each remedy is tried once per host and run, so a repair ends.

use super::deployed::{build_deployed_inventory, build_deployed_inventory_for_host};
use super::findings::{blocks_success, findings};
use super::report::RepairChoices;
use super::start_order::{keep_running_members_in_election, put_newest_log_first};
use super::takeover::{leave_takeover_fixes_to_user, needs_takeover};
use super::waits::{build_waiting_playbook, can_fix_bring_quorum};
use crate::planner::as_running::find_later_version_needed_to_join;
use crate::planner::certificates::plan_pki_folder_change;
use crate::planner::deploy::move_old::require_rolling_changes_possible;
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::guards::adopted::{check_takeover_of_hosts, find_adopted_hosts};
use crate::planner::membership::plan_leave;
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Draft, Step};
use crate::planner::planning::Planning;
use crate::planner::take_over::{ask_consent_to_takeover, has_agreed_to_takeover, plan_remaining_takeover};
use crate::playbook::{Playbook, Recipe};
use crate::request::NamedHost;
use crate::tasks::{ChangePki, ForceRestart, HostTaskKind, Resume};
use diagnosis::Details;
use diagnosis::cause::Cause;
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use etcd::api::CORRUPT;
use model::cluster::Cluster;
use model::cluster::health::HealthIssue;
use model::inventory::Inventory;
use std::sync::Arc;

/// Diagnoses the cluster, and plans the next pass (playbook run) of a repair.
///
/// - If there are automatic fixes, the pass applies the most urgent one.
/// - If only the user can solve what is left, this halts with a list of choices.
/// - If all is well, the pass ends the repair.
///
/// Unless it halts with choices, it puts the diagnosis into `announced_findings`.
pub(crate) fn plan_repair(planning: &mut Planning<'_>, announced_findings: &mut Vec<Finding>) -> Result<Draft, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let RepairDiagnosis { findings, is_stuck_without_takeover } = diagnose_with_allowed_remedies(planning)?;
    let most_urgent_fix = choose_most_urgent_fix(cluster, &findings);
    if most_urgent_fix.is_none() && findings.iter().any(|finding| blocks_success(cluster, finding)) {
        // The missing takeover is the headline only if it has kept the repair from doing anything.
        let lacks_takeover = is_stuck_without_takeover && evidence.done.is_empty();
        return Err(Halt::LeftToUser(Box::new(RepairChoices::new(cluster, findings, lacks_takeover))));
    }
    announced_findings.clone_from(&findings);
    let Some(fix) = most_urgent_fix else { return plan_end_of_repair(planning, &findings) };
    let pass = plan_fix(cluster, &findings, fix, select_hosts_for_fix(cluster, evidence, &findings, fix)?)?;
    check_adopted_hosts_in_fix(planning, fix, &pass.limit)?;
    Ok(pass)
}

/// Chooses which of the findings' fixes runs next. `None` if no finding has a fix.
fn choose_most_urgent_fix(cluster: &Cluster<'_>, findings: &[Finding]) -> Option<Fix> {
    // Fixes that others depend on sort first.
    let first_in_order = findings.iter().filter_map(Finding::fix).min()?;
    // A member that starts with changed files could catch up from a voter with wrong data. All removals come first then.
    let changes_files = matches!(first_in_order, Fix::RollBack | Fix::RestoreFiles);
    if changes_files && findings.iter().any(|finding| removes_member_with_suspect_data(cluster, finding)) {
        return Some(Fix::Remove);
    }
    Some(first_in_order)
}

/// Whether the finding's fix removes a member whose data differs from the majority's, or that has the alarm CORRUPT.
fn removes_member_with_suspect_data(cluster: &Cluster<'_>, finding: &Finding) -> bool {
    let (Some(health), Some(host_name)) = (&cluster.members, finding.host()) else { return false };
    let has_suspect_data = match health.member(host_name).and_then(|member| member.issue.as_ref()) {
        Some(HealthIssue::Diverged) => true,
        Some(HealthIssue::Alarm(kind)) => kind == CORRUPT,
        _ => false,
    };
    has_suspect_data && finding.fix() == Some(Fix::Remove)
}

/// What a repair has found, and may do about it.
struct RepairDiagnosis {
    findings: Vec<Finding>,
    /// Whether only a takeover of adopted members would help, and the user has declined it.
    is_stuck_without_takeover: bool,
}

/// Diagnoses the cluster, and keeps only the remedies that may run.
///
/// Some fixes need a takeover, which replaces another tool's systemd unit. They stay automatic only if the user agrees.
fn diagnose_with_allowed_remedies(planning: &Planning<'_>) -> Result<RepairDiagnosis, Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    let mut findings = diagnose_for_repair(cluster, evidence)?;
    let is_stuck_without_takeover = does_user_decline_needed_takeover(planning, &findings)?;
    if !has_agreed_to_takeover(planning.request.take_over, evidence) {
        leave_takeover_to_user(cluster, &mut findings, is_stuck_without_takeover);
    }
    Ok(RepairDiagnosis { findings, is_stuck_without_takeover })
}

/// Returns the findings that matter to a repair: faults, whatever it can fix, and whatever keeps it from succeeding.
fn diagnose_for_repair(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<Finding>, Halt> {
    let mut findings = findings(cluster, evidence, Details::default())?;
    findings.retain(|finding| finding.is_fault() || finding.fix().is_some() || blocks_success(cluster, finding));
    Ok(findings)
}

/// Asks the user for a takeover (the replacement of another tool's systemd unit) if no other fix helps. Returns `true` if the
/// takeover is needed and the user declines it.
fn does_user_decline_needed_takeover(planning: &Planning<'_>, findings: &[Finding]) -> Result<bool, Halt> {
    if !does_every_fix_need_takeover(planning.cluster, findings) {
        return Ok(false);
    }
    let user_agrees = ask_consent_to_takeover(planning.request.take_over, planning.evidence)?;
    Ok(!user_agrees)
}

/// Whether a repair can make progress only by taking adopted members over: some fix needs that, and all others only wait.
fn does_every_fix_need_takeover(cluster: &Cluster<'_>, findings: &[Finding]) -> bool {
    let mut some_fix_needs_takeover = false;
    for finding in findings {
        if needs_takeover(cluster, finding) {
            some_fix_needs_takeover = true;
        } else if finding.has_active_fix() {
            return false;
        }
    }
    some_fix_needs_takeover
}

/// Turns the fixes that need a takeover of adopted members into choices for the user. If the repair is stuck without them, waiting
/// cannot help either, so that fix is dropped, too.
fn leave_takeover_to_user(cluster: &Cluster<'_>, findings: &mut [Finding], is_stuck_without_takeover: bool) {
    leave_takeover_fixes_to_user(cluster, findings);
    if is_stuck_without_takeover {
        for finding in findings {
            finding.remedies.retain(|remedy| *remedy != Remedy::Repair(Fix::Wait));
        }
    }
}

/// Plans what follows the last fix of a repair: the takeover of adopted members if the user wants it, or else a final health check.
fn plan_end_of_repair(planning: &mut Planning<'_>, findings: &[Finding]) -> Result<Draft, Halt> {
    let cluster = planning.cluster;
    if let Some(takeover) = plan_remaining_takeover(planning)? {
        return Ok(takeover);
    }
    warn_of_hosts_without_member(cluster, findings, planning.remarks);
    let deployed_inventory = Arc::new(build_deployed_inventory(cluster));
    Ok(Draft::new(Step::Play, Playbook::built_in("health")?, &deployed_inventory))
}

/// Warns of each host in the inventory that has yet to join the cluster, and advises a deploy.
fn warn_of_hosts_without_member(cluster: &Cluster<'_>, findings: &[Finding], remarks: &mut Vec<Remark>) {
    let is_inventory_old = findings.iter().any(|finding| matches!(finding.cause, Cause::OldInventory { .. }));
    if is_inventory_old {
        // An outdated copy of the inventory may list hosts that were removed on purpose.
        return;
    }
    for host in cluster.inventory.hosts.iter().filter(|host| cluster.is_pending(host)) {
        let name = &host.name;
        let command = if host.supervisor().gets_files_from_kubeadm() {
            format!("`etcd-ha replace {name}`")
        } else {
            "`etcd-ha deploy`".to_owned()
        };
        remarks.push(Remark::Warning(format!("`{name}` is not a member; {command} adds it")));
    }
}

/// Checks that `fix` may run on adopted hosts, which another tool has set up.
///
/// A fix that changes the files of such a host takes the host over from that tool. This needs the user's consent, a suitable
/// host, and a version of etcd that allows rolling changes. Other fixes need no check.
fn check_adopted_hosts_in_fix(planning: &mut Planning<'_>, fix: Fix, host_names: &[String]) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let changes_files = matches!(fix, Fix::RestoreFiles | Fix::Revoke | Fix::Remove | Fix::Move | Fix::Rebuild);
    if !changes_files {
        return Ok(());
    }
    require_rolling_changes_possible(&planning.request.inventory, cluster)?;
    let mut hosts_to_take_over = find_adopted_hosts(cluster);
    hosts_to_take_over.retain(|(host, _)| host_names.contains(&host.name));
    check_takeover_of_hosts(planning, &hosts_to_take_over)
}

/// Returns the names of the hosts that need `fix`, as far as one pass can treat them together. The others follow in later passes.
fn select_hosts_for_fix(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    findings: &[Finding],
    fix: Fix,
) -> Result<Vec<String>, Halt> {
    let findings_with_fix = findings.iter().filter(|finding| finding.fix() == Some(fix));
    let mut host_names: Vec<String> = findings_with_fix.map(|finding| finding.subject.name().to_owned()).collect();
    put_newest_log_first(cluster, evidence, fix, &mut host_names)?;
    match fix {
        // These are safe on all hosts at once.
        Fix::Resume | Fix::OpenPorts | Fix::Wait => {}
        Fix::Start => keep_running_members_in_election(cluster, &mut host_names),
        // A pass writes the files of one version of etcd.
        Fix::RestoreFiles | Fix::Revoke | Fix::EndLockout => keep_hosts_with_version_of_first(cluster, &mut host_names),
        // A member that serves from deleted files still votes, so it stays until the others are rebuilt.
        Fix::Rebuild => {
            host_names.sort_by_key(|name| cluster.inventory.host(name).is_some_and(|host| cluster.node(host).serves()));
            host_names.truncate(1);
        }
        // All other fixes treat one host at a time.
        _ => host_names.truncate(1),
    }
    Ok(host_names)
}

/// Keeps only the hosts for which a repair uses the same version of etcd as for the first host.
fn keep_hosts_with_version_of_first(cluster: &Cluster<'_>, host_names: &mut Vec<String>) {
    let Some(first_host) = host_names.first() else { return };
    let first_version = build_deployed_inventory_for_host(cluster, first_host).version;
    host_names.retain(|name| build_deployed_inventory_for_host(cluster, name).version == first_version);
}

/// Plans the pass that applies one fix of a repair for these hosts. The cluster is diagnosed again after it.
fn plan_fix(cluster: &Cluster<'_>, findings: &[Finding], fix: Fix, host_names: Vec<String>) -> Result<Draft, Halt> {
    // The hosts of one pass are treated alike, so the first stands for all.
    let first_host = host_names.first().map_or("", String::as_str);
    let inventory = Arc::new(build_inventory_for_fix(cluster, fix, first_host));
    let Some(playbook) = choose_playbook_for_fix(cluster, findings, fix, &host_names)? else {
        // The renewal of adopted members' certificates is the only fix without a playbook.
        let renewal = plan_pki_folder_change(&inventory, ChangePki::RenewFound);
        return Ok(Draft { step: Step::Repair(fix, host_names), ..renewal });
    };
    let mut recipe = Recipe::from(playbook);
    recipe.expects_no_quorum = !can_fix_bring_quorum(cluster, findings, fix, &host_names);
    // A repair never changes an existing backup job.
    recipe.sets_up_backup_job = lacks_backup_job_of_others(cluster, first_host);
    let mut pass = build_pass_for_fix(fix, &host_names, recipe, &inventory)?;
    pass.decides_again = true;
    Ok(pass)
}

/// Builds the pass that runs the playbook of a fix: on the whole cluster if the fix needs that, and otherwise on `faulty_hosts`.
fn build_pass_for_fix(
    fix: Fix,
    faulty_hosts: &[String],
    recipe: Recipe,
    inventory: &Arc<Inventory>,
) -> Result<Draft, Halt> {
    let step = Step::Repair(fix, faulty_hosts.to_vec());
    if is_for_whole_cluster(fix) {
        return Ok(Draft::new(step, recipe, inventory));
    }
    let first_host = faulty_hosts.first().map_or("", String::as_str);
    if fix == Fix::CancelJoin
        && let Ok(joining_member) = first_host.parse::<NamedHost>()
    {
        // A join is cancelled by removing the member, whose host the inventory may lack.
        let removal = plan_leave(inventory, &joining_member, recipe)?;
        return Ok(Draft { step, ..removal });
    }
    // Other members may still be broken, so the cluster's health is not checked yet.
    let mut pass = Draft::new(step, recipe.without_health(), inventory);
    pass.limit = faulty_hosts.to_vec();
    Ok(pass)
}

/// Whether the fix runs on all hosts, and not only on those that have the problem.
fn is_for_whole_cluster(fix: Fix) -> bool {
    matches!(fix, Fix::RenewCertificates | Fix::OpenPorts | Fix::Wait | Fix::Disarm | Fix::FreeSpace)
}

/// Returns an inventory of the cluster as it is deployed, at the version of the host that is to be fixed. A rebuilt member gets a
/// later version if the others have finished an upgrade without it.
fn build_inventory_for_fix(cluster: &Cluster<'_>, fix: Fix, host_name: &str) -> Inventory {
    let inventory = build_deployed_inventory_for_host(cluster, host_name);
    if fix == Fix::Rebuild
        && let Some(later_version) = find_later_version_needed_to_join(cluster, &inventory.version, Some(host_name))
    {
        return inventory.at(later_version);
    }
    inventory
}

/// Returns the playbook that applies `fix` to these hosts. `None` for the one fix that only changes the PKI folder.
fn choose_playbook_for_fix(
    cluster: &Cluster<'_>,
    findings: &[Finding],
    fix: Fix,
    host_names: &[String],
) -> Result<Option<Playbook>, Halt> {
    // The hosts of one pass are treated alike, so the first stands for all.
    let host_name = host_names.first().map_or("", String::as_str);
    let has_wrong_data = cluster.members.as_ref().is_some_and(|health| health.has_wrong_data(host_name));
    let built_in_name = match fix {
        Fix::RenewFound => return Ok(None),
        Fix::Resume => return Ok(Some(Playbook::of_host_task("Continue the processes", HostTaskKind::Resume(Resume)))),
        Fix::SaveOpenFiles | Fix::Restart => {
            return Ok(Some(Playbook::of_host_task("Restart the member", HostTaskKind::ForceRestart(ForceRestart))));
        }
        Fix::Wait => return Ok(Some(build_waiting_playbook(findings, host_names))),
        Fix::RenewCertificates => "repair-certificates",
        Fix::EndLockout => "certs-in-place",
        Fix::OpenPorts => "repair-firewall",
        Fix::Start => "start",
        Fix::RollBack => "rollback",
        Fix::RestoreFiles | Fix::Revoke => "repair-files",
        Fix::CancelJoin => "repair-cancel-join",
        Fix::Remove if has_wrong_data => "repair-remove-wrong",
        Fix::Remove => "repair-remove",
        Fix::Disarm => "repair-alarm",
        Fix::StopMisplaced => "stop-some",
        Fix::Move => "repair-address",
        Fix::Republish => "restart",
        Fix::Rebuild => "replace",
        Fix::FreeSpace => "maintain",
    };
    Ok(Some(Playbook::built_in(built_in_name)?))
}

/// Whether other hosts have the backup job, and this one does not. Only then does a repair install the job; any other change of
/// it is left to `deploy`.
fn lacks_backup_job_of_others(cluster: &Cluster<'_>, host_name: &str) -> bool {
    let mut hosts_with_job = Vec::new();
    for (host, facts) in cluster.observed() {
        if facts.backups.timer.is_some() || facts.backups.marks_unit.is_some() {
            hosts_with_job.push(host.name.as_str());
        }
    }
    !hosts_with_job.is_empty() && !hosts_with_job.contains(&host_name)
}
