//! Members in static pods of kubeadm, and what the scripts in `crates/hosts/src/host/pod` do with their manifests.
//!
//! A manifest in the kubelet's folder is an enabled unit here: both start etcd at a boot and after a crash.

mod kills;

pub use kills::find_violation_in_replacement;

use crate::act::Step;
use crate::machine::{Machine, Time};
use crate::restoring::RestoreStep;
use crate::site::{Event, Site};
use model::cluster::HostNode;
use model::cluster::pods::build_join_file;
use model::host::{ApiServer, HostFacts, Manifest, Stage, StaticPod};
use model::inventory::Host;
use operations::tasks::{HostTaskKind, may_host_return_manifests};

/// No API server sees an empty or unverified member, and none stays stopped.
pub const API_SERVERS: u8 = 30;
/// The time after which a host returns its manifests by itself.
pub const RETURN_AFTER: Time = 60_000;

#[derive(Debug, Clone, Default)]
pub struct Pod {
    pub is_temporary: bool,
    /// Whether the user has written a quota of 4 GiB into the manifest.
    pub has_higher_quota: bool,
    pub is_api_server_parked: bool,
    /// When the host returns both manifests, unless it boots earlier.
    pub returns_at: Option<Time>,
}

#[derive(Debug, Clone, Copy)]
pub enum PodStep {
    ScheduleReturn,
    CancelReturn,
    ParkApiServer,
    PlaceManifest,
    /// The same after an undo, if the host had a member.
    PlaceFormerManifest,
    ReturnApiServer,
}

/// The steps of a task that has a script of its own for pods.
pub fn list_steps_for_pod(task: &HostTaskKind, node: &HostNode<'_>) -> Option<Vec<Step>> {
    use RestoreStep::{DropHistory, Fence, MoveFromNew, MoveToOld, Reinstate, RequireStopped, Write};
    let mut stop_api_server =
        Vec::from_iter(may_host_return_manifests(node).then_some(Step::Pod(PodStep::ScheduleReturn)));
    stop_api_server.push(Step::Pod(PodStep::ParkApiServer));
    let restart =
        [stop_api_server.clone(), vec![Step::Disable, Step::StopForGood, Step::Pod(PodStep::PlaceManifest)]].concat();
    let swap = [Reinstate, RequireStopped, Fence(true), MoveToOld, MoveFromNew, DropHistory, Write(Stage::Swapped)];
    Some(match task {
        HostTaskKind::Start(_)
        | HostTaskKind::StartRestored(_)
        | HostTaskKind::Restart(_)
        | HostTaskKind::ReturnManifest(_) => restart,
        HostTaskKind::ForceRestart(_) => [vec![Step::SaveOpenFiles], restart].concat(),
        HostTaskKind::StopDependents(_) => stop_api_server,
        HostTaskKind::StartDependents(_) => [PodStep::ReturnApiServer, PodStep::CancelReturn].map(Step::Pod).to_vec(),
        HostTaskKind::PrepareJoin(_) => vec![Step::Stop, Step::Allow(build_join_file(node).expect("it is checked"))],
        HostTaskKind::SwapData(_) => swap.map(Step::Restore).to_vec(),
        HostTaskKind::SwapBack(task) if task.staged => swap.map(Step::Restore).to_vec(),
        _ => return None,
    })
}

/// What a step of a script that units and pods share does to a pod.
pub fn translate_step_for_pod(step: &Step) -> Vec<Step> {
    match step {
        Step::StopTimer => vec![Step::Pod(PodStep::CancelReturn)],
        Step::Disable => vec![Step::Pod(PodStep::ParkApiServer), Step::Disable],
        Step::Stop => {
            vec![Step::Pod(PodStep::CancelReturn), Step::Pod(PodStep::ParkApiServer), Step::Disable, Step::Stop]
        }
        Step::Restore(RestoreStep::StartKept) => vec![Step::Pod(PodStep::PlaceFormerManifest)],
        Step::Restore(RestoreStep::KeepGeneration | RestoreStep::ActivateKept | RestoreStep::InstallKept(_))
        | Step::Prune => Vec::new(),
        other => vec![other.clone()],
    }
}

