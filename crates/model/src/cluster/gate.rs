//! The quorum gate: decides whether a member may be taken down, the member list may change, or data may be deleted.
//!
//! A pure function of every member's answer. It opens only if every *other* voter is healthy and caught up, all agree
//! on the members and the leader, and a quorum remains.

mod absent;
mod closed;
mod forced_restart;

pub use absent::{
    adds_members_despite_absent_voters, find_voter_that_blocks_join, has_unreachable_host, may_free_space_without,
};
pub use closed::{Closed, Consequence, FirstStep, Margin};

use super::Cluster;
use super::bootstrap::misplaced::can_stop_misplaced_member;
use super::changes::change::{Change, Risk};
use super::health::{ClusterHealth, HealthIssue, MemberHealth, quorum};
use super::problem::Problem;
use crate::host::{HostFacts, UnitState};
use crate::inventory::Host;
use etcd::api::{CallError, NOSPACE};
use std::collections::BTreeMap;
use std::time::Duration;

/// How many raft entries a voter may lag behind and still count as caught up.
pub const MAX_LAG: u64 = 1000;

/// The maximum age of the answers on which a change of a member or of the member list rests. They are asked for after the last change.
pub const RECENT: Duration = Duration::from_millis(250);
/// The maximum age of the answers that outlast a change of files, and with which a turn begins. Each risky change in the turn passes
/// the gate again.
pub const LATELY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
pub struct GateInput<'a> {
    pub change: Change,
    pub health: &'a ClusterHealth,
    /// The members' processes, on the hosts that were observed.
    pub processes: &'a BTreeMap<String, Process>,
    /// The quota of the member's database after its next start, in bytes. `None` if it starts with the files from
    /// before the last change.
    pub quota: Option<u64>,
    /// Whether a new member is to join after this one has been removed.
    pub has_successor: bool,
}

/// The state of a member's process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    pub unit: UnitState,
    /// Whether it did not become ready in time.
    pub stuck: bool,
}

/// Decides whether the change of the member on a host may begin now.
pub type GateFn = fn(&GateInput<'_>, &str) -> Gate;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Gate {
    /// The change may begin.
    Go(Margin),
    /// The change may probably begin soon.
    Wait(String),
    /// The change would break the quorum, or it is unknown whether it would.
    Refuse {
        reason: Closed,
        /// What to do first, if that is known.
        fix: Option<FirstStep>,
    },
}

impl Gate {
    fn refuse(reason: Closed) -> Self {
        Self::Refuse { reason, fix: None }
    }
}

impl Process {
    /// The process of the host's member. It has none if its unit runs a stranger.
    #[must_use]
    pub fn on(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts, stuck: bool) -> Self {
        let unit = if cluster.runs_stranger(host, facts) { UnitState::default() } else { facts.unit.clone() };
        Self { unit, stuck }
    }

    /// Whether the member does not serve, and is not starting either.
    #[must_use]
    pub fn is_down(&self) -> bool {
        !self.unit.runs() || (self.stuck && !self.unit.ready())
    }
}

/// Decides whether the change of the member on `host` may begin now.
#[must_use]
pub fn gate(scene: &GateInput<'_>, host: &str) -> Gate {
    let health = scene.health;
    let margin = Margin { voters: health.voters(), healthy: health.serving() };
    let target_healthy = health.member(host).is_some_and(MemberHealth::serves);
    if let Some(problem) = health.problems.iter().find(|problem| matches!(problem, Problem::Clusters(..))) {
        return Gate::refuse(Closed::Problem(problem.clone()));
    }
    // Without a login, the member list is unknown.
    if let Some(denial) = health.denial().filter(|_| target_healthy || scene.change.changes_list()) {
        return Gate::Refuse { reason: Closed::Denied(denial.clone()), fix: Some(FirstStep::LogIn(denial)) };
    }
    if scene.change == Change::ForceRestart && forced_restart::may_kill_member(health, host) {
        return Gate::Go(margin);
    }
    if scene.change == Change::Stop && can_stop_misplaced_member(health, host) {
        return Gate::Go(margin);
    }
    let wrong_data = || would_spread_wrong_data(scene, host);
    match scene.change.risk() {
        // A turn may take its member down, whatever it begins with.
        Risk::None | Risk::Vote => wrong_data().unwrap_or_else(|| may_take_down(scene, host, margin, target_healthy)),
        Risk::List => wrong_data().unwrap_or_else(|| may_change_list(scene, host, margin, target_healthy)),
        Risk::Pause | Risk::History => may_free_space(scene, margin),
        Risk::RemovedData => may_retire(health, host, margin),
        Risk::Data => may_delete_data(scene, host, margin),
        Risk::OldData => why_keep_old_data(health.member(host)).map_or(Gate::Go(margin), Gate::refuse),
        Risk::Version => why_delay_downgrade(health).map_or(Gate::Go(margin), Gate::Wait),
    }
}

