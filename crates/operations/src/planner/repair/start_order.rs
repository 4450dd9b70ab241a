//! Decides how many stopped members a repair starts at once.

use model::cluster::Cluster;
use model::cluster::health::quorum;

/// Shortens a list of stopped hosts that could elect a leader on their own, while other members still run. Their disks may be old
/// copies, and such a leader would drop acknowledged writes. If only as many start as the quorum lacks, the election needs the
/// votes of the running members, which refuse a shorter log. The remaining hosts start in the next pass.
pub(super) fn keep_running_members_in_election(cluster: &Cluster<'_>, hosts_to_start: &mut Vec<String>) {
    let Some(health) = cluster.members.as_deref() else { return };
    let quorum_size = quorum(health.voters());
    let running_voters =
        health.members.iter().filter(|member| member.probe.report.is_ok() && health.votes(member)).count();
    let is_minority_running = (1..quorum_size).contains(&running_voters);
    if is_minority_running && hosts_to_start.len() >= quorum_size {
        hosts_to_start.truncate(quorum_size - running_voters);
    }
}
