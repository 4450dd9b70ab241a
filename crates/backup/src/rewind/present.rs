//! What the members have when their log is saved. A replay that continues to this point has to arrive at the same hash.

use crate::live::identity::identify_live_cluster;
use crate::live::source::reported_status;
use crate::workspace::Notifier;
use common::error::line;
use etcd::api::{CallError, KeyHash};
use etcd::identity::ClusterId;
use futures::future::join_all;
use hosts::fleet::{FactsCache, HealthCache, MemberClients, TaskError};
use model::cluster::bootstrap::Found;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::inventory::{Host, Inventory};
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
    pub async fn begin(
        inventory: &Inventory,
        facts_cache: &FactsCache,
        health_cache: &HealthCache,
        cluster_id: String,
        hosts: &[&Host],
    ) -> Self {
        let time = OffsetDateTime::now_utc();
        let version = find_oldest_running_version(inventory, facts_cache, health_cache, hosts).await;
        Self { time, cluster_id, version, index: 0, revision: None, has_quorum: false, witnesses: Vec::new() }
    }

    /// Records in `self` the revision and the log index of the first of `hosts` whose member answers.
    /// Returns the members that have reached this revision, and so can be asked for their hashes at it.
    /// If the cluster's health cannot be read, it only warns: the revision stays unknown, and the result is empty.
    pub async fn read_revision(
        &mut self,
        clients: &MemberClients,
        health_cache: &HealthCache,
        notifier: Notifier<'_>,
        hosts: &[&Host],
    ) -> Vec<NamedClient> {
        let members = match health_cache.get().await {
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
            let Some(answer) = ask_for_revision(clients, &members, host).await else { continue };
            let is_first_answer = self.revision.is_none();
            if is_first_answer {
                self.revision = Some(answer.revision);
                self.index = answer.applied_index;
                self.has_quorum = answer.has_quorum;
            }
            if self.revision.is_some_and(|recorded| answer.revision >= recorded) {
                up_to_date.push(NamedClient { member: host.name.clone(), client: answer.client });
            }
        }
        up_to_date
    }

    /// The cluster's newest revision, or the highest number if that is unknown.
    pub fn last_revision(&self) -> i64 {
        self.revision.filter(|_| self.has_quorum).unwrap_or(i64::MAX)
    }
}

/// How far a member has got, and the connection to that member.
struct RevisionAnswer {
    client: MemberClient,
    revision: i64,
    applied_index: u64,
    /// Whether a quorum has confirmed the revision.
    has_quorum: bool,
}

/// Asks the member on `host` for its revision. `None` if the member did not answer the health check, or does not answer now.
async fn ask_for_revision(clients: &MemberClients, members: &ClusterHealth, host: &Host) -> Option<RevisionAnswer> {
    let health = members.member(&host.name)?;
    let report = health.probe.report.as_ref().ok()?;
    let client = clients.get(host).await.ok()?;
    let has_quorum = health.serves();
    // The acknowledged revision is never stale, but reading it needs a quorum.
    let revision =
        if has_quorum { client.acknowledged_revision().await.ok()? } else { client.revision().await.ok()? };
    Some(RevisionAnswer { client, revision, applied_index: report.status.applied_index, has_quorum })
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

/// Returns the ID of the live cluster: the one that the hosts are meant to run. `None` if that is unknown.
/// If the hosts are split into rival clusters (sides), this chooses one and warns. It prefers a side that serves clients.
async fn choose_live_cluster(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    health_cache: &HealthCache,
    notifier: Notifier<'_>,
) -> Option<ClusterId> {
    if let Some(live) = identify_live_cluster(inventory, facts_cache, health_cache).await {
        return Some(ClusterId(live.cluster));
    }
    let split = health_cache.find_split().await?;
    // Without the members' health, the first side is taken. The warning names it.
    let members = health_cache.get().await.ok();
    let serving_side = members.and_then(|members| split.default_side(&members));
    let side = serving_side.or(split.sides.first())?;
    notifier.warn(format!("{split}\n    only the log of {side} is read"));
    Some(side.cluster)
}

/// A host that has a write-ahead log.
struct HostWithLog<'a> {
    host: &'a Host,
    /// `None` if the host's files do not tell their cluster.
    cluster: Option<ClusterId>,
}