/// Why the data that restores have put aside on a member's host must stay. The task asks this, too, so that a plan refuses.
#[must_use]
pub fn why_keep_old_data(member: Option<&MemberHealth>) -> Option<Closed> {
    (!member.is_some_and(MemberHealth::serves)).then_some(Closed::OldDataNeeded)
}

/// Why a downgrade must wait: no member could be changed afterwards, and the cluster would stay between two versions.
#[must_use]
pub fn why_delay_downgrade(health: &ClusterHealth) -> Option<String> {
    let member = health.members.iter().find(|member| member.issue.is_some())?;
    Some(format!("a downgrade starts only if all members are healthy; {}", member.line()))
}

/// Decides whether a member may be taken down.
///
/// An unhealthy member may be repaired while the others have a quorum. A single voter may be restarted, since the
/// cluster cannot keep its quorum anyway. Without a quorum, a member that is down may be changed: no client
/// is served, and only repairs can restore the quorum.
fn may_take_down(scene: &GateInput<'_>, host: &str, margin: Margin, target_healthy: bool) -> Gate {
    let (health, Margin { voters, healthy }) = (scene.health, margin);
    // A forced restart first writes the deleted files back.
    if let Some(problem) = health.problems.iter().find(|problem| matches!(problem, Problem::FilesGone(_)))
        && target_healthy
        && scene.change != Change::ForceRestart
    {
        return Gate::Refuse { reason: Closed::Problem(problem.clone()), fix: Some(FirstStep::Explain) };
    }
    if voters <= 1 {
        return Gate::Go(margin);
    }
    let down = !target_healthy && scene.processes.get(host).is_some_and(Process::is_down);
    if down && !margin.has_quorum() {
        return Gate::Go(margin);
    }
    if let Some(problem) = health.problems.iter().find(|problem| problem.settles()) {
        return Gate::Wait(problem.to_string());
    }
    // If the database is full, refuse a restart that leaves it full, and allow one that makes room.
    // Saving deleted files cannot wait for that, since nothing makes room while files are gone.
    if let Some(quota) = scene.quota
        && target_healthy
        && scene.change != Change::ForceRestart
        && let Some(full) = health.no_room_in(quota)
    {
        return Gate::Refuse { reason: Closed::Full(full), fix: Some(FirstStep::RaiseQuota(full)) };
    }
    let left = if target_healthy { healthy - 1 } else { healthy };
    for other in health.members.iter().filter(|member| member.probe.host != host && health.votes(member)) {
        let name = &other.probe.host;
        match &other.issue {
            None => {}
            // A member with a full database votes, and can wait.
            Some(issue) if issue.is_full() => {}
            // A member that is down may start beside an alarm, so it may also get the files that its start needs.
            Some(HealthIssue::Alarm(_)) if down => {}
            // Neither that host nor the one to be repaired is a part of the quorum.
            Some(HealthIssue::Stray(_) | HealthIssue::Misplaced(_)) if !target_healthy && margin.has_quorum() => {}
            Some(
                issue @ (HealthIssue::Alarm(_)
                | HealthIssue::Learner
                | HealthIssue::Diverged
                | HealthIssue::Stray(_)
                | HealthIssue::Misplaced(_)),
            ) => {
                return Gate::refuse(Closed::Unhealthy(name.clone(), issue.clone(), margin));
            }
            // The quorum includes neither this member nor the one to be repaired.
            Some(_) if !target_healthy && healthy >= quorum(voters) => {}
            Some(issue @ (HealthIssue::NoLeader | HealthIssue::Call(_))) => {
                return Gate::Wait(format!("member `{name}`: {issue}"));
            }
            // A starting member listens only once it has found its peers.
            Some(issue @ HealthIssue::Unreachable(_))
                if scene.processes.get(name).is_some_and(|process| process.unit.runs() && !process.unit.ready()) =>
            {
                return Gate::Wait(format!("member `{name}` is starting: {issue}"));
            }
            Some(HealthIssue::Unreachable(CallError::Ssh(_))) => {
                return Gate::Refuse {
                    reason: Closed::NoSsh(name.clone(), margin),
                    fix: FirstStep::for_unreachable_host(health, name),
                };
            }
            Some(HealthIssue::Unreachable(CallError::Tls(_))) => {
                return Gate::refuse(Closed::NoTls(name.clone(), margin));
            }
            Some(HealthIssue::Unreachable(_))
                if !health.proves_quorum() && scene.processes.get(name).is_some_and(|process| process.unit.ready()) =>
            {
                return Gate::refuse(Closed::NoAnswer(name.clone(), margin));
            }
            Some(HealthIssue::Unreachable(_)) => {
                let so = match quorum(voters) {
                    _ if !health.proves_quorum() => Consequence::NoQuorum,
                    needed if left < needed => Consequence::QuorumLost,
                    _ => Consequence::RepairFirst,
                };
                let stopped = scene.processes.get(name).is_some_and(|process| process.unit.stopped());
                let fix = stopped.then(|| FirstStep::Start(name.clone()));
                return Gate::Refuse { reason: Closed::AlreadyDown(name.clone(), so, margin), fix };
            }
        }
    }
    if left < quorum(voters)
        && let Some(unknown) = health.lost_unknown_voter()
    {
        let reason = Closed::OutsiderNeeded(unknown.clone(), Consequence::NeededForQuorum, margin);
        return Gate::Refuse { reason, fix: Some(FirstStep::Prune) };
    }
    if left < quorum(voters) {
        // All others are healthy, so there are two voters. With three, two would remain.
        return Gate::Refuse { reason: Closed::TwoMembers(margin), fix: Some(FirstStep::StopBoth) };
    }
    wait_for_lagging_member(scene, host, down).unwrap_or(Gate::Go(margin))
}

