//! The order in which stopped members start if their logs differ.
//!
//! Raft trusts each disk. If the disks of a quorum were set back, those members elect a leader without the newest log, and that
//! leader drops acknowledged writes. So no quorum runs before the member with the newest log is part of it.

use super::evidence::{Evidence, Halt, refused};
use super::next_pass::Remark;
use super::pass::Draft;
use crate::planner::planning::Planning;
use crate::playbook::{Play, StartOrder};
use crate::request::Intent;
use diagnosis::command::Command;
use diagnosis::refusal::ChangeObstacle;
use model::cluster::Cluster;
use model::cluster::bootstrap::strays::strays;
use model::cluster::health::quorum;
use model::desired::Membership;
use std::cmp::Reverse;

/// The members of a cluster without a quorum, in which those with older logs could form one.
pub(super) struct DifferingLogs {
    /// The host whose member has the newest log.
    pub newest: String,
    running: Vec<String>,
    /// The best candidates first: by their logs, and those that have crashed last.
    pub stopped: Vec<String>,
    /// How many more members have to run for a quorum.
    votes_needed: usize,
}

impl DifferingLogs {
    /// Returns `None` if the order of the starts does not matter.
    pub fn find(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<Self>, Halt> {
        let Some(voters) = count_voters_without_quorum(cluster) else { return Ok(None) };
        let mut members: Vec<_> =
            cluster.observed().filter(|(_, facts)| facts.has_wal() && !facts.is_retired()).collect();
        // A member of another cluster has no vote here, and its log cannot be compared.
        let hosts_of_other_clusters = strays(&cluster.found());
        members.retain(|(host, _)| !hosts_of_other_clusters.contains_key(&host.name));
        let quorum_size = quorum(voters);
        let running_count = members.iter().filter(|(_, facts)| facts.unit.runs()).count();
        if running_count == members.len() || members.len() <= quorum_size {
            return Ok(None);
        }
        if members.iter().filter(|(_, facts)| facts.unit.ready()).count() >= quorum_size {
            // They have had a quorum, and only this machine may be unable to ask them.
            return Ok(None);
        }
        let logs = evidence.ask_for_readable_raft_logs()?;
        let end_of = |name: &str| logs.get(name).map(|log| log.end.last());
        members.sort_by_key(|(host, facts)| (Reverse(end_of(&host.name)), !facts.unit.runs(), facts.unit.crashed()));
        let newest = members[0].0.name.clone();
        let older_count = members.iter().filter(|(host, _)| end_of(&host.name) < end_of(&newest)).count();
        let has_newest_come_up = members[0].1.unit.ready();
        if older_count < quorum_size || (has_newest_come_up && running_count >= quorum_size) {
            return Ok(None);
        }
        members.sort_by_key(|(host, facts)| host.name != newest && facts.unit.crashed());
        let mut found = Self {
            newest,
            running: Vec::new(),
            stopped: Vec::new(),
            votes_needed: quorum_size.saturating_sub(running_count),
        };
        for (host, facts) in members {
            let names = if facts.unit.runs() { &mut found.running } else { &mut found.stopped };
            names.push(host.name.clone());
        }
        Ok(Some(found))
    }

    /// Whether the newest member runs, and only waits for more votes. If enough members run, it is stuck instead.
    pub fn is_newest_coming_up(&self) -> bool {
        self.running.contains(&self.newest) && self.votes_needed > 0
    }

    /// What a start of the others loses.
    pub fn describe_loss(&self) -> String {
        format!("loses any writes that only {} has", self.newest)
    }
}

/// `None` unless the hosts have the members of one cluster, and those are known to have no quorum.
fn count_voters_without_quorum(cluster: &Cluster<'_>) -> Option<usize> {
    if cluster.has_only_kept_disks() {
        return Some(cluster.inventory.hosts.len());
    }
    let health = cluster.members.as_deref()?;
    let is_one_cluster = matches!(cluster.membership, Some(Ok(Membership::Standing(_))));
    if health.has_quorum() || !is_one_cluster || cluster.unfinished_restore().is_some() {
        return None;
    }
    Some(health.voters())
}

/// Has the first pass that starts members begin with the newest log, and with only as many others as the quorum lacks.
pub(super) fn start_newest_log_first(planning: &mut Planning<'_>, passes: &mut [Draft]) -> Result<(), Halt> {
    let request = planning.request;
    let Some(pass) = passes.iter_mut().find(|pass| pass.playbook.build().plays().iter().any(Play::starts_members))
    else {
        return Ok(());
    };
    if pass.scope.restore.is_some() || pass.outage {
        return Ok(());
    }
    let Some(logs) = DifferingLogs::find(planning.cluster, planning.evidence)? else { return Ok(()) };
    let hosts: Vec<String> = pass.hosts_within_limit().map(|host| host.name.clone()).collect();
    let mut to_start = logs.stopped.clone();
    to_start.retain(|name| hosts.contains(name));
    if !hosts.contains(&logs.newest) && !logs.is_newest_coming_up() {
        // A repair has left the start of such members to the user.
        let starts_quorum = !to_start.is_empty() && to_start.len() >= logs.votes_needed;
        if starts_quorum && !matches!(request.intent, Intent::Repair) {
            start_without_newest(pass, &logs, planning.remarks);
        }
        return Ok(());
    }
    if to_start.len() <= logs.votes_needed {
        return Ok(());
    }
    if logs.votes_needed == 0 && !pass.applies_inventory() {
        // The first members have been started already, and this pass has nothing that would help them.
        return Err(refused(ChangeObstacle::NewestLogNotUp { newest: logs.newest, others: to_start }));
    }
    let held_back = to_start.split_off(logs.votes_needed);
    let advice = format!(
        "the run has not started {}, so that older logs cannot outvote {}. If the first members do not come up, `{}` starts the \
         others, and {}",
        held_back.join(", "),
        logs.newest,
        Command::Start(held_back.clone()).line(&request.inventory.shell_path()),
        logs.describe_loss()
    );
    let (first_hosts, later_hosts) =
        hosts.into_iter().partition(|name| logs.running.contains(name) || to_start.contains(name));
    pass.playbook.start_order = Some(StartOrder { first_hosts, later_hosts, advice });
    Ok(())
}

/// Goes on with the hosts that the user has chosen. That is also the way out if the newest member does not come up.
fn start_without_newest(pass: &mut Draft, logs: &DifferingLogs, remarks: &mut Vec<Remark>) {
    // The check of all members would wait for the newest one.
    pass.playbook.checks_health = false;
    let warning = format!("{} has the newest log, so this start {}", logs.newest, logs.describe_loss());
    remarks.push(Remark::Warning(warning));
}
