//! Collects all evidence for the verdict on a cluster: also that which the members' usual answers lack.

use crate::fleet::{Fleet, TaskError};
use common::boxed;
use etcd::api::{CallError, Report};
use futures::future::join_all;
use futures::{StreamExt as _, stream};
use model::cluster::bootstrap::Found;
use model::cluster::compare::{Answer, Comparison, shared_revision};
use model::cluster::health::ClusterHealth;
use model::cluster::space::known_quota;
use model::host::OtherHost;
use model::inventory::Host;
use rpc::MemberClient;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The size in bytes up to which a database is always hashed. A member reads all its data for a hash, which delays its writes.
const SMALL_DATABASE: u64 = 128 << 20;

/// The pause between two comparisons of the members.
pub(crate) const PAUSE: Duration = Duration::from_millis(300);

/// How long the end of a run waits for a member whose host has no SSH, and may be dead.
const RELAY_LIMIT: Duration = Duration::from_secs(3);

/// How closely the members' data is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// By revision and, if the database is small, by hash.
    Quick,
    /// By revision and by hash.
    Hashes,
}

/// The hosts whose members serve linearizable reads to this machine.
fn readable(health: &ClusterHealth) -> Vec<String> {
    health
        .reports()
        .filter(|(_, report)| report.read.is_ok() && !report.denied)
        .map(|(probe, _)| probe.host.clone())
        .collect()
}

fn is_small(health: &ClusterHealth) -> bool {
    health.reports().all(|(_, report)| report.status.db_in_use <= SMALL_DATABASE)
}

impl Fleet {
    /// The health of the cluster, after its members' data was compared. Uses the facts of the hosts that were observed.
    ///
    /// # Errors
    /// There are no certificates to ask the members with.
    #[boxed(?Send)]
    pub async fn verdict(&self, depth: Depth) -> Result<Arc<ClusterHealth>, TaskError> {
        self.require_known_formats()?;
        // The members may have been asked before their hosts were observed.
        let again = self.has_several_clusters().await;
        let health = self.standing_cluster(again.then(Instant::now)).await?;
        let (hosts, by_hash) = (readable(&health), depth == Depth::Hashes || is_small(&health));
        let mut compared = self.compared.lock().await;
        if !compared.current.as_ref().is_some_and(|(last, hashed)| *last == hosts && (*hashed || !by_hash)) {
            let (comparison, rivals) = tokio::join!(self.compare(&health, by_hash), self.rivals(&mut compared.silent));
            let at_quota = self.at_quota(&health).await;
            let observed = self.observed_hosts().await;
            let gone = observed.iter().filter(|(host, facts)| Found::runs_without_files(host, facts));
            let mut findings = self.findings.lock().await;
            findings.record(&comparison, &health);
            (findings.at_quota, findings.rivals) = (at_quota, rivals);
            findings.files_gone = gone.map(|(host, _)| host.name.clone()).collect();
            if by_hash {
                compared.hashed.clone_from(&hosts);
            }
            compared.current = Some((hosts, by_hash));
        }
        if let Some((_, cached)) = &mut *self.cluster.lock().await {
            *cached = Arc::new(ClusterHealth::clone(cached).with_findings(&*self.findings.lock().await));
        }
        self.cluster(None).await
    }

    /// The verdict at the end of a run. Members whose hosts have no SSH are asked through the other hosts, so it is not for the gate.
    ///
    /// # Errors
    /// There are no certificates to ask the members with.
    #[boxed(?Send)]
    pub async fn closing_verdict(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let health = self.verdict(Depth::Quick).await?;
        if health.reports().next().is_none() {
            return Ok(health);
        }
        let lacks_ssh = |host: &&Host| {
            health.member(&host.name).is_some_and(|member| matches!(member.probe.report, Err(CallError::Ssh(_))))
        };
        let ask =
            async |host| tokio::time::timeout(RELAY_LIMIT, self.answering(&[OtherHost::of(host)])).await.ok()?.pop();
        let answers = join_all(self.inventory.hosts.iter().filter(lacks_ssh).map(ask)).await;
        let answers: Vec<_> = answers.into_iter().flatten().collect();
        Ok(if answers.is_empty() { health } else { Arc::new(health.with_relayed(&answers)) })
    }

