//! Makes a snapshot from a member's files: if its cluster has lost its quorum, or a restore has put them aside.

use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::catalog::store::{download, on_thread};
use crate::manifest::Proof;
use crate::session::{Backups, Opened};
use common::error::{ExitStatus, line};
use common::units::disk_time;
use data_encoding::BASE64;
use diagnosis::refusal::RestoreObstacle;
use etcd::snapshot::add_checksum;
use etcd::wal::Wal;
use hosts::fleet::{TaskError, stored_cluster};
use hosts::host::{AS_USER, Script};
use model::cluster::bootstrap::Found;
use model::cluster::space::quota_in_settings;
use model::host::{Generation, HostFacts, HostLayout, RESTORE_DATA, RestoreRecord, USER, with_parameters};
use model::inventory::{Host, Place};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time limit for copying the data, and again for applying the log. No database is much larger than its quota.
fn limit(host: &Host) -> Duration {
    Duration::from_secs(300) + 2 * disk_time(quota_in_settings(&host.settings))
}

fn copy_folder(host: &Host) -> String {
    format!("{}/{RESTORE_DATA}salvage", host.paths.data)
}

/// A file that begins with zeros has no damaged record, but no intact one either.
fn is_intact(log: &Wal) -> bool {
    !log.is_damaged() && log.end.length > 0
}

fn has_more_than(log: &Wal, database: &Opened) -> bool {
    is_intact(log) && log.has_write_after(database.keys.index)
}

/// The folders of a member's data, and the program that reads them.
struct Files<'a> {
    host: &'a Host,
    member: String,
    wal: String,
    etcd: String,
    /// The user who can read them.
    user: String,
    /// Whether something else has installed the program, which may be older than the option `logger`.
    is_found: bool,
}

impl<'a> Files<'a> {
    fn current(host: &'a Host, facts: &HostFacts) -> Self {
        let layout = HostLayout::of(host);
        let release = facts.generation().and_then(Generation::release_folder);
        let found = facts.service.started.as_ref().and_then(|started| started.program.as_deref());
        let etcd = release.map(|release| format!("{release}/etcd")).or(found.map(str::to_owned));
        Self {
            host,
            member: format!("{}/member", host.paths.data),
            etcd: etcd.unwrap_or_else(|| format!("{}/bin/etcd", layout.active())),
            user: facts.data_user(host),
            is_found: facts.installation().is_foreign(),
            wal: layout.wal,
        }
    }

    fn before(record: &RestoreRecord, host: &'a Host, release: &str) -> Self {
        let old = |top: &String| format!("{top}/{}/old", record.folder());
        let member = old(&host.paths.data);
        let wal = host.paths.wal.as_ref().map_or_else(|| format!("{member}/wal"), old);
        let etcd = format!("{}/releases/{release}/etcd", host.paths.install);
        Self { host, member, wal, etcd, user: USER.to_owned(), is_found: release.ends_with("+found") }
    }
}

