//! The logs that a run has at hand. It begins with that of one member, and reads further ones only if they are needed.

use super::aside::{find_earlier_clusters, find_earlier_logs};
use super::download::{Download, LogPlace, sum_file_sizes};
use super::kept_bases::delete_unneeded_bases;
use super::marks::{Mark, Marks};
use super::present::{LogHolders, NamedClient, Present, collect_hashes, find_log_holders};
use super::saved::{Saved, delete_old_logs, explain_unreadable_saved_logs, list_saved_logs, save_log};
use crate::catalog::Catalog;
use crate::live::identity::identify_live_cluster;
use crate::snapshot::Opened;
use crate::workspace::{Notifier, StateFolder, Workspace};
use common::error::{Explain as _, line};
use diagnosis::refusal::BackupObstacle;
use etcd::identity::ClusterId;
use etcd::wal::Log;
use futures::future::join_all;
use hosts::fleet::{FactsCache, Fleet, TaskError};
use model::inventory::{Host, Inventory, Place};
use semver::Version;
use std::cmp::Reverse;
use std::collections::VecDeque;

/// Before this version, the index in a database does not show which entries it has.
pub(super) const MIN_REWIND_VERSION: Version = Version::new(3, 5, 0);

/// Where logs and backups come from.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// The cluster's ID before a restore. The logs that were saved or put aside have its writes.
    pub cluster_id: Option<ClusterId>,
    /// Places with backups that the inventory does not name.
    pub places: Vec<Place>,
    /// Whether no log is saved or deleted.
    pub is_dry: bool,
    /// Whether small and old deletions are kept, too.
    pub keeps_all_events: bool,
    /// Whether one deletion can span several top-level folders. With a prefix, the user has said which keys belong together.
    pub joins_folders: bool,
}

/// A log, and the state of the members at its end.
#[derive(Clone)]
pub(super) struct Chain {
    pub log: Log,
    pub member: String,
    pub present: Present,
}

pub(super) struct Logs<'a> {
    pub fleet: &'a Fleet,
    pub workspace: &'a Workspace<'a>,
    pub search: &'a Search,
    pub has_requested_live_snapshot: bool,
    /// The snapshot of the running cluster, if the request has succeeded.
    pub live_snapshot: Option<Opened>,
    pub present: Present,
    pub marks: Marks,
    /// Whether no host has a member of this cluster any more.
    is_earlier: bool,
    /// Whether the log of a member was read up to the present without any gap.
    pub has_gapless_log: bool,
    /// What could not be used, for the message if nothing else works.
    pub problems: Vec<String>,
    /// Those of the problems that the user can correct on this machine.
    pub failures: Vec<String>,
    /// Whether a replay has failed its proof.
    pub is_contradicted: bool,
    /// The last part of each copy, and all parts of all.
    ends: Vec<Chain>,
    parts: Vec<Log>,
    pub unread_hosts: VecDeque<LogPlace<'a>>,
    /// The names of the copies of earlier runs that were read.
    read_files: Vec<String>,
}

impl<'a> Logs<'a> {
    /// Downloads the log of one member or, without a quorum, of all, and collects the hashes that prove a replay.
    /// Except in a dry run, the current cluster's logs are also saved on this machine.
    pub async fn download_and_save(
        fleet: &'a Fleet,
        workspace: &'a Workspace<'a>,
        search: &'a Search,
    ) -> Result<Self, TaskError> {
        let (mut logs, clients) = Self::observe_without_download(fleet, workspace, search).await?;
        let hashes = collect_hashes(workspace.notifier, clients, logs.present.revision.unwrap_or_default());
        let mut next;
        (next, logs.present.witnesses) = tokio::join!(logs.download_next(), hashes);
        while let Some((host, download)) = next {
            logs.add_download(host, download).await;
            // Without a quorum, only the logs show which one is the newest.
            if logs.present.has_quorum && !logs.ends.is_empty() {
                break;
            }
            next = logs.download_next().await;
        }
        Ok(logs)
    }

