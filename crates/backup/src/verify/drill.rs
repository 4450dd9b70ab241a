//! Proves that a backup can be restored, with a private etcd on the controller.

use crate::catalog::Catalog;
use crate::choose::open_to_restore;
use crate::programs::{folder_for_programs, require_local_arch};
use crate::rewind::room::choose_drill_memory;
use crate::scripts::PrivateEtcdScript;
use crate::snapshot::{Opened, check_version};
use crate::workspace::{StateFolder, Workspace};
use common::boxed;
use common::error::ExitStatus;
use common::units::disk_time;
use etcd::api::MemberAddress;
use etcd::snapshot::Manifest;
use hosts::fleet::{Controller, Fleet, TaskError, admin_access};
use model::inventory::Inventory;
use pki::{Member, Pki, Settings};
use rpc::MemberClient;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, absolute};
use std::process::Stdio;
use std::time::Duration;
use storage::StorageError;
use time::OffsetDateTime;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

const LOOPBACK: &str = "127.0.0.1";
/// The least time limit for the restore and the start.
const MIN_START_LIMIT: Duration = Duration::from_secs(1800);
const CALL_LIMIT: Duration = Duration::from_secs(30);
/// With these options, etcd accepts only certificates of the drill's own CA.
const TLS_OPTIONS: &str = "--cert-file cert.pem --key-file key.pem --trusted-ca-file ca.pem --client-cert-auth \
    --peer-cert-file cert.pem --peer-key-file key.pem --peer-trusted-ca-file ca.pem --peer-client-cert-auth";

/// Runs a drill: a trial restore of a backup on this machine, with the cluster's version of etcd. Returns the number of keys.
/// The backup is opened by `name`, unless the caller has `opened` it already.
///
/// # Errors
/// The backup cannot be opened, or etcd cannot run here, does not start with the data, or serves other data.
#[boxed(?Send)]
pub async fn run_drill(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    name: &str,
    opened: Option<Opened>,
) -> Result<u64, TaskError> {
    // An inventory without a version gets the one that the members run.
    let versioned_fleet = fleet.with_kept_version().await?;
    let fleet = versioned_fleet.as_ref().unwrap_or(fleet);
    let backup = match opened {
        Some(opened) => opened,
        None => open_to_restore(fleet, &Catalog::new(fleet, workspace), name).await?,
    };
    restore_and_compare(&fleet.inventory, &fleet.controller, workspace, &backup).await
}

/// Restores a backup into a temporary etcd on this machine, and checks that it serves the file's data. Returns the number of keys.
async fn restore_and_compare(
    inventory: &Inventory,
    controller: &Controller,
    workspace: &Workspace<'_>,
    backup: &Opened,
) -> Result<u64, TaskError> {
    let arch = require_local_arch("run the drill on Linux")?;
    // The source may have no other release than the one that has written the backup.
    let archive = match backup.manifest.as_ref().and_then(Manifest::release) {
        Some(release) if inventory.is_version_implied() => controller.archive_for_data_of(&release, arch).await?,
        _ => {
            // etcd cannot read data that a newer minor version has written.
            check_version(&backup.name, backup.keys.version.as_ref(), &inventory.version)?;
            controller.archive(arch).await?
        }
    };
    workspace.notifier.step(format!("restoring it into a private etcd {}", archive.version));
    let expected_hash = backup.hash_keys(workspace.notifier).await?;
    let expected = (expected_hash, backup.keys.count());
    let pki = issue_throwaway_pki(&workspace.folder, &inventory.pki)?;
    let served = serve_backup(workspace, &pki, &archive.path, backup).await?;
    if served != expected {
        let reason = format!("after a restore, etcd has hash and number of keys {served:?} instead of {expected:?}");
        return Err(TaskError::BadBackup { name: backup.name.clone(), reason });
    }
    Ok(backup.keys.count())
}

/// Issues certificates for the temporary etcd of a trial restore. A CA of its own keeps all other clients out.
fn issue_throwaway_pki(folder: &StateFolder, cluster_settings: &Settings) -> Result<Pki, TaskError> {
    // Called only for its side effect: it creates `folder.scratch()`. The temporary file is deleted at once.
    folder.create_temporary()?;
    // `load_or_issue` finds nothing at this random path, and so issues new certificates. They stay in memory.
    let dir = folder.scratch().join(format!("{:016x}.pki", rand::random::<u64>()));
    let settings = Settings {
        dir,
        external_ca: None,
        key_command: None,
        key_is_optional: false,
        encrypt_ca_key: false,
        ..cluster_settings.clone()
    };
    let member = Member { name: "drill".to_owned(), names: Vec::new() };
    let cluster_name = "drill";
    let no_passphrase = None;
    Ok(Pki::load_or_issue(&settings, cluster_name, &[member], no_passphrase, OffsetDateTime::now_utc())?)
}

