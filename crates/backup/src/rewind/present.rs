//! What the members have when their log is saved. A replay that continues to this point has to arrive at the same hash.

use crate::live::identity::identify_live_cluster;
use crate::live::source::reported_status;
use crate::workspace::Notifier;
use common::error::line;
use etcd::api::{CallError, KeyHash};
use etcd::identity::ClusterId;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::bootstrap::Found;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::inventory::Host;
use rpc::MemberClient;
use semver::Version;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::time::Duration;
use time::OffsetDateTime;

/// So many members are asked for their hashes.
const WITNESSES: usize = 2;
/// In this time, a client that has given up on one member is served by the next.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Present {
    #[serde(with = "time::serde::rfc3339")]
    pub time: OffsetDateTime,
    pub cluster_id: String,
    /// The oldest release that a member runs.
    pub version: Version,
    /// A log that ends before this entry lacks writes.
    pub index: u64,
    /// `None` if no member tells it.
    pub revision: Option<i64>,
    /// Whether a quorum has confirmed that revision. Otherwise a log may have later ones.
    pub has_quorum: bool,
    pub witnesses: Vec<Witness>,
}

impl Present {
    /// Notes the time, and the version that these hosts run. The revision and the hashes are still unknown.
    pub async fn begin(fleet: &Fleet, cluster_id: String, hosts: &[&Host]) -> Self {
        let time = OffsetDateTime::now_utc();
        let version = find_oldest_running_version(fleet, hosts).await;
        Self { time, cluster_id, version, index: 0, revision: None, has_quorum: false, witnesses: Vec::new() }
    }

    /// Takes the cluster's present revision and log index from the first of `hosts` whose member answers.
    /// Returns the members that have reached this revision, and so can be asked for their hashes at it.
    /// If the cluster's health cannot be read, it only warns: the revision stays unknown, and the result is empty.
    pub async fn read_revision(&mut self, fleet: &Fleet, notifier: Notifier<'_>, hosts: &[&Host]) -> Vec<NamedClient> {
        let of_any_age = None;
        let members = match fleet.standing_cluster(of_any_age).await {
            Ok(members) => members,
            Err(error) => {
                notifier.warn(line(&error));
                return Vec::new();
            }
        };
        for warning in members.refusal_lines() {
            notifier.warn(warning);
        }
        let mut up_to_date = Vec::new();
        for host in hosts {
            let Some(health) = members.member(&host.name) else { continue };
            let Ok(report) = &health.probe.report else { continue };
            let Ok(client) = fleet.member(host).await else { continue };
            // A linearizable read makes the member catch up, but needs a quorum.
            let answer = if health.serves() { client.acknowledged_revision().await } else { client.revision().await };
            let Ok(revision) = answer else { continue };
            if self.revision.is_none() {
                self.revision = Some(revision);
                self.index = report.status.applied_index;
                self.has_quorum = health.serves();
            }
            if self.revision.is_some_and(|first_answer| revision >= first_answer) {
                up_to_date.push(NamedClient { member: host.name.clone(), client });
            }
        }
        up_to_date
    }

    /// The cluster's newest revision, or the highest number if that is unknown.
    pub fn last_revision(&self) -> i64 {
        self.revision.filter(|_| self.has_quorum).unwrap_or(i64::MAX)
    }
}

/// A member's hash at the present revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Witness {
    pub member: String,
    pub hash: u32,
    pub compacted: i64,
}

/// For the revision of a compaction, etcd answers with the hash from before it, or not at all. As the newest one, it works.
async fn hash_at(member: &MemberClient, revision: i64) -> Result<KeyHash, CallError> {
    if member.revision().await? == revision {
        let (hash, newest) = member.hash_and_revision(0).await?;
        if newest == revision {
            return Ok(hash);
        }
    }
    member.hash_kv(revision).await
}

pub(super) struct NamedClient {
    member: String,
    client: MemberClient,
}

/// The hosts that have a cluster's write-ahead log.
pub(super) struct LogHolders<'a> {
    /// Empty if it is unknown.
    pub cluster_id: String,
    /// The best one to read first.
    pub hosts: Vec<&'a Host>,
}

/// Returns the ID of the running cluster, whose log is read. If the hosts are split into several clusters (sides), it warns,
/// and chooses the first side that serves clients, or else the first of all. `None` if it finds neither a cluster nor a split.
async fn choose_cluster_to_read(fleet: &Fleet, notifier: Notifier<'_>) -> Option<ClusterId> {
    if let Some(live) = identify_live_cluster(fleet).await {
        return Some(ClusterId(live.cluster));
    }
    let split = fleet.health_cache.find_split().await?;
    let of_any_age = None;
    let members = fleet.standing_cluster(of_any_age).await.ok();
    let side = members.and_then(|members| split.default_side(&members)).or(split.sides.first())?;
    notifier.warn(format!("{split}\n    only the log of {side} is read"));
    Some(side.cluster)
}