pub fn run_pod_step(site: &mut Site, place: usize, step: PodStep) -> Result<(), &'static str> {
    let machine = &mut site.machines[place];
    let pod = machine.pod.as_mut().expect("it is a pod");
    match step {
        PodStep::ScheduleReturn => {
            pod.returns_at = Some(site.now + RETURN_AFTER);
            site.after(RETURN_AFTER, Event::ReturnManifests(place));
        }
        PodStep::CancelReturn => pod.returns_at = None,
        PodStep::ParkApiServer => pod.is_api_server_parked = true,
        PodStep::PlaceFormerManifest if machine.disk.data.is_none() => {}
        PodStep::PlaceManifest | PodStep::PlaceFormerManifest => {
            if machine.disk.data.is_some() {
                machine.disk.join = None;
            } else if machine.disk.join.is_none() {
                return Err("the member has no data, and its pod would found an empty cluster");
            }
            pod.is_temporary = machine.disk.restores.fenced || machine.disk.join.is_some();
            machine.unit.enabled = true;
            site.start_member(place);
        }
        PodStep::ReturnApiServer => {
            pod.is_api_server_parked = false;
            check_data_for_api_server(site, place);
        }
    }
    Ok(())
}

/// Reports an API server beside a member that has no data, unverified data, or no vote yet.
fn check_data_for_api_server(site: &mut Site, place: usize) {
    let machine = &site.machines[place];
    let is_temporary = machine.pod.as_ref().is_some_and(|pod| pod.is_temporary);
    let is_learner = site.cluster_of(place).is_some() && !site.votes(place);
    if machine.disk.data.is_none() || machine.disk.restores.fenced || is_temporary || is_learner {
        site.invariants.report(API_SERVERS, format!("the API server of node{:02} returns too early", place + 1));
    }
}

/// What the host does by itself, at the time that a restart has set or at its boot.
pub fn return_manifests(site: &mut Site, place: usize, is_boot: bool) {
    let machine = &mut site.machines[place];
    let Some(pod) = &mut machine.pod else { return };
    if !machine.up || pod.returns_at.take_if(|time| is_boot || *time <= site.now).is_none() {
        return;
    }
    if machine.disk.data.is_some() {
        pod.is_api_server_parked = false;
        site.clear_facts(place);
        run_pod_step(site, place, PodStep::PlaceManifest).expect("the member has data");
        check_data_for_api_server(site, place);
    }
}

/// Adds what the observation finds out about the manifests.
pub fn add_facts_of_pod(machine: &Machine, host: &Host, facts: &mut HostFacts) {
    let Some(pod) = &machine.pod else { return };
    let manifest = match (machine.unit.enabled, pod.is_temporary) {
        (false, _) => Manifest::Parked,
        (true, true) => Manifest::Temporary,
        (true, false) => Manifest::InPlace,
    };
    let files = machine.disk.files().expect("kubeadm has set it up");
    let variables = files.environment.options.iter().filter_map(|line| line.strip_prefix("ETCD_")?.split_once('='));
    let mut flags: Vec<String> =
        variables.map(|(name, value)| format!("--{}={value}", name.to_lowercase().replace('_', "-"))).collect();
    flags.push(format!("--data-dir={}", host.paths.data));
    flags.extend(pod.has_higher_quota.then(|| format!("--quota-backend-bytes={}", 4_u64 << 30)));
    let is_starting = machine.stage() == Some(crate::machine::Stage::Born);
    facts.service.unit_text = None;
    facts.service.stopped_dependents.clear();
    facts.service.pod = Some(Box::new(StaticPod {
        folder: "/etc/kubernetes/manifests".to_owned(),
        manifest,
        api_server: if pod.is_api_server_parked { ApiServer::Parked } else { ApiServer::InPlace },
        is_starting,
        was_restarted: is_starting && machine.unit.restarts > 0,
        volumes: vec![host.paths.data.clone()],
        kubelet_runs: true,
        flags,
        version: files.release.version.parse().ok(),
        ..StaticPod::default()
    }));
}

/// Turns the members of an adopted cluster into pods.
pub fn turn_into_pods(site: &mut Site, places: &[usize]) {
    site.inventory = site.inventory.replace("adopted: { ", "adopted: { managed_by: kubeadm, ");
    for &place in places {
        site.machines[place].pod = Some(Pod::default());
        site.machines[place].dependent = Default::default();
        site.clear_facts(place);
    }
}

/// Whether a manifest of the host is not kubeadm's own, or not in the kubelet's folder.
pub fn has_displaced_manifest(machine: &Machine) -> bool {
    machine.pod.as_ref().is_some_and(|pod| pod.is_temporary || pod.is_api_server_parked || !machine.unit.enabled)
}
