//! Makes a snapshot from a member's files: if its cluster has lost its quorum, or a restore has put them aside.

use super::download_snapshot;
use super::keep::make_manifest;
use super::receive::{RemoteDatabase, receive_database};
use super::replay::apply_current_log;
use crate::live::clock::HostsClock;
use crate::scripts::SalvageScript;
use crate::snapshot::Opened;
use crate::verify::proof::prove_without_members;
use crate::workspace::{Notifier, Workspace};
use common::error::line;
use common::units::disk_time;
use etcd::snapshot::manifest::Manifest;
use hosts::fleet::{Fleet, HostHandle, MemberClients, TaskError};
use hosts::host::Script;
use model::cluster::bootstrap::Found;
use model::cluster::space::quota_in_settings;
use model::cluster::transfer::OwnCopy;
use model::host::{Generation, HostFacts, HostLayout, RESTORE_DATA, USER};
use model::inventory::Host;
use std::time::Duration;

/// The time limit for copying the data, and again for applying the log. No database is much larger than its quota.
pub(super) fn salvage_time_limit(host: &Host) -> Duration {
    Duration::from_secs(300) + 2 * disk_time(quota_in_settings(&host.settings))
}

pub(super) fn copy_folder(host: &Host) -> String {
    format!("{}/{RESTORE_DATA}salvage", host.paths.data)
}

/// The folders of a member's data, and the program that reads them.
pub(crate) struct MemberFiles<'a> {
    pub host: HostHandle<'a>,
    member: String,
    pub wal: String,
    etcd: String,
    /// The user who can read them.
    user: String,
    /// Whether something else has installed the program, which may be older than the option `logger`.
    is_installed_by_others: bool,
    /// Whether the download will be stored as it is. Any other one stays in a file without a name, which no kill leaves behind.
    pub is_stored_plain: bool,
    /// Whether etcd counts the keys after it has applied the log.
    pub counts_keys: bool,
}

impl<'a> MemberFiles<'a> {
    pub fn current(host: HostHandle<'a>, facts: &HostFacts) -> Self {
        let layout = HostLayout::of(&host);
        let release = facts.generation().and_then(Generation::release_folder);
        let found = facts.service.started.as_ref().and_then(|started| started.program.as_deref());
        let mut etcd = release.map(|release| format!("{release}/etcd")).or(found.map(str::to_owned));
        let mut user = facts.data_user(&host);
        if host.supervisor().has_programs_in_image() {
            etcd = Some(format!("{}/bin/etcd", layout.pod_folder()));
            // systemd runs no unit as a user without an account, which a pod may have.
            "root".clone_into(&mut user);
        }
        Self {
            host,
            member: format!("{}/member", host.paths.data),
            etcd: etcd.unwrap_or_else(|| format!("{}/bin/etcd", layout.active())),
            user,
            is_installed_by_others: !facts.supervisor().uses_our_programs(),
            wal: layout.wal,
            is_stored_plain: false,
            counts_keys: false,
        }
    }

    /// The files that a restore or its undo has put aside. `folder` is below the data folder, such as `restore-1f/old`.
    pub fn put_aside(folder: &str, host: HostHandle<'a>, release: &str) -> Self {
        let old = |top: &String| format!("{top}/{folder}");
        let member = old(&host.paths.data);
        let wal = host.paths.wal.as_ref().map_or_else(|| format!("{member}/wal"), old);
        if host.supervisor().has_programs_in_image() {
            let etcd = format!("{}/bin/etcd", HostLayout::of(&host).pod_folder());
            return Self {
                host,
                member,
                wal,
                etcd,
                user: "root".to_owned(),
                is_installed_by_others: true,
                is_stored_plain: false,
                counts_keys: false,
            };
        }
        let etcd = format!("{}/releases/{release}/etcd", host.paths.install);
        Self {
            host,
            member,
            wal,
            etcd,
            user: USER.to_owned(),
            is_installed_by_others: release.ends_with("+found"),
            is_stored_plain: false,
            counts_keys: false,
        }
    }

    /// The database in what [`apply_log_to_copy`] leaves on the host.
    pub fn replayed_database(&self) -> String {
        format!("{}/member/snap/db", copy_folder(&self.host))
    }

    /// What [`apply_log_to_copy`] leaves on the host.
    pub fn working_copy(&self) -> OwnCopy {
        OwnCopy::WorkingCopy { folder: copy_folder(&self.host), owner: self.user.clone() }
    }
}

/// Builds a shell script that defines the functions of `salvage.sh` for a member's `files`, and then runs `call`: the name of one
/// of those functions, with its arguments.
pub(super) fn script(files: &MemberFiles<'_>, call: &str) -> String {
    let host = files.host.entry;
    let layout = HostLayout::of(host);
    // An etcd that other tools have installed may be too old for `--logger`. An empty value omits the option.
    let logger = if files.is_installed_by_others { "" } else { "zap" };
    let functions = SalvageScript {
        account: &files.user,
        unit: &layout.unit,
        etcd: &files.etcd,
        member: &files.member,
        data: &host.paths.data,
        wal: &files.wal,
        copy: &copy_folder(host),
        quota: &quota_in_settings(&host.settings),
        logger: &logger,
        limit: &salvage_time_limit(host).as_secs(),
    };
    functions.text() + call + "\n"
}

