//! The records that a run appends to the logs of the hosts that it changes.

use super::host_log::{self, Note};
use super::last_inventory;
use super::revert_check::RevertCheck;
use crate::fleet::events::warn_about_host;
use crate::fleet::{Connections, FactsCache, TaskError};
use crate::host::{Connection, Script};
use common::boxed;
use common::error::{Error, ExitStatus, line};
use futures::future::join_all;
use model::cluster::bootstrap::Found;
use model::cluster::last_deploy::unix_millis;
use model::desired::next_record::digest_of_specs;
use model::history::secrets::{hide_in_message, hide_in_urls};
use model::history::{Changes, Invocation};
use model::host::{HostFacts, OtherHost, RunName};
use model::inventory::{Host, Inventory};
use report::{Event, Reporter};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use time::OffsetDateTime;

/// The time limit for writing records.
const WRITE_LIMIT: Duration = Duration::from_secs(10);

/// What the recorders of all passes of a run share.
#[derive(Default)]
pub(crate) struct RunState {
    /// The hosts whose logs have the beginning of this run, but not its end.
    pub(super) open_records: Mutex<BTreeSet<OtherHost>>,
    /// What the next record says about the run's changes.
    changes: Mutex<Changes>,
    pub(super) last_read_log: Mutex<Option<Vec<Note>>>,
}

pub(super) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Records a run in the logs of its hosts.
pub struct RunRecorder {
    pub(crate) inventory: Arc<Inventory>,
    pub(crate) reporter: Reporter,
    pub(crate) connections: Arc<Connections>,
    /// `None` for a read-only command, which is not recorded.
    pub(crate) run: Option<RunName>,
    pub(crate) started: OffsetDateTime,
    pub(crate) invocation: Invocation,
    pub(crate) state: Arc<RunState>,
    pub(crate) revert_check: RevertCheck,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RunKind {
    /// A run with a plan, such as a deploy.
    Operation,
    /// A change without a plan, such as the deletion of a backup.
    StandaloneChange,
}

/// Whether the run deploys its inventory, or plans to.
pub(crate) fn deploys_inventory(run: &RunName) -> bool {
    ["deploy", "upgrade", "plan"].contains(&run.command.as_str())
}

impl RunRecorder {
    /// Sets what the run's further records say about its changes.
    pub fn set_changes(&self, changes: Changes) {
        *locked(&self.state.changes) = changes;
    }

    /// Adds a change of the whole cluster to the run's further records.
    pub fn note_action(&self, text: &str) {
        locked(&self.state.changes).add_action(&hide_in_urls(text), None);
    }

    /// Records on a host, once, that this run starts to change it. If that fails, the run changes the host nevertheless.
    ///
    /// # Errors
    /// The run has lost its lock on the host.
    #[boxed(?Send)]
    pub async fn record_start(&self, host: &Host, connection: &Connection) -> Result<(), TaskError> {
        self.write_start_record(RunKind::Operation, host, connection).await
    }

    /// Records the end of this run on every host that it has changed. `failure_on` returns the error for a host's name.
    pub async fn record_end(&self, exit: ExitStatus, failure_on: impl Fn(&str) -> Option<(ExitStatus, String)>) {
        self.write_end_records(RunKind::Operation, exit, failure_on).await;
    }

    /// Gives a record of this run to each locked host that gets none otherwise. So the history still has a change of the member list
    /// when the hosts that it has changed are gone.
    pub async fn record_on_unchanged_hosts(&self, exit: ExitStatus) {
        let Some(run) = &self.run else { return };
        let end_record = self.make_record(RunKind::Operation, run).ends(OffsetDateTime::now_utc(), exit, None);
        let copy = &Note { is_copy: true, ..end_record };
        let writes = self.inventory.hosts.iter().map(async |host| {
            let has_own_record = self.hosts_with_open_record().contains(&OtherHost::of(host));
            if has_own_record || !self.connections.holds_lock(host).await {
                return;
            }
            if let Err(error) = self.append_in_time(host, copy).await {
                warn_about_host(&self.reporter, &host.name, format!("its history lacks this run: {}", line(&error)));
            }
        });
        join_all(writes).await;
    }

