//! Keeps a repair from waiting for what cannot come.

use crate::playbook::{Play, Playbook};
use crate::tasks::{
    AwaitMembers, CheckPeers, ControllerTaskKind, is_quorum_possible_without, list_hosts_that_stay_down,
};
use diagnosis::cause::Cause;
use diagnosis::finding::Finding;
use diagnosis::remedy::Fix;
use model::cluster::Cluster;

/// Returns the hosts whose members do not vote although their units do not show that: the host is dead, or the process hangs.
fn list_dead_and_hung_hosts(findings: &[Finding]) -> Vec<String> {
    let of_absent_members =
        findings.iter().filter(|finding| matches!(finding.cause, Cause::HostSilent | Cause::Frozen));
    of_absent_members.filter_map(Finding::host).map(str::to_owned).collect()
}

/// Builds the playbook that waits for the members on these hosts, as long as they can come. Without a quorum, it fails at once if a
/// peer port is closed.
pub(super) fn build_waiting_playbook(findings: &[Finding], host_names: &[String]) -> Playbook {
    let task = AwaitMembers { awaited_hosts: host_names.to_vec(), absent_hosts: list_dead_and_hung_hosts(findings) };
    let mut plays = Vec::new();
    if findings.iter().any(|finding| finding.cause.is_of_quorum()) {
        plays.push(Play::on_controller(
            "Check the network between the hosts",
            ControllerTaskKind::CheckPeers(CheckPeers {}),
        ));
    }
    let name = "Wait for the members";
    plays.push(Play::on_controller(name, ControllerTaskKind::AwaitMembers(task)));
    Playbook::new(name, plays)
}

/// Whether a quorum can form once `fix` has brought back the members on `fixed_hosts`.
pub(super) fn can_fix_bring_quorum(
    cluster: &Cluster<'_>,
    findings: &[Finding],
    fix: Fix,
    fixed_hosts: &[String],
) -> bool {
    let mut absent_hosts = list_dead_and_hung_hosts(findings);
    absent_hosts.extend(list_hosts_that_stay_down(cluster));
    // A member that crashes has a process now and then. If it stays up after all, these fixes only skip a wait that follows later.
    if matches!(fix, Fix::SaveOpenFiles | Fix::Resume | Fix::Start | Fix::Restart) {
        let crashing_hosts = cluster.observed().filter(|(_, facts)| facts.unit.fails_to_start());
        absent_hosts.extend(crashing_hosts.map(|(host, _)| host.name.clone()));
    }
    absent_hosts.retain(|host| !fixed_hosts.contains(host));
    is_quorum_possible_without(cluster, &absent_hosts)
}
