//! Watches the other members while one is changed. The first one with etcd 3.6 may take others for removed and turn them away.

use super::step::Steps;
use super::world::World;
use crate::tasks::{ObservedIn, Waiting, was_turned_away};
use common::error::ExitStatus;
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::cluster::Needs;
use model::cluster::health::ClusterHealth;
use model::inventory::Host;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The interval at which the other hosts are observed. Most members are ready before the first time.
const INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two observations of members that systemd is starting again.
const PAUSE: Duration = Duration::from_millis(400);

impl<W: World> Steps<'_, W> {
    /// Remembers the members that serve before the one on `host` is changed.
    pub fn remember_serving(&self, host: &Host, members: &ClusterHealth) {
        let others = members.members.iter().filter(|member| member.serves() && member.probe.host != host.name);
        *self.served.borrow_mut() = others.map(|member| member.probe.host.clone()).collect();
    }

    /// Observes the other hosts if the last time is longer ago than [`INTERVAL`].
    ///
    /// # Errors
    /// The changed member turns away one that served before.
    pub async fn watch_others(&self) -> Result<(), TaskError> {
        let Some(mut member) = self.disrupted.get().filter(|member| member.others_seen.elapsed() >= INTERVAL) else {
            return Ok(());
        };
        let served = self.served.borrow().clone();
        let result = self.are_up(&served).await;
        member.others_seen = Instant::now();
        self.disrupted.set(Some(member));
        result.map(drop)
    }

    /// Whether the members on these hosts run. Hosts that cannot be observed have another problem than this change.
    async fn are_up(&self, names: &BTreeSet<String>) -> Result<bool, TaskError> {
        let hosts = self.engine.inventory.hosts.iter().filter(|host| names.contains(&host.name));
        let observations = hosts.map(async |host| {
            self.engine.world.forget(host, false).await;
            Some((host, self.engine.world.facts(host).await.ok()?))
        });
        let mut up = true;
        for (host, facts) in join_all(observations).await.into_iter().flatten() {
            if was_turned_away(&facts) {
                return Err(TaskError::TurnsAway { host: host.name.clone() });
            }
            up &= !facts.unit.comes_up();
        }
        Ok(up)
    }

    /// Waits until systemd has started the members again that served before this change, and have exited since then.
    ///
    /// # Errors
    /// The changed member turns one of them away.
    pub async fn wait_for_others(&self, host: &Host) -> Result<(), TaskError> {
        let needs = Needs { members: true, ..Needs::default() };
        let (limit, mut since) = (self.limit(), None);
        while let Ok(cluster) = self.engine.world.observe(Some(host), needs, since).await {
            let answers = |host: &str| {
                let members = cluster.members.as_deref();
                members.and_then(|members| members.member(host)).is_none_or(|member| member.probe.report.is_ok())
            };
            let silent: BTreeSet<String> = self.served.borrow().iter().filter(|host| !answers(host)).cloned().collect();
            if self.are_up(&silent).await? || self.skip_wait().await {
                break;
            }
            let reason = "systemd is starting other members again".to_owned();
            self.record.progress(&host.name, "wait_healthy", &format!("waiting: {reason}"));
            let waiting = Waiting { reason, observed_in: ObservedIn::Host, exit: ExitStatus::Unhealthy };
            if self.pause(PAUSE, limit, &waiting).await.is_err() {
                break;
            }
            since = Some(Instant::now());
        }
        Ok(())
    }
}
