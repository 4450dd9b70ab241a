//! Derives from one observation what a pass with other hosts would observe.

use super::stand_ins::{is_fresh_host, make_up_fresh_facts};
use etcd::api::{CallError, Report};
use etcd::identity::MemberId;
use model::cluster::health::{ClusterHealth, MemberProbe};
use model::cluster::problem::Problem;
use model::cluster::{Cluster, Facts, Scope};
use model::desired::Membership;
use model::inventory::{Host, Inventory};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns the observed cluster as a pass with this scope would see it: hosts may have been added to the inventory, or taken out.
pub(super) fn view_in_scope<'a>(observed: &Cluster<'a>, scope: &'a Scope) -> Cluster<'a> {
    let mut cluster = Cluster { inventory: &scope.inventory, pass: scope.goal(), ..observed.clone() };
    if scope.inventory.hosts != observed.inventory.hosts {
        cluster.facts = carry_over_facts(observed, &scope.inventory);
        cluster.membership = cluster.decide_membership();
        if let Some(health) = &observed.members {
            cluster.members = Some(Arc::new(reassess_health(health, observed.inventory, &scope.inventory)));
        }
    }
    if let (Some(health), Some(leaving_host)) = (&cluster.members, &scope.leaving) {
        let without_host = ClusterHealth::clone(health).after_leaving(leaving_host);
        cluster.members = Some(Arc::new(carry_over_findings(health, without_host)));
    }
    if let Some(given_cluster) = scope.given_cluster() {
        cluster.membership = Some(Ok(Membership::Standing(given_cluster)));
    }
    cluster
}

/// Whether the observation tells enough about a host for a preview: it is in the inventory or in etcd's member list, or made up.
pub(super) fn is_host_known(observed: &Cluster<'_>, host: &Host) -> bool {
    if is_fresh_host(&host.name) || find_same_machine(observed.inventory, host).is_some() {
        return true;
    }
    let Some(health) = &observed.members else { return false };
    health.unknown_hosts().iter().any(|outsider| outsider.address == host.address)
}

/// Finds the inventory's entry for the machine of `host`, which may have another name there.
pub(super) fn find_same_machine<'i>(inventory: &'i Inventory, host: &Host) -> Option<&'i Host> {
    inventory.hosts.iter().find(|entry| entry.is_at_place_of(host))
}

/// Assigns the observed facts and failures to the hosts of another inventory.
fn carry_over_facts<'a>(observed: &Cluster<'_>, inventory: &'a Inventory) -> Facts<'a> {
    let mut facts_by_host = Vec::new();
    let mut failures_by_host = BTreeMap::new();
    for host in &inventory.hosts {
        let name = host.name.as_str();
        if is_fresh_host(name) {
            facts_by_host.push((name, Arc::new(make_up_fresh_facts(host))));
        }
        let Some(observed_host) = find_same_machine(observed.inventory, host) else { continue };
        if let Ok(facts) = observed.facts.of(&observed_host.name).required() {
            facts_by_host.push((name, facts.clone()));
        }
        if let Some(failure) = observed.facts.errors.get(observed_host.name.as_str()) {
            failures_by_host.insert(name, failure.clone());
        }
    }
    let mut facts = Facts::from_iter(facts_by_host);
    facts.errors = failures_by_host;
    facts
}

/// Assesses the members' answers again, as if the hosts of `inventory` had been asked instead of those of `observed_inventory`.
fn reassess_health(health: &ClusterHealth, observed_inventory: &Inventory, inventory: &Inventory) -> ClusterHealth {
    let mut probes = Vec::new();
    for host in &inventory.hosts {
        let observed_member = find_same_machine(observed_inventory, host).and_then(|same| health.member(&same.name));
        let answer = match observed_member {
            Some(member) => member.probe.report.clone(),
            None => infer_answer_of_outsider(health, host).ok_or_else(refuse_connection),
        };
        probes.push(MemberProbe::new(host, answer));
    }
    carry_over_findings(health, ClusterHealth::assess(probes))
}

/// Infers the health of members that were not asked: none answers if no host runs etcd. `None` if a host does run it.
pub(super) fn infer_health_without_processes(cluster: &Cluster<'_>) -> Option<ClusterHealth> {
    if cluster.observed().any(|(_, facts)| facts.unit.runs()) {
        return None;
    }
    let probes = cluster.inventory.hosts.iter().map(|host| MemberProbe::new(host, Err(refuse_connection())));
    Some(ClusterHealth::assess(probes.collect()))
}

fn refuse_connection() -> CallError {
    CallError::Tcp("connection refused".to_owned())
}

/// Infers the answer of a member that the inventory lacks. If it serves, it answers like any other serving member, with its own ID.
fn infer_answer_of_outsider(health: &ClusterHealth, host: &Host) -> Option<Report> {
    let (id, outsider) = health.outside().into_iter().find(|(_, outsider)| outsider.address == host.address)?;
    if !outsider.serves {
        return None;
    }
    let serving_member = health.members.iter().find(|member| member.serves())?;
    let mut report = serving_member.probe.report.clone().ok()?;
    report.status.member = id;
    Some(report)
}

/// Adds to a new assessment what the members' answers alone do not show: compared data, and the state of unlisted members.
fn carry_over_findings(observed: &ClusterHealth, mut reassessed: ClusterHealth) -> ClusterHealth {
    reassessed.refused_admin.clone_from(&observed.refused_admin);
    reassessed.with_unknown(&list_failures_by_member(observed)).with_findings(&observed.findings())
}

/// Returns for each member why it does not count for the quorum, or `None` if it does count.
fn list_failures_by_member(health: &ClusterHealth) -> BTreeMap<MemberId, Option<String>> {
    let mut failures = BTreeMap::new();
    for member in &health.members {
        let Some(id) = member.id else { continue };
        let failure = if member.serves() { None } else { member.issue.as_ref().map(ToString::to_string) };
        failures.insert(id, failure);
    }
    for problem in &health.problems {
        if let Problem::UnknownMember { id, failure, .. } = problem {
            failures.insert(*id, failure.clone());
        }
    }
    failures
}
