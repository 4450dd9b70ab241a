//! `activate_previous`: activates the files from before the last change.
//!
//! A second run changes nothing, since the host does not keep the generation that it left.

use super::activate::activation;
use super::rollback::{LIMIT, roll_back};
use crate::tasks::check::preflight::refuse;
use crate::tasks::{Decision, HostTask, TaskContext};
use common::error::ExitStatus;
use diagnosis::cause::Obstacle;
use diagnosis::fitness::kept_files::object_to_rollback;
use diagnosis::refusal::{ConnectionObstacle, RotationObstacle};
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::cluster::health::MemberHealth;
use model::cluster::last_deploy::{HostRollback, RollbackScope, rollback_drops_peer_name};
use model::cluster::safeguards::{MissingSafeguards, find_required_peer_name};
use model::cluster::{Change, HostNode, Needs};
use model::desired::config::{value_of, values};
use model::desired::next_record::Occasion;
use model::desired::safeguards::ALLOWED_PEER_NAMES;
use model::desired::upgrade::DOWNGRADES_FROM;
use model::host::{FOUND, Generation, SpecRecord, Undo};
use serde::Deserialize;

/// Activate the files from before the last change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ActivatePrevious {
    /// Only store the earlier spec, if it has the same files. That needs no turn.
    #[serde(default)]
    pub spec_only: bool,
    /// `etcd-ha rollback` sets it. In any other run, each host undoes its last change.
    #[serde(skip)]
    pub scope: RollbackScope,
}

impl ActivatePrevious {
    /// The host's next record, if it returns to a recorded spec.
    #[must_use]
    pub fn record(&self, node: &HostNode<'_>) -> Option<SpecRecord> {
        let HostRollback::KeptFiles(previous) = HostRollback::of(node.facts, self.scope) else { return None };
        Some(node.next_record(&Occasion::Rollback, &previous.generation))
    }
}

impl HostTask for ActivatePrevious {
    fn needs(&self) -> Needs {
        Needs { stored_version: true, ..Needs::default() }
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let facts = node.facts;
        match HostRollback::of(facts, self.scope) {
            HostRollback::KeptFiles(previous) if facts.config.active.as_ref() == Some(&previous.generation) => {
                let store = Decision::one(Change::Harmless, "record the earlier settings");
                return Ok(if self.spec_only { store } else { Decision::Nothing });
            }
            HostRollback::KeptFiles(_) | HostRollback::LastChange if !self.spec_only => {}
            _ => return Ok(Decision::Nothing),
        }
        if let Some(fallback) = facts.unconfirmed().filter(|_| facts.config.fallback.is_some()) {
            // For a member that does not serve, it is the repair.
            if node.member().is_some_and(MemberHealth::serves) {
                keeps_trust(node, fallback)?;
            }
            require_usable(node, fallback)?;
            return Ok(Decision::one(Change::RollBack, "roll back the last change, which is not confirmed yet"));
        }
        let Some(previous) = previous(node) else { return Ok(Decision::Nothing) };
        if !facts.config.generations.contains_key(previous) {
            let (problem, hint) =
                ("its files from before the last change are gone", "take the change back in the inventory, and deploy");
            return Err(TaskError::problem(ExitStatus::Failed, problem, hint));
        }
        // The move to TLS also changes what peers need. This refusal comes first, since no deploy takes that move back.
        let peer_urls =
            facts.config.previous_environment.as_deref().and_then(|text| value_of(text, "ETCD_LISTEN_PEER_URLS"));
        if peer_urls.is_some_and(|urls| urls.starts_with("http:")) && has_tls_for_peers(node) {
            return Err(TaskError::refused(ConnectionObstacle::PeersUseTlsNow));
        }
        keeps_trust(node, previous)?;
        let Some(then) = facts.version_of(previous) else { return Ok(Decision::Nothing) };
        let release = facts.config.generations.get(previous).and_then(|generation| generation.release());
        if !release.and_then(|name| facts.releases.get(name)).is_some_and(|release| release.whole) {
            let problem = format!("its previous release {then} is no longer on the host");
            let hint = format!("set `etcd.version: {then}` and deploy");
            return Err(TaskError::problem(ExitStatus::Failed, problem, hint));
        }
        require_usable(node, previous)?;
        let version = match facts.active_version() {
            Some(now) if now != then => format!("etcd {then} instead of {now}"),
            _ => format!("etcd {then} as now"),
        };
        Ok(Decision::one(Change::RollBack, format!("return to the files from before the last change ({version})")))
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        // After the rollback of a change that was not confirmed, the change before that is no part of this turn.
        let is_settled = !self.spec_only && node.facts.kept().is_none();
        if is_settled { Ok(Decision::Nothing) } else { self.check(node) }
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        let facts = node.facts;
        let is_undone = facts.spec_state().is_some_and(|state| matches!(state.undo, Undo::Done { .. }));
        let warning = match HostRollback::of(facts, self.scope) {
            _ if self.spec_only || facts.unconfirmed().is_some() => None,
            HostRollback::Nothing if is_undone || self.scope == RollbackScope::CleanUp => None,
            HostRollback::Nothing if previous(node).is_some() => Some(
                "the last deploy has left no change to roll back; to undo an earlier one, edit the inventory, and deploy",
            ),
            HostRollback::Nothing | HostRollback::LastChange if previous(node).is_none() => {
                Some("there is no earlier change to roll back")
            }
            _ => None,
        };
        warning.map(str::to_owned).into_iter().collect()
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let record = self.record(node);
        if self.spec_only {
            let text = record.map(|record| record.script(&node.layout())).unwrap_or_default();
            return context.run(Script::new("record the deployed settings", &text)).await;
        }
        if node.facts.config.fallback.is_some() && node.facts.unconfirmed().is_some() {
            return roll_back(context, node.host).await;
        }
        let Some(previous) = previous(node) else { return Ok(()) };
        let text = activation(node, previous, "newer", None, record.as_ref());
        let script = Script::new("activate the files from before the last change", &text).extend_limit(LIMIT);
        context.run(script).await
    }
}