/// Waits if another member than that of `host` answers, but has not caught up or finished its start.
fn wait_for_lagging_member(scene: &GateInput<'_>, host: &str, is_down: bool) -> Option<Gate> {
    let health = scene.health;
    for (probe, report) in health.reports().filter(|(probe, _)| probe.host != host) {
        let (name, status) = (&probe.host, &report.status);
        // A member without a leader cannot catch up, and the quorum includes neither it nor the one to be repaired.
        if is_down && status.leader.is_none() {
            continue;
        }
        // Before its first entries, etcd 3.4 reports no applied index.
        let lag = health.front().saturating_sub(status.applied_index.min(status.raft_index));
        if lag > MAX_LAG {
            return Some(Gate::Wait(format!("member `{name}` catches up: {lag} raft entries behind")));
        }
        // systemd does not consider it started yet, and may still restart it.
        if let Some(process) = scene.processes.get(name).filter(|process| !process.unit.ready()) {
            return Some(Gate::Wait(format!(
                "member `{name}` answers, but its unit is still {}",
                process.unit.describe()
            )));
        }
    }
    None
}

/// Refuses a change after which a member with wrong data could lead, or send its data to another one. Such a member may leave or
/// stop, and one that is down may start: it can make a majority.
fn would_spread_wrong_data(scene: &GateInput<'_>, host: &str) -> Option<Gate> {
    let health = scene.health;
    let reason = match health.with_wrong_data().find(|member| member.probe.host == host) {
        // Only its data is left, which is put aside before a new member is added.
        Some(member) if !health.votes(member) && scene.change.changes_list() => return None,
        Some(_) if matches!(scene.change, Change::RemoveMember | Change::Stop | Change::Harmless) => return None,
        Some(member) => Closed::WrongData(host.to_owned(), member.issue.clone()?),
        None if !scene.change.changes_list() && scene.processes.get(host).is_some_and(Process::is_down) => return None,
        None => Closed::Problem(health.undecided()?.clone()),
    };
    Some(Gate::Refuse { reason, fix: Some(FirstStep::for_data(health)) })
}

