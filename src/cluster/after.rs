//! Predicts the state of a host after a change, so that a plan can show the steps that follow.

use super::{Change, HostNode};
use crate::desired::Desired;
use crate::desired::config::options_in;
use crate::host::{BINARIES, FileKind, FileState, HostFacts, HostLayout, Process, UnitState, digest_of};

/// The predicted facts about the node's host after `change`.
#[must_use]
pub fn after(node: &HostNode<'_>, change: Change) -> HostFacts {
    let mut facts = node.facts.clone();
    match change {
        Change::Activate => {
            if let Ok(desired) = node.desired() {
                activate(&mut facts, node, desired);
            }
        }
        Change::RollBack => {
            let before = facts.unconfirmed().map(str::to_owned).or_else(|| facts.previous.take());
            facts.active = before.or(facts.active);
            (facts.fallback, facts.newer, facts.previous) = (None, None, None);
        }
        Change::Start | Change::Restart | Change::Reboot | Change::Crash => start(&mut facts, &node.layout()),
        Change::Stop => {
            facts.unit = UnitState { active: "inactive".into(), sub: "dead".into(), main_pid: 0, ..facts.unit };
            facts.process = None;
        }
        Change::Fetch | Change::Harmless | Change::Stage | Change::MoveLeadership => {}
        Change::Confirm | Change::AllowWrites | Change::WriteKeys => {}
        Change::DeleteData | Change::DiscardOld | Change::Downgrade | Change::Compact | Change::Defragment => {}
        // The data is aside, so the mark no longer concerns it.
        Change::Retire => facts.retired = None,
        Change::RemoveMember | Change::AddMember | Change::MoveMember | Change::Promote => {}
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
        facts.join = Some(desired.join.clone());
        facts.retired = None;
    }
    facts.previous = facts.active.replace(name);
    facts.environment = Some(desired.environment.clone());
    facts.unit_text = Some(desired.unit.clone());
    for binary in BINARIES {
        let kind = FileKind::Link { target: format!("{}/bin/{binary}", layout.active()) };
        let link = FileState { kind, mode: 0o777, owner: "root:root".into() };
        facts.files.insert(format!("{}/{binary}", paths.bin), link);
    }
    facts.unit.enabled = "enabled".into();
    facts.found = false;
}

fn start(facts: &mut HostFacts, layout: &HostLayout) {
    facts.unit = UnitState {
        load: "loaded".into(),
        active: "active".into(),
        sub: "running".into(),
        result: "success".into(),
        main_pid: facts.unit.main_pid + 1,
        enabled: "enabled".into(),
        fragment: layout.unit_file(),
        drop_ins: facts.unit.drop_ins.clone(),
        ..UnitState::default()
    };
    facts.process = Some(Process {
        generation: facts.active.as_deref().map(|active| digest_of(active).to_owned()),
        variables: options_in(facts.environment.as_deref().unwrap_or_default()),
    });
}
