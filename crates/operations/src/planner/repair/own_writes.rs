//! The findings and the user's choices if a member has writes that the others lack.

use super::choices::silent;
use super::suspects::has_log_of_other_cluster;
use super::suspects::{find_own_writes, find_reason_to_compare_data};
use super::takeover::needs_takeover;
use crate::planner::evidence::{Evidence, Halt};
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::finding::Finding;
use diagnosis::manual_step::ManualStep;
use diagnosis::remedy::{Fix, Remedy};
use diagnosis::unusable_data::name_data_folders;
use model::cluster::Cluster;
use model::cluster::bootstrap::strays::strays;
use model::cluster::own_writes::{OwnWrites, Sides, Suspicion};
use model::inventory::Host;

/// Returns a finding if the host has writes that the other members lack, or if the comparison of their data has failed.
pub(crate) fn diagnose_own_writes(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
) -> Result<Option<Finding>, Halt> {
    match find_own_writes(cluster, evidence, host)? {
        // `NotCompared` is no failure: a quick check has skipped a comparison that would take too long.
        OwnWrites::None | OwnWrites::NotCompared => Ok(None),
        // The comparison was tried and has failed, so such writes cannot be ruled out.
        OwnWrites::Unknown(failure) => {
            let reason = format!("the comparison failed: {failure}");
            let manual_step_outside_tool = "remove that obstacle, and run the command again";
            let finding = Finding::of(host, Cause::OwnWrites).because([reason]).outside(manual_step_outside_tool);
            Ok(Some(offer_to_discard_data_of_host(cluster, host, finding)))
        }
        OwnWrites::Found(histories) => Ok(Some(build_choice_between_histories(cluster, evidence, host, &histories)?)),
    }
}

/// Builds the finding that shows how the host's data differs from the others', and lets the user choose which to keep.
fn build_choice_between_histories(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
    histories: &Sides,
) -> Result<Finding, Halt> {
    let mut finding = Finding::of(host, Cause::OwnWrites).because(histories.describe());
    finding = offer_to_keep_data_of_host(cluster, evidence, host, finding)?;
    finding = offer_to_discard_data_of_host(cluster, host, finding);
    // A single differing key is more likely damage than another history, so the offer to discard comes first.
    // The same holds for the data of another cluster.
    if histories.unshared_keys == 1 || has_log_of_other_cluster(cluster, host) {
        finding.remedies.reverse();
    }
    Ok(finding)
}

/// Adds the choice to rebuild the cluster from the host's data, if such a recovery is possible.
fn offer_to_keep_data_of_host(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
    finding: Finding,
) -> Result<Finding, Halt> {
    let name = &host.name;
    if cluster.inventory.host(name).is_none() {
        return Ok(finding);
    }
    let Some(hosts_to_leave_out) = silent(cluster, evidence)? else {
        // No host can be reached, or a member still runs on an unreachable one.
        return Ok(finding);
    };
    let recover = Command::Restore(Source::Survivor(Some(name.clone())), hosts_to_leave_out);
    let loss = format!("keeps the data of {name}, and loses the writes that only the others have");
    Ok(finding.choose(recover, loss))
}

/// Adds the choice to replace the host's member and discard its data, if the cluster has the quorum that this needs.
fn offer_to_discard_data_of_host(cluster: &Cluster<'_>, host: &Host, finding: Finding) -> Finding {
    let has_quorum = cluster.members.as_ref().is_some_and(|health| health.has_undisputed_quorum());
    if !has_quorum {
        return finding;
    }
    let name = &host.name;
    let loss = format!("keeps the data of the others, and loses the writes that only {name} has");
    let finding = finding.choose(Command::ReplaceDiscarding(name.clone()), loss);
    // etcd adds no member while another voter is missing, so `replace` cannot finish then.
    let hosts_of_other_clusters = strays(&cluster.found());
    if hosts_of_other_clusters.contains_key(name) && hosts_of_other_clusters.len() > 1 {
        let step = format!(
            "to keep the data of the others, stop etcd on {name}, move {} to another folder, and run `etcd-ha explain` again",
            name_data_folders(host)
        );
        return finding.by_hand(ManualStep::PutDataAside, step);
    }
    finding
}

