//! Refuses what kubeadm keeps for itself: creating the cluster, settings, upgrades, new nodes and certificates.

use crate::planner::evidence::{Halt, refused};
use crate::playbook::{Playbook, Tasks, prepares_installation, stages_installation};
use crate::request::{Intent, Request, TakeOver};
use crate::tasks::{ControllerTaskKind, HostTaskKind};
use diagnosis::command::adopt_again;
use diagnosis::kubeadm::KubeadmsWork;
use diagnosis::refusal::AdoptionObstacle;
use model::cluster::Cluster;
use model::cluster::adopted::options_of;
use model::cluster::pods::has_expected_cluster_id;
use model::host::{HostFacts, Manifest};
use model::inventory::{Firewall, Host};
use semver::Version;

/// Checks a request on a cluster whose members are static pods of kubeadm.
pub(crate) fn check_request_on_pods(request: &Request, cluster: &Cluster<'_>) -> Result<(), Halt> {
    if let Some(work) = find_work_of_kubeadm(request, cluster) {
        return Err(refused(AdoptionObstacle::OfKubeadm(work)));
    }
    // A restore must also work on a pod that has lost its data, and has founded a new cluster.
    if !matches!(request.intent, Intent::Restore { .. }) && is_unknown_cluster(cluster) {
        return Err(refused(AdoptionObstacle::PodsOfOtherCluster {
            adopt_command: adopt_again(&request.inventory, ""),
        }));
    }
    Ok(())
}

/// Whether the members serve with a cluster ID that is neither the inventory's nor from a restore by etcd-ha.
fn is_unknown_cluster(cluster: &Cluster<'_>) -> bool {
    let has_quorum = cluster.members.as_ref().is_some_and(|health| health.has_undisputed_quorum());
    let any_host_has_data = cluster.observed().any(|(_, facts)| facts.has_wal());
    has_quorum && any_host_has_data && !cluster.observed().any(|(_, facts)| has_expected_cluster_id(cluster, facts))
}

/// Returns what the request asks for that only kubeadm may do. `None` if etcd-ha can do all of it.
fn find_work_of_kubeadm(request: &Request, cluster: &Cluster<'_>) -> Option<KubeadmsWork> {
    match &request.intent {
        Intent::Deploy { upgrade, .. } if upgrade.is_requested => Some(KubeadmsWork::Version),
        Intent::Deploy { prune: true, .. } => Some(KubeadmsWork::Pruning),
        Intent::Deploy { .. } if request.take_over != TakeOver::No => Some(KubeadmsWork::Manifests),
        Intent::Deploy { .. } => find_pending_work_of_kubeadm(cluster),
        Intent::Restore { .. } if request.as_inventory => find_pending_work_of_kubeadm(cluster),
        Intent::Rollback { .. } => Some(KubeadmsWork::Manifests),
        Intent::Destroy { .. } => Some(KubeadmsWork::Reset),
        Intent::Certificates { .. } => Some(KubeadmsWork::Certificates),
        Intent::Replace { with: Some(new_host), .. } => Some(KubeadmsWork::NewNode { name: new_host.name.clone() }),
        Intent::Playbook(playbook) => find_work_of_kubeadm_in(playbook),
        _ => None,
    }
}

/// Returns the first difference between the inventory and the pods that a deploy of the backup job would leave.
fn find_pending_work_of_kubeadm(cluster: &Cluster<'_>) -> Option<KubeadmsWork> {
    let inventory = cluster.inventory;
    if inventory.users.is_declared() || inventory.firewall != Firewall::default() {
        return Some(KubeadmsWork::Access);
    }
    for (host, facts) in cluster.observed() {
        let has_manifest = facts.pod_of_kubelet().is_some_and(|pod| pod.manifest != Manifest::Missing);
        if !has_manifest && !facts.has_wal() {
            return Some(KubeadmsWork::NewNode { name: host.name.clone() });
        }
        let Some(program) = cluster.program_version(host) else { continue };
        if program.version < inventory.version {
            return Some(KubeadmsWork::Version);
        }
        // After `kubeadm upgrade`, the inventory still has the settings of the former version.
        if program.version == inventory.version
            && let Some(option) = find_setting_that_pod_lacks(host, facts, &program.version)
        {
            return Some(KubeadmsWork::Setting { option, host: host.name.clone() });
        }
    }
    None
}

/// Returns the name of a setting whose value in the inventory is not the one of the running pod.
fn find_setting_that_pod_lacks(host: &Host, facts: &HostFacts, version: &Version) -> Option<String> {
    if !facts.unit.ready() {
        return None;
    }
    let options_of_pod = options_of(facts.service.started.as_ref()?).ok()?.options;
    let settings_of_pod = etcd::options::resolve(version, &options_of_pod).settings;
    for (name, value) in &host.settings {
        if settings_of_pod.get(name) != Some(value) && options_of_pod.get(name) != Some(value) {
            return Some(name.clone());
        }
    }
    None
}

/// Looks through the playbook for a task that makes a change which only kubeadm may make, and returns the kind of that change.
fn find_work_of_kubeadm_in(playbook: &Playbook) -> Option<KubeadmsWork> {
    playbook.plays().iter().find_map(|play| match &play.tasks {
        Tasks::Controller(tasks) => tasks.iter().find_map(|named| classify_controller_task(&named.task)),
        Tasks::Hosts { tasks, hooks, .. } => {
            let mut all_tasks = hooks.before.iter().chain(tasks).chain(&hooks.after);
            all_tasks.find_map(|named| classify_host_task(&named.task))
        }
    })
}

fn classify_controller_task(task: &ControllerTaskKind) -> Option<KubeadmsWork> {
    match task {
        ControllerTaskKind::Certificates(_) => Some(KubeadmsWork::Certificates),
        ControllerTaskKind::Downgrade(_) | ControllerTaskKind::TakeRaftSnapshots(_) => Some(KubeadmsWork::Version),
        _ if prepares_installation(task) => Some(KubeadmsWork::Manifests),
        _ => None,
    }
}

fn classify_host_task(task: &HostTaskKind) -> Option<KubeadmsWork> {
    match task {
        HostTaskKind::Reboot(_) | HostTaskKind::Crash(_) => Some(KubeadmsWork::Disruption),
        HostTaskKind::RemoveMemberFiles(_) => Some(KubeadmsWork::Reset),
        HostTaskKind::ActivateCertificates(_) => Some(KubeadmsWork::Certificates),
        HostTaskKind::Activate(_)
        | HostTaskKind::ActivatePrevious(_)
        | HostTaskKind::MoveMember(_)
        | HostTaskKind::StopFound(_) => Some(KubeadmsWork::Manifests),
        _ if stages_installation(task) => Some(KubeadmsWork::Manifests),
        _ => None,
    }
}
