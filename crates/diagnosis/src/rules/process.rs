//! Members that have their data, but do not run or do not serve.

use super::host::{has_files, unit_state};
use super::limits::{diagnose_open_files, is_killed_at_foreign_limit};
use super::running_process::{diagnose_process_state, diagnose_silent_process};
use crate::cause::Cause;
use crate::command::Command;
use crate::drift::starts_as_desired;
use crate::finding::{Finding, Severity};
use crate::manual_step::ManualStep;
use crate::observation::{Observation, has_no_unit};
use crate::remedy::{APPLIES_CHANGES, Fix};
use crate::why::crash_cause;
use common::text::whole_seconds;
use etcd::api::CallError;
use etcd::signature::known;
use model::cluster::HostNode;
use model::cluster::health::{HealthIssue, MemberHealth};
use model::cluster::safeguards::reads_revocation_list;
use model::desired::have_expired;
use model::host::{HostFacts, Installation, Manifest, RetiredBy};

/// The step for a member that runs and does not serve, if no rule knows why.
pub(super) const CAUSE_UNKNOWN: &str =
    "the cause is unknown; `etcd-ha logs` has the members' messages, and `etcd-ha check` tests disks and network";

pub(super) fn finding(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let HostNode { host, facts, cluster, .. } = *node;
    if host.is_read_only() && facts.unit.is_down() {
        return Some(not_managed(observation, node));
    }
    if facts.unit.is_down()
        && let Some(pod) = facts.pod_of_kubelet()
    {
        if pod.manifest == Manifest::Missing {
            return Some(Finding::of(host, Cause::NotManaged).because([unit_state(facts)]));
        }
        if !pod.kubelet_runs {
            let finding = Finding::of(host, Cause::Stopped).because(["the kubelet does not run".to_owned()]);
            return Some(finding.next([observation.exec(host, "systemctl start kubelet")]));
        }
    }
    if let Some(finding) = diagnose_process_state(node) {
        return Some(finding);
    }
    let has_only_data =
        |facts: &HostFacts| facts.service.unit_text.is_none() && facts.releases.is_empty() && !facts.unit.runs();
    if facts.installation() == Installation::Retired(RetiredBy::Destroy)
        || (facts.supervisor().uses_our_files() && cluster.observed().all(|(_, facts)| has_only_data(facts)))
    {
        return Some(
            Finding::of(host, Cause::OnlyDataLeft).choose(Command::DEPLOY, "sets the cluster up again with that data"),
        );
    }
    let restore_files = |cause| Finding::of(host, cause).run([Fix::RestoreFiles]).if_fix_fails(see_logs(node));
    if !has_files(node) {
        if node.member().is_some_and(MemberHealth::serves) {
            return None;
        }
        return Some(restore_files(if has_no_unit(facts) { Cause::UnitMissing } else { Cause::FilesMissing }));
    }
    // A member that was restarted with expired certificates does not get as far as a handshake.
    if have_expired(facts, cluster.local.begun) {
        return Some(restore_files(Cause::CertificateExpired));
    }
    // systemd keeps its count of restarts after a stop.
    // A member that has just come up serves a moment before systemd calls it ready.
    let has_come_up = facts.unit.runs() && node.member().is_some_and(MemberHealth::serves);
    if facts.unit.fails_to_start() && !facts.unit.stopped() && !has_come_up {
        return Some(crashing(node));
    }
    if facts.unit.stopped() {
        return Some(stopped(observation, node));
    }
    // Each of etcd's listeners counts its own clients, so the member may still answer on its own host.
    if node.member()?.serves() {
        return diagnose_open_files(node).map(|finding| Finding { severity: Severity::Notice, ..finding });
    }
    if has_lost_revocation_list(facts) {
        let evidence = "its revocation list is missing or damaged, so etcd refuses all new connections";
        return Some(restore_files(Cause::FilesMissing).because([evidence.to_owned()]));
    }
    Some(match node.member()?.issue.as_ref()? {
        HealthIssue::Alarm(_) => return None,
        HealthIssue::Unreachable(CallError::Tls(error)) => {
            restore_files(known(error).map_or(Cause::NoTls, Cause::Logged))
                .because([format!("client port {}: {error}", host.client_port)])
        }
        issue @ HealthIssue::Unreachable(CallError::Timeout { .. }) if facts.unit.ready() => {
            diagnose_silent_process(observation, node, issue)
        }
        HealthIssue::Unreachable(error @ (CallError::Ssh(_) | CallError::Forbidden(_))) => {
            Finding::of(host, Cause::NotAsked(error.clone()))
                .run([Fix::Wait])
                .if_fix_fails(error.hint().unwrap_or(CAUSE_UNKNOWN))
        }
        issue => {
            let cause = facts
                .service
                .incoming_snapshot
                .map_or(Cause::NotServing(issue.clone()), |bytes| Cause::ReceivingSnapshot { bytes });
            let mut finding = Finding::of(host, cause).because([unit_state(facts)]);
            // Another tool's unit may pause for long before it restarts a process that was killed.
            if facts.unit.crashed() && facts.supervisor().forbids_changes_to_files() {
                finding = finding.run([Fix::Start]);
            }
            if matches!(finding.cause, Cause::NotServing(_)) {
                finding = add_step_for_hanging_start(node, finding);
            }
            finding.run([Fix::Wait]).if_fix_fails(CAUSE_UNKNOWN)
        }
    })
}