/// Whether the fix drops the member's data, or starts a member that others may have outvoted.
fn may_drop_writes(fix: Fix, cluster: &Cluster<'_>, host: &Host) -> bool {
    matches!(fix, Fix::Remove | Fix::Rebuild)
        || find_reason_to_compare_data(cluster, host).is_some_and(|why| why != Suspicion::NotHashed)
}

/// Puts the choices in the place of each fix that could drop such writes. A start can do that, too: the leader may send its database.
pub(super) fn leave_own_writes_to_user(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    findings: &mut Vec<Finding>,
) -> Result<(), Halt> {
    for host in &cluster.inventory.hosts {
        let is_own = |finding: &Finding| finding.host() == Some(&host.name);
        // Without a quorum, an outvoted member has no fix. Its data is still one of the choices.
        let is_outvoted = cluster.members.as_ref().is_some_and(|members| members.has_wrong_data(&host.name));
        let is_at_risk = |finding: &Finding| {
            let has_command = finding.remedies.iter().any(|remedy| remedy.command().is_some());
            let keeps_data = matches!(finding.cause, Cause::Moved(_)) || finding.fix() == Some(Fix::StopMisplaced);
            !keeps_data && (has_command || (is_outvoted && finding.is_fault()))
        };
        let Some(first) = findings.iter().position(|finding| is_own(finding) && is_at_risk(finding)) else { continue };
        if let Some(figures) = describe_writes_into_empty_cluster(cluster, evidence, host)? {
            findings[first].evidence.extend(figures);
        } else if let Some(dispute) = diagnose_own_writes(cluster, evidence, host)? {
            findings.iter_mut().filter(|finding| is_own(finding)).for_each(Finding::postpone);
            findings.insert(first + 1, dispute);
        } else if find_own_writes(cluster, evidence, host)? == OwnWrites::NotCompared {
            for finding in findings.iter_mut().filter(|finding| is_own(finding)) {
                if finding.fix().is_some_and(|fix| may_drop_writes(fix, cluster, host)) {
                    let command = if needs_takeover(cluster, finding) {
                        Command::TakingOver(Command::Repair.into())
                    } else {
                        Command::Repair
                    };
                    finding.postpone();
                    finding
                        .remedies
                        .push(Remedy::run("repair first looks for writes that only this member has:", command));
                } else if finding.fix() == Some(Fix::Wait) {
                    let lead = "its data was not compared; repair looks for writes that only this member has:";
                    finding.remedies.insert(0, Remedy::run(lead, Command::Repair));
                }
            }
        }
    }
    put_dispute_with_latest_log_first(evidence, findings)
}

/// If several members have writes of their own, the first choice is the one with the latest log.
fn put_dispute_with_latest_log_first(evidence: &Evidence, findings: &mut [Finding]) -> Result<(), Halt> {
    let is_dispute = |index: &usize| findings[*index].cause == Cause::OwnWrites;
    let dispute_indices: Vec<usize> = (0..findings.len()).filter(is_dispute).collect();
    if dispute_indices.len() < 2 {
        return Ok(());
    }
    let logs = evidence.ask_for_readable_raft_logs()?;
    let end_of_log = |index: usize| logs.get(findings[index].subject.name()).map(|log| log.end.last());
    let first = dispute_indices[0];
    let mut latest = first;
    for index in dispute_indices {
        if end_of_log(index) > end_of_log(latest) {
            latest = index;
        }
    }
    findings.swap(first, latest);
    Ok(())
}

/// Describes the writes that an API server has made after its member's pod had lost its data and founded an empty cluster. They are
/// saved, but do not hold up a repair. `None` for any other member, and if saving them has failed.
fn describe_writes_into_empty_cluster(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    host: &Host,
) -> Result<Option<Vec<String>>, Halt> {
    if !host.supervisor().gets_files_from_kubeadm() || !model::cluster::pods::has_founded_empty_cluster(cluster, host) {
        return Ok(None);
    }
    let OwnWrites::Found(sides) = find_own_writes(cluster, evidence, host)? else { return Ok(None) };
    if matches!(sides.backup, Some(Err(_))) {
        return Ok(None);
    }
    let mut sentences = vec!["its pod has started without data, and has founded an empty cluster".to_owned()];
    sentences.extend(sides.describe());
    Ok(Some(sentences))
}