/// Decides whether the member list may change. A new member joins without a vote. Its promotion raises the quorum, and it is
/// healthy itself.
fn may_change_list(scene: &GateInput<'_>, host: &str, margin: Margin, target_healthy: bool) -> Gate {
    let health = scene.health;
    let Margin { voters, healthy } = margin;
    if let Some(problem) = health.problems.iter().find(|problem| problem.settles()) {
        return Gate::Wait(problem.to_string());
    }
    let is_learner = health.member(host).is_some_and(|member| member.id.is_some() && !health.votes(member));
    match scene.change {
        Change::Promote if healthy + 1 >= quorum(voters + 1) => return Gate::Go(margin),
        Change::RemoveMember if !margin.has_quorum() => return may_get_quorum(health, margin),
        Change::RemoveMember if is_learner => return Gate::Go(margin),
        Change::RemoveMember if voters == 1 => return Gate::refuse(Closed::LastMember),
        Change::RemoveMember if healthy - usize::from(target_healthy) >= quorum(voters - 1) => {
            // A member that seemed broken when its replacement was planned may serve again. It stays until its successor can join.
            if scene.has_successor
                && target_healthy
                && let Some(blocking_voter) = find_voter_that_blocks_join(health, Some(host))
            {
                return close_for_missing_voter(scene, blocking_voter, Consequence::NoJoin, margin);
            }
            return Gate::Go(margin);
        }
        _ => {}
    }
    let so = match scene.change {
        Change::RemoveMember => Consequence::QuorumLost,
        _ => Consequence::NoJoin,
    };
    let missing_voter = match scene.change {
        Change::AddMember => find_voter_that_blocks_join(health, None),
        _ => health.members.iter().find(|member| health.votes(member) && !member.serves()),
    };
    let Some(down) = missing_voter else {
        let Some(unknown) = health.lost_unknown_voter() else { return Gate::Go(margin) };
        return Gate::Refuse {
            reason: Closed::OutsiderNeeded(unknown.clone(), so, margin),
            fix: Some(FirstStep::Prune),
        };
    };
    close_for_missing_voter(scene, down, so, margin)
}

/// The answer to a change of the member list that needs `voter`, which does not serve. It waits if that voter is about to serve,
/// and otherwise refuses.
fn close_for_missing_voter(
    scene: &GateInput<'_>,
    voter: &MemberHealth,
    consequence: Consequence,
    margin: Margin,
) -> Gate {
    let health = scene.health;
    let name = &voter.probe.host;
    let unit = scene.processes.get(name).map(|process| &process.unit);
    match &voter.issue {
        Some(issue @ (HealthIssue::NoLeader | HealthIssue::Call(_))) => Gate::Wait(format!("member `{name}`: {issue}")),
        Some(issue) if unit.is_some_and(|unit| unit.runs() && !unit.ready()) => {
            Gate::Wait(format!("member `{name}` is starting: {issue}"))
        }
        Some(HealthIssue::Unreachable(CallError::Ssh(_))) => Gate::Refuse {
            reason: Closed::MayBeDown(name.clone(), consequence, margin),
            fix: FirstStep::for_unreachable_host(health, name),
        },
        Some(HealthIssue::Unreachable(_)) | None => Gate::Refuse {
            reason: Closed::Down(name.clone(), consequence, margin),
            fix: Some(match unit {
                Some(unit) if unit.stopped() => FirstStep::Start(name.clone()),
                _ => FirstStep::RepairOrReplace(name.clone()),
            }),
        },
        Some(issue) => Gate::Refuse {
            reason: Closed::Unhealthy(name.clone(), issue.clone(), margin),
            fix: issue.is_wrong_data().then(|| FirstStep::for_data(health)),
        },
    }
}

/// Decides whether a host's data may be put aside. Whatever that data is, the cluster must serve without it.
fn may_retire(health: &ClusterHealth, host: &str, margin: Margin) -> Gate {
    if health.member(host).is_some_and(|member| member.serves() && health.votes(member)) {
        return Gate::refuse(Closed::StillVoter(host.to_owned(), margin));
    }
    if margin.has_quorum() { Gate::Go(margin) } else { may_get_quorum(health, margin) }
}

/// Decides whether the data of a member that is down may be deleted: the others serve without it, or the user has stopped them all.
fn may_delete_data(scene: &GateInput<'_>, host: &str, margin: Margin) -> Gate {
    let health = scene.health;
    let is_stopped = |member: &MemberHealth| scene.processes.get(&member.probe.host).is_some_and(Process::is_down);
    if health.members.iter().all(is_stopped) { Gate::Go(margin) } else { may_retire(health, host, margin) }
}

