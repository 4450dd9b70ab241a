//! Compares a member's data with another's before a command drops it, and saves it if it has writes of its own.

use crate::catalog::Catalog;
use crate::catalog::listing::BackupFilter;
use crate::live::clock::HostsClock;
use crate::snapshot::Opened;
use crate::take::keep::make_manifest;
use crate::take::salvage::{copy_member_data, fetch_database, read_database_size};
use crate::take::store_backup;
use crate::verify::proof::prove_without_members;
use crate::workspace::Workspace;
use common::boxed;
use common::error::{Explain as _, line};
use etcd::snapshot::Unshared;
use etcd::snapshot::manifest::Proof;
use etcd::wal::{LogRelation, Wal};
use hosts::fleet::{Fleet, TaskError, read_member_wal};
use model::cluster::bootstrap::wal_head;
use model::cluster::own_writes::{Effort, OwnWrites, Side, Sides, Suspect, Suspicion, keys_at_risk};
use model::inventory::{Host, Place};
use std::time::Duration;

/// The limits of [`Effort::Quick`]: the size of a database in bytes, and the time.
const QUICK_SIZE: u64 = 128 << 20;
const QUICK_TIME: Duration = Duration::from_secs(8);

fn summarize_data(host: &Host, data: &Opened) -> Side {
    Side { host: host.name.clone(), keys: data.keys.count(), revision: data.contents.newest }
}

/// The comparison of a suspect, which is a member whose data a command would drop, with a member that stays.
pub struct OwnWritesCheck<'a> {
    /// Reaches the member that stays.
    pub fleet: &'a Fleet,
    /// Reaches the suspect, which the inventory may lack.
    pub suspect_fleet: &'a Fleet,
    pub workspace: &'a Workspace<'a>,
    pub suspect: &'a Suspect,
    pub effort: Effort,
}

/// What the write-ahead logs of the two members show.
struct LogComparison {
    relation: LogRelation,
    suspect_log: Option<Wal>,
    is_suspect_serving: bool,
}

impl LogComparison {
    /// Whether the suspect's log has writes that this copy of its database lacks. A member that serves has applied its log.
    fn has_writes_beyond(&self, database: &Opened) -> bool {
        !self.is_suspect_serving
            && self.suspect_log.as_ref().is_some_and(|log| log.has_write_after(database.keys.index))
    }

    /// Whether the suspect member's log has entries that the other member's log lacks, and also writes that `database` lacks.
    /// A comparison of the databases alone would miss such writes.
    fn has_unshared_writes_beyond(&self, database: &Opened) -> bool {
        let has_unshared_entries = matches!(self.relation, LogRelation::Conflict | LogRelation::Ahead);
        has_unshared_entries && self.has_writes_beyond(database)
    }
}

/// What the member that stays has, and what it lacks of the suspect's keys.
struct KeyComparison {
    staying_summary: Side,
    writes_only_on_suspect: Unshared,
}

