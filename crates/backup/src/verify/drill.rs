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
    // etcd cannot read data that a newer minor version has written.
    check_version(&backup.name, backup.keys.version.as_ref(), &inventory.version)?;
    // If the inventory names no version, any release that can read the data will do.
    let archive = if inventory.is_unversioned() {
        controller.archive_for_data_of(&inventory.version, arch).await?
    } else {
        controller.archive(arch).await?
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
    let settings =
        Settings { dir, external_ca: None, key_is_optional: false, encrypt_ca_key: false, ..cluster_settings.clone() };
    let member = Member { name: "drill".to_owned(), names: Vec::new() };
    let cluster_name = "drill";
    let no_passphrase = None;
    Ok(Pki::load_or_issue(&settings, cluster_name, &[member], no_passphrase, OffsetDateTime::now_utc())?)
}

/// Starts the etcd in `archive` with the data of a backup, and stops it again. Returns the hash and the number of the keys it served.
async fn serve_backup(
    workspace: &Workspace<'_>,
    pki: &Pki,
    archive: &Path,
    backup: &Opened,
) -> Result<(u32, u64), TaskError> {
    /// The time limit allows for reading or writing the database so often.
    const DISK_PASSES: u32 = 4;
    let scratch = workspace.folder.scratch();
    let programs = folder_for_programs(&scratch)?;
    let (mut script, port) =
        start_private_etcd(&scratch, &programs, pki, archive, &backup.path).await.map_err(StorageError::Io)?;
    // The script runs etcd until its input closes. `wait` would close the input, so it is taken out first.
    let input = script.stdin.take();
    let asking = workspace
        .notifier
        .show_waiting("waiting for the private etcd", read_hash_and_key_count(pki, port, backup.contents.newest));
    let time_limit = MIN_START_LIMIT + DISK_PASSES * disk_time(backup.contents.size);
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

/// Builds the error for an etcd that never answered. `script_output` ends with the last line of etcd's log, which says why.
fn explain_failed_start(script_output: &[u8], scratch: &Path) -> TaskError {
    let printed = String::from_utf8_lossy(script_output);
    let cause = etcd::journal::summary(printed.lines().last().unwrap_or_default().trim());
    let hint = format!("the drill needs space in `{}`, and a release that runs on this machine", scratch.display());
    TaskError::problem(ExitStatus::Failed, format!("the private etcd did not start: {cause}"), hint)
}

/// Starts a script that restores `snapshot` in a new folder below `parent`, and serves it on the loopback address with the etcd
/// from `archive`, unpacked below `programs`. Returns the script's process and etcd's client port. Closing its input stops etcd.
async fn start_private_etcd(
    parent: &Path,
    programs: &Path,
    pki: &Pki,
    archive: &Path,
    snapshot: &Path,
) -> std::io::Result<(Child, u16)> {
    let server = pki.member("drill").ok_or(std::io::ErrorKind::NotFound)?.server;
    let tls_files = [("ca.pem", pki.ca_pem()), ("cert.pem", &server.certificate), ("key.pem", server.key.expose())];
    let ListenAddresses { client, peer } = find_free_addresses()?;
    let memory_kib = choose_drill_memory(&std::fs::read_to_string("/proc/meminfo")?) / 1024;
    let text = PrivateEtcdScript {
        work: &absolute(parent)?.join(format!("drill-{:016x}", rand::random::<u64>())).display(),
        programs: &programs.display(),
        archive: &absolute(archive)?.display(),
        snapshot: &absolute(snapshot)?.display(),
        // Only `LENGTH:NAME` of each file. The contents follow on the script's input, which keeps the key out of `ps`.
        files: &tls_files.map(|(name, text)| format!("{}:{name}", text.len())).join(" "),
        memory: &memory_kib,
        // The output is read only after the script has ended, so it must fit into the pipe.
        log_lines: &1,
        cluster_options: &format!(
            "--name drill --data-dir data --initial-cluster drill=https://{peer} \
             --initial-advertise-peer-urls https://{peer}"
        ),
        restore_options: &format!("--initial-cluster-token {}", rand::random::<u64>()),
        server_options: &format!(
            "--listen-peer-urls https://{peer} --listen-client-urls https://{client} \
             --advertise-client-urls https://{client} {TLS_OPTIONS}"
        ),
    }
    .text();
    let mut script = spawn_isolated_script(&text)?;
    let input = script.stdin.as_mut().ok_or(std::io::ErrorKind::BrokenPipe)?;
    for (_name, text) in tls_files {
        input.write_all(text.as_bytes()).await?;
    }
    Ok((script, client.port()))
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