/// Decides on a removal while there is no quorum. If enough members only lack a leader, they may elect one soon.
fn may_get_quorum(health: &ClusterHealth, margin: Margin) -> Gate {
    let may_serve = |member: &&MemberHealth| {
        member.serves() || matches!(member.issue, Some(HealthIssue::NoLeader | HealthIssue::Call(_)))
    };
    let voters = health.members.iter().filter(|member| health.votes(member));
    let (able, others): (Vec<_>, Vec<_>) = voters.partition(may_serve);
    if able.len() >= quorum(margin.voters) {
        return Gate::Wait(format!("there is no quorum to decide it yet ({margin})"));
    }
    let hosts = others.iter().map(|member| member.probe.host.clone()).collect();
    Gate::refuse(Closed::NoQuorum { hosts, outsider: health.lost_unknown_voter().cloned(), margin })
}

/// Decides whether the history may be compacted, or a member may pause. Neither repairs a member, so all of them have to serve,
/// unless [`may_free_space_without`] makes an exception.
///
/// They also have to be caught up, the one to be changed included. One that is far behind may be receiving a snapshot, and before
/// etcd 3.5.23 and 3.6.5 a defragmentation at that time can corrupt its data.
fn may_free_space(scene: &GateInput<'_>, margin: Margin) -> Gate {
    let health = scene.health;
    if let Some(unknown) = health.lost_unknown_voter() {
        return Gate::Refuse { reason: Closed::OutsiderDown(unknown.clone(), margin), fix: Some(FirstStep::Prune) };
    }
    let mut wait = None;
    for member in health.members.iter().filter(|member| !member.serves()) {
        let (name, Some(issue)) = (&member.probe.host, &member.issue) else { continue };
        let process = scene.processes.get(name);
        let fix = match issue {
            _ if may_free_space_without(health, member) => continue,
            HealthIssue::Unreachable(CallError::Ssh(_)) if process.is_none() => {
                FirstStep::for_unreachable_host(health, name)
            }
            // A member that is being defragmented runs, but may not answer.
            HealthIssue::Unreachable(_) if process.is_none_or(Process::is_down) => {
                let stopped = process.is_some_and(|process| process.unit.stopped());
                stopped.then(|| FirstStep::Start(name.clone()))
            }
            HealthIssue::Unreachable(_) | HealthIssue::NoLeader | HealthIssue::Call(_) => {
                wait = wait.or(Some(format!("member `{name}`: {issue}")));
                continue;
            }
            HealthIssue::Diverged | HealthIssue::Stray(_) | HealthIssue::Misplaced(_) => {
                Some(FirstStep::for_data(health))
            }
            HealthIssue::Alarm(_) | HealthIssue::Learner => None,
        };
        return Gate::Refuse { reason: Closed::NotAllServe(name.clone(), issue.clone()), fix };
    }
    for problem in &health.problems {
        match problem {
            Problem::Lists | Problem::Leaders => wait = wait.or(Some(problem.to_string())),
            Problem::Alarm(kind) if kind == NOSPACE => {}
            Problem::AtQuota(_) | Problem::Moved { .. } | Problem::UnknownMember { failure: None, .. } => {}
            _ => return Gate::refuse(Closed::Problem(problem.clone())),
        }
    }
    let behind = health.reports().find_map(|(probe, report)| {
        let lag = health.front().saturating_sub(report.status.applied_index.min(report.status.raft_index));
        (lag > MAX_LAG).then(|| format!("member `{}` catches up: {lag} raft entries behind", probe.host))
    });
    wait.or(behind).map_or(Gate::Go(margin), Gate::Wait)
}

/// Why the member on `host` must not pause yet: it leads, and another one could. The engine asks this after the gate, since the
/// leader's turn begins while it leads.
#[must_use]
pub fn why_not_pause(health: &ClusterHealth, host: &str) -> Option<String> {
    let id = health.member(host)?.id?;
    let leads = health.reports().any(|(_, report)| report.status.leader == Some(id));
    (leads && health.voters() > 1).then(|| format!("member `{host}` still leads"))
}

#[cfg(test)]
mod tests;