    /// The backups that the logs may continue.
    pub fn catalog(&self) -> Catalog<'a> {
        Catalog::new(self.fleet, self.workspace)
    }

    /// Prepares a search of write-ahead logs: finds where they are, and reads the time marks and the cluster's present state.
    /// Also returns the members that can be asked for their hashes at the present revision.
    /// Fails if the members' etcd is too old for a rewind.
    pub async fn observe_without_download(
        fleet: &'a Fleet,
        workspace: &'a Workspace<'a>,
        search: &'a Search,
    ) -> Result<(Self, Vec<NamedClient>), TaskError> {
        let notifier = workspace.notifier;
        let holders = find_log_holders(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, notifier).await;
        if let Some(problem) = explain_unreadable_saved_logs(&workspace.folder) {
            notifier.warn(format!("a saved log may be missed: {problem}"));
        }
        let saved_logs = list_saved_logs(&workspace.folder);
        let cluster_id = choose_cluster_id(search.cluster_id, &holders, &saved_logs);
        let hosts = select_hosts_of_cluster(holders, &cluster_id);
        let log_locations = locate_logs(&fleet.inventory, &fleet.facts_cache, &hosts, &cluster_id).await;
        // The marks are read first, so that none is later than the present.
        let recorded_marks = if log_locations.is_empty() {
            read_saved_marks(&workspace.folder, &saved_logs, &cluster_id)
        } else {
            read_marks_on_hosts(notifier, &log_locations).await
        };
        let mut present =
            Present::begin(&fleet.inventory, &fleet.facts_cache, &fleet.health_cache, cluster_id, &hosts).await;
        let clients = present.read_revision(&fleet.clients, &fleet.health_cache, notifier, &hosts).await;
        if present.version < MIN_REWIND_VERSION {
            return Err(TaskError::refused(BackupObstacle::TooOldToRewind { version: present.version.to_string() }));
        }
        let marks = align_marks_with_present(recorded_marks, &present, &hosts);
        let logs = Self {
            fleet,
            workspace,
            search,
            has_requested_live_snapshot: false,
            live_snapshot: None,
            present,
            marks,
            is_earlier: hosts.is_empty(),
            has_gapless_log: false,
            problems: Vec::new(),
            failures: Vec::new(),
            is_contradicted: false,
            ends: Vec::new(),
            parts: Vec::new(),
            unread_hosts: log_locations.into(),
            read_files: Vec::new(),
        };
        Ok((logs, clients))
    }

    /// Warns of something that cannot be used, and remembers it.
    pub fn note(&mut self, problem: String) {
        if !self.problems.contains(&problem) {
            self.workspace.notifier.warn(problem.clone());
            self.problems.push(problem);
        }
    }

    pub fn note_inexact(&mut self, base: &str, why: &str) {
        self.is_contradicted = true;
        self.note(format!("the replay of {base} is not exact: {why}"));
    }

    pub fn note_error(&mut self, error: &TaskError) {
        self.note(line(error) + &error.hint().map(|hint| format!("; {hint}")).unwrap_or_default());
    }

    /// Notes an error that the user can correct.
    pub fn note_fixable_error(&mut self, error: &TaskError) {
        let known = self.problems.len();
        self.note_error(error);
        self.failures.extend_from_slice(&self.problems[known..]);
    }

    /// Whether another member's log from this entry on would add nothing.
    fn has_all_from(&self, index: u64) -> bool {
        self.has_gapless_log
            && self.present.has_quorum
            && self.ends.iter().any(|end| end.present == self.present && end.log.first() <= index.max(1))
    }

    async fn download_next(&mut self) -> Option<(&'a Host, Download)> {
        while let Some(place) = self.unread_hosts.pop_front() {
            let download = match place.list_files().await {
                Ok(files) if self.has_all_from(files.first().map_or(0, |oldest| oldest.first)) => continue,
                Ok(files) => {
                    // As it arrives, encrypted, and saved. The history may fit nevertheless.
                    if let Err(error) = self.workspace.folder.require_space("the log", 3 * sum_file_sizes(&files)) {
                        self.note_fixable_error(&error);
                        continue;
                    }
                    place.download_files(self.workspace, &files).await
                }
                Err(error) => Err(error),
            };
            match download {
                Ok(download) => return Some((place.host.entry, download)),
                Err(error) => self.note_error(&error),
            }
        }
        None
    }

    async fn add_download(&mut self, host: &Host, download: Download) {
        // The cluster before a restore may have run another minor version.
        let minor = download.logs.last().and_then(Log::minor);
        if self.is_earlier
            && let Some(series) = etcd::version::all_series().iter().find(|series| Some(series.newest.minor) == minor)
            && series.newest.minor != self.present.version.minor
        {
            self.present.version = series.newest.clone();
        }
        // A log that was put aside is never purged.
        if !self.search.is_dry
            && !self.is_earlier
            && let Err(error) = save_log(
                &self.fleet.inventory.backup,
                self.workspace,
                &host.name,
                &download,
                &self.present,
                self.marks.text(),
            )
            .await
        {
            self.workspace.notifier.warn(format!("the log of {} is not saved: {}", host.name, line(&error)));
        }
        download.damage.into_iter().for_each(|problem| self.note(problem));
        self.has_gapless_log |=
            self.add_log_copy(host.name.clone(), self.present.clone(), download.logs) && download.is_whole;
    }

    /// Returns whether the copy reaches its present.
    fn add_log_copy(&mut self, member: String, present: Present, parts: Vec<Log>) -> bool {
        let end = parts.last().filter(|log| log.last().index >= present.index).cloned();
        self.parts.extend(parts);
        let Some(log) = end else {
            self.note(format!("the log of {member} is damaged or behind: it ends before entry {}", present.index));
            return false;
        };
        self.ends.push(Chain { log, member, present });
        true
    }

    /// Reads the log of another member. Returns false if there is none.
    pub async fn read_next_member_log(&mut self) -> bool {
        let Some((host, download)) = self.download_next().await else { return false };
        self.add_download(host, download).await;
        true
    }

    /// Adds the newest unread write-ahead log that an earlier run has saved, or notes why it cannot be opened.
    /// Returns false if no such log is left.
    pub async fn read_next_saved_log(&mut self) -> bool {
        let Some(saved) = self.find_unread_saved_log() else { return false };
        match saved.open(self.workspace, self.fleet.inventory.backup.identity.as_ref()).await {
            Ok(parts) => _ = self.add_log_copy(saved.member, saved.present, parts),
            Err(error) => self.note_fixable_error(&error),
        }
        self.read_files.push(saved.file);
        true
    }

    /// Finds the newest write-ahead log of this cluster that an earlier run has saved, and that this run has yet to read.
    fn find_unread_saved_log(&self) -> Option<Saved> {
        let newest_first = list_saved_logs(&self.workspace.folder);
        newest_first.into_iter().find(|saved| {
            let is_of_this_cluster = saved.present.cluster_id == self.present.cluster_id;
            // `present` is the state of the cluster at the time of a run, so it identifies that run.
            let is_from_earlier_run = saved.present != self.present;
            is_of_this_cluster && is_from_earlier_run && !self.read_files.contains(&saved.file)
        })
    }

    /// After a successful rewind, deletes the old saved logs that it did not read, and the backups that were kept only for them.
    /// A dry run deletes nothing.
    pub async fn delete_unneeded_files(&self) {
        if !self.search.is_dry {
            delete_old_logs(self.workspace, &self.read_files);
            delete_unneeded_bases(&self.catalog()).await;
        }
    }

    /// Returns a hint at `--cluster-id` if a host or this machine has a write-ahead log from before a restore.
    /// A restore changes the cluster's ID, so such a log is recognized by its other ID.
    pub async fn suggest_log_before_restore(&self) -> Option<String> {
        let Fleet { inventory, facts_cache, health_cache, .. } = self.fleet;
        let ids_on_hosts = find_earlier_clusters(inventory, facts_cache).await;
        let live_id = identify_live_cluster(inventory, facts_cache, health_cache)
            .await
            .map(|live| ClusterId(live.cluster).to_string());
        let mut ids_with_log: Vec<String> = ids_on_hosts.iter().map(ToString::to_string).collect();
        for saved_log in list_saved_logs(&self.workspace.folder) {
            ids_with_log.push(saved_log.present.cluster_id);
        }
        for id in ids_with_log {
            let is_already_searched = id == self.present.cluster_id;
            let is_live = live_id.as_ref() == Some(&id);
            if is_already_searched || is_live {
                continue;
            }
            return Some(format!("there is a log from before a restore; `--cluster-id {id}` uses that log"));
        }
        None
    }

    /// The longest log up to each time at which one was saved, the newest first.
    pub fn build_gapless_chains(&self) -> Vec<Chain> {
        let (mut ends, parts) = (self.ends.clone(), self.parts.iter().collect::<Vec<_>>());
        ends.sort_by_key(|end| Reverse((end.present.time, end.log.last())));
        ends.dedup_by_key(|end| end.present.time);
        ends.into_iter().map(|end| Chain { log: end.log.extended(&parts), ..end }).collect()
    }

    /// The gapless log that ends where the log of this member ends, even if another member's log is as new or newer.
    pub fn build_chain_of(&self, member: &str) -> Option<Chain> {
        let own_ends = self.ends.iter().filter(|end| end.member == member);
        let end = own_ends.max_by_key(|end| end.log.last().index)?.clone();
        let parts: Vec<&Log> = self.parts.iter().collect();
        Some(Chain { log: end.log.extended(&parts), ..end })
    }
}