/// Refuses a kept generation that no longer fits the cluster's data, or the host.
fn require_usable(node: &HostNode<'_>, generation: &str) -> Result<(), TaskError> {
    if let Some(kept_version) = node.facts.version_of(generation)
        && let Some(data_version) = node.cluster.version_of_data()
        && data_version.minor > kept_version.minor
    {
        let can_downgrade = data_version.minor >= DOWNGRADES_FROM;
        return Err(Obstacle::BelowClusterVersion { old: kept_version, cluster: data_version, can_downgrade }.into());
    }
    refuse(object_to_rollback(node, generation), ExitStatus::Refused)
}

/// Refuses a generation that admits others than the active one does, or that has certificates of a CA that is being dropped.
fn keeps_trust(node: &HostNode<'_>, target: &str) -> Result<(), TaskError> {
    if node.cluster.local.rotation.is_some_and(pki::Stage::is_finishing) {
        return Err(RotationObstacle::TrustChanged.into());
    }
    let both = node.facts.generation().zip(node.facts.config.generations.get(target)).filter(|_| target != FOUND);
    let Some((active, target)) = both else { return Ok(()) };
    let changes_cas = !active.has_same_tls_files(target, &["ssl/ca.pem", "ssl/peer-ca.pem"]);
    let drops_revocations = !node.facts.tls.revoked.is_empty() && !active.has_same_tls_files(target, &["ssl/crl.der"]);
    if changes_cas || drops_revocations || breaks_required_peer_name(node, active, target) {
        return Err(RotationObstacle::TrustChanged.into());
    }
    Ok(())
}

/// Whether the return to `target` opens a peer port that all members have closed, or brings back a certificate that a member may
/// refuse. A deploy that has reached only some members can still be undone, since their peers admit clients anyway.
fn breaks_required_peer_name(node: &HostNode<'_>, active: &Generation, target: &Generation) -> bool {
    if find_required_peer_name(node.cluster).is_none() {
        return false;
    }
    if rollback_drops_peer_name(node.facts) && !MissingSafeguards::of(node.cluster).peer_name {
        return true;
    }
    let earlier_options = values(node.facts.config.previous_environment.as_deref().unwrap_or_default());
    let had_name = earlier_options.contains_key(ALLOWED_PEER_NAMES);
    !had_name && !active.has_same_tls_files(target, &["ssl/peer.pem"])
}

fn has_tls_for_peers(node: &HostNode<'_>) -> bool {
    let list = node.cluster.members.iter().flat_map(|members| members.list());
    list.filter(|member| member.name == node.host.name)
        .flat_map(|member| &member.peer_urls)
        .any(|url| url.starts_with("https:"))
}

/// The generation to return to.
fn previous<'a>(node: &HostNode<'a>) -> Option<&'a String> {
    node.facts.config.previous.as_ref().filter(|previous| node.facts.config.active.as_ref() != Some(previous))
}
