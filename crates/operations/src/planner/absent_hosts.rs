//! Adapts passes to hosts that cannot be reached, so that such a host blocks only the work that needs it.

use super::evidence::{Evidence, Halt};
use super::pass::{Draft, Step};
use crate::engine::UnreachedHost;
use crate::planner::planning::Planning;
use crate::playbook::{Excuses, Play, Playbook, Tasks};
use crate::request::{Intent, Request};
use crate::tasks::ControllerTaskKind;
use diagnosis::cause::Cause;
use diagnosis::command::Command;
use diagnosis::observation::hosts_to_relay;
use diagnosis::refusal::{Joint, RecoveryObstacle, Refusal, RestoreObstacle};
use diagnosis::remedy::Fix;
use model::cluster::Cluster;
use model::cluster::gate::{Closed, FirstStep};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::start_hazard::list_hosts_that_must_stay_down;
use model::host::HostAccess;
use model::inventory::{Host, Inventory};
use std::slice;
use std::sync::Arc;

const HEALTH_CHECK: &str = "Check health";

/// Notes in each pass which of its hosts could not be observed. The planner cannot check the data on those hosts, so the engine
/// has to leave them alone even if they answer later.
pub(super) fn note_unreached_hosts(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
    passes: &mut [Draft],
) -> Result<(), Halt> {
    for pass in passes {
        if relies_on_planner_to_check_hosts(pass) {
            pass.unreached_hosts = list_unreached_hosts(cluster, evidence, pass)?;
        }
    }
    Ok(())
}

/// Whether the pass runs tasks on hosts, and only the planner checks that their data is not at risk.
fn relies_on_planner_to_check_hosts(pass: &Draft) -> bool {
    // A repair touches data only on the hosts that it has observed and diagnosed.
    if matches!(pass.step, Step::Repair(..)) {
        return false;
    }
    // The tasks of a restore check each host themselves.
    if pass.scope.restore.is_some() {
        return false;
    }
    pass.playbook.build().plays().iter().any(|play| matches!(play.tasks, Tasks::Hosts { .. }))
}

/// Returns the hosts that the pass would change, but that could not be observed, each with the advice for its failure.
fn list_unreached_hosts(cluster: &Cluster<'_>, evidence: &Evidence, pass: &Draft) -> Result<Vec<UnreachedHost>, Halt> {
    let stops_whole_cluster = pass.outage;
    let mut unreached_hosts = Vec::new();
    for host in pass.hosts_within_limit() {
        if has_observation_failed(cluster, evidence, pass, host)? {
            // The advice is to replace the host, which is of no use to a user who stops the whole cluster.
            let first_step = if stops_whole_cluster { None } else { choose_step_for_silent_host(cluster, host) };
            unreached_hosts.push(UnreachedHost { name: host.name.clone(), first_step });
        }
    }
    Ok(unreached_hosts)
}

/// Whether the planner has tried to observe this host of the pass, and has failed. A host outside of the user's inventory is
/// tried only if its member leaves, since that puts its data aside.
fn has_observation_failed(cluster: &Cluster<'_>, evidence: &Evidence, pass: &Draft, host: &Host) -> Result<bool, Halt> {
    let is_in_user_inventory = cluster.inventory.host(&host.name).is_some_and(|entry| entry.address == host.address);
    if is_in_user_inventory {
        return Ok(!cluster.node(host).is_observed());
    }
    if !matches!(pass.step, Step::Leave(_)) {
        return Ok(false);
    }
    let reached_hosts = evidence.ask_for_reachable_hosts(slice::from_ref(host))?;
    Ok(reached_hosts.is_empty())
}

/// Returns the advice to replace a member whose host shows no sign of life. `None` if the host has no member, or only refuses
/// the login: the connection's own error then says what to do.
fn choose_step_for_silent_host(cluster: &Cluster<'_>, host: &Host) -> Option<FirstStep> {
    let failure = cluster.facts.errors.get(host.name.as_str())?;
    if failure.access != HostAccess::Silent || cluster.is_pending(host) {
        return None;
    }
    FirstStep::for_unreachable_host(cluster.members.as_deref()?, &host.name)
}

