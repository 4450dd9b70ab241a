//! Members whose process exists, but is suspended, busy or hung, or has the only copy of deleted files.

use super::host::unit_state;
use super::limits::{describe_unit_limits, diagnose_starved_process};
use crate::cause::{Cause, ProcessFault};
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{Fix, SEE_ATTEMPT};
use model::cluster::HostNode;
use model::cluster::bootstrap::wal_head;
use model::cluster::health::{HealthIssue, MemberHealth, quorum};

/// Whether a repair should write the member's deleted, open files back to its disk. That ends the process, so a member that
/// serves is rebuilt from the others instead, if enough of those have their files.
pub(super) fn should_save_open_files(node: &HostNode<'_>) -> bool {
    if !node.facts.runtime.holds_deleted_files || node.host.is_read_only() {
        return false;
    }
    if !node.member().is_some_and(MemberHealth::serves) {
        return true;
    }
    let Some(members) = &node.cluster.members else { return false };
    if members.voters() == 1 || members.is_data_only_in_processes() {
        return true;
    }
    // Each such process exits within 30 seconds, which is too soon for several rebuilds.
    let with_deleted_files = node.cluster.observed().filter(|(_, facts)| facts.runtime.holds_deleted_files).count();
    with_deleted_files > 1 && members.voters().saturating_sub(with_deleted_files) < quorum(members.voters())
}

/// Returns the finding if the kernel shows what is wrong with the member's process: it has deleted files, is suspended, or
/// defragments.
pub(super) fn diagnose_process_state(node: &HostNode<'_>) -> Option<Finding> {
    let runtime = &node.facts.runtime;
    // This comes before continuing a process, since etcd exits once it notices that its folders are gone.
    if should_save_open_files(node) {
        let pid = runtime.pid;
        let mut evidence = vec![format!("only process {pid} still has them, so do not stop it by hand")];
        if runtime.suspension.is_none() {
            evidence.push(format!(
                "if their folders are gone too, etcd exits within 30 seconds; `kill -STOP {pid}` on the host suspends etcd \
                 until the repair"
            ));
        }
        let finding = Finding::of(node.host, Cause::DataDeleted).because(evidence);
        return Some(finding.run([Fix::SaveOpenFiles]).if_fix_fails(SEE_ATTEMPT));
    }
    // One of several members replaces its own database when it gets the leader's snapshot.
    if runtime.holds_replaced_files && node.cluster.inventory.hosts.len() == 1 {
        let evidence = "other data has taken their place on the disk, and the next start would use that".to_owned();
        let step = "to keep the data that it serves, take a backup now, and restore that";
        return Some(Finding::of(node.host, Cause::DataDeleted).because([evidence]).outside(step));
    }
    if node.member().is_some_and(MemberHealth::serves) {
        return None;
    }
    if let Some(suspension) = runtime.suspension {
        let finding = Finding::of(node.host, Cause::Process(ProcessFault::Suspended(suspension)));
        let step = format!("find out what suspends process {}, and have it continue the process", runtime.pid);
        if node.host.is_read_only() {
            return Some(finding.by_hand(ManualStep::RemoveObstacle, step));
        }
        return Some(finding.run([Fix::Resume]).if_fix_fails(step));
    }
    if runtime.is_defragmenting {
        let finding = Finding::of(node.host, Cause::Process(ProcessFault::Defragmenting));
        return Some(
            finding.run([Fix::Wait]).if_fix_fails("wait, and do not restart it: a large database takes minutes"),
        );
    }
    None
}

/// Returns the finding for a member that accepts connections, but does not answer. It is restarted only if no limit explains
/// that, and if it has the data for a start.
pub(super) fn diagnose_silent_process(
    observation: &Observation<'_>,
    node: &HostNode<'_>,
    issue: &HealthIssue,
) -> Finding {
    let HostNode { host, facts, .. } = *node;
    if let Some(finding) = diagnose_starved_process(observation, node) {
        return finding.because([issue.to_string()]);
    }
    let finding = Finding::of(host, Cause::Frozen)
        .because(facts.runtime.tracer.map(|tracer| format!("a debugger has stopped it: process {tracer}")))
        .because([issue.to_string(), format!("{}, process {}", unit_state(facts), facts.unit.main_pid)])
        .because(describe_unit_limits(facts));
    if !facts.has_data() || wal_head(facts).is_none() || facts.runtime.holds_replaced_files {
        return finding.outside("do not restart it: its data on the disk is not intact");
    }
    finding.run([Fix::Restart]).if_fix_fails(SEE_ATTEMPT)
}
