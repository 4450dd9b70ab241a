//! Has a host apply a member's write-ahead log to a copy of its data.

use super::salvage::{MemberFiles, copy_folder, download_by_function, salvage_time_limit, script};
use crate::snapshot::Opened;
use crate::workspace::Workspace;
use common::error::{ExitStatus, line};
use data_encoding::BASE64;
use diagnosis::refusal::RestoreObstacle;
use hosts::fleet::{HostHandle, TaskError, is_log_cut, read_cluster_from_database, read_wal_in_folder};
use hosts::host::Script;
use model::host::DataFile;
use model::host::{HostFacts, HostLayout};

/// Makes a snapshot with all writes in the log of a host's present member, by running the host's etcd on a copy of the data.
/// Refuses if that etcd is newer than the data, and would upgrade it, or if the log is cut.
pub(crate) async fn apply_current_log(
    workspace: &Workspace<'_>,
    files: &MemberFiles<'_>,
    facts: &HostFacts,
) -> Result<Opened, TaskError> {
    let replay = replay_current_log(workspace, files, facts).await?;
    download_replayed_copy(workspace, files, &replay).await
}

/// Applies the log of a host's present member to a copy on that host. Refuses if the log is cut, or the data would be upgraded.
pub(crate) async fn replay_current_log(
    workspace: &Workspace<'_>,
    files: &MemberFiles<'_>,
    facts: &HostFacts,
) -> Result<Replay, TaskError> {
    // etcd would begin with an empty database, and the log of a restored cluster lacks the restored keys.
    if facts.data_files.lacks_database() {
        let problem = format!("{} has no database", files.host.name);
        return Err(TaskError::problem(ExitStatus::Failed, problem, "its log needs a backup to begin with"));
    }
    refuse_upgrade_of_data(files.host, facts).await?;
    refuse_cut_log(files.host, facts).await?;
    replay_log(workspace, files).await
}

/// Fails if etcd has cut the member's log at a damaged record. The database is ahead of such a log, and etcd would not become
/// ready with both.
async fn refuse_cut_log(host: HostHandle<'_>, facts: &HostFacts) -> Result<(), TaskError> {
    if facts.data_files.damaged() != Some(DataFile::Log) {
        return Ok(());
    }
    let log = read_wal_in_folder(host, &HostLayout::of(&host).wal).await?;
    if log.is_some_and(|log| is_log_cut(&log, facts)) {
        let problem = format!("etcd has cut the write-ahead log of {} at a damaged record", host.name);
        return Err(TaskError::problem(ExitStatus::Failed, problem, "only its database can be used"));
    }
    Ok(())
}

/// Fails if other tools have installed an etcd on `host` whose minor version is newer than the member's data.
/// Running that program would raise the version of the data. Unknown versions pass.
async fn refuse_upgrade_of_data(host: HostHandle<'_>, facts: &HostFacts) -> Result<(), TaskError> {
    let is_installed_by_others = !facts.supervisor().uses_our_programs();
    if !is_installed_by_others {
        return Ok(());
    }
    let Some(program_version) = facts.service.started.as_ref().and_then(|started| started.version.as_ref()) else {
        return Ok(());
    };
    let connection = host.connection().await?;
    let Some(stored) = read_cluster_from_database(&connection, &host.paths.data).await? else { return Ok(()) };
    let Some(data_version) = stored.version else { return Ok(()) };
    if !would_upgrade_data(program_version.minor, data_version.minor) {
        return Ok(());
    }
    Err(TaskError::refused(RestoreObstacle::WouldUpgradeData {
        program: program_version.to_string(),
        host: host.name.clone(),
        minor: data_version.minor,
    }))
}

/// Whether etcd 3.`program_minor` is known to raise the version of data that has version 3.`data_minor`.
fn would_upgrade_data(program_minor: u64, data_minor: u64) -> bool {
    // Version 3.0 is a placeholder, which a cluster has until its members have agreed on a version.
    let is_placeholder = data_minor == 0;
    if is_placeholder {
        return false;
    }
    program_minor > data_minor
}

/// Copies a member's data on its host, has etcd apply the whole write-ahead log to the copy, and downloads the result.
/// The member's own files stay as they are. The caller deletes the copy.
pub(crate) async fn apply_log_to_copy(workspace: &Workspace<'_>, files: &MemberFiles<'_>) -> Result<Opened, TaskError> {
    let replay = replay_log(workspace, files).await?;
    download_replayed_copy(workspace, files, &replay).await
}

