//! Saves the data of a member whose cluster has lost its quorum.

use super::session::{Backups, Opened, measure};
use super::store::download;
use crate::cluster::bootstrap::Found;
use crate::cluster::space::quota_in_settings;
use crate::fleet::TaskError;
use crate::host::{AS_USER, HostLayout, RESTORE_DATA, Script, USER, with_parameters};
use crate::inventory::{Host, Place};
use common::error::{ExitStatus, line};
use data_encoding::{BASE64, HEXLOWER};
use std::fs::OpenOptions;
use std::io::Write as _;
use std::time::Duration;
use storage::StorageError;

/// The time limit for copying the data, and again for applying the log.
const LIMIT: Duration = Duration::from_secs(300);

fn copy_folder(host: &Host) -> String {
    format!("{}/{RESTORE_DATA}salvage", host.paths.data)
}

/// A call of a function in `salvage.sh`.
fn script(host: &Host, call: &str) -> String {
    let layout = HostLayout::of(host);
    with_parameters(
        &[
            ("ACCOUNT", &USER),
            ("UNIT", &layout.unit),
            ("ETCD", &format!("{}/bin/etcd", layout.active())),
            ("DATA", &host.paths.data),
            ("WAL", &layout.wal),
            ("COPY", &copy_folder(host)),
            ("QUOTA", &quota_in_settings(&host.settings)),
            ("LIMIT", &LIMIT.as_secs()),
        ],
        &[AS_USER, include_str!("salvage.sh"), call, "\n"].concat(),
    )
}

impl Backups<'_> {
    /// Makes a snapshot of everything in a member's log, whether the member runs or not, and keeps it on the controller.
    ///
    /// # Errors
    /// The member's data is damaged, or cannot be copied.
    pub async fn salvage(&self, host: &Host) -> Result<Opened, TaskError> {
        self.step(format!("applying the log of {} to a copy of its data", host.name));
        let replayed = self.replay(host).await;
        self.fleet.connection(host).await?.run(Script::new("delete the copy", &script(host, "discard"))).await?;
        let mut opened = match replayed {
            Ok(opened) => opened,
            Err(error) => {
                let hint = "`--from HOST` takes another survivor, and `etcd-ha restore latest` the last backup";
                let failed = |_| TaskError::problem(ExitStatus::Failed, line(&error), hint);
                let opened = self.snapshot_of(host).await.map_err(failed)?;
                self.warn(format!("{}. Its snapshot is used instead, which may lack the last writes", line(&error)));
                opened
            }
        };
        let cluster_id = Found::on(host, &*self.fleet.facts(host).await?).cluster().map(|id| id.to_string());
        let proof = self.prove(&opened, &host.name, "").await?;
        opened.manifest = Some(self.describe(&opened, host, cluster_id.unwrap_or_default(), proof).await?);
        for stored in self.store(&opened, &[Place::Folder(self.state.join("recovered"))]).await? {
            opened.name = stored?.to_string();
        }
        Ok(opened)
    }

    async fn replay(&self, host: &Host) -> Result<Opened, TaskError> {
        let connection = self.fleet.connection(host).await?;
        connection.run(Script::new("copy the member's data", &script(host, "copy")).extend_limit(LIMIT)).await?;
        let wal = self.fleet.wal_in(host, &format!("{}/member/wal", copy_folder(host))).await?;
        let end = wal.ok_or_else(|| TaskError::unobserved(host))?.end;
        let replay = script(host, &format!("replay {} {}", end.length, BASE64.encode(&end.commit_record())));
        let size = connection.run(Script::new("apply the log", &replay).extend_limit(LIMIT)).await?;
        let (file, size) = (self.temporary()?, String::from_utf8_lossy(&size).trim().parse().unwrap_or_default());
        download(&connection, &script(host, "send"), size, file.path()).await?;
        // A snapshot is a database and its SHA-256.
        let checksum = HEXLOWER.decode(measure(file.path()).await?.1.as_bytes()).unwrap_or_default();
        let appended = OpenOptions::new().append(true).open(file.path()).and_then(|mut file| file.write_all(&checksum));
        appended.map_err(StorageError::Io)?;
        Opened::of(format!("data of {}", host.name), file.path().to_owned(), Some(file)).await
    }
}
