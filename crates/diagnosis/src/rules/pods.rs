//! The manifests of kubeadm's static pods, and what kubeadm or the user has changed since the adoption.

use crate::cause::Cause;
use crate::finding::Finding;
use crate::fitness::pods::{KEEP_PROTECTION, build_command_to_forbid_new_cluster, build_command_to_move_away};
use crate::observation::Observation;
use crate::remedy::{Fix, Remedy};
use model::cluster::HostNode;
use model::cluster::bootstrap::wal_head;
use model::cluster::health::MemberHealth;
use model::cluster::pods::has_expected_cluster_id;
use model::host::{ApiServer, Manifest};
use semver::Version;

/// Reports an API server that a run has stopped, and has not started again although the member is back.
pub(super) fn diagnose_parked_api_server(observation: &Observation<'_>, node: &HostNode<'_>) -> Option<Finding> {
    let pod = node.facts.pod_of_kubelet()?;
    if pod.api_server != ApiServer::Parked || !node.member().is_some_and(MemberHealth::serves) {
        return None;
    }
    let finding =
        Finding::of(node.host, Cause::ApiServerParked).because(["etcd-ha has parked its manifest".to_owned()]);
    if pod.manifest == Manifest::Temporary {
        let restart = observation.line("restart", &format!("--limit {}", node.host.name));
        return Some(finding.outside("this returns both manifests:").next([restart]));
    }
    Some(finding.run([Fix::Start]))
}

pub(super) fn list_notices(observation: &Observation<'_>) -> Vec<Finding> {
    let mut notices = Vec::new();
    for node in observation.nodes() {
        let Some(pod) = &node.facts.service.pod else { continue };
        for manifest in &pod.second_manifests {
            let evidence = format!("the kubelet also runs {manifest}, so it may ignore changes of the first manifest");
            let move_away = observation.exec(node.host, &build_command_to_move_away(pod, manifest));
            notices.push(Finding::notice(Cause::SecondManifest).on(node.host).because([evidence]).next([move_away]));
        }
    }
    notices.extend(warn_of_empty_cluster(observation));
    notices.extend(report_outdated_adoption(observation));
    notices
}

/// One notice for all pods that would found an empty cluster. After `kubeadm upgrade`, each one would.
fn warn_of_empty_cluster(observation: &Observation<'_>) -> Option<Finding> {
    let mut host_names = Vec::new();
    let mut command = None;
    for node in observation.nodes() {
        if let Some(pod) = &node.facts.service.pod
            && pod.manifest == Manifest::InPlace
            && pod.would_found_empty_cluster()
        {
            host_names.push(node.host.name.clone());
            command = Some(build_command_to_forbid_new_cluster(pod));
        }
    }
    let evidence = format!("`--initial-cluster` lists no other member on {}", host_names.join(", "));
    let steps = [
        Remedy::text("while the cluster is healthy, run this on one such host at a time; the pod restarts:"),
        Remedy::Shell(command?),
        Remedy::text(KEEP_PROTECTION),
    ];
    Some(Finding::notice(Cause::WouldFoundEmptyCluster).because([evidence]).next(steps))
}

/// Reports pods that all have a later version or another cluster ID than the inventory says.
fn report_outdated_adoption(observation: &Observation<'_>) -> Option<Finding> {
    let cluster = observation.cluster;
    let inventory = cluster.inventory;
    if !inventory.is_of_kubeadm() {
        return None;
    }
    let mut evidence = Vec::new();
    let oldest_version: Option<Version> = cluster.answering().min();
    if let Some(version) = oldest_version.filter(|version| *version > inventory.version) {
        evidence.push(format!("the pods run etcd {version}, and the inventory says {}", inventory.version));
    }
    let is_id_known = cluster.observed().any(|(_, facts)| has_expected_cluster_id(cluster, facts));
    if !is_id_known && let Some(wal) = cluster.observed().find_map(|(_, facts)| wal_head(facts)) {
        evidence.push(format!("the cluster's ID is now {}: its data was restored by hand, or lost", wal.cluster));
    }
    if evidence.is_empty() {
        return None;
    }
    let update = Remedy::Shell(crate::command::adopt_again(inventory, ""));
    Some(
        Finding::notice(Cause::AdoptionOutdated)
            .because(evidence)
            .outside("if that was intended, this updates the inventory:")
            .next([update]),
    )
}
