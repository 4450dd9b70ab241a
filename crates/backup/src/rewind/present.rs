//! What the members have when their log is saved. A replay that continues to this point has to arrive at the same hash.

use crate::session::Backups;
use common::error::line;
use etcd::api::{CallError, KeyHash};
use etcd::identity::ClusterId;
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::Found;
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

impl Backups<'_> {
    /// The live cluster or, if the hosts are split, the side that a backup would save.
    async fn cluster_to_read(&self) -> Option<ClusterId> {
        if let Some(live) = self.live().await {
            return Some(ClusterId(live.cluster));
        }
        let split = self.fleet.split().await?;
        let members = self.fleet.standing_cluster(None).await.ok();
        let side = members.and_then(|members| split.default_side(&members)).or(split.sides.first())?;
        self.warn(format!("{split}\n    only the log of {side} is read"));
        Some(side.cluster)
    }

    /// The cluster's ID, and the hosts with its data: followers first, then the leader, then members that do not serve.
    pub(super) async fn log_holders(&self) -> (String, Vec<&Host>) {
        let live = self.cluster_to_read().await;
        let mut found = Vec::new();
        for host in &self.fleet.inventory.hosts {
            match self.fleet.facts(host).await {
                Ok(facts) if facts.has_wal() => found.push((host, Found::on(host, &facts).cluster())),
                Ok(_) => {}
                Err(error) => self.warn(line(&error)),
            }
        }
        let ids = || found.iter().filter_map(|(_, id)| *id);
        let cluster = ids().max_by_key(|id| (Some(*id) == live, ids().filter(|other| other == id).count())).or(live);
        // A damaged file does not tell its cluster.
        found.retain(|(_, id)| id.is_none() || *id == cluster);
        let members = self.fleet.standing_cluster(None).await.ok();
        found.sort_by_key(|(host, _)| {
            let member = members.as_ref().and_then(|members| members.member(&host.name));
            let status = member.and_then(|member| Some(&member.probe.report.as_ref().ok()?.status));
            let serves = member.is_some_and(|member| member.serves());
            let leads = status.is_some_and(|status| status.leader == Some(status.member));
            (!serves, leads, Reverse(status.filter(|_| !serves).map(|status| status.applied_index)))
        });
        (cluster.map(|id| id.to_string()).unwrap_or_default(), found.into_iter().map(|(host, _)| host).collect())
    }

    /// The oldest release that one of these hosts runs.
    pub(super) async fn running_version(&self, hosts: &[&Host]) -> Version {
        let members = self.fleet.standing_cluster(None).await.ok();
        let version = async |host: &Host| {
            let report = members.as_ref().and_then(|members| members.member(&host.name)?.probe.report.as_ref().ok());
            let facts = self.fleet.facts(host).await.ok()?;
            let found = facts.service.started.as_ref().and_then(|started| started.version.clone());
            report.and_then(|report| report.status.version.parse().ok()).or(found).or(facts.active_version())
        };
        let versions = join_all(hosts.iter().map(|host| version(host))).await;
        versions.into_iter().flatten().min().unwrap_or_else(|| self.fleet.inventory.version.clone())
    }

    /// The present without its hashes, and the members to ask for those.
    pub(super) async fn present(&self, cluster_id: String, hosts: &[&Host]) -> (Present, Vec<(String, MemberClient)>) {
        let (time, version) = (OffsetDateTime::now_utc(), self.running_version(hosts).await);
        let mut present =
            Present { time, cluster_id, version, index: 0, revision: None, has_quorum: false, witnesses: Vec::new() };
        let (members, mut clients) = (self.fleet.standing_cluster(None).await, Vec::new());
        let Ok(members) = members.inspect_err(|error| self.warn(line(error))) else { return (present, clients) };
        members.refusal_lines().into_iter().for_each(|warning| self.warn(warning));
        for host in hosts {
            let Some(health) = members.member(&host.name) else { continue };
            let Ok(report) = &health.probe.report else { continue };
            let Ok(client) = self.fleet.member(host).await else { continue };
            // After a linearizable read, a member has the revision that an earlier one has told.
            let revision = if health.serves() { client.acknowledged_revision().await } else { client.revision().await };
            if let Some(revision) = revision.ok().filter(|revision| Some(*revision) >= present.revision) {
                if present.revision.is_none() {
                    (present.revision, present.index) = (Some(revision), report.status.applied_index);
                    present.has_quorum = health.serves();
                }
                clients.push((host.name.clone(), client));
            }
        }
        (present, clients)
    }

    /// Asks one member after the other, since a hash delays the member's writes.
    pub(super) async fn hashes(&self, clients: Vec<(String, MemberClient)>, revision: i64) -> Vec<Witness> {
        let mut witnesses = Vec::new();
        for (member, client) in clients {
            if !witnesses.is_empty() {
                tokio::time::sleep(PAUSE).await;
            }
            match hash_at(&client, revision).await {
                Ok(KeyHash { hash, compacted }) => witnesses.push(Witness { member, hash, compacted }),
                Err(source) => self.warn(line(&TaskError::Member { member, source })),
            }
            if witnesses.len() == WITNESSES && witnesses.windows(2).all(|pair| pair[0].hash == pair[1].hash) {
                break;
            }
        }
        witnesses
    }
}
