//! The records of commands that take no lock, such as `exec`. A record that cannot be written does not stop them.

use super::recorder::{RunKind, RunRecorder};
use crate::fleet::scripts::{NoteDecryptionScript, NoteDrillScript};
use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use common::error::ExitStatus;
use futures::future::join_all;
use model::host::{HostLayout, PassedDrill};
use model::inventory::Host;
use time::OffsetDateTime;

impl RunRecorder {
    /// Records on a host that the user's command starts there.
    ///
    /// # Errors
    /// The host did not take the record.
    pub async fn record_command_start(&self, host: &Host) -> Result<(), TaskError> {
        let Some(run) = &self.run else { return Ok(()) };
        self.append_in_time(host, &self.make_record(RunKind::StandaloneChange, run)).await
    }

    /// Records on a host how the command has ended.
    ///
    /// # Errors
    /// The host did not take the record.
    pub async fn record_command_end(&self, host: &Host, code: u8) -> Result<(), TaskError> {
        let Some(run) = &self.run else { return Ok(()) };
        let result = if code == 0 { ExitStatus::Done.word().to_owned() } else { format!("exit code {code}") };
        let record = self.make_record(RunKind::StandaloneChange, run);
        let end_record = record.ends(OffsetDateTime::now_utc(), ExitStatus::Command(code), Some(&result));
        self.append_in_time(host, &end_record).await
    }
}

impl Fleet {
    /// Records a change that is complete, on the observed hosts that have data.
    ///
    /// # Errors
    /// A host did not take the record. The others may have it.
    pub async fn record_finished_change(&self, action: &str) -> Result<(), TaskError> {
        self.recorder.note_action(action);
        let hosts = self.list_observed_members().await;
        let writes = hosts.iter().map(|host| self.recorder.record_command_end(host, 0));
        join_all(writes).await.into_iter().collect()
    }

    /// Tells the observed hosts that have data of a trial restore, so that `status` shows it on every machine.
    ///
    /// # Errors
    /// A host did not take the note. The others may have it.
    pub async fn record_drill(&self, drill: &PassedDrill) -> Result<(), TaskError> {
        let hosts = self.list_observed_members().await;
        let writes = hosts.iter().map(async |host| {
            let script = NoteDrillScript { unit: &HostLayout::of(host).unit, drill: &drill.to_line() }.text();
            self.connection(host).await?.run(Script::new("note the drill", &script)).await?;
            Ok(())
        });
        join_all(writes).await.into_iter().collect()
    }

    /// Tells the jobs of the observed hosts that this machine has decrypted the backup of this time. They may then delete the plain
    /// backups from before it.
    ///
    /// # Errors
    /// A host cannot be reached.
    pub async fn record_decryption(&self, taken: time::OffsetDateTime) -> Result<(), TaskError> {
        let digits = etcd::snapshot::timestamp(taken).replace(['T', 'Z'], "");
        let hosts = self.list_observed_members().await;
        let writes = hosts.iter().map(async |host| {
            let script = NoteDecryptionScript { job: &HostLayout::of(host).backup_folder(), taken: &digits }.text();
            self.connection(host).await?.run(Script::new("note the decrypted backup", &script)).await?;
            Ok(())
        });
        join_all(writes).await.into_iter().collect()
    }

    async fn list_observed_members(&self) -> Vec<&Host> {
        let observed = self.facts_cache.observed_hosts().await;
        observed.into_iter().filter(|(_, facts)| facts.has_wal()).map(|(host, _)| host).collect()
    }
}