/// Lists the hosts that have a write-ahead log, of any cluster. A host that does not answer is skipped with a warning.
async fn list_hosts_with_log<'a>(
    inventory: &'a Inventory,
    facts_cache: &FactsCache,
    notifier: Notifier<'_>,
) -> Vec<HostWithLog<'a>> {
    let mut hosts = Vec::new();
    for host in &inventory.hosts {
        match facts_cache.get_or_observe(host).await {
            Ok(facts) if facts.has_wal() => {
                let data_on_host = Found::on(host, &facts);
                hosts.push(HostWithLog { host, cluster: data_on_host.cluster() });
            }
            Ok(_without_log) => {}
            Err(error) => notifier.warn(line(&error)),
        }
    }
    hosts
}

/// Chooses the cluster whose log is read: `live_cluster` if a host has its log, or else the cluster with the most logs.
/// If no log tells its cluster, the choice stays `live_cluster`. `None` stands for an unknown cluster.
fn choose_cluster_to_read(live_cluster: Option<ClusterId>, hosts: &[HostWithLog<'_>]) -> Option<ClusterId> {
    let log_clusters: Vec<ClusterId> = hosts.iter().filter_map(|host| host.cluster).collect();
    let has_live_log = live_cluster.is_some_and(|live| log_clusters.contains(&live));
    if has_live_log || log_clusters.is_empty() {
        return live_cluster;
    }
    let count_logs = |cluster: &ClusterId| log_clusters.iter().filter(|other| *other == cluster).count();
    log_clusters.iter().copied().max_by_key(count_logs)
}

/// Chooses a cluster, usually the live one, and finds the hosts that have its write-ahead log. The best host to read comes first.
pub(super) async fn find_log_holders<'a>(
    inventory: &'a Inventory,
    facts_cache: &FactsCache,
    health_cache: &HealthCache,
    notifier: Notifier<'_>,
) -> LogHolders<'a> {
    let live_cluster = choose_live_cluster(inventory, facts_cache, health_cache, notifier).await;
    let mut candidates = list_hosts_with_log(inventory, facts_cache, notifier).await;
    let cluster = choose_cluster_to_read(live_cluster, &candidates);
    // A damaged log may not tell its cluster. It can still be the right one, so its host is kept.
    candidates.retain(|candidate| candidate.cluster.is_none() || candidate.cluster == cluster);
    let mut hosts: Vec<&Host> = candidates.into_iter().map(|candidate| candidate.host).collect();
    // The health only decides the order. Without it, the hosts are read in that of the inventory.
    if let Ok(members) = health_cache.get().await {
        sort_for_reading(&mut hosts, &members);
    }
    LogHolders { cluster_id: cluster.map(|id| id.to_string()).unwrap_or_default(), hosts }
}

/// Sorts hosts by whose log to read first. Members that serve clients come before those that are out of service.
/// In each group a leader comes last, since it has the most load. Out of service, a member that has applied more is preferred.
fn sort_for_reading(hosts: &mut [&Host], members: &ClusterHealth) {
    /// Earlier variants sort first, and `false` sorts before `true`.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum ReadingOrder {
        Serving { is_leader: bool },
        OutOfService { is_leader: bool, applied_index: Reverse<Option<u64>> },
    }
    hosts.sort_by_key(|host| {
        let status = reported_status(members, host);
        let serves = members.member(&host.name).is_some_and(MemberHealth::serves);
        let is_leader = status.is_some_and(|status| status.leader == Some(status.member));
        if serves {
            ReadingOrder::Serving { is_leader }
        } else {
            ReadingOrder::OutOfService { is_leader, applied_index: Reverse(status.map(|status| status.applied_index)) }
        }
    });
}

/// Finds the oldest etcd release that one of these hosts runs. If none tells, it is the inventory's.
pub(super) async fn find_oldest_running_version(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    health_cache: &HealthCache,
    hosts: &[&Host],
) -> Version {
    let members = health_cache.get().await.ok();
    let all_facts = join_all(hosts.iter().map(|host| facts_cache.get_or_observe(host))).await;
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
    versions.into_iter().min().unwrap_or_else(|| inventory.version.clone())
}

/// Whether all these members have reported the same hash of their keys.
fn have_same_hash(witnesses: &[Witness]) -> bool {
    witnesses.windows(2).all(|pair| pair[0].hash == pair[1].hash)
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
        if witnesses.len() == WITNESSES && have_same_hash(&witnesses) {
            break;
        }
    }
    witnesses
}