/// Whether the member's options name our revocation list, and the host has none that can be read.
fn has_lost_revocation_list(facts: &HostFacts) -> bool {
    reads_revocation_list(facts) && facts.tls.revocation_list.is_empty()
}

/// Adds a manual step if the member's process does not answer in time. A process that hangs in its start looks like one that
/// waits for the other members, so only the user can decide to end it.
pub(super) fn add_step_for_hanging_start(node: &HostNode<'_>, finding: Finding) -> Finding {
    let issue = node.member().and_then(|member| member.issue.as_ref());
    if !matches!(issue, Some(HealthIssue::Unreachable(CallError::Timeout { .. }))) {
        return finding;
    }
    let step = "only if its journal gets no new lines for minutes, its start hangs: kill its process";
    finding.by_hand(ManualStep::RemoveObstacle, step)
}

fn see_logs(node: &HostNode<'_>) -> String {
    format!("`etcd-ha explain` and `etcd-ha logs {}` may show the cause", node.host.name)
}

/// The finding for an adopted member that is down, and that something else starts.
fn not_managed(observation: &Observation<'_>, node: &HostNode<'_>) -> Finding {
    let finding = Finding::of(node.host, Cause::NotManaged);
    if !node.facts.unit.is_loaded() {
        let next =
            "start it with what set it up; for a pod, `crictl ps -a` and the journal of the kubelet say why it is down";
        return finding.because([format!("no process uses {}", node.host.paths.data)]).outside(next);
    }
    let start = observation.exec(node.host, &format!("systemctl restart {}", node.layout().unit));
    finding.because([unit_state(node.facts)]).outside("remove the cause, then start it:").next([start])
}

fn crashing(node: &HostNode<'_>) -> Finding {
    let HostNode { host, facts, cluster, .. } = *node;
    let mut fixes = if facts.unconfirmed().is_some() {
        vec![Fix::RollBack, Fix::RestoreFiles]
    } else if crash_cause(facts).is_some() {
        vec![Fix::RestoreFiles]
    } else {
        vec![Fix::RestoreFiles, Fix::Wait]
    };
    // New files would meet the same limit.
    let lacks_memory = is_killed_at_foreign_limit(facts);
    if lacks_memory {
        fixes.retain(|fix| *fix != Fix::RestoreFiles);
    }
    // The cause may be gone since systemd gave up, and a start needs no takeover.
    if facts.unconfirmed().is_none() && (facts.unit.active == "failed" || facts.supervisor().forbids_changes_to_files())
    {
        fixes.insert(0, Fix::Start);
    }
    if !host.supervisor().uses_systemd() {
        return Finding::of(host, Cause::Crashing).because([unit_state(facts)]).run(fixes).if_fix_fails(see_logs(node));
    }
    let finding = Finding::of(host, Cause::Crashing)
        .because([format!("etcd does not stay up: {}", facts.unit.describe())])
        .run(fixes);
    if lacks_memory || starts_as_desired(cluster.inventory, host, facts) {
        return finding;
    }
    finding.choose(Command::Deploy(vec![host.name.clone()]), APPLIES_CHANGES)
}

fn stopped(observation: &Observation<'_>, node: &HostNode<'_>) -> Finding {
    let HostNode { host, facts, .. } = *node;
    let since = observation.close_up(host).and_then(|close_up| close_up.inactive_for);
    let since = since.map_or_else(String::new, |since| format!(" for {}", whole_seconds(since)));
    let enabled = if facts.unit.is_enabled() { "" } else { "; a reboot would not start it either" };
    let finding = Finding::of(host, Cause::Stopped).because([format!("{}{since}{enabled}", unit_state(facts))]);
    finding.run([Fix::Start]).if_fix_fails(see_logs(node))
}
