//! The steps that stop and start a member in a static pod of kubeadm, and the API server beside it.

use crate::tasks::TaskContext;
use crate::tasks::check::preflight::refuse;
use crate::tasks::scripts::{RestartPodScript, StartApiServerScript, StopApiServerScript};
use common::error::ExitStatus;
use diagnosis::fitness::pods::{object_to_start_of_pod, object_to_stop_of_pod};
use hosts::fleet::TaskError;
use hosts::host::{Script, member_script};
use model::cluster::HostNode;
use model::cluster::health::MemberHealth;
use model::cluster::pods::has_expected_cluster_id;
use model::host::{ApiServer, HostFacts, Manifest, Stage};
use std::time::Duration;

/// The time limit for stopping both pods and starting etcd's.
const RESTART_LIMIT: Duration = Duration::from_secs(240);
/// The least time that an API server gets to become ready. Its own startup probe allows as much.
const API_SERVER_LIMIT: Duration = Duration::from_secs(240);
/// The time after which a host returns its manifests if a restart does not go on.
const RETURN_AFTER: Duration = Duration::from_secs(60);

/// Refuses a pod that would not stay stopped. Any other member passes.
pub(crate) fn require_stoppable_pod(node: &HostNode<'_>) -> Result<(), TaskError> {
    refuse(object_to_stop_of_pod(node.facts), ExitStatus::Refused)
}

/// Refuses a pod that could not be stopped and started again. Any other member passes.
pub(crate) fn require_startable_pod(node: &HostNode<'_>) -> Result<(), TaskError> {
    refuse(object_to_start_of_pod(node.host, node.facts), ExitStatus::Refused)
}

/// Whether the member's pod runs from a manifest that etcd-ha has derived from kubeadm's.
pub(crate) fn has_temporary_manifest(facts: &HostFacts) -> bool {
    facts.pod_of_kubelet().is_some_and(|pod| pod.manifest == Manifest::Temporary)
}

/// Whether the API server may use the member: a voter that serves the cluster's verified data, and runs from kubeadm's manifest.
pub(crate) fn is_fit_for_api_server(node: &HostNode<'_>) -> bool {
    let restore_stage = node.facts.restores.last.as_ref().map(|restore| restore.stage);
    let is_data_being_swapped = matches!(restore_stage, Some(Stage::Stopped | Stage::Swapped | Stage::Undoing));
    if is_data_being_swapped || has_temporary_manifest(node.facts) {
        return false;
    }
    node.member().is_some_and(MemberHealth::serves) && has_expected_cluster_id(node.cluster, node.facts)
}

/// Whether the host may put both manifests back by itself if the controller dies. It may if the member is fit for its API server, or
/// if that only brings back the present state.
#[must_use]
pub fn may_host_return_manifests(node: &HostNode<'_>) -> bool {
    let is_nothing_parked = node
        .facts
        .pod_of_kubelet()
        .is_some_and(|pod| pod.manifest == Manifest::InPlace && pod.api_server != ApiServer::Parked);
    is_nothing_parked || is_fit_for_api_server(node)
}

/// The seconds after which the host puts its manifests back by itself, as an input of a script. Empty means never.
fn choose_return_delay(node: &HostNode<'_>) -> String {
    if may_host_return_manifests(node) { RETURN_AFTER.as_secs().to_string() } else { String::new() }
}

/// Starts a new pod for the member from any state, and leaves the API server stopped. Returns whether etcd listens on its peer port.
pub(crate) async fn restart_pod(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<bool, TaskError> {
    context.progress("waiting for the kubelet");
    let text = member_script(node.host, RestartPodScript { return_after: &choose_return_delay(node) }.section());
    let output = context.output(Script::new("start etcd's pod", &text).extend_limit(RESTART_LIMIT)).await?;
    Ok(output.starts_with("listening"))
}

pub(super) async fn stop_api_server(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    context.progress("stopping the API server");
    let text = member_script(node.host, StopApiServerScript { return_after: &choose_return_delay(node) }.section());
    context.run(Script::new("stop the API server", &text).extend_limit(RESTART_LIMIT)).await
}

/// Puts the API server's manifest back. Fails if the server was ready before its stop, but does not become ready again.
pub(super) async fn start_api_server(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    context.progress("waiting for the API server");
    let limit = context.fleet.options.health_timeout.max(API_SERVER_LIMIT);
    let text = member_script(node.host, StartApiServerScript { limit: &limit.as_secs() }.section());
    let complaint = context.output(Script::new("start the API server", &text).extend_limit(limit)).await?;
    if complaint.is_empty() {
        return Ok(());
    }
    Err(TaskError::problem(
        ExitStatus::Failed,
        "etcd serves again, and the API server's manifest is back, but that server does not become ready",
        "its log in /var/log/pods and `journalctl -u kubelet` on that host say why; correct that before you go on. To go on without that server, \
         delete /etc/kubernetes/etcd-ha-parked/.api-server-was-ready there",
    ))
}
