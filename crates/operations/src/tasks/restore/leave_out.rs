//! `leave_out`: keeps the hosts that take no part in a restore from forming a second cluster. It disables those that can be reached,
//! and notes all of them on the other hosts, so that `status` looks for them.

use super::restoring::request;
use crate::tasks::scripts::LeaveOutScript;
use crate::tasks::service::start_dependents::stays_stopped;
use crate::tasks::service::stop::LIMIT;
use crate::tasks::{ControllerTask, Decision, ShortForm, Summary};
use common::error::{ExitStatus, Explain};
use hosts::fleet::{Fleet, TaskError, write_left_out_hosts};
use hosts::host::{Script, member_script_for_kept_disk};
use model::cluster::left_out::{left_out, outside};
use model::cluster::restore::{Action, Restore};
use model::cluster::{Change, Cluster};
use model::host::{HostFacts, HostLayout, OtherHost};
use model::inventory::{Host, Inventory};
use serde::Deserialize;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaveOut {
    /// Disables no host. With the notes in a play of their own, the next play reports a change only if it has reached a host.
    #[serde(default)]
    pub only_note: bool,
}

impl LeaveOut {
    #[must_use]
    pub fn hosts_to_disable<'a>(&self, restore: &'a Restore) -> &'a [Host] {
        if self.only_note { &[] } else { &restore.to_disable }
    }
}

/// The hosts that this restore and earlier ones leave out, and the hosts that have another list.
fn list<'a>(cluster: &Cluster<'a>) -> Result<(Vec<OtherHost>, Vec<&'a Host>), TaskError> {
    // The note must be on every host before the members stop.
    for host in &cluster.inventory.hosts {
        cluster.node(host).facts().required()?;
    }
    let earlier = left_out(cluster.inventory, cluster.observed().map(|(_, facts)| facts));
    let list = outside(cluster.inventory, earlier.into_iter().chain(request(cluster)?.left_out.clone()));
    // An undo leaves hosts alone that the restore did not reach.
    let restores = request(cluster)?.action == Action::Restore;
    let differs = |facts: &HostFacts| (restores || facts.restores.last.is_some()) && facts.restores.left_out != list;
    let hosts = cluster.observed().filter(|(_, facts)| differs(facts)).map(|(host, _)| host).collect();
    Ok((list, hosts))
}

/// The kind of the marks with which this restore retires members.
pub(super) fn mark_kind(restore: &Restore) -> String {
    format!("restore-{:x}", restore.record.cluster_id)
}

/// Runs a script on hosts that take no part in the restore, under their locks. The script prints the units that it has stopped
/// with the member.
pub(super) async fn on_left_out(
    fleet: &Fleet,
    hosts: Vec<Host>,
    build_script: &dyn Fn(&Host) -> String,
) -> Result<(), TaskError> {
    let inventory = Inventory { hosts, ..Inventory::clone(&fleet.inventory) };
    let others = Fleet::new(Arc::new(inventory), fleet.reporter.clone(), fleet.options.clone());
    let all = async {
        others.connections.lock().await.map_err(TaskError::Host)?;
        for host in &others.inventory.hosts {
            let text = build_script(host);
            let connection = others.connection(host).await?;
            others.recorder.record_start(host, &connection).await?;
            fleet.count_write();
            let stopped =
                connection.run(Script::new("change whether etcd may start", &text).extend_limit(LIMIT)).await?;
            for unit in String::from_utf8_lossy(&stopped).split_whitespace() {
                fleet.warn(&host.name, stays_stopped(unit));
            }
        }
        Ok(())
    };
    let result: Result<(), TaskError> = all.await;
    others.recorder.record_end(result.as_ref().err().map_or(ExitStatus::Done, Explain::exit), |_| None).await;
    others.close().await;
    result
}

impl ControllerTask for LeaveOut {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let hosts = self.hosts_to_disable(request(cluster)?);
        let disable = hosts.iter().map(|host| format!("disable etcd and its backup timer on `{}`", host.name));
        let mut changes: Vec<Summary> = disable.map(Summary::new).collect();
        if !list(cluster)?.1.is_empty() {
            changes.push(Summary::new("note the hosts that are left out").shortened(ShortForm::Omitted));
        }
        Ok(Decision::all(Change::Harmless, changes))
    }

    /// The disabled hosts are not among the observed ones. Their script fails if it has no effect.
    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if list(cluster)?.1.is_empty() { Ok(Decision::Nothing) } else { self.check(cluster) }
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let (list, hosts) = list(cluster)?;
        for host in hosts {
            write_left_out_hosts(fleet, host, &list).await?;
        }
        let restore = request(cluster)?;
        let (kind, cause) = if restore.action == Action::Undo {
            ("undo".to_owned(), "an undo".to_owned())
        } else {
            (mark_kind(restore), format!("the restore of cluster {:x}", restore.record.cluster_id))
        };
        let successors = OtherHost::lines(&fleet.inventory.hosts.iter().map(OtherHost::of).collect::<Vec<_>>());
        let build_script = |host: &Host| {
            let layout = HostLayout::of(host);
            let script = LeaveOutScript {
                backup: &layout.backup_unit(),
                maintenance: &layout.maintenance_unit(),
                successors: &successors,
                kind: &kind,
                cause: &cause,
            };
            member_script_for_kept_disk(host, script.section())
        };
        on_left_out(fleet, self.hosts_to_disable(restore).to_vec(), &build_script).await
    }
}
