//! The names and parameters of tasks that only the first release had, and the tasks that they stand for now.

use super::backup::schedule_backups::ScheduleBackups;
use super::backup::snapshot::{Occasion, Snapshot};
use super::install::record_cluster::RecordCluster;
use super::install::stage_config::StageConfig;
use super::service::hand_over_leadership::HandOverLeadership;
use super::service::restart::Restart;
use super::service::revive::Revive;
use super::service::start::Start;
use super::upgrade::take_raft_snapshots::TakeRaftSnapshots;
use super::{ControllerTaskKind, HostTaskKind, TaskKind};
use crate::tasks::entry::Parameters;
use serde::Deserialize;

/// A task, and whether it was written as only the first release has it.
type Written = (TaskKind, bool);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoParameters {}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenConfirm {
    #[serde(default)]
    always: bool,
}

/// `start` and `restart` always use the active files now, so `in_force` changes nothing.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenStart {
    #[serde(default)]
    new: bool,
    in_force: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenRestart {
    #[serde(default)]
    always: bool,
    in_force: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenSnapshot {
    before: Option<Occasion>,
    always: Option<bool>,
}

/// Reads a task whose name or parameters were different in the first release. `None` for all other tasks.
pub(super) fn read<'de, P: Parameters<'de>>(name: &str, parameters: &mut P) -> Option<Result<Written, P::Error>> {
    let old = |task| (TaskKind::Host(task), true);
    Some(match name {
        "hand_over_leadership" => {
            parameters.read().map(|task: HandOverLeadership| old(HostTaskKind::HandOverLeadership(task)))
        }
        "wait_healthy" => parameters.read().map(|NoParameters {}| old(HostTaskKind::wait_healthy())),
        "confirm" => parameters.read().map(|WrittenConfirm { always }| old(HostTaskKind::confirm(always))),
        "record_cluster" => parameters.read().map(|NoParameters {}| old(HostTaskKind::RecordCluster(RecordCluster))),
        "stage_certificates" => parameters.read().map(|NoParameters {}| old(HostTaskKind::StageConfig(StageConfig {}))),
        "start" => parameters.read().map(|WrittenStart { new, in_force }| {
            (TaskKind::Host(HostTaskKind::Start(Start { new })), in_force.is_some())
        }),
        "restart" => parameters.read().map(|WrittenRestart { always, in_force }| {
            (TaskKind::Host(HostTaskKind::Restart(Restart { always })), in_force.is_some())
        }),
        "snapshot" => parameters.read().map(|WrittenSnapshot { before, always }| {
            let before = before.or(always.map(|always| if always { Occasion::Anything } else { Occasion::Upgrade }));
            (TaskKind::Controller(ControllerTaskKind::Snapshot(Snapshot { before })), always.is_some())
        }),
        _ => return None,
    })
}

/// The tasks that complete a playbook of the first release.
impl HostTaskKind {
    pub(crate) fn revive() -> [Self; 2] {
        [Self::Revive(Revive::Activate(Default::default())), Self::Revive(Revive::Restart)]
    }

    pub(crate) fn remove_backup_timer() -> Self {
        Self::ScheduleBackups(ScheduleBackups { remove: true, ..ScheduleBackups::default() })
    }
}

impl ControllerTaskKind {
    pub(crate) fn take_raft_snapshots() -> Self {
        Self::TakeRaftSnapshots(TakeRaftSnapshots {})
    }

    /// The task as the first release read it: `snapshot` without parameters precedes only an upgrade.
    pub(crate) fn with_old_defaults(self) -> Self {
        match self {
            Self::Snapshot(Snapshot { before: None }) => Self::Snapshot(Snapshot { before: Some(Occasion::Upgrade) }),
            task => task,
        }
    }
}
