//! Compares a member's data with another's before a command drops it, and saves it if it has writes of its own.

use crate::manifest::Manifest;
use crate::session::{Backups, Opened};
use common::boxed;
use common::error::{Explain as _, line};
use etcd::snapshot::Unshared;
use etcd::wal::LogRelation;
use hosts::fleet::TaskError;
use model::cluster::bootstrap::wal_head;
use model::cluster::own_writes::{Effort, OwnWrites, Side, Sides, Suspect, Suspicion, keys_at_risk};
use model::inventory::{Host, Place};
use std::time::Duration;

/// The limits of [`Effort::Quick`]: the size of a database in bytes, and the time.
const QUICK_SIZE: u64 = 128 << 20;
const QUICK_TIME: Duration = Duration::from_secs(8);

fn side(host: &Host, data: &Opened) -> Side {
    Side { host: host.name.clone(), keys: data.keys.count(), revision: data.contents.newest }
}

impl Backups<'_> {
    /// Finds out whether the suspect has writes that the other member lacks. `there` reaches the suspect, which the inventory may lack.
    #[boxed(?Send)]
    pub async fn own_writes(&self, there: &Backups<'_>, suspect: &Suspect, effort: Effort) -> OwnWrites {
        let comparison = self.compare_data(there, suspect, effort);
        let compared = match effort {
            Effort::Quick => tokio::time::timeout(QUICK_TIME, comparison).await.unwrap_or(Ok(OwnWrites::NotCompared)),
            Effort::Compare | Effort::CompareAndSave => comparison.await,
        };
        compared.unwrap_or_else(|error| {
            let mut why = format!("{}; no backup was saved", line(&error));
            if error.is_output_logged() {
                why += &format!("; {}", error.hint().unwrap_or_default());
            }
            OwnWrites::Unknown(why)
        })
    }

    async fn compare_data(
        &self,
        there: &Backups<'_>,
        suspect: &Suspect,
        effort: Effort,
    ) -> Result<OwnWrites, TaskError> {
        let Suspect { host, other, suspicion } = suspect;
        // No command changes the data on a host that it cannot reach.
        let Ok(facts) = there.fleet.facts(host).await else { return Ok(OwnWrites::None) };
        if !facts.may_have_database() {
            return Ok(OwnWrites::None);
        }
        let heads = wal_head(&facts).zip(wal_head(&*self.fleet.facts(other).await?));
        let is_other_cluster = heads.is_some_and(|(own, other)| own.cluster != other.cluster);
        if is_other_cluster && *suspicion != Suspicion::Differs {
            return Ok(OwnWrites::None);
        }
        // The other member is always read second, so that it has the writes that arrive meanwhile.
        let own_log = there.fleet.wal(host).await.ok().flatten();
        let logs = match &own_log {
            _ if is_other_cluster => LogRelation::Conflict,
            Some(own) => {
                self.fleet.wal(other).await.ok().flatten().map_or(LogRelation::Unknown, |log| own.relation_to(&log))
            }
            None => LogRelation::Unknown,
        };
        if !suspicion.needs_databases(logs) {
            return Ok(OwnWrites::None);
        }
        let size = there.database_size(host).await?;
        if size == 0 {
            return Ok(OwnWrites::None);
        }
        if effort == Effort::Quick && size.max(self.database_size(other).await?) > QUICK_SIZE {
            return Ok(OwnWrites::NotCompared);
        }
        self.step(format!("comparing the data of {} with that of {}", host.name, other.name));
        let own = match there.database_on(host).await {
            // The file of a member that serves may only have changed while it was read.
            Err(TaskError::BadBackup { .. }) if !facts.unit.ready() => return Ok(OwnWrites::None),
            own => own?,
        };
        let log_has_more = |data: &Opened| {
            !facts.unit.ready() && own_log.as_ref().is_some_and(|log| log.has_write_after(data.keys.index))
        };
        let (other_side, unshared) = match self.look_up(&own, other).await {
            Ok(found) => found,
            Err(error) if effort == Effort::CompareAndSave => {
                let path = self.save_own_writes(own, host).await?;
                return Ok(OwnWrites::Unknown(format!(
                    "{}; the database of {} is saved as {path}",
                    line(&error),
                    host.name
                )));
            }
            Err(error) => return Err(error),
        };
        let unshared_keys = keys_at_risk(unshared, logs);
        let has_own_entries = matches!(logs, LogRelation::Conflict | LogRelation::Ahead);
        if unshared_keys == 0 && !(has_own_entries && log_has_more(&own)) {
            return Ok(OwnWrites::None);
        }
        let mut sides = Sides { own: side(host, &own), other: other_side, unshared_keys, ..Sides::default() };
        if effort == Effort::CompareAndSave {
            // A replay works on the host, which needs the lock.
            let replays = log_has_more(&own) && there.fleet.connections.holds_lock(host).await;
            let data = if replays { there.copy_of(host).await.unwrap_or(own) } else { own };
            sides.backup_lacks_log = log_has_more(&data);
            sides.backup = Some(self.save_own_writes(data, host).await.map_err(|error| line(&error)));
        }
        Ok(OwnWrites::Found(sides))
    }

    /// Looks for the writes of `own` in the database on `other`.
    async fn look_up(&self, own: &Opened, other: &Host) -> Result<(Side, Unshared), TaskError> {
        let others = self.database_on(other).await?;
        let others_keys = others.keys.clone();
        let unshared = self.read("comparing the keys", own, move |keys| keys.unshared(&others_keys)).await?;
        Ok((side(other, &others), unshared))
    }

    /// Stores the data on the controller, unless an earlier run has done that. Returns the path of the backup.
    async fn save_own_writes(&self, mut data: Opened, host: &Host) -> Result<String, TaskError> {
        let places = [Place::Folder(self.state.join("recovered"))];
        let proof = self.prove(&data, &host.name, "").await?;
        let is_same = |manifest: &Manifest| manifest.member == host.name && manifest.proof == proof;
        for earlier in self.list(&places).await.backups {
            if earlier.manifest.as_ref().is_some_and(|manifest| is_same(manifest) && manifest.size == earlier.size) {
                return Ok(earlier.to_string());
            }
        }
        // With the cluster's ID, a verification would let the majority declare this backup damaged.
        data.manifest = Some(self.describe(&data, host, String::new(), proof).await?);
        let stored = self.store(&data, &places).await?.pop().ok_or_else(|| TaskError::unobserved(host))?;
        Ok(stored?.to_string())
    }
}
