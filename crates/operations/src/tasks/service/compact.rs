//! `compact`: drops old revisions if nothing else does, or if the database is full.

use crate::tasks::{ControllerTask, Decision, ObservedIn};
use etcd::api::CallError;
use etcd::options::environment_name;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::health::MemberHealth;
use model::cluster::safeguards::has_default_compaction;
use model::cluster::space::{DEFAULT_RETENTION, Database, KEPT, RETENTION, enables_auto_compaction, has_room};
use model::cluster::{Change, Cluster, Needs};
use model::host::HostFacts;
use model::inventory::Host;
use rpc::MemberClient;
use serde::Deserialize;
use tokio::time::Instant;

/// Compact the history if nothing else does, or if the database is full.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compact {
    /// `None` until the world has asked a member that serves.
    #[serde(skip)]
    pub history: Option<History>,
}

/// The revisions that the cluster has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct History {
    pub newest: i64,
    /// Whether there is a revision before the newest.
    pub has_earlier: bool,
    /// Whether there are more than twice as many as are kept. So the next run does not compact again at once.
    pub is_long: bool,
    /// Whether there are at least twice as many revisions as keys, so that most of them are outdated.
    pub is_mostly_old: bool,
    /// Whether an API server of Kubernetes compacts it. Another compaction would end that server's watches.
    pub has_api_server: bool,
}

impl History {
    async fn of(member: &MemberClient) -> Result<Self, CallError> {
        let newest = member.acknowledged_revision().await?;
        let (has_earlier, is_long, has_api_server) = tokio::try_join!(
            member.has_revision(newest - 1),
            member.has_revision(newest - 2 * KEPT),
            member.has_api_server()
        )?;
        // Without the number of keys, a short history is not known to be mostly old, and is kept.
        let keys = if is_long || has_api_server { None } else { member.count_keys(0).await.ok() };
        let is_mostly_old = match keys {
            Some(keys) => member.has_revision(newest.saturating_sub_unsigned(2 * keys)).await?,
            None => false,
        };
        Ok(Self { newest, has_earlier, is_long, is_mostly_old, has_api_server })
    }
}

/// Whether the host's member compacts by itself when it leads: by the options of its process or, without those, by the inventory.
/// The default counts only while there is room, since a day of history may not fit.
fn compacts_itself(cluster: &Cluster<'_>, host: &Host) -> bool {
    let facts = cluster.node(host).facts().required().ok();
    let variable = environment_name(RETENTION);
    let retention = match facts.and_then(HostFacts::process_variables) {
        Some(variables) => variables.iter().find_map(|line| line.strip_prefix(&variable)?.strip_prefix('=')),
        None => host.settings.get(RETENTION).map(String::as_str),
    };
    let is_default = retention == Some(DEFAULT_RETENTION) && facts.is_some_and(has_default_compaction);
    if is_default {
        return !is_short_of_room(cluster);
    }
    retention.is_some_and(enables_auto_compaction)
}

fn is_short_of_room(cluster: &Cluster<'_>) -> bool {
    let mut databases = cluster.inventory.hosts.iter().filter_map(|host| Database::of(cluster, host));
    databases.any(|database| database.is_short_of_room_for_history())
}

/// Whether the cluster refuses writes, and free pages alone do not make room.
fn is_urgent(cluster: &Cluster<'_>) -> bool {
    let mut databases = cluster.inventory.hosts.iter().filter_map(|host| Database::of(cluster, host));
    databases.any(|database| database.needs_compaction())
}

/// Whether keys and history nearly fill the quota, and keeping the usual number of revisions may free nothing.
fn is_tight(cluster: &Cluster<'_>, history: History) -> bool {
    let mut databases = cluster.inventory.hosts.iter().filter_map(|host| Database::of(cluster, host));
    history.has_earlier
        && history.is_mostly_old
        && !history.is_long
        && !history.has_api_server
        && databases.any(|database| !has_room(database.in_use, database.quota))
}

impl Compact {
    /// The task with the cluster's history, which no other task needs.
    pub(crate) async fn informed(fleet: &Fleet) -> Result<Self, TaskError> {
        let members = fleet.get_health_not_older_than(None).await?;
        let serves = |host: &&Host| members.member(&host.name).is_some_and(MemberHealth::serves);
        let Some(host) = fleet.inventory.hosts.iter().find(serves) else { return Ok(Self { history: None }) };
        let history = History::of(&fleet.member(host).await?).await;
        Ok(Self { history: Some(history.map_err(|source| TaskError::Member { member: host.name.clone(), source })?) })
    }
}

impl ControllerTask for Compact {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if cluster.members.as_deref().is_some_and(|members| !members.has_quorum()) {
            return Ok(Decision::unhealthy("the members have no quorum", ObservedIn::Cluster));
        }
        let Some(history) = self.history else { return Ok(Decision::Nothing) };
        if is_urgent(cluster) {
            let text = "compact the whole history, since the database is full: watches that lag have to start over";
            // Members may still be working on the compaction of a run that was killed. The probe waits for that.
            return Ok(if history.has_earlier { Decision::one(Change::Compact, text) } else { Decision::Probe });
        }
        if is_tight(cluster, history) {
            let text =
                "compact the whole history, since the database is nearly full: watches that lag have to start over";
            return Ok(Decision::one(Change::Compact, text));
        }
        let mut hosts = cluster.inventory.hosts.iter();
        let is_automatic = hosts.any(|host| compacts_itself(cluster, host));
        if is_automatic || history.has_api_server || !history.is_long {
            return Ok(Decision::Nothing);
        }
        let text =
            format!("compact the history except for the last {KEPT} revisions, and defragment if that frees enough");
        Ok(Decision::one(Change::Compact, text))
    }

    /// The members have confirmed it. Clients have written more since then.
    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let Some(history @ History { newest, has_earlier, .. }) = self.history else { return Ok(()) };
        let revision = if is_urgent(cluster) || is_tight(cluster, history) { newest } else { newest - KEPT };
        let hosts = || cluster.inventory.hosts.iter().filter(|host| cluster.node(host).serves());
        if has_earlier {
            for host in hosts() {
                fleet.recorder.record_start(host, &fleet.connection(host).await?).await?;
            }
        }
        // Each call waits for one member, which then commits. A member counts pages as free only some commits later.
        for _ in 0..3 {
            for host in hosts() {
                fleet.change_member(host, async |member| member.compact(revision).await).await?;
            }
        }
        fleet.cluster(Some(Instant::now())).await.map(drop)
    }
}
