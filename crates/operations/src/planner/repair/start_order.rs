//! Decides which stopped members a repair starts, and how many at once.

use crate::planner::evidence::{Evidence, Halt};
use crate::planner::start_order::DifferingLogs;
use diagnosis::command::Command;
use diagnosis::finding::Finding;
use diagnosis::remedy::{Fix, Remedy};
use model::cluster::Cluster;
use model::cluster::bootstrap::strays::strays;
use model::cluster::health::quorum;

/// Shortens a list of stopped hosts that could elect a leader on their own, while other members still run. Their disks may be old
/// copies, and such a leader would drop acknowledged writes. If only as many start as the quorum lacks, the election needs the
/// votes of the running members, which refuse a shorter log. The remaining hosts start in the next pass.
pub(super) fn keep_running_members_in_election(cluster: &Cluster<'_>, hosts_to_start: &mut Vec<String>) {
    let Some(health) = cluster.members.as_deref() else { return };
    let quorum_size = quorum(health.voters());
    let hosts_of_other_clusters = strays(&cluster.found());
    let own_members = health.members.iter().filter(|member| !hosts_of_other_clusters.contains_key(&member.probe.host));
    let running_voters = own_members.filter(|member| member.probe.report.is_ok() && health.votes(member)).count();
    let is_minority_running = (1..quorum_size).contains(&running_voters);
    if is_minority_running && hosts_to_start.len() >= quorum_size {
        hosts_to_start.truncate(quorum_size - running_voters);
    }
}

fn starts_member(fix: Fix) -> bool {
    matches!(fix, Fix::Start | Fix::RollBack | Fix::RestoreFiles | Fix::Restart)
}

/// Puts the member with the newest log first, so that no shorter list of these hosts lacks it.
pub(super) fn put_newest_log_first(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    fix: Fix,
    host_names: &mut [String],
) -> Result<(), Halt> {
    if starts_member(fix)
        && let Some(logs) = DifferingLogs::find(cluster, evidence)?
    {
        host_names.sort_by_key(|name| *name != logs.newest);
    }
    Ok(())
}

/// Keeps a repair from starting members with older logs before the one with the newest log runs. If no fix starts that member, the
/// start of the others is the user's choice.
pub(super) fn hold_back_older_logs(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    findings: &mut [Finding],
) -> Result<(), Halt> {
    let Some(logs) = DifferingLogs::find(cluster, evidence)? else { return Ok(()) };
    if logs.is_newest_coming_up() {
        return Ok(());
    }
    let is_about_newest = |finding: &Finding| finding.host() == Some(&logs.newest);
    let fixes_of_newest = findings.iter().filter(|finding| is_about_newest(finding)).filter_map(Finding::fix);
    let fix_of_newest = fixes_of_newest.filter(|fix| starts_member(*fix)).min();
    let others: Vec<String> = logs.stopped.iter().filter(|name| **name != logs.newest).cloned().collect();
    for finding in findings.iter_mut().filter(|finding| !is_about_newest(finding)) {
        let is_stopped = others.iter().any(|name| finding.host() == Some(name));
        // Of the hosts with one fix, the newest member comes first anyway.
        if !is_stopped || (fix_of_newest.is_some() && finding.fix() == fix_of_newest) {
            continue;
        }
        if fix_of_newest.is_some() {
            finding.remedies.retain(|remedy| !matches!(remedy, Remedy::Repair(fix) if starts_member(*fix)));
            continue;
        }
        let command = match finding.fix() {
            None | Some(Fix::Start) => Command::Start(others.clone()),
            Some(fix) if starts_member(fix) => Command::Deploy(others.clone()),
            Some(_) => continue,
        };
        finding.remedies = vec![Remedy::Choose(command, logs.describe_loss())];
    }
    Ok(())
}
