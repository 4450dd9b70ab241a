//! Measures what fills the database of a member or a backup.

use super::handle::Hosts;
use backup::keys::measure_usage;
use backup::take::download_snapshot;
use backup::{Notice, Notifier, Opened, Workspace};
use common::error::{Error, ExitStatus};
use diagnosis::usage::{Space, has_auto_compaction};
use etcd::api::Report;
use etcd::options::DEFAULT_QUOTA_BYTES;
use hosts::fleet::{TaskError, find_cluster_with_most_answers};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::safeguards::has_default_compaction;
use model::cluster::space::{Database, KEPT, has_room, known_quota, quota_in_settings};
use model::desired::safeguards::compacts_early;
use std::cmp::Reverse;
use tokio::sync::watch;

impl Hosts {
    /// Reads the backup of this name, or else a member's snapshot. `stop` ends it at once.
    pub async fn usage(
        &self,
        backup: Option<&str>,
        tell: &dyn Fn(Notice),
        stop: watch::Receiver<bool>,
    ) -> Result<Space, Error> {
        self.with_backups(tell, stop, async |backups| match backup {
            Some(name) => Ok(self.space_in(backups.workspace.notifier, &backups.open_to_read(name).await?).await?),
            None => Ok(self.space_of_member(backups.workspace).await?),
        })
        .await
    }

    /// Measures a snapshot, against the inventory's lowest quota.
    async fn space_in(&self, notifier: Notifier<'_>, opened: &Opened) -> Result<Space, TaskError> {
        let settings = || self.inventory().hosts.iter().map(|host| &host.settings);
        let auto_compaction = settings().next().is_some() && settings().all(has_auto_compaction);
        let inventory = self.inventory();
        let compacts_early = inventory.hosts.iter().any(|host| compacts_early(inventory, host));
        let (usage, objects) = measure_usage(notifier, opened).await?;
        let revisions = opened.contents.newest - opened.keys.compacted.max(1);
        let is_short = revisions < 2 * KEPT;
        Ok(Space {
            source: opened.name.clone(),
            revision: opened.contents.newest,
            usage,
            objects,
            quota: settings().map(quota_in_settings).min().unwrap_or(DEFAULT_QUOTA_BYTES),
            largest: 0,
            alarm: false,
            auto_compaction,
            compacts_early,
            is_short_and_old: is_short && revisions.unsigned_abs() >= 2 * opened.keys.count(),
            keeps_history: auto_compaction || is_short,
        })
    }

    async fn space_of_member(&self, workspace: &Workspace<'_>) -> Result<Space, TaskError> {
        let members = self.fleet.health_cache.get_health_without_strays().await?;
        let (name, report) = source(&members)?;
        if let Some(split) = self.fleet.health_cache.find_split().await {
            workspace.notifier.warn(format!("{split}\n    only the database of {name} is measured"));
        }
        let host = self.inventory().hosts.iter().find(|host| host.name == name);
        let host = host.ok_or_else(|| TaskError::Unobserved { host: name.to_owned() })?;
        let space = self.space_in(workspace.notifier, &download_snapshot(&self.fleet, workspace, host).await?).await?;
        // The inventory may have a quota that is not deployed yet.
        let facts = self.fleet.facts(host).await.ok();
        let quota = known_quota(report, facts.as_deref()).unwrap_or(space.quota);
        // This only shapes the advice. A compaction asks for the API server again.
        let has_api_server = async { self.fleet.member(host).await.ok()?.has_api_server().await.ok() };
        let is_tight = space.is_short_and_old && !has_room(report.status.db_in_use, quota);
        let database =
            Database { size: report.status.db_size, in_use: report.status.db_in_use, quota, refuses_writes: false };
        let keeps_default_day =
            facts.as_deref().is_some_and(has_default_compaction) && !database.is_short_of_room_for_history();
        let keeps_history =
            (space.keeps_history && !is_tight) || keeps_default_day || has_api_server.await == Some(true);
        Ok(Space { quota, keeps_history, largest: members.largest_database(), alarm: members.is_full(), ..space })
    }
}

/// The host to read from: that of the serving follower with the largest database, if there is one. Unlike for a backup, a
/// member without a leader will do.
fn source(members: &ClusterHealth) -> Result<(&str, &Report), TaskError> {
    let main = find_cluster_with_most_answers(members);
    let answers = members.members.iter().filter_map(|member| Some((member, member.probe.report.as_ref().ok()?)));
    // A learner sends no snapshot.
    let best = answers.filter(|(_, report)| !report.status.learner).min_by_key(|(member, Report { status, .. })| {
        (Some(status.cluster) != main, !member.serves(), status.leader == Some(status.member), Reverse(status.db_size))
    });
    best.map(|(member, report)| (member.probe.host.as_str(), report)).ok_or_else(|| {
        let states: Vec<String> = members.members.iter().map(MemberHealth::line).collect();
        let problem = format!("no member can send its database:\n    {}", states.join("\n    "));
        let hint = "`etcd-ha explain` says what to repair; `etcd-ha usage latest` reads the newest backup instead";
        TaskError::problem(ExitStatus::Unhealthy, problem, hint)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::State::*;
    use model::cluster::testing::cluster;

    #[test]
    fn a_follower_is_read_if_one_serves() {
        for (states, want) in [
            (&[Leads, Follows, Follows][..], Some("node02")),
            (&[Leads, NoLeader, Follows], Some("node03")),
            (&[Elsewhere, Leads, Follows], Some("node03")),
            (&[Leads], Some("node01")),
            (&[Down, NoLeader, Down], Some("node02")),
            (&[Down, Down, Down], None),
        ] {
            assert_eq!(source(&cluster(states)).ok().map(|(host, _)| host), want);
        }
    }
}
