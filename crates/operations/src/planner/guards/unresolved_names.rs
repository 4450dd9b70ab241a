//! Keeps a member running whose name the other hosts cannot resolve. Only its open connections keep it in the cluster.

use crate::planner::evidence::{Halt, Need, or_ask, refused};
use crate::planner::planning::Planning;
use crate::request::Intent;
use diagnosis::refusal::ConnectionObstacle;
use std::net::IpAddr;

/// Refuses a playbook that would restart such a member. A deploy probes the network by itself.
pub(crate) fn refuse_restart_of_unresolved_member(planning: &Planning<'_>) -> Result<(), Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let Intent::Playbook(playbook) = &request.intent else { return Ok(()) };
    let has_names = request.inventory.hosts.iter().any(|host| host.peer_address().parse::<IpAddr>().is_err());
    if !has_names || !playbook.restarts_members() {
        return Ok(());
    }
    for lookup in or_ask(evidence.cluster.unresolved_names.as_ref(), || Need::UnresolvedNames)? {
        let is_within_limit = request.limit.is_empty() || request.limit.contains(&lookup.member);
        let Some(host) = request.inventory.host(&lookup.member) else { continue };
        // The name of a dead host may be gone, and the others may still need their restart.
        let runs = cluster.node(host).facts().is_known_and(|facts| facts.unit.runs());
        if is_within_limit && runs {
            return Err(refused(ConnectionObstacle::NameUnresolved(lookup.clone())));
        }
    }
    Ok(())
}
