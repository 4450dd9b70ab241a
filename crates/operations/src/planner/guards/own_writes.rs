//! Keeps each request from dropping a member's own writes, which the other members lack, unless the user has chosen that.

use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Pass, Step};
use crate::planner::planning::Planning;
use crate::planner::repair::{diagnose_own_writes, find_own_writes, find_reason_to_compare_data, is_left_out};
use crate::request::{Data, Intent, Request};
use crate::tasks::HostTaskKind;
use common::error::line;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::refusal::{Joint, Refusal, RestoreObstacle};
use model::cluster::bootstrap::split::Split;
use model::cluster::own_writes::{OwnWrites, Sides, Suspicion};
use model::cluster::{Cluster, SnapshotPlace};
use model::host::HostFacts;
use model::inventory::Host;

fn drops_data(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::RemoveMember(_) | HostTaskKind::RetireData(_))
}

fn starts_member(task: &HostTaskKind) -> bool {
    matches!(task, HostTaskKind::Start(_) | HostTaskKind::Restart(_) | HostTaskKind::Reboot(_))
}

fn require_own_writes_saved(host: &Host, found: &OwnWrites) -> Result<(), Halt> {
    let OwnWrites::Found(Sides { backup: Some(Err(why)), .. }) = found else { return Ok(()) };
    Err(refused(RestoreObstacle::OwnWritesNotSaved { host: host.name.clone(), why: why.to_string() }))
}

/// Refuses requests that would take one side for the cluster while only the user can choose. A repair lists the choices, and a
/// restore is one of them.
pub(crate) fn require_one_cluster(intent: &Intent, cluster: &Cluster<'_>) -> Result<(), Halt> {
    let needs_side = matches!(
        intent,
        Intent::Deploy { .. } | Intent::Remove { .. } | Intent::Replace { .. } | Intent::Maintain | Intent::PutBack(_)
    );
    // An unfinished restore explains a second cluster, and has its own refusal.
    if !needs_side || cluster.unfinished_restore().is_some() {
        return Ok(());
    }
    match Split::of(cluster) {
        Some(split) => Err(diagnosis::split::refusal(split).into()),
        None => Ok(()),
    }
}

/// Refuses passes that could drop a member's own writes: those that the other members lack. If the user has given those writes
/// up, this only requires that they were saved, and warns.
pub(crate) fn protect_own_writes(planning: &mut Planning<'_>, passes: &[Pass]) -> Result<(), Halt> {
    // These intents have checks of their own.
    if matches!(planning.request.intent, Intent::Repair | Intent::Restore { .. } | Intent::Destroy { .. }) {
        return Ok(());
    }
    let mut hosts_at_risk = Vec::new();
    for pass in passes {
        hosts_at_risk.extend(find_hosts_with_data_at_risk(planning.cluster, planning.evidence, pass)?);
    }
    for host in &hosts_at_risk {
        require_own_writes_given_up(planning, host)?;
    }
    Ok(())
}

/// Checks that the data of `host` may be dropped, in case it has "own writes": writes that the other members lack.
///
/// - Refuses if the user has not given those writes up.
/// - Refuses if the attempt to back them up has failed.
/// - Warns of them if both checks pass.
fn require_own_writes_given_up(planning: &mut Planning<'_>, host: &Host) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    let Some(PossibleOwnWrites { finding, comparison }) = compare_data_and_explain(cluster, planning.evidence, host)?
    else {
        return Ok(());
    };
    if !has_user_given_up_own_writes(request, cluster, host, &comparison) {
        return Err(refuse_to_drop_own_writes(request, host, finding));
    }
    require_own_writes_saved(host, &comparison)?;
    warn_with_figures(finding.headline(), &finding.evidence, planning.remarks);
    Ok(())
}

