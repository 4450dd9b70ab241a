//! What the end of a run promises about the cluster, if nothing else has changed it.

use crate::command::Command;
use crate::site::Site;
use common::error::ExitStatus;
use etcd_ha::cluster::health::Verdict;

/// The beginnings of the printed choices that replace the cluster's data.
const LOSSY: [&str; 2] = ["choice: `etcd-ha recover ", "choice: `etcd-ha restore "];

impl Site {
    /// Checks the exit code of a command that is about the whole cluster against the verdict of `status` right afterwards.
    pub fn check_exit(&mut self, command: &Command, exit: ExitStatus, verdict: Option<Verdict>) {
        let is_healthy = verdict == Some(Verdict::Healthy);
        if matches!((exit, is_healthy), (ExitStatus::Done, false) | (ExitStatus::Unhealthy, true)) {
            self.invariants.report(16, format!("{command:?} ends with {exit:?}, and `status` says {verdict:?}"));
        }
    }

    /// Checks the advice of the last run.
    pub fn check_choices(&mut self, hosts: &[usize]) {
        let has_alarm = self.machines.iter().any(|machine| machine.alarm);
        let can_write = self.serves_on(hosts) && !has_alarm && !self.is_restoring(hosts);
        if let Some(choice) = LOSSY.iter().find(|choice| can_write && self.controller.advice.contains(*choice)) {
            self.invariants.report(17, format!("a client can write, and the advice has the {choice}…`"));
        }
    }
}