/// Adds a way out to the refusal of a restore or a recovery that is about dead hosts, if the other members still have a quorum:
/// a replacement then loses nothing. `left_out_hosts` are those that the user has declared gone.
pub(super) fn advise_replacement_instead_of_restore(
    cluster: &Cluster<'_>,
    left_out_hosts: &[Host],
    halt: Halt,
) -> Halt {
    let Halt::Refused(error) = &halt else { return halt };
    let Some(refusal) = error.refusal() else { return halt };
    let is_about_dead_hosts = match refusal.causes.first() {
        Some(Cause::RecoveryObstacle(obstacle)) => **obstacle == RecoveryObstacle::HasQuorum,
        Some(Cause::RestoreObstacle(obstacle)) => matches!(**obstacle, RestoreObstacle::SilentHosts { .. }),
        _ => false,
    };
    let has_quorum = cluster.members.as_ref().is_some_and(|health| health.has_undisputed_quorum());
    if !is_about_dead_hosts || !has_quorum {
        return halt;
    }
    let silent_host = cluster.inventory.hosts.iter().find(|host| choose_step_for_silent_host(cluster, host).is_some());
    let Some(dead_host) = silent_host.or(left_out_hosts.first()) else { return halt };
    let replacement = Command::ReplaceWithNew(dead_host.name.clone());
    refusal.clone().run(Joint::Sentence, "a quorum serves, so ", replacement, " loses nothing").into()
}

/// Lets the passes (playbook runs) succeed without the unreachable hosts that the request does not need.
pub(super) fn adapt_passes_to_absent_hosts(planning: &Planning<'_>, passes: &mut [Draft]) -> Result<(), Halt> {
    let Planning { request, cluster, evidence, .. } = *planning;
    let is_for_single_members = is_request_for_single_members(request)?;
    for pass in passes {
        if matches!(request.intent, Intent::Maintain) || matches!(pass.step, Step::Repair(Fix::FreeSpace, _)) {
            free_space_without_dead_hosts(cluster, evidence, pass)?;
        } else if matches!(pass.step, Step::Repair(Fix::Remove | Fix::Rebuild, _)) {
            drop_hosts_from_pass(cluster, pass, &list_serving_hosts_without_ssh(cluster, evidence)?);
        } else if is_for_single_members && !pass.limit.is_empty() {
            excuse_faults_outside_limit(cluster, pass);
        }
    }
    Ok(())
}

/// Whether the request promises only something about the members that it names. A deploy, a repair and a user's own playbook
/// succeed only if the whole cluster is healthy.
fn is_request_for_single_members(request: &Request) -> Result<bool, Halt> {
    Ok(match &request.intent {
        Intent::Remove { .. } | Intent::Replace { .. } => true,
        Intent::Playbook(playbook) if !request.limit.is_empty() => {
            *playbook == Playbook::built_in("start")? || *playbook == Playbook::built_in("restart")?
        }
        _ => false,
    })
}

/// Has the health check at the end of the pass accept faults that exist already, and that the pass is not meant to end: absent
/// members outside of its limit, and a full database.
fn excuse_faults_outside_limit(cluster: &Cluster<'_>, pass: &mut Draft) {
    let Some(health) = cluster.members.as_deref() else { return };
    let mut absent_hosts = list_hosts_of_absent_members(cluster, health);
    absent_hosts.extend(list_hosts_that_must_stay_down(cluster));
    absent_hosts.retain(|host| !pass.limit.contains(host));
    let is_database_full = health.refuses_writes() == Some(etcd::api::NOSPACE);
    pass.playbook.settings.excuses = Some(Excuses { hosts: absent_hosts, is_database_full });
}

/// Returns the names of the hosts from which no healthy member can be expected: those that cannot be reached, those that the
/// cluster has no member for, and those outside of the inventory whose member does not serve.
fn list_hosts_of_absent_members(cluster: &Cluster<'_>, health: &ClusterHealth) -> Vec<String> {
    let mut names = Vec::new();
    for host in &cluster.inventory.hosts {
        let node = cluster.node(host);
        let has_no_member = node.listed().is_known_and(|member_id| member_id.is_none());
        if has_no_member || !node.is_observed() {
            names.push(host.name.clone());
        }
    }
    let lost_outsiders = health.unknown_hosts().into_iter().filter(|outsider| !outsider.serves);
    names.extend(lost_outsiders.map(|outsider| outsider.name));
    names
}

