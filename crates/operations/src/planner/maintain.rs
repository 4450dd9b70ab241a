//! Decides whether space can be freed now. The tasks decide what is due.

use super::evidence::Halt;
use super::pass::{Draft, Step};
use crate::playbook::Playbook;
use crate::request::Request;
use diagnosis::refusal::{ChangeObstacle, Refusal};
use hosts::fleet::TaskError;
use model::cluster::gate::{Gate, GateInput, Process, gate};
use model::cluster::health::ClusterHealth;
use model::cluster::problem::Problem;
use model::cluster::space::{Database, has_room};
use model::cluster::{Change, Cluster};
use model::inventory::Inventory;
use report::human_bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Plans the only pass (playbook run) of `etcd-ha maintain`, which frees space in the members' databases. Hosts that have yet to
/// join the cluster take no part.
pub(crate) fn plan_maintenance(request: &Request, cluster: &Cluster<'_>) -> Result<Draft, Halt> {
    let Some(health) = cluster.members.as_deref() else {
        return Err(Halt::Refused(TaskError::refused(ChangeObstacle::SizesUnknown)));
    };
    let mut inventory = Inventory::clone(&request.inventory);
    inventory.hosts.retain(|host| !cluster.is_pending(host));
    let health_of_members = narrow_health_to_inventory(health, &inventory);
    require_defragmentation_allowed(cluster, &inventory, &health_of_members)?;

    let playbook = Playbook::built_in("maintain")?;
    let mut pass = Draft::new(Step::Play, playbook, &Arc::new(inventory)).with_host_limit(&request.limit);
    pass.warnings = describe_full_database(cluster).into_iter().collect();
    Ok(pass)
}

/// Returns a copy of `health` in which hosts outside of `inventory` count neither as members nor as missing members.
fn narrow_health_to_inventory(health: &ClusterHealth, inventory: &Inventory) -> ClusterHealth {
    let mut health = health.clone();
    health.members.retain(|member| inventory.host(&member.probe.host).is_some());
    health.problems.retain(|problem| match problem {
        Problem::NoMember { host } => inventory.host(host).is_some(),
        _ => true,
    });
    health
}

/// Refuses if the gate, the safety check before each change, would refuse to defragment the first host. Maintenance needs
/// all members, unless the database is full and the absent ones are on hosts that cannot be reached.
fn require_defragmentation_allowed(
    cluster: &Cluster<'_>,
    inventory: &Inventory,
    health: &ClusterHealth,
) -> Result<(), Halt> {
    let Some(first_host) = inventory.hosts.first() else { return Ok(()) };
    let input = GateInput {
        change: Change::Defragment,
        health,
        processes: &processes(cluster),
        quota: None,
        has_successor: false,
    };
    if let Gate::Refuse { reason, fix } = gate(&input, &first_host.name) {
        return Err(Refusal::of_gate(reason, fix).into());
    }
    Ok(())
}

/// The members' processes, for a question to the gate outside of a run.
pub(crate) fn processes(cluster: &Cluster<'_>) -> BTreeMap<String, Process> {
    cluster
        .observed()
        .map(|(host, facts)| (host.name.clone(), Process::on(cluster, host, facts, facts.unit.keeps_crashing())))
        .collect()
}

/// What the plan cannot say about a database that is full, or nearly.
fn describe_full_database(cluster: &Cluster<'_>) -> Option<String> {
    let databases = cluster.inventory.hosts.iter().filter_map(|host| Database::of(cluster, host));
    let fullest = databases.max_by_key(|database| (database.refuses_writes, database.in_use))?;
    if fullest.refuses_writes {
        let when = "it accepts them again if every database ends below 80 % of its quota";
        return Some(format!("the database is full, and the cluster refuses writes; {when}"));
    }
    let (in_use, quota) = (human_bytes(fullest.in_use), human_bytes(fullest.quota));
    (!has_room(fullest.in_use, fullest.quota))
        .then(|| format!("keys and their history take {in_use} of a quota of {quota}; `etcd-ha usage` shows which"))
}