/// Starts the etcd in `archive` with the data of a backup, and stops it again.
/// Returns the hash of the keys that it has served, and their number.
async fn serve_backup(
    workspace: &Workspace<'_>,
    pki: &Pki,
    archive: &Path,
    backup: &Opened,
) -> Result<(u32, u64), TaskError> {
    let scratch = workspace.folder.scratch();
    let programs = folder_for_programs(&scratch)?;
    let paths = DrillPaths { scratch: &scratch, programs: &programs, archive, snapshot: &backup.path };
    let DrillEtcd { mut script, client_port } = start_private_etcd(&paths, pki).await.map_err(StorageError::Io)?;
    // The script runs etcd until its input closes. `wait` would close the input, so it is taken out first.
    let input = script.stdin.take();
    let revision = backup.contents.newest;
    let request = read_hash_and_key_count(pki, client_port, revision);
    let asking = workspace.notifier.show_waiting("waiting for the private etcd", request);
    let time_limit = choose_start_limit(backup.contents.size);
    // `None` if the time runs out, or the script ends before etcd answers.
    let answer = tokio::select! {
        answer = tokio::time::timeout(time_limit, asking) => answer.ok(),
        _exit = script.wait() => None,
    };
    // The script stops etcd and cleans up when its input closes.
    drop(input);
    let output = script.wait_with_output().await.map_err(StorageError::Io)?;
    answer.unwrap_or_else(|| Err(explain_failed_start(&output.stdout, &scratch)))
}

/// Returns the time limit for restoring a database of this size and starting etcd with it.
fn choose_start_limit(database_bytes: u64) -> Duration {
    /// The limit allows for reading or writing the whole database this many times.
    const DISK_PASSES: u32 = 4;
    MIN_START_LIMIT + DISK_PASSES * disk_time(database_bytes)
}

/// Builds the error for an etcd that never answered. `script_output` ends with the last line of etcd's log, which says why.
fn explain_failed_start(script_output: &[u8], scratch: &Path) -> TaskError {
    let printed = String::from_utf8_lossy(script_output);
    let cause = etcd::journal::summary(printed.lines().last().unwrap_or_default().trim());
    let hint = format!("the drill needs space in `{}`, and a release that runs on this machine", scratch.display());
    TaskError::problem(ExitStatus::Failed, format!("the private etcd did not start: {cause}"), hint)
}

struct DrillPaths<'a> {
    /// The data is restored in a new folder below this one.
    scratch: &'a Path,
    /// The archive is unpacked below this folder.
    programs: &'a Path,
    /// The release archive of etcd.
    archive: &'a Path,
    snapshot: &'a Path,
}

struct DrillEtcd {
    /// The script that runs etcd. Closing its input stops etcd.
    script: Child,
    client_port: u16,
}

/// Starts a script that restores a snapshot, and serves it with etcd on the loopback address. Does not wait for etcd.
async fn start_private_etcd(paths: &DrillPaths<'_>, pki: &Pki) -> std::io::Result<DrillEtcd> {
    let server = pki.member("drill").ok_or(std::io::ErrorKind::NotFound)?.server;
    let tls_files = [("ca.pem", pki.ca_pem()), ("cert.pem", &server.certificate), ("key.pem", server.key.expose())];
    // The script's text has only the lengths and names. The contents go to its input, which keeps the key out of `ps`.
    let file_list = tls_files.map(|(name, pem)| format!("{}:{name}", pem.len())).join(" ");
    let addresses = find_free_addresses()?;
    let script_text = build_drill_script(paths, &addresses, &file_list)?;
    let mut script = spawn_isolated_script(&script_text)?;
    let input = script.stdin.as_mut().ok_or(std::io::ErrorKind::BrokenPipe)?;
    for (_name, pem) in tls_files {
        input.write_all(pem.as_bytes()).await?;
    }
    Ok(DrillEtcd { script, client_port: addresses.client.port() })
}

