//! Gives members that are starting or stopping the time to finish that before a rolling play decides anything.

use super::progress::Progress;
use super::step::Steps;
use super::transfer::{Transfers, report_wait};
use super::world::World;
use crate::tasks::{ObservedIn, Waiting};
use common::error::ExitStatus;
use hosts::fleet::LONGEST;
use model::cluster::Needs;
use model::cluster::health::quorum;
use model::host::UnitState;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two observations of the hosts.
const PAUSE: Duration = Duration::from_millis(400);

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
    /// Waits until no member is starting any more. Members that do not become ready in time are added to `stuck`.
    pub async fn settle(&self) {
        let (world, hosts, patience) = (self.engine.world, &self.engine.inventory.hosts, self.engine.health_timeout);
        let mut limit = Instant::now() + patience;
        let (mut progress, mut longest) = (BTreeMap::<&str, Progress>::new(), limit + patience * (LONGEST - 1));
        // systemd starts these again and again, so they have a process now and then.
        let mut crashing = BTreeSet::new();
        let mut transfers = Transfers::default();
        loop {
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
            if self.pause(PAUSE, limit, &waiting).await.is_err() {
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