/// Chooses the cluster whose logs are searched. The user's request comes first, then the cluster on the hosts, then that of
/// the newest saved log. Empty if none is known.
fn choose_cluster_id(requested: Option<ClusterId>, holders: &LogHolders<'_>, saved_logs: &[Saved]) -> String {
    if let Some(id) = requested {
        return id.to_string();
    }
    if !holders.cluster_id.is_empty() {
        return holders.cluster_id.clone();
    }
    saved_logs.first().map(|newest| newest.present.cluster_id.clone()).unwrap_or_default()
}

/// Returns the hosts of `holders` if their logs may belong to the cluster `cluster_id`. Empty if they belong to another.
fn select_hosts_of_cluster<'a>(holders: LogHolders<'a>, cluster_id: &str) -> Vec<&'a Host> {
    let is_cluster_unknown = holders.cluster_id.is_empty();
    if is_cluster_unknown || holders.cluster_id == cluster_id { holders.hosts } else { Vec::new() }
}

/// Returns where the write-ahead logs of a cluster are. If it has no members left, finds the logs that a restore has put aside.
async fn locate_logs<'a>(
    inventory: &'a Inventory,
    facts_cache: &'a FactsCache,
    member_hosts: &[&'a Host],
    cluster_id: &str,
) -> Vec<LogPlace<'a>> {
    if member_hosts.is_empty() {
        let mut earlier_logs = find_earlier_logs(inventory, facts_cache).await;
        earlier_logs.retain(|log| log.cluster.to_string() == cluster_id);
        return earlier_logs.into_iter().map(|log| log.place).collect();
    }
    member_hosts.iter().map(|host| LogPlace::of(facts_cache.at(host))).collect()
}

