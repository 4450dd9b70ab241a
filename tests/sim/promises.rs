//! What the end of a run promises about the cluster, if nothing else has changed it.

use crate::command::{Command, is_restoring, serves_on};
use crate::outvoted::{has_own_writes, has_unrelated_data};
use crate::site::Site;
use common::error::ExitStatus;
use model::cluster::Cluster;
use model::cluster::health::Verdict;
use model::cluster::problem::Problem;

/// The beginnings of the printed choices that replace the cluster's data.
const LOSSY: [&str; 2] = ["choice: `etcd-ha recover ", "choice: `etcd-ha restore "];

/// Whether `status` finds nothing wrong with what the command is responsible for. It reports an unfinished restore beside its
/// verdict, and a repair leaves the hosts that are no members to `deploy`.
pub fn is_in_order(cluster: &Cluster<'_>, command: &Command) -> bool {
    let Some(health) = cluster.members.as_deref().filter(|_| cluster.unfinished_restore().is_none()) else {
        return false;
    };
    let lacks_only_new_members = health.verdict == Verdict::Degraded
        && health.problems.iter().all(|problem| matches!(problem, Problem::NoMember { .. }))
        && health.members.iter().all(|member| member.id.is_none() || member.issue.is_none());
    let serves = health.verdict == Verdict::Healthy || (matches!(command, Command::Repair) && lacks_only_new_members);
    // `status` exits with 3 for a refused credential.
    serves && health.refusals().is_empty()
}

/// Checks the exit code of a command that is about the whole cluster against `status` right afterwards.
pub fn check_exit(site: &mut Site, command: &Command, exit: ExitStatus, is_in_order: bool, verdict: Option<Verdict>) {
    let is_healthy = is_in_order && verdict == Some(Verdict::Healthy);
    if (exit == ExitStatus::Done && !is_in_order) || (exit == ExitStatus::Unhealthy && is_healthy) {
        site.invariants.report(16, format!("{command:?} ends with {exit:?}, and `status` says {verdict:?}"));
    }
}

/// Checks the advice of the last run.
pub fn check_choices(site: &mut Site, hosts: &[usize]) {
    let has_alarm = site.machines.iter().any(|machine| machine.alarm);
    let is_split = hosts.iter().any(|host| has_own_writes(site, *host) || has_unrelated_data(site, *host));
    let can_write = serves_on(site, hosts) && !is_split && !has_alarm && !is_restoring(site, hosts);
    if let Some(choice) = LOSSY.iter().find(|choice| can_write && site.controller.advice.contains(*choice)) {
        site.invariants.report(17, format!("a client can write, and the advice has the {choice}…`"));
    }
}