/// A call of a function in `salvage.sh`.
fn script(files: &Files<'_>, call: &str) -> String {
    let (host, layout) = (files.host, HostLayout::of(files.host));
    with_parameters(
        &[
            ("ACCOUNT", &files.user),
            ("UNIT", &layout.unit),
            ("ETCD", &files.etcd),
            ("MEMBER", &files.member),
            ("DATA", &host.paths.data),
            ("WAL", &files.wal),
            ("COPY", &copy_folder(host)),
            ("QUOTA", &quota_in_settings(&host.settings)),
            ("LOGGER", &if files.is_found { "" } else { "zap" }),
            ("LIMIT", &limit(host).as_secs()),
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
        let facts = self.fleet.facts(host).await?;
        let mut opened = match self.replay_current(host, &facts).await {
            Ok(opened) => opened,
            Err(error) => self.salvage_database(host, &facts, &error).await?,
        };
        self.describe_copy(&mut opened, host).await?;
        if let Err(error) = self.fleet.check_identity().await {
            self.warn(line(&error));
        }
        for stored in self.store(&opened, &[Place::Folder(self.state.join("recovered"))]).await? {
            opened.name = stored?.to_string();
        }
        Ok(opened)
    }

    /// The member's database alone, after the replay of its log has failed.
    async fn salvage_database(&self, host: &Host, facts: &HostFacts, failure: &TaskError) -> Result<Opened, TaskError> {
        let database = self.database_on(host).await.map_err(|error| {
            let problem = format!("{}; its database alone cannot be used either: {}", line(failure), line(&error));
            let hint = "remove the cause, and run this again; `--from HOST` takes another survivor. Only if no database is \
                        intact: `etcd-ha restore latest` loses the writes since the last backup";
            TaskError::problem(ExitStatus::Failed, problem, hint)
        })?;
        let log = self.fleet.wal(host).await.ok().flatten();
        // A member that serves has applied all that it knows to be committed.
        if !facts.unit.ready() && log.as_ref().is_some_and(|log| has_more_than(log, &database)) {
            let hint = format!(
                "its log has writes that its database lacks, so remove the cause, and run this again. To do without them, restore \
                 the file from `etcd-ha backup --unconfirmed --from {}`",
                host.name
            );
            return Err(TaskError::problem(ExitStatus::Failed, line(failure), hint));
        }
        Ok(self.without_replay(database, host, log.as_ref(), failure))
    }

    /// Notes what a database may lack, to which its log could not be applied. After a power cut, it can be ahead of the log.
    fn without_replay(&self, mut database: Opened, host: &Host, log: Option<&Wal>, failure: &TaskError) -> Opened {
        if log.is_some_and(|log| is_intact(log) && log.ends_by(database.keys.index)) {
            self.step(format!("the database of {} has all writes of its log, and is used as it is", host.name));
        } else {
            database.warning =
                Some(format!("{}. Its snapshot is used instead, which may lack the last writes", line(failure)));
        }
        database
    }

    /// Gives a snapshot of the host's files its manifest, in which no member confirms it.
    async fn describe_copy(&self, opened: &mut Opened, host: &Host) -> Result<(), TaskError> {
        let cluster_id = Found::on(host, &*self.fleet.facts(host).await?).cluster().map(|id| id.to_string());
        let proof = self.prove(opened, &host.name, "").await?;
        opened.manifest = Some(self.describe(opened, host, cluster_id.unwrap_or_default(), proof).await?);
        Ok(())
    }

    /// The data of the host's member, whatever state that is in.
    ///
    /// # Errors
    /// The data is damaged, or cannot be read.
    pub(crate) async fn copy_of(&self, host: &Host) -> Result<Opened, TaskError> {
        let facts = self.fleet.facts(host).await?;
        let (files, mut replayed) = (Files::current(host, &facts), None);
        // Nothing is written on the hosts of such a cluster.
        if !host.is_read_only() {
            replayed = self.replay_current(host, &facts).await.inspect_err(|error| self.warn(line(error))).ok();
            self.fleet.connection(host).await?.run(Script::new("delete the copy", &script(&files, "discard"))).await?;
        }
        let mut opened = match replayed {
            Some(opened) => opened,
            None => {
                let opened = self.database_on(host).await?;
                self.warn(format!(
                    "this is the database of {} without its log, so it may lack the last writes",
                    host.name
                ));
                opened
            }
        };
        self.describe_copy(&mut opened, host).await?;
        Ok(opened)
    }

    /// The member's snapshot or, if it gives none, its database file. Nothing is written on the host.
    pub(crate) async fn database_on(&self, host: &Host) -> Result<Opened, TaskError> {
        match self.snapshot_of(host).await {
            Ok(snapshot) => Ok(snapshot),
            Err(_) => self.database_of(&Files::current(host, &*self.fleet.facts(host).await?)).await,
        }
    }

    /// The size of the member's database file in bytes, or 0 if there is none.
    pub(crate) async fn database_size(&self, host: &Host) -> Result<u64, TaskError> {
        let size = self.measure(&Files::current(host, &*self.fleet.facts(host).await?)).await?;
        String::from_utf8_lossy(&size).trim().parse().map_err(|_| TaskError::unobserved(host))
    }

    /// Downloads the database file as it is.
    async fn database_of(&self, files: &Files<'_>) -> Result<Opened, TaskError> {
        self.download(files, "send_database", &self.measure(files).await?).await
    }

    /// The line with the size of the database file.
    async fn measure(&self, files: &Files<'_>) -> Result<Vec<u8>, TaskError> {
        let connection = self.fleet.connection(files.host).await?;
        Ok(connection.run(Script::read_only("measure the database", &script(files, "database_size"))).await?)
    }

    /// Makes a snapshot of the database that a function of the script sends. `size` is the line with its size.
    async fn download(&self, files: &Files<'_>, call: &str, size: &[u8]) -> Result<Opened, TaskError> {
        let (connection, send) = (self.fleet.connection(files.host).await?, script(files, call));
        let (file, size) = (self.temporary()?, String::from_utf8_lossy(size).trim().parse().unwrap_or_default());
        self.writing("downloading", file.path(), size, download(&connection, &send, size, file.path())).await?;
        let path = file.path().to_owned();
        on_thread(move || Ok(add_checksum(&path)?)).await?;
        self.open_snapshot(format!("data of {}", files.host.name), file.path().to_owned(), Some(file)).await
    }

    /// Makes a snapshot of the data that a restore has put aside, on the one of the `holders` whose log ends last.
    ///
    /// # Errors
    /// The data is damaged, or cannot be copied.
    pub async fn salvage_old(
        &self,
        record: &RestoreRecord,
        holders: &BTreeMap<String, String>,
    ) -> Result<Opened, TaskError> {
        let mut logs = Vec::new();
        for host in &self.fleet.inventory.hosts {
            let Some(release) = holders.get(&host.name) else { continue };
            let files = Files::before(record, host, release);
            logs.extend(self.fleet.wal_in(host, &files.wal).await?.map(|wal| (wal, files)));
        }
        let Some((log, files)) = logs.iter().max_by_key(|(log, _)| log.end.last()) else {
            return Err(TaskError::refused(RestoreObstacle::NoEarlierLog));
        };
        match self.replay(files).await {
            Ok(opened) => Ok(opened),
            Err(error) => match self.database_of(files).await {
                Ok(database) if !has_more_than(log, &database) => {
                    Ok(self.without_replay(database, files.host, Some(log), &error))
                }
                _ => Err(error),
            },
        }
    }

    /// Describes a backup with later writes than the host's member has, or than `revision` if that is known.
    pub async fn newer_than(&self, host: &Host, revision: Option<i64>) -> Option<String> {
        let cluster = Found::on(host, &*self.fleet.facts(host).await.ok()?).cluster()?.to_string();
        let places = with_member_folders(self, self.places(&[]), Unreachable::Skip).await;
        let backups = self.list(&places).await.backups;
        let revisions = backups.iter().filter_map(|backup| {
            let manifest =
                backup.manifest.as_ref().filter(|manifest| !matches!(manifest.proof, Proof::Damaged { .. }))?;
            // The member's own log has the writes of such a copy, although its database may not show them yet.
            if revision.is_none() && manifest.member == host.name && !manifest.proof.is_confirmed() {
                return None;
            }
            Some((manifest.point().revision.filter(|_| manifest.cluster_id == cluster)?, backup))
        });
        let (newest, backup) = revisions.max_by_key(|(revision, _)| *revision)?;
        // An unknown revision is not an older one. The copy of the data shows it later.
        let own = match revision {
            Some(revision) => revision,
            None => self.revision_on(host).await?,
        };
        (own < newest).then(|| format!("the backup `{backup}` has revision {newest}, and {} has only {own}", host.name))
    }

    /// The revision of a member, whether it runs or not. Its log may have later ones.
    async fn revision_on(&self, host: &Host) -> Option<i64> {
        let facts = self.fleet.facts(host).await.ok()?;
        if facts.unit.runs() {
            return self.fleet.member(host).await.ok()?.revision().await.ok();
        }
        let text = script(&Files::current(host, &facts), "revision");
        let answer = self
            .fleet
            .connection(host)
            .await
            .ok()?
            .run(Script::read_only("read the revision", &text).extend_limit(limit(host)))
            .await
            .ok()?;
        String::from_utf8_lossy(&answer).trim().parse().ok()
    }

    /// Deletes the copies that salvages have made on the hosts, also interrupted ones.
    ///
    /// # Errors
    /// A host cannot be reached.
    pub async fn discard_copies(&self) -> Result<(), TaskError> {
        for host in &self.fleet.inventory.hosts {
            let facts = self.fleet.facts(host).await?;
            if facts.system.has_etcd_user || facts.data_user(host) != USER {
                let text = script(&Files::current(host, &facts), "discard");
                self.fleet.connection(host).await?.run(Script::new("delete the copy", &text)).await?;
            }
        }
        Ok(())
    }

    /// Applies the member's log, unless the program on its host would raise the version of the data.
    async fn replay_current(&self, host: &Host, facts: &HostFacts) -> Result<Opened, TaskError> {
        if facts.installation().is_foreign()
            && let Some(program) = facts.service.started.as_ref().and_then(|started| started.version.as_ref())
            && let Ok(Some(stored)) = stored_cluster(&self.fleet.connection(host).await?, &host.paths.data).await
            && let Some(data) = stored.version.filter(|data| (1..program.minor).contains(&data.minor))
        {
            return Err(TaskError::refused(RestoreObstacle::WouldUpgradeData {
                program: program.to_string(),
                host: host.name.clone(),
                minor: data.minor,
            }));
        }
        self.replay(&Files::current(host, facts)).await
    }

    async fn replay(&self, files: &Files<'_>) -> Result<Opened, TaskError> {
        let host = files.host;
        self.step(format!("applying the log of {} to a copy of its data", host.name));
        let connection = self.fleet.connection(host).await?;
        connection.run(Script::new("copy the member's data", &script(files, "copy")).extend_limit(limit(host))).await?;
        let wal = self.fleet.wal_in(host, &format!("{}/member/wal", copy_folder(host))).await?;
        let end = wal.ok_or_else(|| TaskError::unobserved(host))?.end;
        let replay = script(files, &format!("replay {} {}", end.length, BASE64.encode(&end.commit_record())));
        let size = connection.run(Script::new("apply the log", &replay).extend_limit(limit(host))).await?;
        self.download(files, "send", &size).await
    }
}
