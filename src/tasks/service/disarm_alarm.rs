//! `disarm_alarm`: makes a cluster accept writes again after its database was full.

use crate::cluster::space::{has_room, quota_in_settings, quota_in_use};
use crate::cluster::{Change, Cluster};
use crate::fleet::{Fleet, TaskError};
use crate::tasks::{ControllerTask, Decision};
use common::error::ExitStatus;
use serde::Deserialize;

/// If the database was full and every member has room again, have the cluster accept writes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DisarmAlarm {}

impl ControllerTask for DisarmAlarm {
    /// Uses the quota in the inventory, so that a plan shows the change before the members have that quota.
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let Some(members) = cluster.members.as_deref().filter(|members| members.is_full()) else {
            return Ok(Decision::Nothing);
        };
        let quotas = cluster.inventory.hosts.iter().map(|host| quota_in_settings(&host.settings));
        match members.no_room_in(quotas.min().unwrap_or_default()) {
            Some(full) => {
                let problem = format!("{full}, and the cluster refuses writes");
                Err(TaskError::problem(ExitStatus::Unhealthy, problem, full.cure()))
            }
            None => {
                let text = "disarm the alarm NOSPACE, so that the cluster accepts writes again";
                Ok(Decision::one(Change::Harmless, text))
            }
        }
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        // `--limit` may have left out some members, which still run with their old quota.
        for host in &fleet.inventory.hosts {
            let facts = fleet.facts(host).await?;
            let member = cluster.members.as_deref().and_then(|members| members.member(&host.name));
            let report = member.and_then(|member| member.probe.report.as_ref().ok());
            let quota = quota_in_use(report, facts.process.as_ref().map(|process| &process.variables));
            if !report.is_some_and(|report| has_room(report.status.db_size, quota)) {
                let problem =
                    format!("the cluster refuses writes, and member `{}` does not have its new quota yet", host.name);
                let hint = "run `etcd-ha deploy` for all members, without `--limit`";
                return Err(TaskError::problem(ExitStatus::Unhealthy, problem, hint));
            }
        }
        let Some(host) = fleet.inventory.hosts.first() else { return Ok(()) };
        fleet.change_member(host, async |member| member.disarm_nospace().await).await
    }
}