/// Reads the time marks, which say how far a log had come at each time. A host that fails is skipped with a warning.
async fn read_marks_on_hosts(notifier: Notifier<'_>, log_locations: &[LogPlace<'_>]) -> Vec<Mark> {
    let answers = join_all(log_locations.iter().map(|location| location.read_marks(notifier))).await;
    let mut marks = Vec::new();
    for answer in answers {
        match answer {
            Ok(marks_of_host) => marks.extend(marks_of_host),
            Err(error) => notifier.warn(line(&error)),
        }
    }
    marks
}

/// Reads the time marks that were stored with a cluster's newest saved log. Empty if the cluster has no saved log.
fn read_saved_marks(folder: &StateFolder, newest_first: &[Saved], cluster_id: &str) -> Vec<Mark> {
    const NO_CLOCK_SKEW: i64 = 0;
    let Some(log) = newest_first.iter().find(|log| log.present.cluster_id == cluster_id) else { return Vec::new() };
    Mark::read_all(&log.read_marks(folder), NO_CLOCK_SKEW)
}

/// Sorts the time marks, which say how far the log had come at each time. With a quorum, they are extended to the present.
fn align_marks_with_present(mut recorded: Vec<Mark>, present: &Present, member_hosts: &[&Host]) -> Marks {
    if present.has_quorum {
        if !recorded.is_empty() {
            // The times of marks are rounded up to the next second.
            recorded.push(Mark { time: present.time.unix_timestamp() + 1, index: present.index });
        }
        return Marks::new(recorded);
    }
    let mut marks = Marks::new(recorded);
    if !member_hosts.is_empty() {
        // A member without a quorum may be cut off, so its last marks do not prove that the cluster was idle.
        marks.drop_idle_end();
    }
    marks
}
