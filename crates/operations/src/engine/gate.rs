//! Waits until a member may be changed: until other members have finished starting or stopping, and the quorum gate allows it.
//!
//! A member that is about to pause must also not lead, because the leader renews the leases of all clients.

use super::others::list_other_serving_hosts;
use super::plan::Rolling;
use super::progress::Progress;
use super::step::Steps;
use super::transfer::{Transfers, report_wait};
use super::world::World;
use crate::tasks::{ObservedIn, Waiting};
use common::boxed;
use common::error::ExitStatus;
use diagnosis::refusal::Refusal;
use hosts::fleet::{LONGEST, TaskError};
use model::cluster::bootstrap::find_lost_address;
use model::cluster::gate::{Gate, GateInput, Margin, Process, RECENT, why_not_pause};
use model::cluster::health::{Verdict, quorum};
use model::cluster::space::{quota_in_file, quota_in_settings};
use model::cluster::{Change, Cluster, Needs};
use model::desired::addresses::peer_url;
use model::host::{HostFacts, UnitState};
use model::inventory::Host;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The pause before the gate is asked again.
const PAUSE: Duration = Duration::from_millis(100);

/// The quota of the member's database after its next start, in bytes. `None` if that is unknown, or must not hold up the change.
fn quota(cluster: &Cluster<'_>, host: &Host, change: Change) -> Option<u64> {
    let facts = cluster.node(host).facts().required().ok();
    match (change, facts.and_then(|facts| facts.config.environment.as_deref())) {
        (Change::RollBack, _) => None,
        // A full database must not leave a move half done: until the restart, the others cannot call the member.
        (Change::Restart, _) if facts.is_some_and(|facts| runs_with_other_peer_url(facts, host)) => None,
        (Change::Activate, _) | (_, None) => Some(quota_in_settings(&host.settings)),
        (_, Some(environment)) => Some(quota_in_file(environment)),
    }
}

/// Whether the member's process was started with another peer URL than the one that the host is to have.
fn runs_with_other_peer_url(facts: &HostFacts, host: &Host) -> bool {
    let Some(variables) = facts.process_variables() else { return false };
    let running_url = variables.iter().find_map(|line| line.strip_prefix("ETCD_INITIAL_ADVERTISE_PEER_URLS="));
    running_url.is_some_and(|url| url != peer_url(host))
}

/// The pause before leadership is moved again.
const LEADERSHIP_PAUSE: Duration = Duration::from_millis(500);

/// The pause between two observations of the hosts.
const SETTLE_PAUSE: Duration = Duration::from_millis(400);

/// The members to wait for, by their units: those that are starting or stopping, if they and the ready ones are a
/// quorum of `voters`. Without a quorum no member becomes ready.
fn worth_waiting<'u>(units: impl Iterator<Item = (&'u str, &'u UnitState)>, voters: usize) -> Vec<&'u str> {
    let (mut ready, mut coming) = (0, Vec::new());
    for (host, unit) in units {
        if unit.ready() {
            ready += 1;
        } else if unit.comes_up() || unit.is_stopping() {
            coming.push(host);
        }
    }
    if ready + coming.len() >= quorum(voters) { coming } else { Vec::new() }
}

