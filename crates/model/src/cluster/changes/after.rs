//! Predicts the state of a host after a change that succeeds.

use crate::cluster::{Change, HostNode};
use crate::desired::Desired;
use crate::desired::config::options_in;
use crate::host::facts::{DataFiles, Runtime};
use crate::host::{
    API_SERVER, ApiServer, BINARIES, DropIns, FOUND, FileKind, FileState, HostFacts, HostLayout, Manifest, Process,
    Release, Supervisor, UnitState, digest_of,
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
        (Change::Activate, _) if node.host.supervisor().gets_files_from_kubeadm() => {
            crate::cluster::pods::forget_retirement(&mut facts);
            facts.config.join = crate::cluster::pods::build_join_file(node);
        }
        (Change::Activate, Ok(desired)) => activate(&mut facts, node, desired),
        (Change::RollBack, _) => {
            let before = facts.unconfirmed().map(str::to_owned).or_else(|| facts.config.previous.take());
            facts.config.active = before.or(facts.config.active);
            facts.config.environment = facts.config.previous_environment.take().or(facts.config.environment);
            (facts.config.fallback, facts.config.newer, facts.config.previous) = (None, None, None);
        }
        (Change::Confirm, _) => {
            (facts.config.fallback, facts.config.newer, facts.config.rolled_back) = (None, None, None)
        }
        (Change::StartDependents, _) => facts.service.stopped_dependents.clear(),
        (Change::MarkConnections, _) => facts.service.connection_marks.own = Some(String::new()),
        (Change::CloseConnections, _) => facts.service.connection_marks.own = None,
        (Change::Start, _) => start(&mut facts, &node.layout()),
        (Change::Resume, _) => {
            facts.runtime.suspension = None;
            // The model drops a member's observed answer only if the member has a new process.
            facts.unit.main_pid += 1;
        }
        (Change::Restart | Change::ForceRestart | Change::Reboot | Change::Crash, _) => {
            start(&mut facts, &node.layout());
            // Only a start enables the unit.
            facts.unit.enabled.clone_from(&node.facts.unit.enabled);
        }
        (Change::Stop | Change::RemoveMember, _) => stop(&mut facts),
        (Change::Retire | Change::DeleteData, _) => {
            stop(&mut facts);
            facts.data = None;
            facts.data_files = DataFiles::default();
            (facts.unit.enabled, facts.retirement.old_data) = ("disabled".into(), true);
        }
        _ => {}
    }
    if !node.host.supervisor().uses_systemd() {
        move_manifests(&mut facts, change);
    }
    facts
}

/// Puts the manifests of a member's static pod and of its API server where the change leaves them.
fn move_manifests(facts: &mut HostFacts, change: Change) {
    let Some(pod) = &mut facts.service.pod else { return };
    if change == Change::StartDependents {
        pod.api_server = ApiServer::InPlace;
    }
    let is_first_start = facts.config.join.is_some() && pod.manifest != Manifest::Temporary;
    pod.manifest = match change {
        Change::Stop | Change::Retire if pod.manifest != Manifest::Missing => Manifest::Parked,
        Change::Start | Change::Restart if is_first_start => Manifest::Temporary,
        Change::Start | Change::Restart | Change::ForceRestart => Manifest::InPlace,
        _ => return,
    };
    if pod.api_server != ApiServer::Missing {
        facts.unit.dependents.clear();
        facts.service.stopped_dependents.insert(API_SERVER.to_owned());
    }
}

fn activate(facts: &mut HostFacts, node: &HostNode<'_>, desired: &Desired) {
    let (layout, paths) = (node.layout(), &node.host.paths);
    let name = desired.generation_on(node.host, facts);
    let generation = desired.as_generation(&desired.release_folder(node.host, facts));
    facts.files.extend(generation.files.get("etcd.service").map(|unit| (layout.unit_file(), unit.clone())));
    facts.config.generations.insert(name.clone(), generation);
    if node.starts_first() {
        (facts.config.join, facts.retirement.mark, facts.retirement.successors) =
            (Some(desired.join.clone()), None, Vec::new());
    }
    facts.config.previous = facts.config.active.replace(name);
    let used = [&facts.config.active, &facts.config.fallback, &facts.config.newer, &facts.config.previous];
    facts.config.generations.retain(|name, _| name == FOUND || used.iter().any(|used| used.as_ref() == Some(name)));
    facts.config.environment = Some(desired.environment.clone());
    facts.service.unit_text = Some(desired.unit.clone());
    for binary in BINARIES {
        let kind = FileKind::Link { target: format!("{}/bin/{binary}", layout.active()) };
        let link = FileState { kind, mode: 0o777, owner: "root:root".into() };
        facts.files.insert(format!("{}/{binary}", paths.bin), link);
    }
    // Nothing is known against the new ones.
    facts.tls.certificates.clear();
    facts.tls.revoked = desired.revoked();
    let revocation_list = desired.certificates.iter().find(|file| file.is_revocation_list());
    facts.tls.revocation_list = revocation_list.map(|file| file.content.to_vec()).unwrap_or_default();
    facts.unit.enabled = "enabled".into();
    if !facts.unit.is_masked() {
        facts.unit.load = "loaded".into();
    }
    if facts.service.supervisor != Supervisor::OwnUnit {
        // A takeover puts the old unit's drop-ins aside.
        facts.service.drop_ins = DropIns::default();
    }
    facts.service.supervisor = Supervisor::OwnUnit;
    facts.retirement.destroyed = false;
}

fn stop(facts: &mut HostFacts) {
    let had_process = facts.process.take().is_some() || facts.unit.runs();
    facts.runtime = Runtime::default();
    let unit = std::mem::take(&mut facts.unit);
    facts.unit = UnitState { active: "inactive".into(), sub: "dead".into(), main_pid: 0, restarts: 0, ..unit };
    if had_process {
        facts.network.listening.clear();
        facts.network.sockets.clear();
    }
    facts.service.work = None;
    facts.service.incoming_snapshot = None;
    facts.service.journal.clear();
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
    facts.service.start_blocks.clear();
    facts.runtime = Runtime::default();
    let generation = if !facts.supervisor().uses_our_files() { Some(FOUND) } else { facts.config.active.as_deref() };
    facts.process = Some(Process {
        generation: generation.map(|name| digest_of(name).to_owned()),
        variables: options_in(facts.config.environment.as_deref().unwrap_or_default()),
    });
    facts.service.work = None;
    facts.service.incoming_snapshot = None;
    facts.service.journal.clear();
}