/// Whether the user has chosen to lose the writes that only `host` has: with `--discard-writes`, or by an earlier restore of the
/// cluster without this host.
fn has_user_given_up_own_writes(request: &Request, cluster: &Cluster<'_>, host: &Host, comparison: &OwnWrites) -> bool {
    let is_empty_pod =
        host.supervisor().gets_files_from_kubeadm() && model::cluster::pods::has_founded_empty_cluster(cluster, host);
    if request.discards_writes || (is_empty_pod && matches!(comparison, OwnWrites::Found(_))) {
        return true;
    }
    // The restore counts as a choice only if it is known which writes are lost.
    let was_restored_without_host = is_left_out(cluster, host);
    let are_writes_known = matches!(comparison, OwnWrites::Found(_));
    was_restored_without_host && are_writes_known
}

/// What is known about a member that may have writes that the others lack.
struct PossibleOwnWrites {
    /// The explanation for the user.
    finding: Finding,
    /// The result of comparing the member's data with that of the others, and of saving it.
    comparison: OwnWrites,
}

/// Compares the host's data with that of the other members, and explains the result for the user.
/// Returns `Some` in two cases: the host has "own writes", which the others lack, or the comparison has failed.
fn compare_data_and_explain(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
) -> Result<Option<PossibleOwnWrites>, Halt> {
    let Some(finding) = diagnose_own_writes(cluster, evidence, host)? else { return Ok(None) };
    // The finding is only the explanation. This looks up the result behind it in `evidence`; nothing is compared twice.
    let comparison = find_own_writes(cluster, evidence, host)?;
    Ok(Some(PossibleOwnWrites { finding, comparison }))
}

/// Adds a warning, and lines of figures as a separate note. The figures change while clients write, and a changed warning would
/// make the run ask the user again.
pub(crate) fn warn_with_figures(warning: String, figures: &[String], remarks: &mut Vec<Remark>) {
    remarks.push(Remark::Warning(warning));
    remarks.push(Remark::Note(figures.join("\n") + "\n"));
}

/// Returns the hosts whose data may be dropped or overwritten when the pass runs.
fn find_hosts_with_data_at_risk(cluster: &Cluster<'_>, evidence: &Evidence, pass: &Pass) -> Result<Vec<Host>, Halt> {
    let mut hosts_at_risk = Vec::new();
    for planned_host in pass.hosts_within_limit() {
        if let Some(inspected_host) = cluster.inventory.host(&planned_host.name) {
            if is_data_at_risk(cluster, evidence, pass, inspected_host)? {
                hosts_at_risk.push(inspected_host.clone());
            }
        } else if matches!(pass.step, Step::Leave(_)) && pass.playbook.has_task(drops_data) {
            // A host outside of the user's inventory was not inspected, so assume that it has data.
            hosts_at_risk.push(planned_host.clone());
        }
    }
    Ok(hosts_at_risk)
}

/// Whether the pass may drop the host's data, or start its member under a leader that would overwrite the data.
fn is_data_at_risk(cluster: &Cluster<'_>, evidence: &Evidence, pass: &Pass, host: &Host) -> Result<bool, Halt> {
    let may_have_data = cluster.node(host).facts().is_known_and(HostFacts::may_have_database);
    if !may_have_data {
        return Ok(false);
    }
    if pass.playbook.has_task(drops_data) {
        // Data at risk is compared with that of the other members next, which needs their hashes.
        evidence.require_hashes()?;
        return Ok(true);
    }
    // A member is outvoted if the others have restarted without their data, and elected a leader that lacks its writes.
    Ok(pass.playbook.has_task(starts_member)
        && find_reason_to_compare_data(cluster, host) == Some(Suspicion::MayBeOutvoted))
}

/// Builds the refusal to drop writes that only `host` has. It shows the finding's evidence, how to give the writes up if the
/// intent has a way to, and that `repair` lists all choices.
fn refuse_to_drop_own_writes(request: &Request, host: &Host, finding: Finding) -> Halt {
    let refusal = Refusal {
        subject: Some(host.name.clone()),
        file: Some(request.inventory.shell_path()),
        ..Refusal::of(finding.cause)
    };
    let refusal = refusal.text(Joint::Line, finding.evidence.join("\n"));
    let refusal = append_advice_to_discard_writes(refusal, &request.intent, host);
    let refusal = append_advice_to_run_repair(refusal, host);
    refusal.into()
}