impl<W: World> Steps<'_, W> {
    /// The members' processes, on the hosts that could be observed.
    pub fn processes(&self, cluster: &Cluster<'_>) -> BTreeMap<String, Process> {
        let mut all_stuck = self.stuck.borrow_mut();
        let processes = cluster.observed().map(|(host, facts)| {
            let (name, unit) = (&host.name, &facts.unit);
            // systemd starts a member that crashes at every start again and again, so it has a process now and then.
            if unit.crashed() && !unit.comes_up() {
                all_stuck.insert(name.clone());
            }
            (name.clone(), Process::on(cluster, host, facts, all_stuck.contains(name)))
        });
        processes.collect()
    }

    /// Waits until the gate allows the change, and returns the quorum margin.
    pub async fn pass_gate(&self, host: &Host, change: Change) -> Result<Margin, TaskError> {
        let (margin, missing) = self.ask_gate(host, change, Some(self.recently())).await?;
        let rolling = &mut self.record.plan.borrow_mut().rolling;
        if let Some(reason) = missing.filter(|_| rolling.iter().all(|turn| turn.host != host.name)) {
            rolling.push(Rolling { host: host.name.clone(), gate: format!("would wait: {reason}"), is_open: false });
        }
        Ok(margin)
    }

    /// Waits until the gate allows the change. Returns the margin, and what is still missing if the world has skipped the wait.
    /// Known answers that are not older than `known` can only open the gate, and only with a quorum.
    #[boxed(?Send)]
    pub async fn ask_gate(
        &self,
        host: &Host,
        change: Change,
        mut known: Option<Instant>,
    ) -> Result<(Margin, Option<String>), TaskError> {
        let world = self.engine.world;
        let mut limit = Instant::now() + self.engine.health_timeout;
        let mut transfers = Transfers::default();
        let mut skipped_wait: Option<String> = None;
        loop {
            let needs = Needs { members: true, hashes: true, ..Needs::default() };
            let (known, asked) = (known.take(), Instant::now());
            let cluster = world.observe(None, needs, Some(known.unwrap_or(asked))).await?;
            // Members that took long to answer are not asked twice.
            let may_be_old = known.is_some() && asked.elapsed() < RECENT;
            let members = cluster.members.clone().ok_or_else(|| TaskError::unobserved(host))?;
            if (change.takes_down() || change.activates())
                && let Err(expired) = cluster.require_valid_ca()
            {
                return Err(Refusal { change: Some(change), ..expired.into() }.into());
            }
            let (processes, quota) = (self.processes(&cluster), quota(&cluster, host, change));
            let has_successor = cluster.pass.has_successor;
            let input = GateInput { change, health: &members, processes: &processes, quota, has_successor };
            match (self.engine.gate)(&input, &host.name) {
                Gate::Go(margin) if may_be_old && !margin.has_quorum() => continue,
                Gate::Refuse { .. } | Gate::Wait(_) if may_be_old => continue,
                Gate::Go(margin) => {
                    self.record.plan.borrow_mut().waits.extend(skipped_wait);
                    *self.served.borrow_mut() = list_other_serving_hosts(&members, host);
                    return Ok((margin, None));
                }
                // The user has allowed two members to restart, which neither can do without an outage.
                Gate::Refuse { .. }
                    if self.engine.outage && members.voters() == 2 && members.verdict == Verdict::Healthy =>
                {
                    return Ok((Margin { voters: 2, healthy: 2 }, None));
                }
                Gate::Refuse { reason, fix } => {
                    return Err(Refusal { change: Some(change), ..Refusal::of_gate(reason, fix) }.into());
                }
                Gate::Wait(reason) if skipped_wait.is_some() => {
                    return Ok((Margin { voters: members.voters(), healthy: members.voters() }, Some(reason)));
                }
                Gate::Wait(reason) if self.skip_wait().await => skipped_wait = Some(reason),
                Gate::Wait(reason) => {
                    if transfers.track_progress(world, &cluster).await {
                        limit = Instant::now() + self.engine.health_timeout;
                    }
                    report_wait(
                        self.engine.report,
                        &host.name,
                        "gate",
                        &format!("waiting before it is changed: {reason}"),
                        &cluster,
                    );
                    let waiting = Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Refused };
                    self.pause(PAUSE, limit, &waiting).await?;
                }
            }
            // The gate may be waiting for a unit to become ready, which only its host can tell.
            for other in self.engine.inventory.hosts.iter().filter(|other| other.name != host.name) {
                if processes.get(&other.name).is_some_and(|process| !process.unit.ready()) {
                    world.forget(other, false).await;
                }
            }
        }
    }

    /// Waits until the gate allows the change, and the member does not lead. It may be elected again while the gate waits.
    pub async fn pass_gate_as_follower(&self, host: &Host, change: Change) -> Result<(), TaskError> {
        let (limit, needs) = (self.limit(), Needs { members: true, ..Needs::default() });
        loop {
            self.move_leadership(host, change).await?;
            self.pass_gate(host, change).await?;
            // These are the answers that the gate has just seen.
            let members = self.engine.world.observe(None, needs, None).await?.members;
            let members = members.ok_or_else(|| TaskError::unobserved(host))?;
            let Some(reason) = why_not_pause(&members, &host.name) else { return Ok(()) };
            if self.skip_wait().await {
                return Ok(());
            }
            let waiting = Waiting { reason, observed_in: ObservedIn::Cluster, exit: ExitStatus::Refused };
            self.pause(LEADERSHIP_PAUSE, limit, &waiting).await?;
        }
    }

    /// Waits until no member is starting any more. Members that do not become ready in time are added to `stuck`.
    pub async fn settle(&self) {
        let (world, hosts, patience) = (self.engine.world, &self.engine.inventory.hosts, self.engine.health_timeout);
        let mut limit = Instant::now() + patience;
        let (mut progress, mut longest) = (BTreeMap::<&str, Progress>::new(), limit + patience * (LONGEST - 1));
        // systemd starts these again and again, so they have a process now and then.
        let mut crashing = BTreeSet::new();
        let mut transfers = Transfers::default();
        loop {
            // The gate observes the cluster again before a change, and reports the error.
            let Ok(cluster) = world.observe(None, Needs::default(), None).await else { return };
            for (host, facts) in cluster.observed() {
                if progress.entry(&host.name).or_default().goes_on(facts, Instant::now()) {
                    limit = limit.max(Instant::now() + patience).min(longest);
                }
                if facts.unit.crashed() && !facts.unit.comes_up() && crashing.insert(&host.name) {
                    self.stuck.borrow_mut().insert(host.name.clone());
                }
            }
            let able = cluster
                .observed()
                .filter(|(host, facts)| facts.unit.ready() || (facts.can_start() && !crashing.contains(&host.name)));
            // A member with wrong data, or at an address that its host has lost, may never become ready.
            let able = able.filter(|(host, facts)| {
                let has_wrong_data = cluster.members.as_ref().is_some_and(|health| health.has_wrong_data(&host.name));
                let is_cut_off = facts.network.former_routes.is_empty() && find_lost_address(host, facts).is_some();
                !has_wrong_data && !is_cut_off
            });
            let units = able.map(|(host, facts)| (host.name.as_str(), &facts.unit));
            let coming = worth_waiting(units, hosts.len());
            let Some(first) = coming.first() else { return };
            let reason = format!("etcd is starting or stopping on {}", coming.join(", "));
            if self.skip_wait().await {
                return;
            }
            if transfers.track_progress(world, &cluster).await {
                limit = Instant::now() + patience;
                longest = Instant::now() + patience * LONGEST;
            }
            report_wait(self.engine.report, first, "gate", &format!("waiting: {reason}"), &cluster);
            let waiting = Waiting { reason, observed_in: ObservedIn::Host, exit: ExitStatus::Refused };
            if self.pause(SETTLE_PAUSE, limit, &waiting).await.is_err() {
                self.stuck.borrow_mut().extend(coming.iter().map(|&host| host.to_owned()));
                return;
            }
            for (host, _) in cluster.observed().filter(|(_, facts)| !facts.unit.ready()) {
                world.forget(host, false).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A unit by a letter: **r**eady, **s**tarting, **k**illed and about to be started again, **c**rashing at every start,
    /// s**t**opping, **d**ead.
    fn unit(letter: char) -> UnitState {
        let (active, sub, main_pid, started_at, ready_at) = match letter {
            'r' => ("active", "running", 7, 5, 6),
            's' => ("activating", "start", 7, 9, 6),
            'k' => ("activating", "auto-restart", 0, 5, 6),
            'c' => ("activating", "auto-restart", 0, 9, 6),
            't' => ("deactivating", "stop-sigterm", 7, 5, 6),
            _ => ("inactive", "dead", 0, 0, 0),
        };
        UnitState { active: active.into(), sub: sub.into(), main_pid, started_at, ready_at, ..UnitState::default() }
    }

    #[test]
    fn members_are_waited_for_as_long_as_there_may_be_a_quorum() {
        for (units, want) in [
            ("rrr", ""),
            ("kkk", "012"),
            ("krr", "0"),
            ("sks", "012"),
            ("ccc", ""),
            ("kcc", ""),
            ("skc", "01"),
            ("scd", ""),
            ("rcc", ""),
            ("rrc", ""),
            ("k", "0"),
            ("kd", ""),
            ("rrsck", "24"),
            ("cst", "12"),
            ("cct", ""),
        ] {
            let units: Vec<(String, UnitState)> =
                units.chars().enumerate().map(|(place, letter)| (place.to_string(), unit(letter))).collect();
            let voters = units.len();
            let all = units.iter().map(|(host, unit)| (host.as_str(), unit));
            assert_eq!(worth_waiting(all, voters).concat(), want, "{units:?}");
        }
    }
}