/// Plans a last pass that changes nothing, and ends the run as unhealthy with the sentence `prevented_work`. A preview only warns.
pub(super) fn plan_report_of_prevented_work(
    inventory: &Arc<Inventory>,
    cluster: &Cluster<'_>,
    prevented_work: String,
) -> Draft {
    let check = build_check_with_prevented_work(cluster, &prevented_work);
    let mut pass = Draft::new(Step::Play, Playbook::new(HEALTH_CHECK, vec![check]), inventory);
    pass.warnings.push(prevented_work);
    pass
}

/// Builds a health check that ends the run as unhealthy with the sentence `prevented_work`, and accepts the faults that exist now.
pub(super) fn build_check_with_prevented_work(cluster: &Cluster<'_>, prevented_work: &str) -> Play {
    let mut task = ControllerTaskKind::health();
    if let ControllerTaskKind::Health(health_check) = &mut task {
        if let Some(health) = &cluster.members {
            health_check.excused_hosts = list_hosts_of_absent_members(cluster, health);
        }
        health_check.excuses_full_database = true;
        health_check.prevented_work = Some(prevented_work.to_owned());
    }
    Play::on_controller(HEALTH_CHECK, task)
}

/// Limits a pass that frees space in a full database to the hosts that can be reached. Refuses if a member still serves on one
/// of the others: its database would stay full, and it would raise the alarm again at once.
fn free_space_without_dead_hosts(cluster: &Cluster<'_>, evidence: &Evidence, pass: &mut Draft) -> Result<(), Halt> {
    if let Some(host) = list_serving_hosts_without_ssh(cluster, evidence)?.first() {
        let problem = format!("`{host}` cannot be reached over SSH, and its member has to be defragmented, too");
        return Err(Refusal::of_gate(Closed::HostNeeded(problem), Some(FirstStep::Explain)).into());
    }
    let dead_hosts: Vec<String> = hosts_to_relay(cluster).into_iter().map(|host| host.name).collect();
    if dead_hosts.is_empty() {
        return Ok(());
    }
    if pass.limit.is_empty() {
        pass.limit = cluster.observed().map(|(host, _)| host.name.clone()).collect();
    }
    for host in dead_hosts.iter().filter(|host| pass.scope.inventory.host(host).is_some()) {
        pass.warnings
            .push(format!("`{host}` cannot be reached; if it returns, its database may raise the alarm again"));
    }
    pass.playbook.settings.excuses = Some(Excuses { hosts: dead_hosts, is_database_full: false });
    Ok(())
}

/// Returns the members' health, including the answers that members without SSH give when the other hosts ask them.
pub(super) fn ask_for_relayed_health(
    cluster: &Cluster<'_>,
    evidence: &Evidence,
) -> Result<Option<ClusterHealth>, Halt> {
    let Some(health) = cluster.members.as_deref() else { return Ok(None) };
    let silent_hosts = hosts_to_relay(cluster);
    let mut answers = Vec::new();
    for (host, report) in evidence.ask_for_answering_members(&silent_hosts)? {
        answers.push((host.clone(), report.cloned()));
    }
    if answers.is_empty() {
        return Ok(Some(health.clone()));
    }
    Ok(Some(health.with_relayed(&answers)))
}

/// Returns the names of the hosts that SSH does not reach, but whose members serve when the other hosts ask them.
pub(super) fn list_serving_hosts_without_ssh(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Vec<String>, Halt> {
    let Some(health) = ask_for_relayed_health(cluster, evidence)? else { return Ok(Vec::new()) };
    let mut names: Vec<String> = hosts_to_relay(cluster).into_iter().map(|host| host.name).collect();
    names.retain(|name| health.member(name).is_some_and(MemberHealth::serves));
    Ok(names)
}

/// Takes hosts without SSH out of the pass's inventory. A run asks the members outside of its inventory through the other hosts,
/// so their votes then count for the quorum.
///
/// If the pass has no reachable host with data, it keeps all hosts, and fails for their SSH. It would otherwise take the empty
/// ones for a new cluster.
pub(super) fn drop_hosts_from_pass(cluster: &Cluster<'_>, pass: &mut Draft, host_names: &[String]) {
    let is_in_pass = |host: &Host| pass.scope.inventory.hosts.iter().any(|entry| entry.is_at_place_of(host));
    let has_reachable_data = cluster.observed().any(|(host, facts)| facts.has_wal() && is_in_pass(host));
    if has_reachable_data && !host_names.is_empty() {
        Arc::make_mut(&mut pass.scope.inventory).hosts.retain(|host| !host_names.contains(&host.name));
    }
}
