//! Refuses a deploy after which clients outside of `client_networks` would still reach a member.

use crate::planner::evidence::{Halt, refused};
use crate::planner::planning::Planning;
use crate::request::Intent;
use crate::tasks::{ControllerTaskKind, are_clients_limited};
use diagnosis::refusal::FirewallObstacle;

/// Whether the request has to keep out the clients that `client_networks` lacks. This concerns a deploy, and a playbook that opens
/// ports. A rescue or a rollback only warns.
pub(crate) fn must_limit_clients(planning: &Planning<'_>) -> bool {
    let opens_ports =
        |task: &ControllerTaskKind| matches!(task, ControllerTaskKind::Firewall(firewall) if firewall.close.is_none());
    let applies_inventory = match &planning.request.intent {
        Intent::Deploy { .. } => true,
        Intent::Playbook(playbook) => playbook.has_controller_task(opens_ports),
        _ => false,
    };
    applies_inventory && are_clients_limited(planning.cluster)
}

/// Requires that the firewall of each observed host can limit the clients, also outside of `--limit`: all members serve the same keys.
pub(crate) fn require_limit_of_clients(planning: &Planning<'_>) -> Result<(), Halt> {
    if !must_limit_clients(planning) {
        return Ok(());
    }
    let cluster = planning.cluster;
    let inspections = planning.evidence.ask_for_firewall_rules()?;
    let obstacles: Vec<FirewallObstacle> =
        cluster.observed().filter_map(|(host, facts)| inspections.find_obstacle(cluster, host, facts)).collect();
    if !obstacles.is_empty() {
        return Err(refused(FirewallObstacle::refuse_all(obstacles)));
    }
    Ok(())
}