pub(crate) async fn download_replayed_copy(
    workspace: &Workspace<'_>,
    files: &MemberFiles<'_>,
    replay: &Replay,
) -> Result<Opened, TaskError> {
    let shell_function = "send";
    download_by_function(workspace, files, shell_function, replay.database_size).await
}

/// What a host has found while it applied the log to its working copy.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Replay {
    /// In bytes. 0 if it is unknown, so that the download fails as too large.
    pub database_size: u64,
    /// A revision, and the number of keys at that revision.
    pub key_count: Option<(i64, u64)>,
}

impl Replay {
    fn parse(output: &[u8]) -> Self {
        let text = String::from_utf8_lossy(output);
        let lines: Vec<&str> = text.lines().collect();
        let database_size = lines.last().and_then(|size| size.parse().ok()).unwrap_or_default();
        let key_count = match lines[..] {
            [revision, keys, _size] => revision.parse().ok().zip(keys.parse().ok()),
            _ => None,
        };
        Self { database_size, key_count }
    }
}

async fn replay_log(workspace: &Workspace<'_>, files: &MemberFiles<'_>) -> Result<Replay, TaskError> {
    let host = files.host;
    let time_limit = salvage_time_limit(&host);
    workspace.notifier.step(format!("applying the log of {} to a copy of its data", host.name));
    let connection = host.connection().await?;
    let mut copy_script = script(files, "copy");
    if files.host.supervisor().has_programs_in_image() {
        copy_script += &model::host::build_pod_program_functions(&HostLayout::of(&files.host));
        copy_script += "copy_pod_programs\n";
    }
    connection.run(Script::new("copy the member's data", &copy_script).extend_limit(time_limit)).await?;

    let first_error = match start_etcd_with_copy(files).await {
        Ok(replay) => return Ok(replay),
        Err(error) => error,
    };
    match drop_snapshots_ahead_of_database(files).await {
        Ok(true) => {}
        Ok(false) => return Err(first_error),
        Err(error) => {
            workspace.notifier.warn(format!("the raft snapshots of {} were not checked: {}", host.name, line(&error)));
            return Err(first_error);
        }
    }
    workspace.notifier.step(format!(
        "the database of {} is older than its raft snapshot, so its log is applied from there",
        host.name
    ));
    start_etcd_with_copy(files).await
}

async fn start_etcd_with_copy(files: &MemberFiles<'_>) -> Result<Replay, TaskError> {
    let replay = build_replay_script(files).await?;
    let script = Script::new("apply the log", &replay).extend_limit(salvage_time_limit(&files.host));
    let answer = files.host.connection().await?.run(script).await?;
    Ok(Replay::parse(&answer))
}

/// Deletes from the working copy the raft snapshots that are ahead of its database. Returns whether there were any.
async fn drop_snapshots_ahead_of_database(files: &MemberFiles<'_>) -> Result<bool, TaskError> {
    let connection = files.host.connection().await?;
    let Some(database) = read_cluster_from_database(&connection, &copy_folder(&files.host)).await? else {
        return Ok(false);
    };
    // etcd has created this database in the place of a missing one. The log of a restored cluster lacks the restored keys.
    if database.index == 0 {
        return Ok(false);
    }
    let text = script(files, &format!("drop_later_snapshots {}", database.index));
    let dropped = connection.run(Script::new("drop later raft snapshots from the copy", &text)).await?;
    Ok(!dropped.is_empty())
}

/// Builds the script that has etcd apply the whole write-ahead log in the working copy of a member's data.
/// etcd applies only committed entries. So the script cuts the log after its intact records, and appends one that commits all.
async fn build_replay_script(files: &MemberFiles<'_>) -> Result<String, TaskError> {
    let host = files.host;
    let log_folder = format!("{}/member/wal", copy_folder(&host));
    let Some(log) = read_wal_in_folder(host, &log_folder).await? else {
        return Err(TaskError::unobserved(&host));
    };
    let intact_length = log.end.length;
    let commit_record = BASE64.encode(&log.end.commit_record());
    let query = if files.counts_keys { " count_keys" } else { "" };
    Ok(script(files, &format!("replay {intact_length} {commit_record}{query}")))
}
