//! Keeps clients of etcd's HTTP gateway from acting as the user that a server certificate names.

use crate::planner::evidence::{Halt, Need, or_ask, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::Pass;
use crate::planner::planning::Planning;
use crate::planner::users::is_deploy;
use diagnosis::refusal::ConnectionObstacle;
use model::users::gateway::{
    GatewayCollision, find_gateway_collisions, is_collision_new, list_next_gateway_names, list_present_gateway_names,
};

/// Refuses a deploy that would open such a way to clients, and warns of one that is open already.
pub(crate) fn refuse_gateway_collision(planning: &mut Planning<'_>, passes: &[Pass]) -> Result<(), Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    if !is_deploy(request, passes.iter().any(Pass::is_part_of_deploy)) || request.inventory.has_pods() {
        return Ok(());
    }
    let present_names = list_present_gateway_names(cluster.observed());
    let next_names = list_next_gateway_names(cluster);
    let has_members = cluster.observed().any(|(_, facts)| facts.has_wal());
    let adds_name = has_members && next_names.keys().any(|name| !present_names.contains_key(name));
    // Other deploys save the calls that read etcd's users.
    let mut table = None;
    if adds_name || request.inventory.users.is_declared() {
        let survey = or_ask(evidence.cluster.users.as_ref(), || Need::Users)?;
        table = survey.as_ref().map(|survey| &survey.table);
    }
    for collision in find_gateway_collisions(&request.inventory, next_names, table) {
        if is_collision_new(cluster, &collision, table) {
            return Err(refused(ConnectionObstacle::GatewayActsAsUser(collision)));
        }
        planning.remarks.push(Remark::Warning(format!("{collision}; {}", GatewayCollision::REMEDY)));
    }
    Ok(())
}
