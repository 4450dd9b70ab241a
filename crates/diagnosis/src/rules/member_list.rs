//! Differences between the inventory and the member list, and between the members.

use super::addresses::find_old_address;
use crate::cause::Cause;
use crate::command::Command;
use crate::finding::{Finding, Severity, Subject};
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{APPLIES_CHANGES, Fix, Remedy};
use etcd::identity::MemberId;
use model::cluster::bootstrap::{DataProblem, Found};
use model::cluster::health::{ClusterHealth, UnknownHost};
use model::cluster::left_out::{KEEP_RIVAL, retirement};
use model::cluster::problem::Problem;
use model::cluster::{HostNode, bootstrap};
use model::desired::addresses::{former_address, has_place_of, peer_url};
use model::desired::config::peer_url_in;
use model::inventory::Host;
use std::slice;

const GET_CURRENT: &str = "if this inventory is an old copy, get the current one";

/// The finding for a host that the cluster does not expect, and that has no data.
pub(super) fn pending(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let host = node.host;
    if !node.cluster.is_pending(host) {
        return None;
    }
    let mut finding = if node.facts.retirement.successors.is_empty() {
        Finding::notice(Cause::NotJoinedYet).on(host).next([observation.deploy("this adds its member:")])
    } else {
        let lead = "take the host out of the inventory, or give the cluster a new member there:";
        Finding::of(host, Cause::Removed { has_data: false })
            .next([Remedy::run(lead, Command::Replace(host.name.clone()))])
    };
    if old_inventory(observation).is_some() {
        finding.postpone();
    }
    Some(finding)
}

/// The finding if a host has no member, and a member that serves has no host.
pub(super) fn old_inventory(observation: &Observation<'_>) -> Option<Finding> {
    let health = observation.health.as_ref()?;
    let unlisted = health.problems.iter().filter_map(|problem| match problem {
        Problem::NoMember { host } => Some(host.clone()),
        _ => None,
    });
    let unlisted: Vec<String> = unlisted.collect();
    let outsiders: Vec<String> =
        health.unknown_hosts().into_iter().filter(|host| host.serves).map(|host| host.name).collect();
    if unlisted.is_empty() || outsiders.is_empty() {
        return None;
    }
    let finding = Finding::fault(Cause::OldInventory { unlisted, outsiders });
    Some(
        finding
            .outside("get the current inventory; this shows who has changed the members:")
            .next([observation.line("history", "")]),
    )
}

/// The finding if the member must not start again. No repair overrides that.
pub(super) fn retired(node: &HostNode<'_>) -> Option<Finding> {
    let (_, step) = retirement(node.host, node.facts)?;
    let successors = node.facts.retirement.successors.iter().map(ToString::to_string).collect();
    Some(Finding::of(node.host, Cause::Retired { successors }).outside(step))
}

/// Whether the cluster's member of that name has another peer URL.
pub(super) fn is_registered_elsewhere(node: &HostNode<'_>) -> bool {
    let mut problems = node.cluster.members.iter().flat_map(|members| &members.problems);
    problems.any(|problem| matches!(problem, Problem::Moved { name, .. } if *name == node.host.name))
}

/// The finding if the inventory has another name, address, port or data folder than the member's files.
pub(super) fn moved(node: &HostNode<'_>) -> Option<Finding> {
    let facts = node.facts;
    let mut host: Host = node.host.clone();
    // A repair keeps the ports of a stored spec.
    if let Some(state) = facts.spec_state() {
        host.client_port = state.deployed.spec.client_port;
        host.peer_port = state.deployed.spec.peer_port;
    }
    let found = Found::on(&host, facts);
    if found.first_start {
        return None;
    }
    let was = peer_url_in(found.environment.as_deref()?);
    let peer = was.map(|was| DataProblem::Moved { what: "peer URL", was: was.to_owned(), now: peer_url(&host) });
    let mut problems: Vec<DataProblem> =
        bootstrap::moved(&found).into_iter().map(|error| error.problem).chain(peer).collect();
    // Another protocol is a pending change like any other.
    problems.retain(
        |problem| !matches!(problem, DataProblem::Moved { was, now, .. } if has_place_of(slice::from_ref(was), now)),
    );
    let of_data = problems.iter().find(|problem| problem.moves_data());
    let mut finding = Finding::of(&host, Cause::Moved(of_data.or(problems.first())?.clone()));
    if node.member().is_some_and(|member| member.issue.is_none()) {
        finding.severity = Severity::Notice;
    }
    let has_deployed_paths = facts.spec_state().is_some_and(|state| state.deployed.spec.paths == host.paths);
    if of_data.is_some() && has_deployed_paths {
        let file = format!("{}/etcd.conf", node.layout().active());
        return Some(finding.because([format!("the last deploy had the inventory's folder, so {file} was edited")]).outside(
            "if the data was moved on purpose, write its new folder into the inventory's `paths`; otherwise undo that edit, and \
             restart etcd",
        ));
    }
    // The inventory is right if the host has no other address any more.
    if of_data.is_some() || !former_address(facts).is_some_and(|former| facts.has_lost_address(former)) {
        finding = finding.outside("take that change of the inventory back");
    }
    Some(if of_data.is_some() { finding } else { finding.choose(Command::DEPLOY, APPLIES_CHANGES) })
}