/// Finds the hosts that have the write-ahead log of the running cluster or, if none has that, of the cluster that most logs name.
/// The best host to read comes first. A host that does not answer is skipped with a warning.
pub(super) async fn find_log_holders<'a>(fleet: &'a Fleet, notifier: Notifier<'_>) -> LogHolders<'a> {
    let running_cluster = choose_cluster_to_read(fleet, notifier).await;
    let mut host_clusters = Vec::new();
    for host in &fleet.inventory.hosts {
        match fleet.facts(host).await {
            Ok(facts) if facts.has_wal() => host_clusters.push((host, Found::on(host, &facts).cluster())),
            Ok(_) => {}
            Err(error) => notifier.warn(line(&error)),
        }
    }
    let ids: Vec<ClusterId> = host_clusters.iter().filter_map(|(_, id)| *id).collect();
    let most_common = ids.iter().copied().max_by_key(|id| ids.iter().filter(|other| *other == id).count());
    let has_running_log = running_cluster.is_some_and(|id| ids.contains(&id));
    let cluster = if has_running_log { running_cluster } else { most_common.or(running_cluster) };
    // A damaged file does not tell its cluster, so its host stays.
    host_clusters.retain(|(_, id)| id.is_none() || *id == cluster);
    let mut hosts: Vec<&Host> = host_clusters.into_iter().map(|(host, _)| host).collect();
    let of_any_age = None;
    if let Ok(members) = fleet.standing_cluster(of_any_age).await {
        sort_for_reading(&mut hosts, &members);
    }
    LogHolders { cluster_id: cluster.map(|id| id.to_string()).unwrap_or_default(), hosts }
}

/// Sorts hosts by whose log to read first: followers, then the leader, which has the most load, and then the members that do not
/// serve, beginning with the one that has applied most.
fn sort_for_reading(hosts: &mut [&Host], members: &ClusterHealth) {
    hosts.sort_by_key(|host| {
        let status = reported_status(members, host);
        let serves = members.member(&host.name).is_some_and(MemberHealth::serves);
        let leads = status.is_some_and(|status| status.leader == Some(status.member));
        let applied_index = if serves { None } else { status.map(|status| status.applied_index) };
        // `false` sorts before `true`.
        (!serves, leads, Reverse(applied_index))
    });
}

/// Finds the oldest etcd release that one of these hosts runs. If none tells, it is the inventory's.
pub(super) async fn find_oldest_running_version(fleet: &Fleet, hosts: &[&Host]) -> Version {
    let of_any_age = None;
    let members = fleet.standing_cluster(of_any_age).await.ok();
    let all_facts = join_all(hosts.iter().map(|host| fleet.facts(host))).await;
    let mut versions: Vec<Version> = Vec::new();
    for (host, facts) in hosts.iter().zip(all_facts) {
        let Ok(facts) = facts else { continue };
        // The member's own report is best. A silent member counts with the version that it started with, or the installed one.
        let status = members.as_ref().and_then(|members| reported_status(members, host));
        let reported: Option<Version> = status.and_then(|status| status.version.parse().ok());
        let started = facts.service.started.as_ref().and_then(|started| started.version.clone());
        let installed = facts.active_version();
        versions.extend(reported.or(started).or(installed));
    }
    versions.into_iter().min().unwrap_or_else(|| fleet.inventory.version.clone())
}

/// Asks members for the hash of their keys at `revision`. It stops if the first [`WITNESSES`] hashes agree, or else asks all.
/// A member that fails is skipped with a warning. Hashing delays a member's writes, so they are asked in turn, with a pause.
pub(super) async fn collect_hashes(notifier: Notifier<'_>, members: Vec<NamedClient>, revision: i64) -> Vec<Witness> {
    let mut witnesses = Vec::new();
    for NamedClient { member, client } in members {
        if !witnesses.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
        match hash_at(&client, revision).await {
            Ok(KeyHash { hash, compacted }) => witnesses.push(Witness { member, hash, compacted }),
            Err(source) => notifier.warn(line(&TaskError::Member { member, source })),
        }
        if witnesses.len() == WITNESSES && witnesses.windows(2).all(|pair| pair[0].hash == pair[1].hash) {
            break;
        }
    }
    witnesses
}
