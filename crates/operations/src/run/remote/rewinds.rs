//! What a restore and an upgrade do for later rewinds. The cluster serves meanwhile, and a failure is only a warning.

use super::Remote;
use crate::planner::pass::{Pass, Step};
use backup::rewind::{save_log_before_upgrade, take_new_base};
use backup::{Notice, Workspace};
use common::error::line;
use hosts::fleet::TaskError;
use model::cluster::SnapshotPlace;
use model::cluster::restore::Action;
use semver::Version;

impl Remote<'_> {
    /// Notes whether the pass ends the replay of the present log, and saves that log before an upgrade.
    pub(super) async fn keep_past(&mut self, pass: &Pass) {
        if self.needs_base || !matches!(self.fleet.options.snapshots, SnapshotPlace::Folder(_)) {
            return;
        }
        if matches!(pass.step, Step::Restore { .. }) {
            self.needs_base = pass.scope.restore.as_ref().is_some_and(|restore| restore.action == Action::Restore);
            return;
        }
        let Some(next) = pass.version() else { return };
        let Some(running) = self.other_minor_than(next).await else { return };
        self.needs_base = true;
        // An upgrade may be the cure for an outage.
        if self.fleet.get_health_not_older_than(None).await.is_ok_and(|members| members.has_quorum()) {
            self.quietly("the log from before the upgrade is not saved", async |workspace| {
                save_log_before_upgrade(&self.fleet, workspace, &running).await
            })
            .await;
        }
    }

    pub(super) async fn leave_base(&self) {
        if self.needs_base {
            self.quietly("run `etcd-ha backup`, since later rewinds have no backup to start from", async |workspace| {
                take_new_base(&self.fleet, workspace).await
            })
            .await;
        }
    }

    async fn other_minor_than(&self, next: &Version) -> Option<Version> {
        for host in &self.fleet.inventory.hosts {
            let Some(facts) = self.fleet.last_facts(host).await else { continue };
            let version =
                facts.service.started.as_ref().and_then(|started| started.version.clone()).or(facts.active_version());
            if facts.has_wal() && version.as_ref().is_some_and(|version| version.minor != next.minor) {
                return version;
            }
        }
        None
    }

    /// Shows only the progress of the work, and `consequence` if it fails.
    async fn quietly(&self, consequence: &str, work: impl AsyncFnOnce(&Workspace<'_>) -> Result<(), TaskError>) {
        let tell = |notice| {
            if !matches!(notice, Notice::Step(_)) {
                (self.tell)(notice);
            }
        };
        let done = self.unless_stopped(async { work(&self.workspace(&tell)?).await });
        if let Err(error) = done.await {
            self.fleet.warn("controller", format!("{consequence}: {}", line(&error)));
        }
    }
}