impl OwnWritesCheck<'_> {
    /// Finds out whether the suspect, a member whose data would be dropped, has writes that the other member lacks.
    /// A failure becomes `Unknown`, with its cause. A quick check that runs out of time becomes `NotCompared`.
    #[boxed(?Send)]
    pub async fn find_own_writes(&self) -> OwnWrites {
        let comparing = self.compare_members();
        let result = match self.effort {
            Effort::Quick => tokio::time::timeout(QUICK_TIME, comparing).await.unwrap_or(Ok(OwnWrites::NotCompared)),
            Effort::Compare | Effort::CompareAndSave => comparing.await,
        };
        result.unwrap_or_else(|error| {
            let mut cause = format!("{}; no backup was saved", line(&error));
            // The host has withheld the data because sudo would log it. The hint says how to change that.
            if error.is_output_logged() {
                cause += &format!("; {}", error.hint().unwrap_or_default());
            }
            OwnWrites::Unknown(cause)
        })
    }

    /// Looks for writes that only the suspect has: the member whose data would be dropped. The write-ahead logs are compared
    /// first, since that is cheap. The databases are compared only if that leaves the question open.
    async fn compare_members(&self) -> Result<OwnWrites, TaskError> {
        let Some(logs) = self.compare_logs().await? else {
            // The suspect has no data at stake.
            return Ok(OwnWrites::None);
        };
        if self.suspect.suspicion.needs_databases(logs.relation) {
            return self.compare_databases(&logs).await;
        }
        Ok(OwnWrites::None)
    }

    /// Downloads the database of the suspect, the member whose data would be dropped, and looks for writes that the other member
    /// lacks. A quick check gives up if either database is large.
    async fn compare_databases(&self, logs: &LogComparison) -> Result<OwnWrites, TaskError> {
        let Suspect { host, other, .. } = self.suspect;
        let suspect_size = read_database_size(self.suspect_fleet.at(host)).await?;
        // The suspect has no database file.
        if suspect_size == 0 {
            return Ok(OwnWrites::None);
        }
        if self.effort == Effort::Quick {
            let other_size = read_database_size(self.fleet.at(other)).await?;
            if suspect_size.max(other_size) > QUICK_SIZE {
                return Ok(OwnWrites::NotCompared);
            }
        }
        self.workspace.notifier.step(format!("comparing the data of {} with that of {}", host.name, other.name));
        match fetch_database(self.suspect_fleet, self.workspace, host).await {
            Ok(database) => self.judge_database(database, logs).await,
            // A stopped member's damaged file has nothing to save. A serving member's file may only look damaged, because it
            // changed during the download, so that stays an error.
            Err(TaskError::BadBackup { .. }) if !logs.is_suspect_serving => Ok(OwnWrites::None),
            Err(error) => Err(error),
        }
    }

    /// Compares the write-ahead log of the suspect, the member whose data would be dropped, with that of the member that stays.
    /// `None` if the suspect has no data at stake. If a log cannot be read, the relation is `Unknown`.
    async fn compare_logs(&self) -> Result<Option<LogComparison>, TaskError> {
        let Suspect { host, other, suspicion } = self.suspect;
        // No command changes the data on a host that it cannot reach.
        let Ok(facts) = self.suspect_fleet.facts(host).await else { return Ok(None) };
        if !facts.may_have_database() {
            return Ok(None);
        }
        let other_facts = self.fleet.facts(other).await?;
        let log_headers = wal_head(&facts).zip(wal_head(&other_facts));
        let is_other_cluster = log_headers.is_some_and(|(own, other)| own.cluster != other.cluster);
        // Data of another cluster is examined only if it is known to differ, or the cluster does not accept the suspect.
        let has_evidence_against_suspect = *suspicion == Suspicion::Differs;
        if is_other_cluster && !has_evidence_against_suspect {
            return Ok(None);
        }
        let suspect_log = self.read_log_or_warn(self.suspect_fleet, host).await;
        let relation =
            if is_other_cluster { LogRelation::Conflict } else { self.relate_to_other_log(suspect_log.as_ref()).await };
        Ok(Some(LogComparison { relation, suspect_log, is_suspect_serving: facts.unit.ready() }))
    }

    /// Reads the newest file of the write-ahead log on `host`. `None` if there is none, or it cannot be read.
    async fn read_log_or_warn(&self, fleet: &Fleet, host: &Host) -> Option<Wal> {
        match read_member_wal(fleet.at(host)).await {
            Ok(log) => log,
            Err(error) => {
                let message = format!("the write-ahead log of {} was not compared: {}", host.name, line(&error));
                self.workspace.notifier.warn(message);
                None
            }
        }
    }

    /// Reads the log of the member that stays, and says how `suspect_log` relates to it. `Unknown` if either log is missing.
    /// The member that stays is read second, so that it has the writes that arrive meanwhile.
    async fn relate_to_other_log(&self, suspect_log: Option<&Wal>) -> LogRelation {
        let Some(suspect_log) = suspect_log else { return LogRelation::Unknown };
        let Some(other_log) = self.read_log_or_warn(self.fleet, &self.suspect.other).await else {
            return LogRelation::Unknown;
        };
        suspect_log.relation_to(&other_log)
    }

    /// Decides whether the suspect, the member whose data would be dropped, has writes that the other member lacks.
    /// `database` is the suspect's. With `Effort::CompareAndSave`, data that may have such writes is saved as a backup.
    async fn judge_database(&self, database: Opened, logs: &LogComparison) -> Result<OwnWrites, TaskError> {
        let host = &self.suspect.host;
        let must_save = self.effort == Effort::CompareAndSave;
        let KeyComparison { staying_summary, writes_only_on_suspect } = match self.compare_keys(&database).await {
            Ok(comparison) => comparison,
            // The data may have unique writes, so it is saved to be safe.
            Err(error) if must_save => return self.save_uncompared(database, &error).await,
            Err(error) => return Err(error),
        };
        // The number of keys whose last change only the suspect may have.
        let unshared_keys = keys_at_risk(writes_only_on_suspect, logs.relation);
        let has_own_writes = unshared_keys > 0 || logs.has_unshared_writes_beyond(&database);
        if !has_own_writes {
            return Ok(OwnWrites::None);
        }
        let mut sides =
            Sides { own: summarize_data(host, &database), other: staying_summary, unshared_keys, ..Sides::default() };
        if must_save {
            self.save_with_log(database, logs, &mut sides).await;
        }
        Ok(OwnWrites::Found(sides))
    }

    /// Saves the suspect member's `database` after its comparison has failed. The result names the `error` and the backup.
    async fn save_uncompared(&self, database: Opened, error: &TaskError) -> Result<OwnWrites, TaskError> {
        let path = self.save_once(database).await?;
        let cause = format!("{}; the database of {} is saved as {path}", line(error), self.suspect.host.name);
        Ok(OwnWrites::Unknown(cause))
    }

    /// Saves the suspect member's `database` with the writes from its log, and records the outcome in `report`.
    async fn save_with_log(&self, database: Opened, logs: &LogComparison, report: &mut Sides) {
        let data = self.add_writes_from_log(database, logs).await;
        // This is true only if the log's writes could not be added.
        report.backup_lacks_log = logs.has_writes_beyond(&data);
        // A failure to save is part of the result, so that the user still learns of the writes.
        report.backup = Some(self.save_once(data).await.map_err(|error| line(&error)));
    }

    /// Returns the suspect member's data with the writes that are only in its log. If there are none, or they cannot be applied,
    /// returns `database` as it is.
    async fn add_writes_from_log(&self, database: Opened, logs: &LogComparison) -> Opened {
        let host = &self.suspect.host;
        // Applying the log writes a copy on the host, which needs the lock.
        if !logs.has_writes_beyond(&database) || !self.suspect_fleet.connections.holds_lock(host).await {
            return database;
        }
        // This makes a new snapshot from the host's files, with the log applied.
        copy_member_data(self.suspect_fleet, self.workspace, host).await.unwrap_or(database)
    }

    /// Compares the keys of two members: the suspect, whose data would be dropped, and the member that stays.
    /// Downloads the database of the member that stays. Returns a summary of it, and counts of the writes that it lacks.
    async fn compare_keys(&self, suspect_database: &Opened) -> Result<KeyComparison, TaskError> {
        let staying_host = &self.suspect.other;
        let staying_database = fetch_database(self.fleet, self.workspace, staying_host).await?;
        let staying_keys = staying_database.keys.clone();
        let notifier = self.workspace.notifier;
        let writes_only_on_suspect = suspect_database
            .read_keys(notifier, "comparing the keys", move |suspect_keys| suspect_keys.unshared(&staying_keys))
            .await?;
        Ok(KeyComparison { staying_summary: summarize_data(staying_host, &staying_database), writes_only_on_suspect })
    }

    /// Stores the suspect member's data on the controller, unless an earlier run has stored the same. Returns the backup's path.
    async fn save_once(&self, mut data: Opened) -> Result<String, TaskError> {
        let host = &self.suspect.host;
        let places = [self.workspace.folder.spare_place()];
        let proof = prove_without_members(self.workspace.notifier, &data).await?;
        if let Some(path) = self.find_saved_copy(&places, &proof).await {
            return Ok(path);
        }
        // This data differs from the cluster's. With the cluster's ID, a verification would compare the two, and report damage.
        let no_cluster_id = String::new();
        data.manifest = Some(
            make_manifest(self.fleet, &data, host, no_cluster_id, proof, HostsClock::of(&self.fleet.facts_cache).now())
                .await?,
        );
        let mut results = store_backup(&Catalog::new(self.fleet, self.workspace), &data, &places).await?;
        // There is one result for the one place, so this error does not occur.
        let stored = results.pop().ok_or_else(|| TaskError::unobserved(host))?;
        Ok(stored?.to_string())
    }

    /// Returns the path of a complete backup at `places` that has the suspect member's data, if there is one.
    /// `proof` identifies that data by its revision and the hash of its keys.
    async fn find_saved_copy(&self, places: &[Place], proof: &Proof) -> Option<String> {
        let listing = Catalog::new(self.fleet, self.workspace).list(places, BackupFilter::Ordinary).await;
        for backup in listing.warn_of_failures(self.workspace.notifier, "the data may be saved a second time") {
            let Some(manifest) = &backup.manifest else { continue };
            let is_complete = manifest.size == backup.size;
            if manifest.member == self.suspect.host.name && manifest.proof == *proof && is_complete {
                return Some(backup.to_string());
            }
        }
        None
    }
}
