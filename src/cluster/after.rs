//! Predicts the state of a host after a change that succeeds.

use super::{Change, HostNode};
use crate::desired::Desired;
use crate::desired::config::options_in;
use crate::host::{
    BINARIES, FOUND, FileKind, FileState, HostFacts, HostLayout, Process, Release, UnitState, digest_of,
};

/// The predicted facts about the node's host after `change`.
#[must_use]
pub fn after(node: &HostNode<'_>, change: Change) -> HostFacts {
    let mut facts = node.facts.clone();
    match (change, node.desired()) {
        (Change::Stage, Ok(desired)) => {
            let release = Release { archive_sha256: desired.archive.sha256.clone(), whole: true };
            facts.releases.insert(desired.release_name(node.facts), release);
        }
        (Change::Activate, Ok(desired)) => activate(&mut facts, node, desired),
        (Change::RollBack, _) => {
            let before = facts.unconfirmed().map(str::to_owned).or_else(|| facts.previous.take());
            facts.active = before.or(facts.active);
            facts.environment = facts.previous_environment.take().or(facts.environment);
            (facts.fallback, facts.newer, facts.previous) = (None, None, None);
        }
        (Change::Confirm, _) => (facts.fallback, facts.newer, facts.rolled_back) = (None, None, None),
        (Change::StartDependents, _) => facts.stopped_dependents.clear(),
        (Change::Start, _) => start(&mut facts, &node.layout()),
        (Change::Restart | Change::Reboot | Change::Crash, _) => {
            start(&mut facts, &node.layout());
            // Only a start enables the unit.
            facts.unit.enabled.clone_from(&node.facts.unit.enabled);
        }
        (Change::Stop | Change::RemoveMember, _) => stop(&mut facts),
        (Change::Retire | Change::DeleteData, _) => {
            stop(&mut facts);
            (facts.data, facts.damaged, facts.without_wal, facts.without_database) = (None, None, false, false);
            (facts.unit.enabled, facts.old_data) = ("disabled".into(), true);
        }
        _ => {}
    }
    facts
}

fn activate(facts: &mut HostFacts, node: &HostNode<'_>, desired: &Desired) {
    let (layout, paths) = (node.layout(), &node.host.paths);
    let name = desired.generation_on(node.host, facts);
    let generation = desired.as_generation(&desired.release_folder(node.host, facts));
    facts.files.extend(generation.files.get("etcd.service").map(|unit| (layout.unit_file(), unit.clone())));
    facts.generations.insert(name.clone(), generation);
    if node.starts_first() {
        (facts.join, facts.retired, facts.successors) = (Some(desired.join.clone()), None, Vec::new());
    }
    facts.previous = facts.active.replace(name);
    let used = [&facts.active, &facts.fallback, &facts.newer, &facts.previous];
    facts.generations.retain(|name, _| name == FOUND || used.iter().any(|used| used.as_ref() == Some(name)));
    facts.environment = Some(desired.environment.clone());
    facts.unit_text = Some(desired.unit.clone());
    for binary in BINARIES {
        let kind = FileKind::Link { target: format!("{}/bin/{binary}", layout.active()) };
        let link = FileState { kind, mode: 0o777, owner: "root:root".into() };
        facts.files.insert(format!("{}/{binary}", paths.bin), link);
    }
    // Nothing is known against the new ones.
    facts.certificates.clear();
    facts.revoked = desired.revoked();
    facts.unit.enabled = "enabled".into();
    if facts.unit.load != "masked" {
        facts.unit.load = "loaded".into();
    }
    (facts.has_foreign_unit, facts.has_rewritten_unit, facts.destroyed) = (false, false, false);
}

fn stop(facts: &mut HostFacts) {
    let unit = std::mem::take(&mut facts.unit);
    facts.unit = UnitState { active: "inactive".into(), sub: "dead".into(), main_pid: 0, restarts: 0, ..unit };
    if facts.process.take().is_some() {
        facts.listening.clear();
    }
    facts.work = None;
    facts.incoming_snapshot = None;
    facts.journal.clear();
}

/// The unit is ready, with the active files.
fn start(facts: &mut HostFacts, layout: &HostLayout) {
    facts.unit = UnitState {
        load: "loaded".into(),
        active: "active".into(),
        sub: "running".into(),
        result: "success".into(),
        main_pid: facts.unit.main_pid + 1,
        enabled: "enabled".into(),
        fragment: layout.unit_file(),
        dependents: facts.unit.dependents.clone(),
        drop_ins: facts.unit.drop_ins.clone(),
        ..UnitState::default()
    };
    facts.process = Some(Process {
        generation: facts.active.as_deref().map(|active| digest_of(active).to_owned()),
        variables: options_in(facts.environment.as_deref().unwrap_or_default()),
    });
    facts.work = None;
    facts.incoming_snapshot = None;
    facts.journal.clear();
}
