//! The last deploy of a cluster, as its hosts have recorded it, and what undoes it on each host.

use crate::cluster::Fact;
use crate::cluster::state::{Cluster, HostNode};
use crate::desired::BackupJob;
use crate::desired::config::values;
use crate::desired::next_record::{Occasion, digest_of_specs, next_record};
use crate::desired::safeguards::PEER_NAME_OPTIONS;
use crate::host::{Deploy, Deployed, FOUND, Generation, HostFacts, SpecRecord, SpecState, Undo};
use crate::inventory::{Host, MemberSpec, Safeguards};
use std::collections::BTreeSet;
use time::OffsetDateTime;

/// What a rollback undoes in the whole cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RollbackScope {
    /// The last change of each host, since that is not the change of a recorded deploy.
    #[default]
    LastChanges,
    /// The deploy with this number.
    Deploy(u64),
    /// Only what a deploy has left behind that has failed without a lasting change of a member.
    CleanUp,
}

/// A time in milliseconds since the epoch, as the records of deploys have it.
#[must_use]
pub fn unix_millis(time: OffsetDateTime) -> i64 {
    time.unix_timestamp() * 1000 + i64::from(time.millisecond())
}

/// What a rollback does on one host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostRollback<'a> {
    /// The last deploy has not changed the host, or is undone there.
    Nothing,
    /// The host returns to the files from before its last change, whatever that was.
    LastChange,
    /// The host still has the generation of the earlier spec.
    KeptFiles(&'a Deployed),
    /// The earlier spec needs new files, with today's certificates and revocations.
    NewFiles(&'a Deployed),
}

impl<'a> HostRollback<'a> {
    #[must_use]
    pub fn of(facts: &'a HostFacts, scope: RollbackScope) -> Self {
        match scope {
            RollbackScope::LastChanges => Self::LastChange,
            RollbackScope::Deploy(number) => Self::of_deploy(facts, number),
            RollbackScope::CleanUp if facts.config.fallback.is_some() && facts.unconfirmed().is_some() => {
                Self::LastChange
            }
            RollbackScope::CleanUp => Self::Nothing,
        }
    }

    fn of_deploy(facts: &'a HostFacts, number: u64) -> Self {
        let state = facts.spec_state().filter(|state| state.deploy.number == number);
        let is_undone = state.is_some_and(|state| matches!(state.undo, Undo::Done { .. }));
        if facts.config.fallback.is_some() && facts.unconfirmed().is_some() && !is_undone {
            return Self::LastChange;
        }
        match state.map(|state| (state, &state.undo)) {
            Some((state, Undo::To { previous, .. })) => Self::to(previous, state, facts),
            Some((_, Undo::Files)) => Self::LastChange,
            // For a member that does not start, the earlier files may be the repair.
            None if facts.unit.fails_to_start() => Self::LastChange,
            _ => Self::Nothing,
        }
    }

    fn to(previous: &'a Deployed, state: &SpecState, facts: &HostFacts) -> Self {
        let (then, now) = (&previous.spec, &state.deployed.spec);
        let kept = facts.config.generations.get(&previous.generation).zip(facts.generation());
        let keeps_trust =
            kept.is_some_and(|(kept, active)| active.trusts_like(kept)) && !rollback_drops_peer_name(facts);
        let is_last_change = facts.config.previous.as_ref() == Some(&previous.generation) && !state.is_changed_since;
        if previous.generation == state.deployed.generation || (is_last_change && keeps_trust) {
            Self::KeptFiles(previous)
        } else if then == now || then.version.minor != now.version.minor || then.peer_scheme() != now.peer_scheme() {
            // No deploy leads there. The last change can still be undone, unless the cluster has come to depend on it.
            Self::LastChange
        } else {
            Self::NewFiles(previous)
        }
    }
}

/// Whether the member requires a name of its peers, and its files from before the last change require none.
#[must_use]
pub fn rollback_drops_peer_name(facts: &HostFacts) -> bool {
    let requires_name = Safeguards::on_host(facts).is_some_and(|checks| checks.peer_name.is_some());
    let earlier_options = values(facts.config.previous_environment.as_deref().unwrap_or_default());
    let had_tls_for_peers = earlier_options.contains_key("peer-cert-file");
    requires_name && had_tls_for_peers && !PEER_NAME_OPTIONS.iter().any(|option| earlier_options.contains_key(*option))
}

impl Cluster<'_> {
    /// The states in all hosts' records, also those that a host has rolled back.
    fn recorded_states(&self) -> impl Iterator<Item = &SpecState> {
        self.observed().flat_map(|(_, facts)| &facts.config.specs).flat_map(|specs| &specs.states)
    }

    /// The latest deploy that any host has begun, even if the host has rolled it back.
    fn last_deploy(&self) -> Option<&Deploy> {
        self.recorded_states().map(|state| &state.deploy).max_by_key(|deploy| deploy.number)
    }

    /// Whether the last deploy has ended without a lasting change of a member: it failed before it activated any files, or each host
    /// has rolled those back. `failed_runs` has the beginnings of the deploys that did not succeed, from [`unix_millis`].
    #[must_use]
    pub fn last_deploy_changed_no_member(&self, failed_runs: &BTreeSet<i64>) -> bool {
        if self.has_failed_since_last_activation(failed_runs) {
            return true;
        }
        let Some(last) = self.last_deploy() else { return false };
        self.states_of(last).next().is_none() && !self.has_unrecorded_files()
    }

    /// Whether the last run that the hosts have recorded as a deploy is among the `failed_runs`, so that it may have left work.
    #[must_use]
    pub fn was_last_deploy_interrupted(&self, failed_runs: &BTreeSet<i64>) -> bool {
        let last_recorded_run = self.recorded_states().filter_map(|state| state.run_begun).max();
        last_recorded_run.is_some_and(|begun| failed_runs.contains(&begun))
    }

    /// Whether another deploy has failed after the last run that activated files.
    fn has_failed_since_last_activation(&self, failed_runs: &BTreeSet<i64>) -> bool {
        let Some(&last_failed_run) = failed_runs.last() else { return false };
        let begun = |state: &SpecState| state.run_begun.unwrap_or(state.deploy.time.saturating_mul(1000));
        let activating_run = self.recorded_states().map(begun).max().unwrap_or_default();
        if activating_run > unix_millis(self.local.begun) {
            // A clock is wrong, so the order is unknown. A clean-up is the answer that cannot undo a good change.
            return true;
        }
        // A second try of a deploy that has stopped halfway is the same deploy.
        let is_half_applied = failed_runs.contains(&activating_run) && self.last_deploy() == Some(&self.next_deploy());
        last_failed_run > activating_run && !is_half_applied
    }

    /// Whether a member's record lacks its active files. An earlier release of etcd-ha writes files without a record.
    fn has_unrecorded_files(&self) -> bool {
        self.observed()
            .any(|(_, facts)| facts.config.specs.is_some() && facts.has_wal() && facts.spec_state().is_none())
    }

    fn states_of<'s>(&'s self, deploy: &'s Deploy) -> impl Iterator<Item = &'s SpecState> {
        self.observed().filter_map(|(_, facts)| facts.spec_state()).filter(|state| state.deploy.number == deploy.number)
    }

    /// The deploy of the inventory. It is the last one, if that has the same specs and has not reached all members yet.
    #[must_use]
    pub fn next_deploy(&self) -> Deploy {
        let target = digest_of_specs(self.inventory);
        let is_behind = |(host, facts): (&Host, &HostFacts)| {
            facts.unconfirmed().is_some()
                || facts.spec_state().is_none_or(|state| state.deployed.spec != MemberSpec::of(self.inventory, host))
        };
        let last = self.last_deploy().cloned().unwrap_or_default();
        let is_undone = self.states_of(&last).any(|state| matches!(state.undo, Undo::Done { .. }));
        if last.target == target && !is_undone && self.observed().any(is_behind) {
            return last;
        }
        Deploy { number: last.number.saturating_add(1), target, time: self.local.begun.unix_timestamp() }
    }

    /// The last deploy that has changed a member. `None` if the last change to undo is not that of a recorded deploy.
    #[must_use]
    pub fn deploy_to_undo(&self) -> Option<&Deploy> {
        if self.has_unrecorded_files() {
            return None;
        }
        let active_states = self.observed().filter_map(|(_, facts)| facts.spec_state());
        let last = active_states.map(|state| &state.deploy).max_by_key(|deploy| deploy.number)?;
        let has_earlier_spec = self.states_of(last).any(|state| state.previous().is_some());
        // A repair or a replacement may have taken some members over before the deploy took the rest.
        let ends_takeover = self.observed().any(|(_, facts)| {
            let is_of_last = facts.spec_state().is_some_and(|state| state.deploy.number == last.number);
            is_of_last && facts.config.previous.as_deref() == Some(FOUND)
        });
        if ends_takeover && !has_earlier_spec {
            return None;
        }
        let is_changed_since = self.states_of(last).any(|state| state.is_changed_since);
        // A rollback does not reach past a step of a rotation that is under way.
        let can_reach_back = has_earlier_spec && self.local.rotation.is_none();
        (can_reach_back || !is_changed_since).then_some(last)
    }
}

