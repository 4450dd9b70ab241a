//! `check_backup_job`: checks beforehand that the host can take the backups that the inventory schedules.

use crate::engine::World;
use crate::tasks::{Decision, HostTask};
use common::error::ExitStatus;
use common::shell::quote;
use diagnosis::fitness::pods::warn_of_missing_etcdutl;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::{HostNode, Needs};
use model::host::install_hint;
use model::inventory::{BackupSettings, Place};
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckBackupJob {}

/// The beginning of a test for a program.
const HAS: &str = "command -v ";

/// Each test for the host's shell, and the problem if it fails. The probe's exit status has a bit for each.
fn tests(settings: &BackupSettings) -> Vec<(String, &'static str)> {
    let Some(schedule) = &settings.schedule else { return Vec::new() };
    if settings.is_default_job {
        // That job never holds up a deploy.
        return Vec::new();
    }
    let has = |is: fn(&Place) -> bool| settings.targets.iter().any(|target| is(&target.place));
    let (s3, ssh) = (has(|place| matches!(place, Place::S3(_))), has(|place| matches!(place, Place::Ssh { .. })));
    let calendar = format!("systemd-analyze calendar -- {}", quote(schedule));
    let elapses = format!("! LC_ALL=C {calendar} | grep 'Next elapse: never'");
    let all = [
        (true, calendar.as_str(), "`systemd-analyze calendar` does not accept `backup.schedule`"),
        (true, elapses.as_str(), "`backup.schedule` names no time in the future"),
        (s3, "command -v curl", "backups to S3 need `curl`"),
        (ssh, "command -v ssh", "backups to another host need `ssh`"),
        (!settings.recipients.is_empty(), "command -v age", "encrypted backups need `age`"),
    ];
    all.into_iter().filter(|(needed, ..)| *needed).map(|(_, test, problem)| (test.to_owned(), problem)).collect()
}

impl CheckBackupJob {
    /// Makes the same check outside of a run.
    ///
    /// # Errors
    /// The host lacks a program, or cannot be asked.
    pub async fn try_on_host(fleet: &Fleet, node: &HostNode<'_>) -> Result<(), TaskError> {
        let Some(script) = Self {}.probe(node) else { return Ok(()) };
        let exit_status = World::probe(fleet, node.host, &script).await?;
        Self {}.check(&HostNode { probe: Some(exit_status), ..*node }).map(drop)
    }
}

impl HostTask for CheckBackupJob {
    /// Credentials that cannot be read also stop the run here.
    fn needs(&self) -> Needs {
        Needs { backup_job: true, ..Needs::default() }
    }

    fn probe(&self, node: &HostNode<'_>) -> Option<String> {
        let tests = tests(&node.cluster.inventory.backup).into_iter().enumerate();
        let lines: String = tests
            .map(|(bit, (test, _))| format!("{{ {test}; }} >/dev/null 2>&1 || bits=$((bits + {}))\n", 1 << bit))
            .collect();
        (!lines.is_empty()).then(|| format!("bits=0\n{lines}exit $bits\n"))
    }

    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let tests = tests(&node.cluster.inventory.backup).into_iter().enumerate();
        let failed = tests.filter(|(bit, _)| node.probe.unwrap_or_default() & (1 << bit) != 0);
        let (tests, problems): (Vec<String>, Vec<String>) =
            failed.map(|(_, (test, problem))| (test, problem.to_owned())).unzip();
        let missing: Vec<&str> = tests.iter().filter_map(|test| test.strip_prefix(HAS)).collect();
        let install =
            (!missing.is_empty()).then(|| install_hint(node.facts.programs.installer.as_deref(), missing) + ", or ");
        let hint = Some(install.unwrap_or_default() + "change `backup` in the inventory");
        if problems.is_empty() {
            Ok(Decision::Nothing)
        } else {
            Err(TaskError::Problems { problems, hint, exit: ExitStatus::Failed })
        }
    }

    fn warnings(&self, node: &HostNode<'_>) -> Vec<String> {
        let Some(warning) = warn_of_missing_etcdutl(node.host, node.facts) else { return Vec::new() };
        vec![format!("{}; {}", warning.message, warning.hint.unwrap_or_default())]
    }
}
