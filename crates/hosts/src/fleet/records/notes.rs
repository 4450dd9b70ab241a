//! The records that a run appends to the logs of the hosts that it changes.

use super::host_log::{Note, append, check_format, file, tail};
use super::last_inventory::{digest, returning, warning};
use crate::fleet::{Fleet, TaskError};
use crate::host::{Connection, Script};
use common::boxed;
use common::error::{Error, ExitStatus, NewerFormat, line};
use futures::future::join_all;
use model::cluster::bootstrap::Found;
use model::cluster::last_deploy::unix_millis;
use model::desired::config;
use model::desired::next_record::digest_of_specs;
use model::host::{OtherHost, RunName};
use model::inventory::Host;
use report::Event;
use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;
use time::OffsetDateTime;

/// The time limit for the records at the end of a run.
const LIMIT: Duration = Duration::from_secs(10);

/// Makes the record of a run.
type NoteFn = fn(&Fleet, &RunName) -> Note;

/// Whether the run deploys its inventory, or plans to.
fn deploys(run: &RunName) -> bool {
    ["deploy", "upgrade", "plan"].contains(&run.command.as_str())
}

impl Fleet {
    fn recorded(&self) -> MutexGuard<'_, BTreeSet<OtherHost>> {
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records on a host, once, that this run starts to change it. If that fails, the run changes the host nevertheless.
    ///
    /// # Errors
    /// The run has lost its lock there.
    #[boxed(?Send)]
    pub async fn note_begin(&self, host: &Host, connection: &Connection) -> Result<(), TaskError> {
        self.begin_with(host, connection, Self::note).await
    }

    /// Begins a change that is no operation: locks the hosts as far as possible, and records the run on those. Returns a warning
    /// if there is none.
    ///
    /// # Errors
    /// Another run holds the lock.
    pub async fn begin_change(&self) -> Result<Option<String>, TaskError> {
        self.connections.lock_where_possible().await?;
        let begin = async |host: &Host| {
            if !self.connections.holds_lock(host).await {
                return Ok(false);
            }
            match self.connection(host).await {
                Ok(connection) => self.begin_with(host, &connection, Self::note_of_change).await.map(|()| true),
                Err(error) if error.is_of_lock() => Err(error),
                Err(_) => Ok(false),
            }
        };
        let begun =
            join_all(self.inventory.hosts.iter().map(begin)).await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let warning = "no host can be reached as root, so this run holds no lock and is not in the history";
        Ok((!begun.contains(&true)).then(|| warning.to_owned()))
    }

    /// Records the end of that change, if it has begun.
    pub async fn end_change(&self, result: Result<ExitStatus, &Error>) {
        let exit = result.unwrap_or_else(Error::exit);
        self.end_with(exit, |_| result.err().map(|error| (exit, error.line())), Self::note_of_change).await;
    }

    async fn begin_with(&self, host: &Host, connection: &Connection, note: NoteFn) -> Result<(), TaskError> {
        let Some(run) = &self.options.run else { return Ok(()) };
        let added = {
            let mut hosts = self.recorded();
            hosts.insert(OtherHost::of(host)).then_some(hosts.len())
        };
        let Some(count) = added else { return Ok(()) };
        if count == 1
            && let Some(message) = self.undoes(host, run).await
        {
            self.reporter.emit(Event::Warning { host: None, message });
        }
        match self.append(connection, &note(self, run)).await {
            Err(error) if !error.is_of_lock() => {
                let file = file(&self.inventory.cluster);
                self.warn(&host.name, format!("cannot record this run in `{file}`: {}", line(&error)));
                Ok(())
            }
            recorded => recorded,
        }
    }

    /// Records the end of this run on every host that it has changed. `failure` returns the error on a host.
    pub async fn note_end(&self, exit: ExitStatus, failure: impl Fn(&str) -> Option<(ExitStatus, String)>) {
        self.end_with(exit, failure, Self::note).await;
    }

    /// Records a deploy that has failed before it changed any host, so that a rollback on another machine knows of that deploy.
    /// Only the hosts of this cluster's deployed members get the record.
    pub async fn note_failed_attempt(&self, exit: ExitStatus) {
        let Some(run) = &self.options.run else { return };
        let has_changed_a_host = !self.recorded().is_empty();
        if has_changed_a_host {
            return;
        }
        // Without the digests, no later run takes this inventory for one that was deployed.
        let note = Note { inventory: None, specs: None, ..self.note(run) }.ends(OffsetDateTime::now_utc(), exit, None);
        let appends = self.inventory.hosts.iter().map(async |host| {
            let Some(facts) = self.last_facts(host).await else { return };
            let is_deployed = facts.config.active.is_some() && facts.has_wal();
            let is_of_cluster = Found::on(host, &facts).cluster_name() == Some(&self.inventory.cluster);
            if is_deployed
                && is_of_cluster
                && let Ok(connection) = self.connection(host).await
            {
                // If this fails, the controller still has its own record.
                let _ = self.append(&connection, &note).await;
            }
        });
        let _ = tokio::time::timeout(LIMIT, join_all(appends)).await;
    }

