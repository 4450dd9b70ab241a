//! Decides whether space can be freed now. The tasks decide what is due.

use super::evidence::Halt;
use super::pass::{Pass, Step};
use crate::playbook::Playbook;
use crate::request::Request;
use diagnosis::refusal::{ChangeObstacle, Refusal};
use hosts::fleet::TaskError;
use model::cluster::gate::{Gate, GateInput, Process, gate};
use model::cluster::problem::Problem;
use model::cluster::space::{Database, has_room};
use model::cluster::{Change, Cluster};
use model::inventory::Inventory;
use report::human_bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The only pass. It is refused unless all members are there, since the need of the others is unknown.
pub(crate) fn plan_maintenance(request: &Request, cluster: &Cluster<'_>) -> Result<Pass, Halt> {
    let Some(health) = cluster.members.as_deref() else {
        return Err(Halt::Refused(TaskError::refused(ChangeObstacle::SizesUnknown)));
    };
    let mut inventory = Inventory::clone(&request.inventory);
    inventory.hosts.retain(|host| !cluster.is_pending(host));
    let mut health = health.clone();
    health.members.retain(|member| inventory.host(&member.probe.host).is_some());
    health.problems.retain(|problem| !matches!(problem, Problem::NoMember { host } if inventory.host(host).is_none()));
    let input = GateInput { change: Change::Defragment, health: &health, processes: &processes(cluster), quota: None };
    if let Some(Gate::Refuse { reason, fix }) = inventory.hosts.first().map(|host| gate(&input, &host.name)) {
        return Err(Refusal::of_gate(reason, fix).into());
    }
    let pass =
        Pass::new(Step::Play, Playbook::built_in("maintain")?, &Arc::new(inventory)).with_host_limit(&request.limit);
    Ok(Pass { warnings: warning(cluster).into_iter().collect(), ..pass })
}

/// The members' processes, for a question to the gate outside of a run.
pub(crate) fn processes(cluster: &Cluster<'_>) -> BTreeMap<String, Process> {
    cluster
        .observed()
        .map(|(host, facts)| {
            (host.name.clone(), Process { unit: facts.unit.clone(), stuck: facts.unit.keeps_crashing() })
        })
        .collect()
}

/// What the plan cannot say about a database that is full, or nearly.
fn warning(cluster: &Cluster<'_>) -> Option<String> {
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
