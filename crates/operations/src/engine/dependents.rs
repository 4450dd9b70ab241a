//! Brings back the units that depend on etcd. Playbooks do not list this step, so no copy can omit it.

use super::World;
use super::failure::Failure;
use super::step::Steps;
use crate::tasks::{Decision, HostTaskKind};
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::cluster::{Change, Cluster, HostNode};
use model::inventory::Host;

impl<W: World> Steps<'_, W> {
    /// Notes the hosts that have dependent units, and that the run may change. The others need no further observation.
    pub fn find_dependents(&self, cluster: &Cluster<'_>) {
        let limit = self.engine.limit;
        for (host, facts) in cluster.observed().filter(|(host, _)| limit.is_empty() || limit.contains(&host.name)) {
            if !facts.unit.dependents.is_empty() || !facts.service.stopped_dependents.is_empty() {
                self.with_dependents.borrow_mut().insert(host.name.clone());
            }
        }
    }

    /// Stops the dependent units in a member's turn, while the member still serves.
    pub async fn stop_dependents(&self, change: Change, node: &HostNode<'_>) -> Result<(), TaskError> {
        let task = HostTaskKind::stop_dependents();
        let is_orderly = self.rolling.get() && matches!(change, Change::Restart | Change::Stop | Change::Reboot);
        if is_orderly && let Decision::Do(own, _) = task.check(node)? {
            self.apply(&task, own, node).await?;
        }
        Ok(())
    }

    /// Starts the dependent units on this host if its member is back, and waits until they are active.
    pub async fn start_dependents(&self, host: &Host) -> Option<Failure> {
        if !self.with_dependents.borrow().contains(&host.name) {
            return None;
        }
        let task = HostTaskKind::start_dependents();
        let due = match self.engine.world.facts(host).await {
            Ok(facts) if facts.service.stopped_dependents.is_empty() => return None,
            Ok(_) => self.due(host, &task).await,
            Err(error) => Err(error),
        };
        match due {
            Ok(Some(_)) => self.on_host(host, &task).await.err(),
            Ok(None) => None,
            Err(error) => {
                let reason = common::error::line(&error);
                let warning =
                    format!("the units that depend on etcd may be stopped; `etcd-ha start` starts them: {reason}");
                self.record.warn(&host.name, vec![warning]);
                None
            }
        }
    }

    /// Starts the dependent units on all hosts at the end of a playbook. Members may have been stopped outside of a turn, or by an
    /// earlier run.
    pub async fn start_all_dependents(&self, failures: &mut Vec<Failure>) {
        if failures.iter().any(|failure| failure.source.is_of_lock()) {
            return;
        }
        let hosts: Vec<&Host> = self
            .engine
            .inventory
            .hosts
            .iter()
            .filter(|host| self.with_dependents.borrow().contains(&host.name))
            .collect();
        if failures.is_empty() && self.touched.get() && !self.stopped() {
            join_all(hosts.iter().map(|host| self.wait_for_member_with_dependents(host))).await;
        }
        failures.extend(join_all(hosts.iter().map(|host| self.start_dependents(host))).await.into_iter().flatten());
    }

    /// Waits for a starting member whose dependent units are stopped. A playbook need not wait for each member that it starts.
    async fn wait_for_member_with_dependents(&self, host: &Host) {
        // `start_dependents` follows, and warns about a host that cannot be observed.
        let Ok(facts) = self.engine.world.facts(host).await else { return };
        if facts.service.stopped_dependents.is_empty() || facts.restores.fenced || !facts.unit.comes_up() {
            return;
        }
        if self.verify(host, &HostTaskKind::wait_healthy()).await.is_err() {
            let warning = "etcd is not healthy yet; once it is, `etcd-ha start` starts the units that depend on it";
            self.record.warn(&host.name, vec![warning.to_owned()]);
        }
    }
}