/// The hosts that a restore left out, and that serve another cluster.
pub(super) fn rivals(observation: &Observation<'_>) -> Vec<Finding> {
    let rival = |problem: &Problem| {
        let Problem::Rival(host, _) = problem else { return None };
        let finding = Finding::fault(Cause::Rival(problem.clone()));
        Some(finding.choose(Command::remove(host), "loses the writes that went to that cluster").outside(KEEP_RIVAL))
    };
    observation.health.iter().flat_map(|health| &health.problems).filter_map(rival).collect()
}

pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let Some(members) = observation.cluster.members.as_deref() else { return Vec::new() };
    let may_be_old_copy = old_inventory(observation).is_some();
    let mut findings: Vec<Finding> =
        members.outside().iter().map(|(id, host)| outsider(observation, members, *id, host, may_be_old_copy)).collect();
    findings.extend(rivals(observation));
    for problem in &members.problems {
        if let Problem::Moved { name, .. } = problem {
            // A host that has lost its address has a finding of its own.
            if observation.nodes().any(|node| node.host.name == *name && find_old_address(&node).is_some()) {
                continue;
            }
            let finding = Finding::fault(Cause::RegisteredElsewhere(problem.clone()));
            findings.push(finding.outside(GET_CURRENT).choose(Command::DEPLOY, APPLIES_CHANGES));
        } else if problem.settles() {
            findings.push(
                Finding::fault(Cause::Disagreement)
                    .because([problem.to_string()])
                    .next([observation.line("check", "")]),
            );
        }
    }
    if let Some(problem) = members.undecided() {
        let (cause, overview) = match problem {
            Problem::Data(_) => (Cause::DifferentData, observation.line("etcdctl", "endpoint status -w table")),
            // etcdctl gets the endpoints of only one cluster.
            _ => (Cause::DifferentClusters, observation.line("status", "-o wide")),
        };
        let finding = Finding::fault(cause)
            .because([problem.to_string()])
            .outside("stop all writes, delete nothing, and find out which member has the right data:")
            .next([overview]);
        findings.push(finding.outside("members that are down may make a majority, so start them first"));
    }
    if !members.not_compared.is_empty() {
        let notice = Finding::notice(Cause::NotCompared).because(members.not_compared.clone());
        findings.push(notice.next([observation.line("etcdctl", "endpoint hashkv -w table")]));
    }
    findings
}

/// The finding for a member that the inventory lacks.
fn outsider(
    observation: &Observation<'_>,
    members: &ClusterHealth,
    id: MemberId,
    host: &UnknownHost,
    may_be_old_copy: bool,
) -> Finding {
    let never_started = members.list().iter().any(|member| member.id == id && member.name.is_empty());
    let cause = if never_started { Cause::OutsiderNeverStarted } else { Cause::Outsider { serves: host.serves } };
    let mut finding = Finding { subject: Subject::Outsider(host.to_string()), ..Finding::fault(cause) };
    if host.serves && may_be_old_copy {
        return finding.outside(GET_CURRENT);
    }
    // No command of etcd-ha can name such an entry, since the address stands for the host's own member.
    let has_known_address = observation.cluster.inventory.hosts.iter().any(|known| known.address == host.address);
    if never_started && has_known_address && members.has_undisputed_quorum() {
        let step = "its port is not that of the host with this address; take it off the member list, and run `etcd-ha explain` again:";
        let removal = observation.line("etcdctl", &format!("member remove {id}"));
        return finding.by_hand(ManualStep::RemoveObstacle, step).next([removal]);
    }
    finding = finding.outside("if the member is wanted, add its host to the inventory");
    if host.serves {
        return finding.outside(GET_CURRENT).next([Remedy::run(
            "otherwise remove all members that the inventory lacks, and their votes:",
            Command::Prune,
        )]);
    }
    if members.has_undisputed_quorum() {
        finding = finding.run(never_started.then_some(Fix::CancelJoin));
        finding = finding.choose(Command::Remove(host.to_string()), "loses that member's vote");
    }
    finding
}
