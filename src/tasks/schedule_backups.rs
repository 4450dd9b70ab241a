//! `schedule_backups`: installs the timer with which the member takes backups, or removes it. The backups stay.

use super::{Decision, HostTask, TaskContext};
use crate::cluster::{Change, Needs, Node};
use crate::desired::{BackupJob, JobFiles};
use crate::fleet::TaskError;
use crate::host::{Script, with_parameters};
use bytes::Bytes;
use serde::Deserialize;
use zeroize::Zeroizing;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScheduleBackups {
    /// Remove the timer: from the host that leaves the cluster or, if none does, from all.
    #[serde(default)]
    pub remove: bool,
}

impl ScheduleBackups {
    fn files(&self, node: &Node<'_>) -> JobFiles {
        let job = node.cluster.local.backup_job.filter(|_| !self.remove);
        job.map(|job| job.files(node.cluster.inventory, node.host)).unwrap_or_default()
    }
}

impl HostTask for ScheduleBackups {
    fn needs(&self) -> Needs {
        Needs { backup_job: !self.remove, ..Needs::default() }
    }

    fn check(&self, node: &Node<'_>) -> Result<Decision, TaskError> {
        let stays = node.cluster.leaving().is_some_and(|leaving| leaving.name != node.host.name);
        let schedule = node.cluster.inventory.backup.schedule.as_ref().filter(|_| !self.remove);
        Ok(match (schedule, &node.facts.backup_timer) {
            (None, Some(_)) if !stays => Decision::one(Change::Harmless, "remove the backup timer and its credentials"),
            (None, _) => Decision::Nothing,
            (Some(_), Some(timer)) if timer.digest == BackupJob::digest(&self.files(node)) => Decision::Nothing,
            (Some(schedule), _) => Decision::one(Change::Harmless, format!("install the backup timer ({schedule})")),
        })
    }

    async fn apply(&self, node: &Node<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let (files, layout) = (self.files(node), node.layout());
        let list: String = files.iter().map(|(name, text)| format!("{}:{name} ", text.len())).collect();
        let input = Zeroizing::new(files.values().map(|text| text.as_bytes()).collect::<Vec<_>>().concat());
        let text = with_parameters(
            &[("JOB", &layout.backup_folder()), ("NAME", &layout.backup_unit()), ("FILES", &list)],
            include_str!("schedule_backups.sh"),
        );
        let script = Script::new("set up the backup timer", &text);
        context.run(if files.is_empty() { script } else { script.with_bytes(Bytes::from_owner(input)) }).await
    }
}
