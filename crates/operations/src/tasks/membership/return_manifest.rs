//! `return_manifest`: restarts a new member's pod from kubeadm's manifest, once the member has the cluster's data.
//!
//! The member has no vote yet, so its restart does not touch the quorum.

use crate::tasks::service::pod::{has_temporary_manifest, restart_pod};
use crate::tasks::service::wait_healthy::readiness;
use crate::tasks::{Decision, HostTask, TaskContext};
use hosts::fleet::TaskError;
use model::cluster::{Change, HostNode};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReturnManifest;

impl HostTask for ReturnManifest {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if !has_temporary_manifest(node.facts) || node.facts.restores.fenced {
            return Ok(Decision::Nothing);
        }
        match readiness(node)? {
            Decision::Nothing => Ok(Decision::one(Change::Restart, "restart the pod from kubeadm's manifest")),
            waiting => Ok(waiting),
        }
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        restart_pod(node, context).await.map(drop)
    }
}
