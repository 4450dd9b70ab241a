//! `take_raft_snapshots`: prepares the members for the next minor version of etcd.
//!
//! At its start, etcd reads the entries of its raft log that are newer than its last raft snapshot. A new minor version does not
//! understand all entries of older ones: 3.6 panics on polls of 3.4's `/health`, and 3.7 on entries of 3.5. And 3.5 may take
//! members for removed that 3.4 has added. So each member takes a raft snapshot first. etcd has no request for that, but
//! takes one by itself after a number of entries (`snapshot-count`). No snapshot is needed if the log has no such entry.

use crate::tasks::{ControllerTask, Decision, ObservedIn};
use backup::Workspace;
use backup::rewind::download_log_since;
use common::error::ExitStatus;
use etcd::options::environment_name;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::{Change, Cluster};
use model::host::HostFacts;
use model::inventory::Host;
use semver::Version;
use serde::Deserialize;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The number of entries that are added at once. The members take turns, so that none of them falls behind.
const BATCH: u64 = 500;
/// How long to wait for a leader, or for a member's file after the last entry.
const PATIENCE: Duration = Duration::from_secs(30);

/// A larger log, in bytes, is not downloaded to find out whether the entries are needed.
const MAX_LOG: u64 = 512 << 20;

/// If members are to run the next minor version, have them take raft snapshots.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TakeRaftSnapshots {}

/// The number of entries after which a member takes a raft snapshot, with the options that its process has.
fn snapshot_count(facts: &HostFacts, version: &Version) -> u64 {
    let variable = environment_name("snapshot-count");
    let variables = facts.process.iter().flat_map(|process| &process.variables);
    let mut set = variables.filter_map(|line| line.strip_prefix(&variable)?.strip_prefix('=')?.parse().ok());
    // etcd takes 0 for the default.
    set.find(|count| *count > 0).unwrap_or(if version.minor < 6 { 100_000 } else { 10_000 })
}

/// The number of entries until the member has a raft snapshot that covers the log up to `front`. 0 if it has one.
/// `now` is the last entry.
fn missing(facts: &HostFacts, version: &Version, front: u64, now: u64) -> u64 {
    let covered = facts.data.as_ref().map_or(0, |data| data.raft_snapshot);
    if covered >= front {
        return 0;
    }
    // After a new entry, etcd compares the number of entries since the last snapshot.
    (covered + snapshot_count(facts, version) + 1).saturating_sub(now).max(1)
}

/// Whether the next version understands all entries that any member would replay. `None` if that cannot be found out.
async fn log_suits_next_minor(cluster: &Cluster<'_>, fleet: &Fleet, front: u64) -> Option<bool> {
    let mut snapshots = Vec::new();
    for (host, runs) in cluster.before_next_minor() {
        let covered = cluster.node(host).facts().required().ok()?.data.as_ref()?.raft_snapshot;
        snapshots.push((covered, host, runs.version.minor));
    }
    // The other members would replay only a part of this one's entries.
    let (covered, host, minor) = snapshots.into_iter().min_by_key(|(covered, ..)| *covered)?;
    let agreed: Version = fleet.member(host).await.ok()?.cluster_version().await.ok()?.parse().ok()?;
    if agreed.minor != minor || minor < 5 {
        return Some(false);
    }
    fleet.progress("controller", "take_raft_snapshots", format!("reading the write-ahead log of {}", host.name));
    let workspace = Workspace::from_environment(&cluster.inventory.cluster, &drop)?;
    let log = download_log_since(&workspace, &fleet.at(host), covered + 1, MAX_LOG).await.ok()??;
    tokio::task::spawn_blocking(move || log.suits_next_minor(minor, covered, front)).await.ok()
}

impl ControllerTask for TakeRaftSnapshots {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let Some(members) = cluster.members.as_deref() else { return Ok(Decision::Nothing) };
        let mut needed = 0;
        // 3.4 understands all entries of 3.3.
        for (host, runs) in cluster.before_next_minor().filter(|(_, runs)| !etcd::version::is_old(&runs.version)) {
            if !runs.answers {
                let reason = format!("member `{}` has to run etcd {} before it gets the next", host.name, runs.version);
                return Ok(Decision::unhealthy(reason, ObservedIn::Cluster));
            }
            let facts = cluster.node(host).facts().required()?;
            needed = needed.max(missing(facts, &runs.version, members.front(), members.front()));
        }
        if needed == 0 {
            return Ok(Decision::Nothing);
        }
        if !members.has_quorum() {
            return Ok(Decision::unhealthy("the members have no quorum", ObservedIn::Cluster));
        }
        let desired = &cluster.inventory.version;
        Ok(Decision::one(
            Change::Harmless,
            format!(
                "check that etcd {}.{} understands the write-ahead log, or else force raft snapshots with up to {needed} empty \
                 log entries",
                desired.major, desired.minor
            ),
        ))
    }

    /// The change is complete once every member has its snapshot. Clients have written more since then.
    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let behind: Vec<_> = cluster.before_next_minor().collect();
        let front = cluster.members.as_deref().map_or(0, ClusterHealth::front);
        if log_suits_next_minor(cluster, fleet, front).await == Some(true) {
            return Ok(());
        }
        let mut last_added = Instant::now();
        loop {
            let members = fleet.get_health_not_older_than(Some(Instant::now())).await?;
            let mut needed = 0;
            for (host, runs) in &behind {
                fleet.observe_again(host).await;
                needed = needed.max(missing(&*fleet.facts(host).await?, &runs.version, front, members.front()));
            }
            if needed == 0 {
                return Ok(());
            }
            let hosts = cluster.inventory.hosts.iter();
            let serving: Vec<&Host> =
                hosts.filter(|host| members.member(&host.name).is_some_and(MemberHealth::serves)).collect();
            let mut added = 0;
            for host in serving.iter().cycle() {
                let count = BATCH.min(needed - added);
                let batch = fleet.change_member(host, async |member| member.add_empty_entries(count).await).await;
                match batch {
                    // There may be a new leader soon.
                    Err(TaskError::Member { .. }) if last_added.elapsed() < PATIENCE => break,
                    batch => batch?,
                }
                added += count;
                fleet.progress("controller", "take_raft_snapshots", format!("{added} of {needed} empty log entries"));
                // Single entries only have etcd look again whether a snapshot is due.
                if needed > 1 {
                    last_added = Instant::now();
                }
                if added == needed {
                    break;
                }
            }
            if last_added.elapsed() > PATIENCE {
                let problem = "the members have not taken a raft snapshot";
                let hint = "`etcd-ha explain` checks all members; then run the same command again";
                return Err(TaskError::problem(ExitStatus::Unhealthy, problem, hint));
            }
            // etcd writes the file in the background.
            sleep(Duration::from_millis(100)).await;
        }
    }
}
