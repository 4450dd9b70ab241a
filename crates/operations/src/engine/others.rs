//! Watches the other members while one is changed. The first one with etcd 3.6 may take others for removed and turn them away.

use super::world::World;
use crate::tasks::was_turned_away;
use futures::future::join_all;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::Cluster;
use model::cluster::health::ClusterHealth;
use model::inventory::Host;
use std::collections::BTreeSet;

/// Returns the names of all hosts whose members serve clients, except `changed_host`. They have to keep serving during its change.
pub(super) fn list_other_serving_hosts(health: &ClusterHealth, changed_host: &Host) -> BTreeSet<String> {
    let mut serving_hosts = BTreeSet::new();
    for member in &health.members {
        if member.serves() && member.probe.host != changed_host.name {
            serving_hosts.insert(member.probe.host.clone());
        }
    }
    serving_hosts
}

/// Returns those of `host_names` whose members were asked for their status, and did not answer.
pub(super) fn list_silent_hosts(cluster: &Cluster<'_>, host_names: &BTreeSet<String>) -> BTreeSet<String> {
    let Some(health) = cluster.members.as_deref() else { return BTreeSet::new() };
    let mut silent_hosts = BTreeSet::new();
    for host_name in host_names {
        if health.member(host_name).is_some_and(|member| member.probe.report.is_err()) {
            silent_hosts.insert(host_name.clone());
        }
    }
    silent_hosts
}

/// Observes the hosts in `host_names` again, and returns whether systemd is starting etcd on any of them.
///
/// # Errors
/// One of their members was turned away: it has exited because another member takes it for removed from the cluster. It will do so
/// at every start, so waiting does not help.
pub(super) async fn is_any_member_starting(
    world: &impl World,
    all_hosts: &[Host],
    host_names: &BTreeSet<String>,
) -> Result<bool, TaskError> {
    let named_hosts = all_hosts.iter().filter(|host| host_names.contains(&host.name));
    let observations = named_hosts.map(async |host| {
        let host_was_changed = false;
        world.forget(host, host_was_changed).await;
        (host, world.facts(host).await)
    });
    let mut is_any_starting = false;
    for (host, observation) in join_all(observations).await {
        // A host that cannot be observed has a problem that does not come from etcd.
        let Ok(facts) = observation else { continue };
        if was_turned_away(&facts) {
            return Err(TaskError::Turn(TurnError::TurnsAway { host: host.name.clone() }));
        }
        if facts.unit.comes_up() {
            is_any_starting = true;
        }
    }
    Ok(is_any_starting)
}