    /// Begins a change that has no plan and needs no host, such as the deletion of a backup. Locks the hosts that can be
    /// locked, and records the run in their logs. Returns a warning if there is no such host.
    ///
    /// # Errors
    /// Another run holds the lock.
    pub async fn begin_standalone_change(&self) -> Result<Option<String>, TaskError> {
        self.connections.lock_where_possible().await?;
        let results = join_all(self.inventory.hosts.iter().map(|host| self.record_start_if_locked(host))).await;
        let mut is_any_host_locked = false;
        for is_locked in results {
            is_any_host_locked |= is_locked?;
        }
        if is_any_host_locked {
            return Ok(None);
        }
        Ok(Some("no host can be reached as root, so this run holds no lock and is not in the history".to_owned()))
    }

    /// Records the start of a change in the host's log. Returns false, and records nothing, if this run has not locked the
    /// host or cannot reach it.
    ///
    /// # Errors
    /// The run has lost its lock on the host.
    async fn record_start_if_locked(&self, host: &Host) -> Result<bool, TaskError> {
        if !self.connections.holds_lock(host).await {
            return Ok(false);
        }
        let connection = match self.connections.get(host).await {
            Ok(connection) => connection,
            Err(error) if error.is_of_lock() => return Err(error),
            Err(_) => return Ok(false),
        };
        self.write_start_record(RunKind::StandaloneChange, host, &connection).await?;
        Ok(true)
    }

    /// Records the result on each host on which [`Self::begin_standalone_change`] has recorded a start.
    pub async fn end_standalone_change(&self, result: Result<ExitStatus, &Error>) {
        let exit = result.unwrap_or_else(Error::exit);
        let failure = result.err().map(|error| (exit, error.line()));
        self.write_end_records(RunKind::StandaloneChange, exit, |_any_host| failure.clone()).await;
    }

    /// Records a deploy that has failed before it changed any host, so that a rollback on another machine knows of that deploy.
    /// Only the hosts of this cluster's deployed members get the record.
    ///
    /// # Errors
    /// A host did not take the record in time. The others may have it.
    pub async fn record_failed_attempt(&self, facts_cache: &FactsCache, exit: ExitStatus) -> Result<(), TaskError> {
        let Some(run) = &self.run else { return Ok(()) };
        let has_changed_a_host = !self.hosts_with_open_record().is_empty();
        // The log of the changed host shows this deploy already.
        if has_changed_a_host {
            return Ok(());
        }
        // The digests `inventory` and `specs` would tell later runs that this inventory was deployed, so they are left out.
        let mut start_record = Note { inventory: None, specs: None, ..self.make_record(RunKind::Operation, run) };
        start_record.changes.set_all_untouched(&self.inventory);
        let record = start_record.ends(OffsetDateTime::now_utc(), exit, None);
        let mut writes = Vec::new();
        for (host, facts) in facts_cache.observed_hosts().await {
            if self.has_deployed_member(host, &facts) {
                writes.push(self.append_in_time(host, &record));
            }
        }
        join_all(writes).await.into_iter().collect()
    }

    /// Appends a record to the host's log. The time limit includes a new connection.
    pub(super) async fn append_in_time(&self, host: &Host, record: &Note) -> Result<(), TaskError> {
        let appending = async {
            let connection = self.connections.get(host).await?;
            self.append_record(&connection, record).await
        };
        match tokio::time::timeout(WRITE_LIMIT, appending).await {
            Ok(result) => result,
            Err(_elapsed) => {
                let problem =
                    format!("host `{}` did not take the record within {} s", host.name, WRITE_LIMIT.as_secs());
                Err(TaskError::Problems { problems: vec![problem], hint: None, exit: ExitStatus::Failed })
            }
        }
    }

    /// Whether the host has the configuration and the data of a member of the inventory's cluster.
    fn has_deployed_member(&self, host: &Host, facts: &HostFacts) -> bool {
        let is_deployed = facts.config.active.is_some() && facts.has_wal();
        let member_state = Found::on(host, facts);
        is_deployed && member_state.cluster_name() == Some(&self.inventory.cluster)
    }

    /// Returns a warning if a plan that changes these hosts may revert a later deploy. Reads the log of the first one.
    pub async fn check_plan_for_revert(&self, changed_hosts: &[&str]) -> Option<String> {
        let host = self.inventory.hosts.iter().find(|host| changed_hosts.contains(&host.name.as_str()))?;
        self.revert_check.find_warning(host, self.run.as_ref()?).await
    }