impl HostNode<'_> {
    /// Whether a deploy leaves the host's spec as it is, and only renews certificates or repairs files. A rollback then still
    /// undoes the deploy before it.
    fn has_nothing_to_undo(&self, deploy: &Deploy, generation: &str) -> bool {
        let Some(state) = self.facts.spec_state() else { return false };
        let inventory = self.cluster.inventory;
        if state.deployed.spec != MemberSpec::of(inventory, self.host) {
            return false;
        }
        if state.deployed.generation == generation {
            return true;
        }
        // The spec has only etcd's version, but the user may have chosen another build of that version.
        if self.gets_other_release() {
            return false;
        }
        // A deploy may have several passes, each with its own inventory. Only the last of these has the specs of `deploy.target`.
        // The deploy counts if a later pass may still change this host's spec, or an earlier one has done so.
        let is_last_pass = deploy.target == digest_of_specs(inventory);
        let has_changed_host_already = state.deploy.number == deploy.number;
        is_last_pass && !has_changed_host_already
    }

    /// Whether the member is to run programs from another archive than now. On a host, each archive has a name of its own.
    fn gets_other_release(&self) -> bool {
        let Ok(desired) = self.desired() else { return false };
        let active_name = self.facts.generation().and_then(Generation::release);
        active_name.is_some_and(|name| name != desired.release_name(self.facts))
    }

    /// The record with which the host activates this generation.
    #[must_use]
    pub fn next_record(&self, occasion: &Occasion, generation: &str) -> SpecRecord {
        let occasion = match occasion {
            Occasion::Deploy(deploy) if self.has_nothing_to_undo(deploy, generation) => &Occasion::Maintenance,
            other => other,
        };
        self.next_record_counting_deploy(occasion, generation)
    }

    /// Like [`Self::next_record`], but a deploy counts for `rollback` even if the host's spec stays the same.
    #[must_use]
    pub fn next_record_counting_deploy(&self, occasion: &Occasion, generation: &str) -> SpecRecord {
        let mut record = next_record(occasion, self.cluster.inventory, self.host, self.facts, generation);
        if matches!(occasion, Occasion::Deploy(_))
            && let Some(newest) = record.states.first_mut()
        {
            newest.run_begun = Some(unix_millis(self.cluster.local.begun));
            newest.planned_job = self.digest_of_planned_job();
        }
        record
    }

    /// The digest of the backup job that the inventory gives this host. `None` without a schedule, or if the job was not loaded.
    #[must_use]
    pub fn digest_of_planned_job(&self) -> Option<String> {
        let Fact::Known(Some(job)) = &self.cluster.local.backup_job else { return None };
        Some(BackupJob::digest(&job.files(self.cluster.inventory, self.host)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::scene::{Scene, archive};

    #[test]
    fn a_deploy_with_the_same_spec_counts_only_with_another_build_of_etcd() {
        let first = Scene::deployed();
        let cluster = first.cluster();
        let node = first.node(&cluster);
        let first_record =
            node.next_record(&Occasion::Deploy(cluster.next_deploy()), node.facts.config.active.as_ref().unwrap());
        for (installed, counts) in [(archive("3.5.16").sha256, false), ("0".repeat(64), true)] {
            let scene = first.clone().facts(|facts| {
                facts.config.specs = Some(first_record.clone().into());
                facts.releases.get_mut("3.5.16").unwrap().archive_sha256.clone_from(&installed);
            });
            let cluster = scene.cluster();
            let deploy = Deploy { number: 2, ..cluster.next_deploy() };
            let record = scene.node(&cluster).next_record(&Occasion::Deploy(deploy.clone()), "staged");
            assert_eq!(record.states[0].deploy == deploy, counts, "{installed}");
        }
    }

    #[test]
    fn only_a_later_deploy_hides_the_one_that_changed_a_member() {
        let scene = Scene::deployed().wanting_another_setting();
        let cluster = scene.cluster();
        let node = scene.node(&cluster);
        let now = unix_millis(cluster.local.begun);
        let mut record =
            node.next_record(&Occasion::Deploy(cluster.next_deploy()), node.facts.config.active.as_ref().unwrap());
        // Only `node01` has the deploy. The times are milliseconds from now.
        for (what, activated, failed, only_cleans_up) in [
            ("no deploy has failed", -5, &[][..], false),
            ("an earlier deploy has failed", -5, &[-9], false),
            ("the deploy has failed halfway", -5, &[-5], false),
            ("and so has its second try", -5, &[-5, -2], false),
            ("the rest has failed after a good `--limit`", -5, &[-2], true),
            ("the clock was set back", 5, &[-2], true),
        ] {
            record.states[0].run_begun = Some(now + activated);
            let scene = scene.clone().facts(|facts| facts.config.specs = Some(record.clone().into()));
            let failed = failed.iter().map(|offset| now + offset).collect();
            assert_eq!(scene.cluster().last_deploy_changed_no_member(&failed), only_cleans_up, "{what}");
        }
    }
}
