//! Alarms, with which etcd refuses writes.

use crate::cause::Cause;
use crate::command::Command;
use crate::finding::Finding;
use crate::manual_step::ManualStep;
use crate::observation::Observation;
use crate::remedy::{Fix, Remedy};
use common::text::{human_bytes, some_of};
use etcd::api::{CORRUPT, NOSPACE};
use model::cluster::gate::may_free_space_without;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::problem::Problem;
use model::cluster::space::{Database, choose_quota_for, has_room, quota_in_use, setting_for};
use std::collections::BTreeSet;

pub(super) fn findings(observation: &Observation<'_>) -> Vec<Finding> {
    let Some(members) = observation.cluster.members.as_deref() else { return Vec::new() };
    let mut findings: Vec<Finding> = corrupt(members).into_iter().chain(no_space(observation, members)).collect();
    findings.iter_mut().skip(1).for_each(Finding::postpone);
    findings
}

/// The hosts or members that have raised this alarm.
fn raised_by(members: &ClusterHealth, kind: &str) -> BTreeSet<String> {
    let alarms = members.alarms().filter(|alarm| alarm.kind == kind);
    alarms
        .map(|alarm| members.hosts_by_id().remove(&alarm.member).unwrap_or_else(|| format!("member {}", alarm.member)))
        .collect()
}

fn evidence(members: &ClusterHealth, kind: &str) -> Option<String> {
    let names = Vec::from_iter(raised_by(members, kind));
    (!names.is_empty()).then(|| format!("alarm {kind}, raised by {}", some_of(&names)))
}

fn voters(members: &ClusterHealth) -> impl Iterator<Item = &MemberHealth> {
    members.members.iter().filter(|member| members.votes(member))
}

fn corrupt(members: &ClusterHealth) -> Option<Finding> {
    let finding = Finding::fault(Cause::Corrupt).because([evidence(members, CORRUPT)?]);
    Some(if members.with_wrong_data().next().is_some() || members.undecided().is_some() {
        finding.outside("replacing the wrong data also disarms the alarm")
    } else if members.has_quorum() && voters(members).all(|member| member.probe.report.is_ok()) {
        finding.run([Fix::Disarm])
    } else {
        finding.outside("keep every data dir, and repair the other members, so that all can be compared")
    })
}

fn no_space(observation: &Observation<'_>, members: &ClusterHealth) -> Option<Finding> {
    let mut hosts = raised_by(members, NOSPACE);
    // etcd raises its alarm only with the next write.
    hosts.extend(
        members
            .problems
            .iter()
            .filter_map(|problem| if let Problem::AtQuota(host) = problem { Some(host.clone()) } else { None }),
    );
    if hosts.is_empty() {
        return None;
    }
    // The member that has raised the alarm may be dead by now. The largest database of the others then stands for it.
    if !members.reports().any(|(probe, _)| hosts.contains(&probe.host)) {
        let largest = members.reports().max_by_key(|(_, report)| report.status.db_size);
        hosts.extend(largest.map(|(probe, _)| probe.host.clone()));
    }
    let mut sizes = Vec::new();
    let mut is_full = false;
    for node in observation.nodes().filter(|node| hosts.contains(&node.host.name)) {
        let Some(report) = node.member().and_then(|member| member.probe.report.as_ref().ok()) else { continue };
        let quota = quota_in_use(Some(report), node.facts.process_variables());
        let size = report.status.db_size;
        is_full |= !has_room(size, quota);
        sizes.push(format!(
            "the database of {} uses {} of its quota of {}",
            node.host.name,
            human_bytes(size),
            human_bytes(quota)
        ));
    }
    let may_be_full = is_full || sizes.is_empty();
    let mut finding = Finding::fault(Cause::NoSpace { is_full }).because(evidence(members, NOSPACE)).because(sizes);
    if observation.has_foreign_members() {
        // Unlike a repair, it also works on members that are adopted for reading.
        finding = finding.next([Remedy::run(
            "compact the history, defragment the members, and then disarm the alarm:",
            Command::Maintain,
        )]);
    }
    finding = match find_voter_needed_to_free_space(observation, members) {
        Some(host) => finding.outside(format!("{host} comes first: no space can be freed without its member")),
        None => finding.run([Fix::FreeSpace]),
    };
    finding = add_what_fills_database(observation, finding);
    // A deploy restarts the members, so a lost quorum comes first.
    if may_be_full && members.has_quorum() {
        let size = members.reports().map(|(_, report)| report.status.db_size).max()?;
        let setting = setting_for(size);
        let raise = format!(
            "or write `{setting}` into the inventory's `etcd.settings`; deploy then raises the quota and disarms the alarm:"
        );
        finding = finding.next([Remedy::run(raise, Command::DeployWithQuota(choose_quota_for(size)))]);
    }
    Some(finding)
}

/// Returns the host of a voter that has to be repaired or reached before space can be freed. A dead host is not needed. A member
/// that still answers on a host without SSH is, because it would raise the alarm again.
fn find_voter_needed_to_free_space<'h>(observation: &Observation<'_>, members: &'h ClusterHealth) -> Option<&'h str> {
    for voter in voters(members).filter(|voter| !voter.serves()) {
        let host = voter.probe.host.as_str();
        let answers_other_hosts = observation.details.relayed.iter().any(|(other, _)| other.name == host);
        if answers_other_hosts || !may_free_space_without(members, voter) {
            return Some(host);
        }
    }
    None
}

/// Adds whether free pages fill the database, or keys and their history. Only live keys need a person to make room.
fn add_what_fills_database(observation: &Observation<'_>, finding: Finding) -> Finding {
    let cluster = observation.cluster;
    let databases = cluster.inventory.hosts.iter().filter_map(|host| Database::of(cluster, host));
    let Some(fullest) = databases.filter(Database::is_full).max_by_key(|database| database.in_use) else {
        return finding;
    };
    if !fullest.needs_compaction() {
        let in_use = human_bytes(fullest.in_use);
        return finding.because([format!("free pages fill it: keys and their history take only {in_use}")]);
    }
    let make_room = "if live keys fill it, delete some; `etcd-ha usage` shows the largest prefixes";
    let evidence = "keys and their history fill it; `etcd-ha usage` measures how much is history".to_owned();
    finding.because([evidence]).by_hand(ManualStep::MakeRoom, make_room)
}
