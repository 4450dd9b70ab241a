//! States of the whole cluster that explain the faults of all its members.

use super::adopted_certificates::{self, expired_certificates_hide_quorum};
use super::host::{obstacles, unit_state};
use super::lockouts::diagnose_lockouts;
use super::process::CAUSE_UNKNOWN;
use super::{access, credentials, logged, member_list, versions};
use crate::cause::Cause;
use crate::command::Command;
use crate::finding::{Finding, Severity};
use crate::manual_step::ManualStep;
use crate::observation::{Observation, has_no_unit};
use crate::split;
use crate::unusable_data::name_data_folders;
use model::cluster::bootstrap::{Found, STALE_INVENTORY, wal_head};
use model::cluster::health::Verdict;
use model::cluster::left_out::outside;
use model::desired::Membership;
use model::host::HostFacts;

/// Hosts that have lost everything look like new ones, so a deploy is a choice.
const STARTS_EMPTY: &str = "creates a new, empty cluster; add `--new-cluster` if it has served before";

/// Empty if the members have to be examined one by one.
pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let cluster = observation.cluster;
    if let Some(unfinished) = cluster.unfinished_restore() {
        let mut findings = obstacles_to_restore(observation);
        findings.push(Finding::fault(Cause::Restoring(unfinished)));
        return findings;
    }
    if let Some(finding) =
        not_adopted(observation).or_else(|| not_deployed(observation)).or_else(|| hosts_removed(observation))
    {
        return vec![finding];
    }
    if cluster.has_only_kept_disks() {
        return diagnose_kept_disks(observation);
    }
    let retired = retired_without_successor(observation);
    if !retired.is_empty() {
        return retired;
    }
    if let Some(finding) = split::finding(observation) {
        // A recovery starts a new member on each host, so a taken port has to be freed first.
        let taken_ports =
            observation.nodes().filter_map(|node| logged::diagnose_port_of_new_member(observation, &node));
        return taken_ports.chain([finding]).collect();
    }
    if let Some(finding) = versions::diagnose_skipped_version(observation) {
        return vec![finding];
    }
    let of_replaced_data = diagnose_replaced_data_of_only_member(observation);
    if !of_replaced_data.is_empty() {
        return of_replaced_data;
    }
    // With a quorum, a lockout is one fault among others, and must not hold back their repair.
    let lockouts = diagnose_lockouts(cluster);
    if !lockouts.is_empty() && !cluster.has_quorum() {
        return lockouts;
    }
    if expired_certificates_hide_quorum(cluster) {
        return Vec::from_iter(adopted_certificates::finding(cluster));
    }
    let mut findings = Vec::from_iter(access::none_reached(observation));
    if cluster.members.is_none() {
        match not_founded(observation) {
            Some(finding) => findings.push(finding),
            None => findings.extend(credentials::missing(observation)),
        }
    }
    findings
}

/// Returns the findings if the only member is not healthy, and has the data of another cluster than it was set up for. No majority
/// can say whether that data is wanted, as after a restore by hand, so the user chooses.
fn diagnose_replaced_data_of_only_member(observation: &Observation<'_>) -> Vec<Finding> {
    let is_healthy = observation.health.as_ref().is_some_and(|health| health.verdict == Verdict::Healthy);
    if is_healthy || observation.cluster.inventory.hosts.len() != 1 {
        return Vec::new();
    }
    let Some(node) = observation.nodes().next() else { return Vec::new() };
    let found = Found::on(node.host, node.facts);
    let Some(expected) = found.recorded() else { return Vec::new() };
    let Some(actual) = found.cluster() else { return Vec::new() };
    if actual == expected || found.first_start {
        return Vec::new();
    }
    let finding = Finding::of(node.host, Cause::DataReplaced { expected, actual });
    let finding = if found.adopted.is_some() {
        let step = format!(
            "before you restore a backup, stop etcd, move {} to another folder, and run `etcd-ha explain` again",
            name_data_folders(node.host)
        );
        let finding = finding.by_hand(ManualStep::PutDataAside, step);
        finding.outside(format!("to keep that data instead, set `adopted.cluster_id` to \"{actual}\""))
    } else {
        finding.choose(Command::DEPLOY, format!("keeps that data, and loses all of cluster {expected}"))
    };
    let mut findings = obstacles(observation, &node);
    findings.extend(logged::diagnose_port_of_new_member(observation, &node));
    findings.push(finding);
    findings
}

/// The planner adds the choices, which depend on the disks' logs and on the backups.
fn diagnose_kept_disks(observation: &Observation<'_>) -> Vec<Finding> {
    let mut finding = Finding::fault(Cause::KeptDisks);
    let mut findings = Vec::new();
    for host in &observation.cluster.inventory.hosts {
        let Ok(facts) = observation.cluster.facts.of(&host.name).required() else {
            findings.push(access::finding(observation, host));
            continue;
        };
        let (name, data) = (&host.name, &host.paths.data);
        finding.evidence.push(match wal_head(facts) {
            Some(head) => format!("{name} has a member of cluster {} in {data}", head.cluster),
            None => format!("{name} has no member in {data}; check that its disk is mounted"),
        });
    }
    findings.push(finding);
    findings
}