/// Makes a snapshot of the data on `host`, whatever state its member is in. If the write-ahead log cannot be applied to a copy
/// on the host, the database alone is taken, with a warning.
pub(crate) async fn copy_member_data(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    host: &Host,
) -> Result<Opened, TaskError> {
    let notifier = workspace.notifier;
    let facts = fleet.facts(host).await?;
    let mut snapshot = match try_snapshot_with_log(workspace, fleet.at(host), &facts).await? {
        Some(snapshot) => snapshot,
        None => {
            let database = fetch_database(fleet, workspace, host).await?;
            notifier
                .warn(format!("this is the database of {} without its log, so it may lack the last writes", host.name));
            database
        }
    };
    snapshot.manifest = Some(make_unconfirmed_manifest(fleet, notifier, &snapshot, host).await?);
    Ok(snapshot)
}

/// Makes a snapshot by applying the write-ahead log to a working copy of the data on `host`, and then deletes that copy.
/// `None` if the host is read-only or, with a warning, if the attempt fails. Only a failed deletion is an error.
async fn try_snapshot_with_log(
    workspace: &Workspace<'_>,
    host: HostHandle<'_>,
    facts: &HostFacts,
) -> Result<Option<Opened>, TaskError> {
    if host.is_read_only() {
        return Ok(None);
    }
    let files = MemberFiles::current(host, facts);
    let attempt = apply_current_log(workspace, &files, facts).await;
    let snapshot = attempt.inspect_err(|error| workspace.notifier.warn(line(error))).ok();
    delete_working_copy(&files).await?;
    Ok(snapshot)
}

/// Makes the manifest for a snapshot of the files on `host`. No member is asked, so the cluster's ID comes from those files.
pub(crate) async fn make_unconfirmed_manifest(
    fleet: &Fleet,
    notifier: Notifier<'_>,
    snapshot: &Opened,
    host: &Host,
) -> Result<Manifest, TaskError> {
    let facts = fleet.facts(host).await?;
    let data_on_host = Found::on(host, &facts);
    // An empty ID stands for an unknown cluster.
    let cluster_id = data_on_host.cluster().map(|id| id.to_string()).unwrap_or_default();
    let proof = prove_without_members(notifier, snapshot).await?;
    make_manifest(fleet, snapshot, host, cluster_id, proof, HostsClock::of(&fleet.facts_cache).now()).await
}

/// Downloads the member's snapshot or, if it gives none, its database file. Nothing is written on the host.
pub(crate) async fn fetch_database(fleet: &Fleet, workspace: &Workspace<'_>, host: &Host) -> Result<Opened, TaskError> {
    if let Ok(snapshot) = download_snapshot(fleet, workspace, host).await {
        return Ok(snapshot);
    }
    let facts = fleet.facts(host).await?;
    download_database_file(workspace, &MemberFiles::current(fleet.at(host), &facts)).await
}

/// Returns the size of the member's database file in bytes, or 0 if there is none.
pub(crate) async fn read_database_size(host: HostHandle<'_>) -> Result<u64, TaskError> {
    let facts = host.facts().await?;
    let size = measure_database(&MemberFiles::current(host, &facts)).await?;
    size.ok_or_else(|| TaskError::unobserved(&host))
}

/// Downloads a member's database file as it is, without the writes that are only in its write-ahead log.
pub(crate) async fn download_database_file(
    workspace: &Workspace<'_>,
    files: &MemberFiles<'_>,
) -> Result<Opened, TaskError> {
    // The size limits the download. An unknown one counts as 0, so the download fails.
    let size = measure_database(files).await?.unwrap_or_default();
    let shell_function = "send_database";
    download_by_function(workspace, files, shell_function, size).await
}

/// Asks the host for the size of the database file in bytes. `None` if the answer is no number.
async fn measure_database(files: &MemberFiles<'_>) -> Result<Option<u64>, TaskError> {
    let connection = files.host.connection().await?;
    let answer = connection.run(Script::read_only("measure the database", &script(files, "database_size"))).await?;
    Ok(parse_number(&answer))
}

fn parse_number<T: std::str::FromStr>(output: &[u8]) -> Option<T> {
    String::from_utf8_lossy(output).trim().parse().ok()
}

/// Runs a function of `salvage.sh` that prints a database of `size` bytes, and opens that output as a snapshot.
pub(super) async fn download_by_function(
    workspace: &Workspace<'_>,
    files: &MemberFiles<'_>,
    shell_function: &str,
    size: u64,
) -> Result<Opened, TaskError> {
    let connection = files.host.connection().await?;
    let folder = &workspace.folder;
    let file = if files.is_stored_plain { folder.create_named_temporary()? } else { folder.create_temporary()? };
    let database = RemoteDatabase {
        connection: &connection,
        plain_script: script(files, shell_function),
        gzip_script: script(files, &format!("compressed {shell_function}")),
        size,
        name: format!("data of {}", files.host.name),
    };
    receive_database(workspace, database, file).await
}

/// Reads the revision of a member: from the member if it runs, and else from its database file, whose log may have later ones.
/// `None` after any failure.
pub(crate) async fn read_member_revision(clients: &MemberClients, host: HostHandle<'_>) -> Option<i64> {
    let facts = host.facts().await.ok()?;
    if facts.unit.runs() {
        let member = clients.get(&host).await.ok()?;
        return member.revision().await.ok();
    }
    let text = script(&MemberFiles::current(host, &facts), "revision");
    let connection = host.connection().await.ok()?;
    let answer = connection
        .run(Script::read_only("read the revision", &text).extend_limit(salvage_time_limit(&host)))
        .await
        .ok()?;
    parse_number(&answer)
}

/// Deletes the copy of a member's data that [`apply_log_to_copy`] leaves on its host.
pub(crate) async fn delete_working_copy(files: &MemberFiles<'_>) -> Result<(), TaskError> {
    let connection = files.host.connection().await?;
    connection.run(Script::new("delete the copy", &script(files, "discard"))).await?;
    Ok(())
}
