//! `activate_certificates`: activates the staged files if they differ only in the member's own certificates, or its revocation list.
//!
//! etcd reads those at each handshake. The member keeps running, so this needs no turn, and no quorum.

use super::activate::{Activate, differs_only_in_leaves};
use crate::tasks::{Decision, HostTask, Summary, TaskContext, Topic};
use hosts::fleet::{TaskError, TurnError, test_handshakes};
use model::cluster::handshakes::{Handshakes, Refusals};
use model::cluster::{Change, HostNode, Needs};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ActivateCertificates {
    /// Also activate other CAs and revocations, if the member is stopped. There is no rollback then.
    #[serde(default)]
    pub stopped: bool,
}

/// Whether only a turn can test the certificate: it is managed elsewhere, and the peers never see it. The gate has to allow that turn.
fn needs_turn(node: &HostNode<'_>) -> bool {
    let source = |name: &str| node.facts.tls.sources.get(name);
    let members = node.cluster.members.as_deref();
    source("server.pem") != source("peer.pem")
        && node.cluster.local.rotation.is_none()
        && members.is_some_and(|members| members.voters() > 2 && members.serving() == members.voters())
}

/// Whether the member gets more than another revocation list.
fn gets_other_certificates(node: &HostNode<'_>) -> Result<bool, TaskError> {
    let Some(active) = node.facts.generation() else { return Ok(true) };
    Ok(node.desired()?.certificates.iter().any(|file| !file.is_revocation_list() && !file.is_in(active)))
}

impl HostTask for ActivateCertificates {
    fn needs(&self) -> Needs {
        Activate::default().needs()
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let (facts, desired) = (node.facts, node.desired()?);
        // A change that is not confirmed keeps its rollback timer until the member's turn.
        let is_free = self.stopped && !facts.unit.runs();
        let is_settled = facts.has_wal() && (is_free || facts.kept().is_none()) && facts.supervisor().uses_our_files();
        let is_due = facts.generation().is_some_and(|active| {
            (is_free || (differs_only_in_leaves(node, desired, active) && !needs_turn(node)))
                && !desired.certificates.iter().all(|file| file.is_in(active))
        });
        if is_free && facts.has_wal() && !facts.supervisor().starts_by_our_unit() {
            let summary = Summary::new("activate etcd-ha's unit and its certificates").about(Topic::Certificates);
            return Ok(Decision::Do(Change::Activate, vec![summary]));
        }
        if !is_settled || !is_due {
            return Ok(Decision::Nothing);
        }
        let summary = if gets_other_certificates(node)? {
            Summary::new("activate certificates").about(Topic::Certificates)
        } else {
            Summary::new("activate the revocation list")
        };
        Ok(Decision::Do(Change::Activate, vec![summary]))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        // No rollback follows this change, so the peers get to see the certificate first.
        if node.facts.unit.ready() && gets_other_certificates(node)? {
            let (fleet, staged) = (context.fleet, node.desired()?.generation_on(node.host, node.facts));
            let mut next = test_handshakes(fleet, node.host, Some(&staged)).await;
            next.retain(|call, result| result.is_err() && call.from.as_ref() == Some(&node.host.name));
            let now = if next.is_empty() { Handshakes::new() } else { test_handshakes(fleet, node.host, None).await };
            let refused = Refusals::of(&now, &next).new;
            if !refused.is_empty() {
                return Err(TaskError::Turn(TurnError::Handshakes(refused)));
            }
        }
        Activate::default().apply(node, context).await
    }
}