    async fn end_with(&self, exit: ExitStatus, failure: impl Fn(&str) -> Option<(ExitStatus, String)>, note: NoteFn) {
        let Some(run) = &self.options.run else { return };
        let hosts = self.inventory.hosts.iter().filter(|host| self.recorded().remove(&OtherHost::of(host)));
        let notes = hosts.map(|host| {
            let (exit, failure) = failure(&host.name).map_or((exit, None), |(exit, why)| (exit, Some(why)));
            let note = note(self, run).ends(OffsetDateTime::now_utc(), exit, failure.as_deref());
            async move {
                // If this fails, the log shows a run without an end.
                if let Ok(connection) = self.connection(host).await {
                    let _ = self.append(&connection, &note).await;
                }
            }
        });
        let _ = tokio::time::timeout(LIMIT, join_all(notes)).await;
    }

    fn note(&self, run: &RunName) -> Note {
        let inventory = deploys(run).then(|| digest(&self.inventory));
        let specs = deploys(run).then(|| digest_of_specs(&self.inventory));
        let deploy_begun = deploys(run).then(|| unix_millis(self.started));
        Note {
            inventory,
            specs,
            deploy_begun,
            ..Note::begins(run, &self.inventory.version.to_string(), OffsetDateTime::now_utc())
        }
    }

    /// Such a change does not look for the cluster's version, so it records none if the inventory names none.
    fn note_of_change(&self, run: &RunName) -> Note {
        let note = self.note(run);
        if self.inventory.is_unversioned() { Note { version: String::new(), ..note } } else { note }
    }

    /// The warning if this run deploys an inventory that may be older than the one deployed last.
    async fn undoes(&self, host: &Host, run: &RunName) -> Option<String> {
        if !deploys(run) {
            return None;
        }
        if let Some(warning) = self.brings_back().await {
            return Some(warning);
        }
        // The user has asked to go back.
        if self.options.downgrade {
            return None;
        }
        let notes = self.notes(host).await.ok()?;
        let facts = self.last_facts(host).await;
        let current = facts.as_ref().and_then(|facts| facts.config.environment.as_deref());
        let inventory = &self.inventory;
        let desired = facts.as_ref().map(|facts| {
            let environment =
                config::environment(host, facts, &inventory.version, &inventory.cluster, self.fresh.cluster_id());
            config::with_revocations(environment, host, !facts.tls.revoked.is_empty())
        });
        let changes = current.zip(desired).map(|(current, desired)| config::option_changes(current, &desired));
        let options: Vec<String> = changes.into_iter().flatten().map(|change| change.name).collect();
        warning(&notes, &digest(inventory), &digest_of_specs(inventory), &run.by, &options)
    }

    /// The warning if the inventory has a host that left the cluster.
    async fn brings_back(&self) -> Option<String> {
        let (mut joining, mut observed) = (Vec::new(), Vec::new());
        for host in &self.inventory.hosts {
            let Some(facts) = self.last_facts(host).await else { continue };
            observed.push(host);
            joining.extend((!facts.has_wal()).then_some(host.name.as_str()));
        }
        if joining.is_empty() || joining.len() == observed.len() {
            return None;
        }
        let unknown = self.standing_cluster(None).await.ok()?.unknown_hosts().into_iter().map(|host| host.name);
        let unknown: Vec<String> = unknown.chain(self.options.leaving.clone()).collect();
        let logs =
            observed.into_iter().map(async |host| (host.name.as_str(), self.notes(host).await.unwrap_or_default()));
        returning(&joining, &join_all(logs).await, &unknown, &digest(&self.inventory))
    }

    /// The same warning for a plan that changes these hosts. Reads the log of the first one.
    pub async fn would_undo(&self, hosts: &[&str]) -> Option<String> {
        let host = self.inventory.hosts.iter().find(|host| hosts.contains(&host.name.as_str()))?;
        self.undoes(host, self.options.run.as_ref()?).await
    }

    async fn append(&self, connection: &Connection, note: &Note) -> Result<(), TaskError> {
        let text = append(&file(&self.inventory.cluster), note);
        connection.run(Script::new("record the run", &text).extend_limit(LIMIT)).await?;
        Ok(())
    }

    /// The records of the runs that have changed a host, the oldest first.
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn notes(&self, host: &Host) -> Result<Vec<Note>, TaskError> {
        let (mut notes, _) = self.log(host).await?;
        notes.retain(|note| !note.is_mere_attempt());
        Ok(notes)
    }

    /// All records in a host's log, and why records are missing if a newer program wrote some.
    ///
    /// # Errors
    /// The host cannot be reached.
    pub async fn log(&self, host: &Host) -> Result<(Vec<Note>, Option<NewerFormat>), TaskError> {
        let file = file(&self.inventory.cluster);
        let text = tail(&file);
        let answer = self.connection(host).await?.run(Script::read_only("read the log of runs", &text)).await?;
        Ok((Note::all(&answer), check_format(&file, &answer).err()))
    }
}