/// Adds a line to the refusal's message, which says that `etcd-ha repair` lists all choices for `host`.
fn append_advice_to_run_repair(refusal: Refusal, host: &Host) -> Refusal {
    let text_before_command = format!("with `{}` in the inventory, ", host.name);
    let text_after_command = " lists all choices";
    refusal.run(Joint::Line, &text_before_command, Command::Repair, text_after_command)
}

/// Adds a line to the refusal's message on how to give up the writes that only `host` has. Only intents that remove or replace a
/// member have a way to do that.
fn append_advice_to_discard_writes(refusal: Refusal, intent: &Intent, host: &Host) -> Refusal {
    match intent {
        Intent::Remove { .. } | Intent::Replace { .. } => {
            refusal.text(Joint::Line, "to give those writes up, add `--discard-writes`")
        }
        Intent::Deploy { prune: true, .. } => {
            let advised_command = Command::RemoveDiscarding(format!("{}={}", host.name, host.address));
            let text_after_command = "";
            refusal.run(Joint::Line, "to give those writes up, run ", advised_command, text_after_command)
        }
        _ => refusal,
    }
}

/// Warns of writes that only one member has, before a restore or a destroy. Both commands first take a safety snapshot, but that
/// snapshot lacks such writes. A destroy is also refused if the writes could not be saved.
pub(crate) fn report_own_writes_before_data_loss(planning: &mut Planning<'_>, intent: &Intent) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let user_wants_no_snapshot = *cluster.local.snapshots == SnapshotPlace::Unwanted;
    // An unfinished restore has done this already, and the engine refuses every other command until it ends.
    if user_wants_no_snapshot || cluster.unfinished_restore().is_some() {
        return Ok(());
    }
    match intent {
        Intent::Restore { data: Data::Survivor { from }, .. } => {
            warn_of_own_writes_before_restore(planning, from.as_deref())
        }
        Intent::Restore { data: Data::Backup { .. } | Data::Before { .. }, .. } => {
            let no_source_host = None;
            warn_of_own_writes_before_restore(planning, no_source_host)
        }
        Intent::Destroy { data: true } => require_own_writes_saved_before_destroy(planning),
        _ => Ok(()),
    }
}

/// Warns of each member that may have writes that the others lack, except for `source_host`, whose data the restore uses.
/// A warning is enough, since a restore keeps the old data on the hosts.
fn warn_of_own_writes_before_restore(planning: &mut Planning<'_>, source_host: Option<&str>) -> Result<(), Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    // If a host has not sent its raft log, no comparison is possible. That must not block the restore.
    if let Some(error) = evidence.cluster.withheld_log.as_deref() {
        planning.remarks.push(Remark::Warning(format!("the members' data was not compared: {}", line(error))));
        return Ok(());
    }
    for host in &cluster.inventory.hosts {
        if source_host == Some(host.name.as_str()) {
            continue;
        }
        if let Some(own_writes_finding) = diagnose_own_writes(cluster, evidence, host)? {
            warn_with_figures(own_writes_finding.headline(), &own_writes_finding.evidence, planning.remarks);
        }
    }
    Ok(())
}

/// Warns of each member that may have writes that the others lack. A destroy deletes the data for good, so this refuses if such
/// a member's data could not be compared or saved.
fn require_own_writes_saved_before_destroy(planning: &mut Planning<'_>) -> Result<(), Halt> {
    let Planning { cluster, evidence, .. } = *planning;
    evidence.require_hashes()?;
    for host in &cluster.inventory.hosts {
        let Some(PossibleOwnWrites { finding, comparison }) = compare_data_and_explain(cluster, evidence, host)? else {
            continue;
        };
        let headline = finding.headline();
        if let OwnWrites::Unknown(why) = &comparison {
            return Err(refused(RestoreObstacle::OwnWritesUnknown { dispute: headline, why: why.to_string() }));
        }
        require_own_writes_saved(host, &comparison)?;
        warn_with_figures(headline, &finding.evidence, planning.remarks);
    }
    Ok(())
}
