//! `disarm_alarm`: makes a cluster accept writes again after its database was full.

use crate::tasks::{ControllerTask, Decision};
use diagnosis::cause::Obstacle;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::gate::FirstStep;
use model::cluster::space::{Database, has_room, quota_in_settings, quota_in_use};
use model::cluster::{Change, Cluster, Needs};
use model::inventory::Host;
use serde::Deserialize;

/// If the database was full and every member has room again, have the cluster accept writes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DisarmAlarm {
    /// Judge by the quota with which the members run, after `compact` and `defragment`.
    #[serde(default)]
    pub in_force: bool,
}

const DISARM: &str = "disarm the alarm NOSPACE, so that the cluster accepts writes again";

/// Fails if a database is too large for the quota with which its member runs.
fn require_room(cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let databases = cluster.inventory.hosts.iter().filter_map(|host| Some((&host.name, Database::of(cluster, host)?)));
    let full = databases.filter(|(_, database)| database.is_full());
    let Some((host, database)) = full.max_by_key(|(_, database)| database.in_use) else { return Ok(()) };
    Err(Obstacle::StillFull {
        host: host.clone(),
        size: database.size,
        quota: database.quota,
        of_live_keys: database.needs_compaction(),
    }
    .into())
}

impl ControllerTask for DisarmAlarm {
    fn needs(&self) -> Needs {
        Needs { members: self.in_force, ..Needs::default() }
    }

    /// Uses the quota in the inventory, so that a plan shows the change before the members have that quota.
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if self.in_force {
            require_room(cluster)?;
        }
        let Some(members) = cluster.members.as_deref().filter(|members| members.is_full()) else {
            return Ok(Decision::Nothing);
        };
        let quotas = cluster.inventory.hosts.iter().map(|host| quota_in_settings(&host.settings));
        match members.no_room_in(quotas.min().unwrap_or_default()) {
            Some(full) if !self.in_force => {
                let problem = format!("{full}, and the cluster refuses writes");
                Err(Obstacle::Unsound { findings: vec![problem], step: FirstStep::RaiseQuota(full) }.into())
            }
            _ => Ok(Decision::one(Change::AllowWrites, DISARM)),
        }
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let mut hosts: Vec<&Host> = fleet.inventory.hosts.iter().collect();
        if self.in_force {
            // The planner has decided that space may be freed without the hosts that cannot be reached.
            hosts.retain(|host| cluster.node(host).is_observed());
        }
        // `--limit` may have left out some members, which still run with their old quota.
        for host in &hosts {
            let facts = fleet.facts(host).await?;
            let member = cluster.members.as_deref().and_then(|members| members.member(&host.name));
            let report = member.and_then(|member| member.probe.report.as_ref().ok());
            let quota = quota_in_use(report, facts.process.as_ref().map(|process| &process.variables));
            if !report.is_some_and(|report| has_room(report.status.db_size, quota)) {
                return Err(Obstacle::OldQuota { host: host.name.clone() }.into());
            }
        }
        let Some(host) = hosts.first() else { return Ok(()) };
        // The call tests a write after it has disarmed the alarm, and can fail then.
        fleet.count_write();
        fleet.change_member(host, async |member| member.disarm_nospace().await).await
    }
}
