//! Hosts that could not be observed. That says nothing about their members.

use crate::cause::Cause;
use crate::command::Command;
use crate::finding::{Finding, Severity};
use crate::manual_step::ManualStep;
use crate::observation::{Observation, has_no_unit};
use crate::remedy::Remedy;
use common::text::without_host;
use model::cluster::HostNode;
use model::cluster::health::Verdict;
use model::host::{BECOME_ROOT, HostAccess};
use model::inventory::Host;
use std::collections::BTreeSet;

/// The finding for a host without facts.
pub(super) fn finding(observation: &Observation<'_>, host: &Host) -> Finding {
    let cluster = observation.cluster;
    let access = observation.access(&host.name);
    let cause = match access {
        HostAccess::Silent => Cause::HostSilent,
        HostAccess::NoSsh => Cause::NoSsh,
        HostAccess::Slow => Cause::SlowSsh,
        HostAccess::NoRoot => Cause::NoRoot,
        HostAccess::Unreadable => Cause::HostUnreadable,
    };
    let failure = cluster.facts.errors.get(host.name.as_str());
    let hint = failure.and_then(|failure| failure.hint.as_deref()).unwrap_or("check that the host is up");
    let message = failure.map(|failure| without_host(&host.name, &failure.message).to_string());
    let mut finding = Finding::of(host, cause).because(message).by_hand(ManualStep::RestoreAccess, hint);
    if let Some(member) = observation.member(host).filter(|member| member.probe.report.is_ok()) {
        if observation.health.as_ref().is_some_and(|health| health.verdict == Verdict::Healthy) {
            finding.severity = Severity::Notice;
        }
        return finding.because([match &member.issue {
            None => "etcd is healthy there".to_owned(),
            Some(issue) => format!("etcd answers there, but is not healthy: {issue}"),
        }]);
    }
    let is_read_only = host.is_read_only();
    // The address may belong to another machine by now.
    let has_answered = observation.details.relayed.iter().any(|(other, _)| other.name == host.name);
    let may_be_gone = matches!(access, HostAccess::Silent | HostAccess::NoSsh) && !has_answered;
    if may_be_gone && observation.can_change_members() && !is_read_only && !cluster.is_pending(host) {
        if host.supervisor().gets_files_from_kubeadm() {
            let lead = "if the host is gone permanently, remove its member, and add a node with `kubeadm join --control-plane`:";
            return finding.next([Remedy::run(lead, Command::Remove(host.name.clone()))]);
        }
        let lead = "if the host is gone permanently, move its member to a new one:";
        finding = finding.next([Remedy::run(lead, Command::ReplaceWithNew(host.name.clone()))]);
    }
    if access == HostAccess::Silent && cluster.inventory.hosts.len() == 1 && !is_read_only {
        let step = "if the host is gone permanently, write a new host's address into the inventory; \
                    `etcd-ha explain` then offers the restore of a backup";
        finding = finding.by_hand(ManualStep::EnterAddress, step);
    }
    finding
}

/// The finding if another user than root has observed a member. That user sees neither its data nor its process.
pub(super) fn without_root(node: &HostNode<'_>) -> Option<Finding> {
    if node.facts.login.uid? == 0 || has_no_unit(node.facts) || !node.facts.system.booted_by_systemd {
        return None;
    }
    let is_healthy = node.member().is_some_and(|member| member.issue.is_none());
    let finding = if is_healthy { Finding::notice(Cause::NoRoot) } else { Finding::fault(Cause::NoRoot) };
    Some(finding.on(node.host).by_hand(ManualStep::RestoreAccess, BECOME_ROOT))
}

/// The finding if none of several hosts can be reached. The cause is probably something that they share.
pub(super) fn none_reached(observation: &Observation<'_>) -> Option<Finding> {
    let hosts = &observation.cluster.inventory.hosts;
    let has_answers = observation.health.as_ref().is_some_and(|health| health.reports().next().is_some());
    let has_login = |host: &Host| matches!(observation.access(&host.name), HostAccess::NoRoot | HostAccess::Unreadable);
    if hosts.len() < 2 || observation.nodes().next().is_some() || has_answers || hosts.iter().any(has_login) {
        return None;
    }
    let failures = hosts.iter().filter_map(|host| observation.cluster.facts.errors.get(host.name.as_str()));
    let hints: BTreeSet<&String> = failures.clone().filter_map(|failure| failure.hint.as_ref()).collect();
    let finding = Finding::fault(Cause::NoHostReached { hosts: hosts.len() })
        .because(failures.map(|failure| failure.message.clone()))
        .by_hand(
            ManualStep::RestoreAccess,
            "first check what they share: this machine's network, VPN, jump host and SSH key",
        );
    Some(finding.next(hints.into_iter().map(Remedy::text)))
}
