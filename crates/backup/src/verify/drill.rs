//! Proves that a backup can be restored, with a private etcd on the controller.

use crate::programs::{UNPACK, folder_for_programs};
use crate::session::{Backups, Opened};
use common::error::ExitStatus;
use common::units::disk_time;
use etcd::api::MemberAddress;
use hosts::fleet::{TaskError, admin_access};
use model::host::with_parameters;
use pki::{Member, Pki, Settings};
use release::Arch;
use rpc::MemberClient;
use std::net::TcpListener;
use std::path::{Path, absolute};
use std::process::Stdio;
use std::time::Duration;
use storage::StorageError;
use time::OffsetDateTime;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

const LOOPBACK: &str = "127.0.0.1";
/// The least time limit for the restore and the start.
const LIMIT: Duration = Duration::from_secs(1800);
const CALL_LIMIT: Duration = Duration::from_secs(30);

impl Backups<'_> {
    /// Restores a backup with the inventory's release, and compares what etcd serves with the file. Returns the number of keys.
    ///
    /// # Errors
    /// etcd cannot run here, does not start with the data, or serves other data.
    pub async fn drill(&self, opened: &Opened) -> Result<u64, TaskError> {
        let Some(arch) = Arch::from_uname(std::env::consts::ARCH).filter(|_| cfg!(target_os = "linux")) else {
            return Err(TaskError::problem(
                ExitStatus::Failed,
                "etcd's release does not run here",
                "run the drill on Linux",
            ));
        };
        crate::check_version(&opened.name, opened.keys.version.as_ref(), &self.fleet.inventory.version)?;
        let archive = if self.fleet.inventory.is_unversioned() {
            self.fleet.controller.archive_for_data_of(&self.fleet.inventory.version, arch).await?
        } else {
            self.fleet.controller.archive(arch).await?
        };
        let revision = opened.contents.newest;
        self.step(format!("restoring it into a private etcd {}", archive.version));
        let expected = (self.hash(opened, opened.keys.compacted).await?, opened.keys.count());
        // This creates the folder for temporary files.
        self.temporary()?;
        // A CA of its own keeps all others out. Nothing writes its folder.
        let dir = self.scratch().join(format!("{:016x}.pki", rand::random::<u64>()));
        let settings = Settings {
            dir,
            external_ca: None,
            key_is_optional: false,
            encrypt_ca_key: false,
            ..self.fleet.inventory.pki.clone()
        };
        let member = Member { name: "drill".to_owned(), names: Vec::new() };
        let pki = Pki::load_or_issue(&settings, "drill", &[member], None, OffsetDateTime::now_utc())?;
        let (mut etcd, port) =
            start(&self.scratch(), &folder_for_programs(&self.scratch())?, &pki, &archive.path, &opened.path)
                .await
                .map_err(StorageError::Io)?;
        let input = etcd.stdin.take();
        let asked = self.waiting("waiting for the private etcd", ask(&pki, port, revision));
        let served = tokio::select! {
            served = tokio::time::timeout(LIMIT + 4 * disk_time(opened.contents.size), asked) => served.ok(),
            _ = etcd.wait() => None,
        };
        drop(input);
        let output = etcd.wait_with_output().await.map_err(StorageError::Io)?;
        let Some(served) = served.transpose()? else {
            let last = etcd::journal::summary(String::from_utf8_lossy(&output.stdout).trim());
            let hint = format!(
                "the drill needs space in `{}`, and a release that runs on this machine",
                self.scratch().display()
            );
            return Err(TaskError::problem(
                ExitStatus::Failed,
                format!("the private etcd did not start: {last}"),
                hint,
            ));
        };
        let reason = format!("after a restore, etcd has hash and number of keys {served:?} instead of {expected:?}");
        if served == expected { Ok(served.1) } else { Err(TaskError::BadBackup { name: opened.name.clone(), reason }) }
    }
}

/// Starts the script, which makes its own folder below `parent`. Returns it with etcd's client port.
async fn start(
    parent: &Path,
    programs: &Path,
    pki: &Pki,
    archive: &Path,
    snapshot: &Path,
) -> std::io::Result<(Child, u16)> {
    let own = pki.member("drill").ok_or(std::io::ErrorKind::NotFound)?.server;
    let files = [("ca.pem", pki.ca_pem()), ("cert.pem", &own.certificate), ("key.pem", own.key.expose())];
    let free = [TcpListener::bind((LOOPBACK, 0))?, TcpListener::bind((LOOPBACK, 0))?];
    let (client, peer) = (free[0].local_addr()?, free[1].local_addr()?);
    drop(free);
    let text = with_parameters(
        &[
            ("PROGRAMS", &programs.display()),
            ("ARCHIVE", &absolute(archive)?.display()),
            ("SNAPSHOT", &absolute(snapshot)?.display()),
            ("WORK", &absolute(parent)?.join(format!("drill-{:016x}", rand::random::<u64>())).display()),
            ("FILES", &files.map(|(name, text)| format!("{}:{name}", text.len())).join(" ")),
            ("CLIENT", &format!("https://{client}")),
            ("PEER", &format!("https://{peer}")),
            ("TOKEN", &rand::random::<u64>()),
        ],
        &[UNPACK, include_str!("../drill.sh")].concat(),
    );
    let mut command = Command::new("sh");
    // etcd would take options from the environment. Ctrl-C must not end the script before it has cleaned up.
    command.args(["-c", &text]).env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).process_group(0);
    let mut script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let input = script.stdin.as_mut().ok_or(std::io::ErrorKind::BrokenPipe)?;
    for (_, text) in files {
        input.write_all(text.as_bytes()).await?;
    }
    Ok((script, client.port()))
}

/// Waits until etcd serves. Returns its hash at once, before a lease can expire, and its number of keys at a revision.
async fn ask(pki: &Pki, port: u16, revision: i64) -> Result<(u32, u64), TaskError> {
    let address = MemberAddress::new("drill", LOOPBACK, port);
    let access = admin_access(pki);
    let member = loop {
        match MemberClient::direct(&address, &access, CALL_LIMIT).await {
            Ok(member) => break member,
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    };
    let served = async { Ok((member.hash_kv(0).await?.hash, member.count_keys(revision).await?)) };
    served.await.map_err(|source| TaskError::Member { member: address.name, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_that_dies_at_any_point_of_its_input_leaves_no_folder() {
        let parent = tempfile::tempdir().unwrap();
        let work = parent.path().join("drill");
        let parameters = with_parameters(
            &[("WORK", &work.display()), ("FILES", &"2:a 2:b"), ("ARCHIVE", &"none"), ("PROGRAMS", &".")],
            "",
        );
        for input in ["", "a", "aab", "aabb"] {
            let ran = common::testing::sh(
                &[&parameters, "exec >&2\n", super::UNPACK, include_str!("../drill.sh")].concat(),
                input.as_bytes(),
                None,
            );
            assert!(ran.status != 0 && !work.exists(), "{input:?}: {}", ran.stderr);
            assert_eq!(ran.stderr.contains("tar"), input.len() == 4, "{input:?}: {}", ran.stderr);
        }
    }
}