    /// Compares the members' hashes if one serves that the last such comparison has missed.
    pub(crate) async fn hash_all(&self, since: Option<Instant>) -> Result<(), TaskError> {
        let hosts = readable(&*self.standing_cluster(since).await?);
        let hashed = self.compared.lock().await.hashed.clone();
        if hosts.iter().all(|host| hashed.contains(host)) {
            Ok(())
        } else {
            self.verdict(Depth::Hashes).await.map(drop)
        }
    }

    /// The hosts whose database has reached the quota with which its member runs.
    async fn at_quota(&self, health: &ClusterHealth) -> Vec<String> {
        let mut full = Vec::new();
        for host in &self.inventory.hosts {
            let Some(Ok(report)) = health.member(&host.name).map(|member| &member.probe.report) else { continue };
            let facts = self.last_facts(host).await;
            if known_quota(report, facts.as_deref()).is_some_and(|quota| report.status.db_size >= quota) {
                full.push(host.name.clone());
            }
        }
        full
    }

    /// Compares the members' data at one revision. A compaction can disturb that, so a contradiction has to show twice.
    async fn compare(&self, health: &ClusterHealth, by_hash: bool) -> Comparison {
        let names = readable(health);
        let hosts: Vec<&Host> = self.inventory.hosts.iter().filter(|host| names.contains(&host.name)).collect();
        // etcd has the call for a hash since 3.3.
        let lacks_hash =
            |report: &Report| report.status.version.starts_with("3.1.") || report.status.version.starts_with("3.2.");
        let by_hash = by_hash && !health.reports().any(|(_, report)| lacks_hash(report));
        let at_once = if is_small(health) { hosts.len().max(1) } else { 1 };
        let (started, mut contradicted) = (Instant::now(), false);
        loop {
            let members = self.revisions(&hosts).await;
            let revision = shared_revision(&members.iter().flatten().map(|(_, own)| own.clone()).collect::<Vec<_>>());
            let answers = members.into_iter().map(async |member| match member {
                Err(error) => Answer::Failed(error),
                Ok((_, own)) if !own.contains(&revision) => Answer::Apart(*own.end()),
                Ok(_) if !by_hash || hosts.len() == 1 => Answer::SameRevision,
                Ok((member, own)) => hash_at(&member, revision, own.start() == own.end()).await,
            });
            let answers: Vec<Answer> = stream::iter(answers).buffered(at_once).collect().await;
            let answers: Vec<_> = hosts.iter().map(|host| host.name.clone()).zip(answers).collect();
            let comparison = Comparison::of(revision, &answers);
            let is_final = match comparison.contradiction() {
                Some(_) => std::mem::replace(&mut contradicted, true),
                None => !comparison.transient || started.elapsed() > self.options.call_limit,
            };
            if is_final {
                return comparison;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Each member with its revisions at two linearizable reads. All first reads end before the second ones begin.
    async fn revisions(&self, hosts: &[&Host]) -> Vec<Result<(MemberClient, RangeInclusive<i64>), CallError>> {
        let first = hosts.iter().map(async |host| {
            let member = self.member(host).await.map_err(|error| match error {
                TaskError::Member { source, .. } => source,
                error => CallError::Ssh(common::error::line(&error)),
            })?;
            Ok((member.acknowledged_revision().await?, member))
        });
        let second = join_all(first).await.into_iter().map(async |first: Result<_, CallError>| {
            let (first, member) = first?;
            let second = member.acknowledged_revision().await?;
            Ok((member, first..=second))
        });
        join_all(second).await
    }
}

/// A member's hash at a revision. For the revision of a compaction, as after a restore, etcd answers only if asked for the newest.
async fn hash_at(member: &MemberClient, revision: i64, is_idle: bool) -> Answer {
    if is_idle {
        match member.hash_and_revision(0).await {
            Ok((hash, newest)) if newest == revision => return Answer::Hash(hash),
            Ok(_) => {}
            Err(error) => return Answer::Failed(error),
        }
    }
    member.hash_kv(revision).await.map_or_else(Answer::Failed, Answer::Hash)
}
