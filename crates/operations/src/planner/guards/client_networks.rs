//! Refuses a deploy after which clients outside of `client_networks` would still reach a member.

use crate::planner::evidence::{Halt, refused};
use crate::planner::pass::Pass;
use crate::planner::planning::Planning;
use crate::playbook::Tasks;
use crate::request::Intent;
use crate::tasks::{ControllerTaskKind, Firewall, are_clients_limited};
use diagnosis::refusal::FirewallObstacle;

/// Requires that the firewall of each observed host can limit the clients, also outside of `--limit`: all members serve the same
/// keys. This concerns a deploy, and a playbook that opens ports. A rescue or a rollback only warns.
pub(crate) fn require_limit_of_clients(planning: &Planning<'_>, passes: &mut [Pass]) -> Result<(), Halt> {
    let cluster = planning.cluster;
    let mut firewall_tasks = list_firewall_tasks(passes);
    let applies_inventory = match planning.request.intent {
        Intent::Deploy { .. } => true,
        Intent::Playbook(_) => firewall_tasks.iter().any(|task| task.close.is_none()),
        _ => false,
    };
    if !applies_inventory || !are_clients_limited(cluster) {
        return Ok(());
    }
    let inspections = planning.evidence.ask_for_firewall_rules()?;
    let obstacles: Vec<FirewallObstacle> =
        cluster.observed().filter_map(|(host, facts)| inspections.find_obstacle(cluster, host, facts)).collect();
    if !obstacles.is_empty() {
        return Err(refused(FirewallObstacle::refuse_all(obstacles)));
    }
    // The list holds only once an earlier rule for everyone is gone.
    for task in &mut firewall_tasks {
        task.must_close = true;
    }
    Ok(())
}

/// Lists the `firewall` tasks, except in the passes in which a member leaves. An open port must not hold up a removal.
fn list_firewall_tasks(passes: &mut [Pass]) -> Vec<&mut Firewall> {
    let mut firewall_tasks = Vec::new();
    for pass in passes.iter_mut().filter(|pass| pass.scope.leaving.is_none()) {
        for play in &mut pass.playbook.plays {
            let Tasks::Controller(tasks) = &mut play.tasks else { continue };
            for named_task in tasks {
                if let ControllerTaskKind::Firewall(firewall) = &mut named_task.task {
                    firewall_tasks.push(firewall);
                }
            }
        }
    }
    firewall_tasks
}