/// What keeps a restore from finishing. The members cannot be asked meanwhile.
fn obstacles_to_restore(observation: &Observation<'_>) -> Vec<Finding> {
    let cluster = observation.cluster;
    let silent = cluster.inventory.hosts.iter().filter(|host| !cluster.node(host).is_observed());
    let mut findings: Vec<Finding> =
        silent.map(|host| Finding { severity: Severity::Fault, ..access::finding(observation, host) }).collect();
    let others_are_ready = observation.nodes().any(|node| node.facts.unit.ready());
    for node in observation.nodes() {
        let unit = &node.facts.unit;
        let known = obstacles(observation, &node);
        if !known.is_empty() {
            findings.extend(known);
        } else if unit.keeps_crashing() {
            let finding = Finding::of(node.host, Cause::Crashing).because([unit_state(node.facts)]);
            findings.push(finding.next([observation.line("logs", &node.host.name)]));
        } else if unit.runs() && !unit.ready() && others_are_ready {
            findings.push(Finding::of(node.host, Cause::NotReady).outside(CAUSE_UNKNOWN));
        }
    }
    findings.iter_mut().for_each(Finding::postpone);
    findings
}

/// Whether an etcd runs in the member's place that is neither ours nor adopted.
fn has_unadopted_etcd(facts: &HostFacts) -> bool {
    let has_unit = facts.unit.ready() && facts.running_generation().is_none();
    let has_ports = facts.neighbours.process.is_some() && !facts.network.listening.is_empty();
    facts.supervisor().uses_our_files() && facts.config.environment.is_none() && (has_unit || has_ports)
}

/// The finding if the inventory was written by hand for a cluster that runs already.
fn not_adopted(observation: &Observation<'_>) -> Option<Finding> {
    if observation.nodes().any(|node| node.facts.config.environment.is_some() || !node.facts.releases.is_empty()) {
        return None;
    }
    let node = observation.nodes().find(|node| has_unadopted_etcd(node.facts))?;
    Some(Finding::fault(Cause::NotAdopted { host: node.host.name.clone() }))
}

fn not_deployed(observation: &Observation<'_>) -> Option<Finding> {
    let cluster = observation.cluster;
    let is_empty = |facts: &HostFacts| has_no_unit(facts) && facts.data.is_none();
    if !cluster.inventory.hosts.iter().all(|host| cluster.node(host).facts().is_known_and(is_empty)) {
        return None;
    }
    let doubt = "only `paths.data` was read; if these hosts had a cluster, its disks may not be mounted".to_owned();
    Some(Finding::fault(Cause::NotDeployed).because([doubt]).choose(Command::DEPLOY, STARTS_EMPTY))
}

/// The finding if the first deploy has not ended.
pub(super) fn not_founded(observation: &Observation<'_>) -> Option<Finding> {
    if !matches!(observation.cluster.membership, Some(Ok(Membership::Founding(_)))) {
        return None;
    }
    // Only root sees the members' data.
    if observation.nodes().any(|node| access::without_root(&node).is_some()) {
        return None;
    }
    let has_data = observation.nodes().any(|node| node.facts.has_wal());
    Some(
        Finding::fault(Cause::NotFounded)
            .choose(Command::DEPLOY, if has_data { "goes on with the first deploy" } else { STARTS_EMPTY }),
    )
}

/// The finding if hosts were removed from the cluster, and no other has a member.
fn hosts_removed(observation: &Observation<'_>) -> Option<Finding> {
    let inventory = observation.cluster.inventory;
    let all_facts = || observation.nodes().map(|node| node.facts);
    if !all_facts().any(HostFacts::is_retired) || all_facts().any(HostFacts::has_wal) {
        return None;
    }
    let successors = outside(inventory, all_facts().flat_map(|facts| facts.retirement.successors.clone()));
    if successors.is_empty()
        && !(all_facts().count() == inventory.hosts.len() && all_facts().all(HostFacts::is_retired))
    {
        return None;
    }
    let evidence = successors.into_iter().map(|host| format!("the cluster went on with {host}"));
    Some(Finding::fault(Cause::HostsRemoved).because(evidence).outside(STALE_INVENTORY))
}

/// The members that a restore onto other hosts has retired. A host that the restore could not reach has no mark, but the same data.
fn retired_without_successor(observation: &Observation<'_>) -> Vec<Finding> {
    let cluster = observation.cluster;
    if cluster.has_quorum() {
        return Vec::new();
    }
    let has_successor = |facts: &HostFacts| {
        outside(cluster.inventory, facts.retirement.successors.clone()).len() < facts.retirement.successors.len()
    };
    observation
        .nodes()
        .filter(|node| !has_successor(node.facts))
        .filter_map(|node| member_list::retired(&node))
        .collect()
}
