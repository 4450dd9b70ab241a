//! Replaces a member while other voters are down, or their hosts cannot be reached.

use crate::planner::absent_hosts::{ask_for_relayed_health, drop_hosts_from_pass, list_serving_hosts_without_ssh};
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::pass::{Draft, Step};
use crate::playbook::{Excuses, Playbook};
use diagnosis::cause::Cause;
use diagnosis::command::Command;
use diagnosis::refusal::Refusal;
use model::cluster::Cluster;
use model::cluster::gate::{Closed, Consequence, FirstStep, Margin, find_voter_that_blocks_join};
use model::cluster::health::{ClusterHealth, HealthIssue};
use model::inventory::Firewall;
use std::sync::Arc;

/// The hosts of a replacement. Both have the same name if the member stays on its host, or if the new host takes the old name.
#[derive(Clone, Copy)]
pub(super) struct ReplacedHosts<'a> {
    pub old: &'a str,
    pub new: &'a str,
}

/// Checks before the first change that etcd will accept the new member, although other voters may be absent.
///
/// If it will not, the replacement is refused, with one exception. Two dead hosts would block each other's replacement, so the
/// first dead member still leaves, and only the join of its successor is postponed.
pub(super) fn refuse_or_postpone_blocked_join(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    hosts: ReplacedHosts<'_>,
    passes: &mut [Draft],
) -> Result<(), Halt> {
    let Some(health) = ask_for_relayed_health(cluster, evidence)? else { return Ok(()) };
    let leaves_in_earlier_pass = passes.first().is_some_and(|pass| matches!(pass.step, Step::Prepare(_)));
    // Without a quorum, the tasks name the real obstacle.
    if !health.has_quorum() || (!leaves_in_earlier_pass && !needs_to_be_added(cluster, &health, hosts.new)) {
        return Ok(());
    }
    // A new member on the same host also joins only after the old one has left.
    let leaving_host = if leaves_in_earlier_pass { hosts.old } else { hosts.new };
    let Some(blocking_voter) = find_voter_that_blocks_join(&health, Some(leaving_host)) else { return Ok(()) };
    let blocking_host = &blocking_voter.probe.host;
    let margin = Margin { voters: health.voters(), healthy: health.serving() };
    if is_reachable(cluster, blocking_host) {
        return require_member_to_come_up(cluster, blocking_host, margin);
    }
    if leaves_in_earlier_pass
        && !is_reachable(cluster, hosts.old)
        && let Some(join) = passes.last_mut()
    {
        *join = plan_end_without_join(join, hosts.new, blocking_host)?;
        return Ok(());
    }
    let reason = Closed::MayBeDown(blocking_host.clone(), Consequence::NoJoin, margin);
    let is_old_member_broken = health.member(hosts.old).is_some_and(|member| health.votes(member) && !member.serves());
    if is_old_member_broken {
        // The broken voter would block the replacement of the dead host in turn.
        let effect = format!(" deals with `{}` first; then `{blocking_host}` can be replaced", hosts.old);
        return Err(Refusal::of(Cause::Gate(reason.into())).command(Command::Repair, &effect).into());
    }
    Err(Refusal::of_gate(reason, Some(FirstStep::ReachOrReplace(blocking_host.clone()))).into())
}

/// Whether the inventory has this host, and the run has observed it.
fn is_reachable(cluster: &Cluster<'_>, host_name: &str) -> bool {
    cluster.observed().any(|(host, _)| host.name == host_name)
}

/// Whether a replacement will ask etcd to add a member for the host. It will not if the host's member serves or is a learner
/// already, as after an interrupted run, or if the run is going to fail on the unreachable host.
fn needs_to_be_added(cluster: &Cluster<'_>, health: &ClusterHealth, host_name: &str) -> bool {
    let Some(member) = health.member(host_name) else { return true };
    let is_learner = member.issue == Some(HealthIssue::Learner) || (member.id.is_some() && !health.votes(member));
    is_reachable(cluster, host_name) && !member.serves() && !is_learner
}

/// Refuses a join if the voter on this reachable host is stopped or keeps crashing. The run waits for one that is only starting.
fn require_member_to_come_up(cluster: &Cluster<'_>, host_name: &str, margin: Margin) -> Result<(), Halt> {
    let stays_down =
        cluster.facts.of(host_name).is_known_and(|facts| facts.unit.stopped() || facts.unit.keeps_crashing());
    let are_all_hosts_reachable = cluster.observed().count() == cluster.inventory.hosts.len();
    // If all hosts answer, the gate decides later. Two members without data can then be replaced one after the other.
    if !stays_down || are_all_hosts_reachable {
        return Ok(());
    }
    let reason = Closed::Down(host_name.to_owned(), Consequence::NoJoin, margin);
    Err(Refusal::of(Cause::Gate(reason.into())).command(Command::Repair, " comes first").into())
}

/// Plans the pass that ends a replacement in the place of `join`, which etcd would refuse while the member on `dead_host` is down.
/// The pass is a health check, which fails on the dead host and advises its replacement.
fn plan_end_without_join(join: &Draft, new_host: &str, dead_host: &str) -> Result<Draft, Halt> {
    let mut pass = Draft::new(Step::Play, Playbook::built_in("health")?, &join.scope.inventory);
    pass.playbook.settings.excuses = Some(Excuses { hosts: vec![new_host.to_owned()], is_database_full: true });
    pass.warnings.push(format!(
        "`{new_host}` cannot join yet, since this version of etcd adds no member while `{dead_host}` is down; \
         once `{dead_host}` is back or replaced, `{}` adds `{new_host}`",
        Command::Repair
    ));
    Ok(pass)
}

/// Lets the passes that replace a member count the votes of members that serve, but whose hosts have no SSH.
pub(super) fn count_voters_without_ssh(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    hosts: ReplacedHosts<'_>,
    passes: &mut Vec<Draft>,
) -> Result<(), Halt> {
    let mut hosts_without_ssh = list_serving_hosts_without_ssh(cluster, evidence)?;
    hosts_without_ssh.retain(|name| name != hosts.old && name != hosts.new);
    let Some(first_host) = hosts_without_ssh.first() else { return Ok(()) };
    let Some(last_pass) = passes.last() else { return Ok(()) };
    let moves_to_new_host = passes.iter().any(|pass| pass.edit.is_some());
    if moves_to_new_host && cluster.inventory.firewall == Firewall::Manage {
        let problem = format!("`{first_host}` cannot be reached over SSH, and its firewall has to admit the new host");
        return Err(Refusal::of_gate(Closed::HostNeeded(problem), Some(FirstStep::Explain)).into());
    }
    // The run reports the health and the endpoints of its last pass, so that pass needs all hosts.
    let mut final_check = Draft::new(Step::Play, Playbook::built_in("health")?, &last_pass.scope.inventory);
    Arc::make_mut(&mut final_check.scope.inventory).hosts = last_pass.scope.staying();
    for pass in passes.iter_mut() {
        drop_hosts_from_pass(cluster, pass, &hosts_without_ssh);
    }
    passes.push(final_check.limit_to_host(hosts.new));
    Ok(())
}