    /// Appends the start of this run to the host's log, once. Before the first host, it also warns if the inventory may be an
    /// old copy that reverts later changes.
    ///
    /// # Errors
    /// The run has lost its lock on the host. Any other failure is only a warning.
    async fn write_start_record(&self, kind: RunKind, host: &Host, connection: &Connection) -> Result<(), TaskError> {
        // A read-only command has no `run`, and is not recorded.
        let Some(run) = &self.run else { return Ok(()) };
        let is_first_host = {
            let mut recorded_hosts = self.hosts_with_open_record();
            let is_new = recorded_hosts.insert(OtherHost::of(host));
            if !is_new {
                return Ok(());
            }
            recorded_hosts.len() == 1
        };
        if is_first_host && let Some(message) = self.revert_check.find_warning(host, run).await {
            self.reporter.emit(Event::Warning { host: None, message });
        }
        self.append_or_warn(host, connection, &self.make_record(kind, run)).await
    }

    /// Appends `record` to the host's log of runs. Fails only if the run has lost its lock. Any other failure is a warning.
    async fn append_or_warn(&self, host: &Host, connection: &Connection, record: &Note) -> Result<(), TaskError> {
        if let Err(error) = self.append_record(connection, record).await {
            if error.is_of_lock() {
                return Err(error);
            }
            let log_path = host_log::file(&self.inventory.cluster);
            let message = format!("cannot record this run in `{log_path}`: {}", line(&error));
            warn_about_host(&self.reporter, &host.name, message);
        }
        Ok(())
    }

    /// Appends the end of this run to the log of each host that has its start. A host for whose name `failure_on` returns a
    /// status and a message records those, and any other records `run_exit`. If a write fails, that log shows no end.
    async fn write_end_records(
        &self,
        kind: RunKind,
        run_exit: ExitStatus,
        failure_on: impl Fn(&str) -> Option<(ExitStatus, String)>,
    ) {
        let Some(run) = &self.run else { return };
        let mut writes = Vec::new();
        for host in &self.inventory.hosts {
            let has_start_record = self.hosts_with_open_record().remove(&OtherHost::of(host));
            if !has_start_record {
                continue;
            }
            let record = self.make_record(kind, run);
            let now = OffsetDateTime::now_utc();
            let end_record = match failure_on(&host.name) {
                Some((host_exit, message)) => {
                    record.ends(now, host_exit, Some(&hide_in_message(&message, &self.inventory)))
                }
                None => {
                    // The status of a failed run says nothing about a host on which nothing has failed.
                    let effect = record.changes.effects.get(&host.name).filter(|_| run_exit != ExitStatus::Done);
                    let words = effect.map(|effect| effect.words());
                    record.ends(now, run_exit, words)
                }
            };
            writes.push(async move { self.append_in_time(host, &end_record).await });
        }
        // `history` shows a run without an end as interrupted, which is all that a failed write can cause.
        join_all(writes).await;
    }

    /// Makes this run's record for a host's log, without a result.
    pub(super) fn make_record(&self, kind: RunKind, run: &RunName) -> Note {
        // A standalone change does not look up the cluster's etcd version, so it knows none unless the inventory names one.
        let is_version_unknown = kind == RunKind::StandaloneChange && self.inventory.is_unversioned();
        let version = if is_version_unknown { String::new() } else { self.inventory.version.to_string() };
        let mut record = Note::begins(run, &version, OffsetDateTime::now_utc());
        if deploys_inventory(run) {
            // Later runs tell from these values which inventory was deployed last.
            record.inventory = Some(last_inventory::digest(&self.inventory));
            record.specs = Some(digest_of_specs(&self.inventory));
            record.deploy_begun = Some(unix_millis(self.started));
        }
        record.invocation = self.invocation.clone();
        record.changes = locked(&self.state.changes).clone();
        record.shorten_texts()
    }

    async fn append_record(&self, connection: &Connection, record: &Note) -> Result<(), TaskError> {
        let script = host_log::append(&host_log::file(&self.inventory.cluster), record);
        connection.run(Script::new("record the run", &script).extend_limit(WRITE_LIMIT)).await?;
        Ok(())
    }

    fn hosts_with_open_record(&self) -> MutexGuard<'_, BTreeSet<OtherHost>> {
        locked(&self.state.open_records)
    }
}
