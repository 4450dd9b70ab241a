//! `compare_members`: checks that all members have the same data before another version uses it.

use crate::tasks::upgrade::version_change::{pending, unanswered};
use crate::tasks::{ControllerTask, Decision, ObservedIn};
use diagnosis::cause::Obstacle;
use diagnosis::refusal::ChangeObstacle;
use hosts::fleet::{Depth, Fleet, TaskError, find_v2_keys, wait_for_starting_members};
use model::cluster::compare::unsound;
use model::cluster::gate::FirstStep;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::problem::Problem;
use model::cluster::{Cluster, SnapshotPlace};
use serde::Deserialize;
use std::sync::Arc;

/// If the version is about to change, check that all members have the same data.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CompareMembers {
    /// Whether a later pass removes the members that the inventory lacks. The command sets it.
    #[serde(skip)]
    pub is_pruning: bool,
}

impl ControllerTask for CompareMembers {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if let Some(members) = cluster.members.as_deref().filter(|members| members.with_wrong_data().next().is_some()) {
            require_sound(members)?;
        }
        let Some(change) = pending(cluster) else { return Ok(Decision::Nothing) };
        if let Some(decided) = unanswered(cluster, &change) {
            return decided;
        }
        let Some(members) = &cluster.members else { return Ok(Decision::Nothing) };
        require_sound(members)?;
        // Some members may not know about the last membership change yet.
        Ok(match members.problems.iter().find(|problem| **problem == Problem::Lists) {
            Some(lists) => Decision::unhealthy(lists.to_string(), ObservedIn::Cluster),
            None => Decision::Probe,
        })
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let unknown = cluster.nodes().filter(|node| node.host().is_none());
        let unknown: Vec<String> = unknown.map(|node| node.to_string()).collect();
        let mut warnings = Vec::new();
        if !unknown.is_empty() && !self.is_pruning {
            warnings.push(format!(
                "the cluster has members that the inventory lacks: {}; only `etcd-ha deploy --prune` removes them",
                unknown.join(", ")
            ));
        }
        if let Some(change) = pending(cluster)
            && *cluster.local.snapshots == SnapshotPlace::Unwanted
            && matches!(unanswered(cluster, &change), Some(Ok(Decision::Nothing)))
        {
            warnings.push(format!("no member runs, so their data is not compared before {change}"));
        }
        warnings
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        require_no_v2_keys(cluster, fleet).await?;
        for MemberHealth { probe, .. } in
            &wait_for_starting_members(&fleet.facts_cache, &fleet.health_cache, &fleet.reporter).await?.members
        {
            if let Err(error) = probe.report.as_ref().and_then(|report| report.read.as_ref()) {
                fleet.warn("controller", format!("member `{}` could not be compared: {error}", probe.host));
            }
        }
        require_sound(&*compared(fleet, Depth::Hashes).await?)
    }
}

/// Fails if members are to leave 3.5 with v2 keys, unless the inventory gives those up.
async fn require_no_v2_keys(cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
    let mut behind =
        cluster.before_next_minor().filter(|(host, runs)| runs.version.minor == 5 && cluster.node(host).is_observed());
    let Some((host, _)) = behind.next() else { return Ok(()) };
    let Some(keys) = find_v2_keys(fleet.at(host)).await? else { return Ok(()) };
    if host.settings.get("v2-deprecation").is_some_and(|value| value.starts_with("write-only-") || value == "gone") {
        fleet.warn("controller", format!("etcd 3.6 deletes {keys}, and no backup has them"));
        return Ok(());
    }
    Err(TaskError::refused(ChangeObstacle::V2Keys { keys: keys.to_string() }))
}

/// The verdict on the cluster. Warns about members that could not be compared.
pub(crate) async fn compared(fleet: &Fleet, depth: Depth) -> Result<Arc<ClusterHealth>, TaskError> {
    let members = fleet.verdict(depth).await?;
    for message in &members.not_compared {
        fleet.warn("controller", message.clone());
    }
    Ok(members)
}

/// Fails if members have different data, or etcd says so.
pub(crate) fn require_sound(members: &ClusterHealth) -> Result<(), TaskError> {
    let problems = unsound(members);
    if problems.is_empty() {
        return Ok(());
    }
    if members.with_wrong_data().next().is_none()
        && !members.problems.iter().any(|problem| matches!(problem, Problem::Rival(..)))
    {
        return Err(TaskError::unsound(problems));
    }
    Err(Obstacle::Unsound { findings: problems, step: FirstStep::for_data(members) }.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::error::line;
    use etcd::api::CallError;
    use etcd::api::KeyHash;
    use model::cluster::compare::{Answer, Comparison};
    use model::cluster::health::Findings;
    use model::cluster::testing::State::*;
    use model::cluster::testing::cluster;

    #[test]
    fn different_data_is_found() {
        let hash = |hash: u32| Answer::Hash(KeyHash { hash, compacted: 5 });
        for (answers, want) in [
            ([hash(7), hash(7), hash(7)], Ok(())),
            (
                [hash(7), hash(7), hash(0xabc)],
                Err("the members have different data at the same revision \
                     (hash of all keys: node01 00000007, node02 00000007, node03 00000abc)"),
            ),
            (
                [hash(7), hash(7), Answer::Apart(98)],
                Err("the members have different data (node03 stays at revision 98, and others are at 150)"),
            ),
            ([hash(7), hash(7), Answer::Failed(CallError::Tcp("refused".into()))], Ok(())),
        ] {
            let answers: Vec<_> = ["node01", "node02", "node03"].map(str::to_owned).into_iter().zip(answers).collect();
            let (members, mut findings) = (cluster(&[Leads, Follows, Follows]), Findings::default());
            findings.record(&Comparison::of(150, &answers), &members);
            let found = require_sound(&members.with_findings(&findings));
            assert_eq!(found.map_err(|error| line(&error)), want.map_err(str::to_owned));
        }
    }
}