/// Builds the script for a drill (a trial restore): it restores a snapshot as a cluster of one member, and runs that member.
/// `file_list` has the length and name of each file that the script reads from its input: `640:ca.pem 241:key.pem`.
fn build_drill_script(paths: &DrillPaths<'_>, addresses: &ListenAddresses, file_list: &str) -> std::io::Result<String> {
    let ListenAddresses { client, peer } = addresses;
    let meminfo = std::fs::read_to_string("/proc/meminfo")?;
    let memory_limit_bytes = choose_drill_memory(&meminfo);
    let memory_limit_kib = memory_limit_bytes / 1024;
    let work_folder = absolute(paths.scratch)?.join(format!("drill-{:016x}", rand::random::<u64>()));
    // The script prints the end of etcd's log. That is read only after the script has exited, so it must fit into the pipe.
    let log_lines_to_print = 1;

    // Both the restore and the server get these options.
    let cluster_options = format!(
        "--name drill --data-dir data --initial-cluster drill=https://{peer} \
         --initial-advertise-peer-urls https://{peer}"
    );
    // A random token gives the restored cluster an ID of its own.
    let restore_options = format!("--initial-cluster-token {}", rand::random::<u64>());
    let server_options = format!(
        "--listen-peer-urls https://{peer} --listen-client-urls https://{client} \
         --advertise-client-urls https://{client} {TLS_OPTIONS}"
    );

    let text = PrivateEtcdScript {
        work: &work_folder.display(),
        programs: &paths.programs.display(),
        archive: &absolute(paths.archive)?.display(),
        snapshot: &absolute(paths.snapshot)?.display(),
        files: &file_list,
        memory: &memory_limit_kib,
        log_lines: &log_lines_to_print,
        cluster_options: &cluster_options,
        restore_options: &restore_options,
        server_options: &server_options,
    }
    .text();
    Ok(text)
}

/// Where the private etcd listens.
struct ListenAddresses {
    client: SocketAddr,
    peer: SocketAddr,
}

/// Finds two free ports on the loopback address, by binding them. They are released on return, so that etcd can use them.
fn find_free_addresses() -> std::io::Result<ListenAddresses> {
    const ANY_FREE_PORT: u16 = 0;
    let client_listener = TcpListener::bind((LOOPBACK, ANY_FREE_PORT))?;
    let peer_listener = TcpListener::bind((LOOPBACK, ANY_FREE_PORT))?;
    let addresses = ListenAddresses { client: client_listener.local_addr()?, peer: peer_listener.local_addr()? };
    drop(client_listener);
    drop(peer_listener);
    Ok(addresses)
}

/// Starts a shell script that runs etcd, with pipes for its input and output.
fn spawn_isolated_script(text: &str) -> std::io::Result<Child> {
    let mut command = Command::new("sh");
    command.args(["-c", text]);
    // Only PATH is passed on, since etcd would take options from the environment.
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    // A separate process group keeps Ctrl-C from ending the script before it has cleaned up.
    command.process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()
}

/// Returns the current hash of the keys in the local etcd at `port`, and their number at `revision`.
/// It retries until etcd accepts a connection, so the caller must set a time limit.
async fn read_hash_and_key_count(pki: &Pki, port: u16, revision: i64) -> Result<(u32, u64), TaskError> {
    const CURRENT_REVISION: i64 = 0;
    let address = MemberAddress::new("drill", LOOPBACK, port);
    let access = admin_access(pki);
    let member = loop {
        match MemberClient::direct(&address, &access, CALL_LIMIT).await {
            Ok(member) => break member,
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    };
    let call_error = |source| TaskError::Member { member: address.name.clone(), source };
    // The hash is read first, before an expiring lease can delete keys.
    let hash = member.hash_kv(CURRENT_REVISION).await.map_err(call_error)?.hash;
    let key_count = member.count_keys(revision).await.map_err(call_error)?;
    Ok((hash, key_count))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a script that expects two files of two bytes each, and then fails for lack of an archive.
    fn assemble_failing_script(work: &Path) -> String {
        PrivateEtcdScript {
            work: &work.display(),
            programs: &".",
            archive: &"none",
            snapshot: &"",
            files: &"2:a 2:b",
            memory: &(1 << 20),
            log_lines: &1,
            cluster_options: &"",
            restore_options: &"",
            server_options: &"",
        }
        .text()
    }

    #[test]
    fn only_the_folders_that_a_power_cut_left_are_deleted() {
        let parent = tempfile::tempdir().unwrap();
        let folders = ["drill-left", "rewind-left", "rewind-used", "other"].map(|name| parent.path().join(name));
        for folder in &folders {
            std::fs::create_dir(folder).unwrap();
            std::fs::write(folder.join("log"), "").unwrap();
        }
        let script = assemble_failing_script(&parent.path().join("drill-new"));
        let lock = format!("exec >&2 5<'{}/rewind-used'; flock 5", parent.path().display());
        assert_ne!(common::testing::sh(&format!("{lock}\n{script}"), b"", None).status, 0);
        assert_eq!(folders.map(|folder| folder.exists()), [false, false, true, true]);
    }

    #[test]
    fn a_controller_that_dies_at_any_point_of_its_input_leaves_no_folder() {
        let parent = tempfile::tempdir().unwrap();
        let work = parent.path().join("drill");
        let script = format!("exec >&2\n{}", assemble_failing_script(&work));
        for input in ["", "a", "aab", "aabb"] {
            let ran = common::testing::sh(&script, input.as_bytes(), None);
            assert!(ran.status != 0 && !work.exists(), "{input:?}: {}", ran.stderr);
            assert_eq!(ran.stderr.contains("tar"), input.len() == 4, "{input:?}: {}", ran.stderr);
        }
    }
}
