//! Gives an inventory without `etcd.version` the version that its cluster runs.

use crate::fleet::{Fleet, Note, TaskError, read_past_runs};
use common::error::{ExitStatus, line};
use etcd::version;
use model::cluster::restore::{Action, Restore};
use model::cluster::{Cluster, Needs, Scope};
use model::desired::kept_version::{Evidence, kept_version, release_for_data};
use model::inventory::DocumentError;
use report::Event;
use semver::Version;
use std::sync::Arc;

/// The commands whose records have the members' version. In earlier releases, other commands recorded the default version.
const INSTALLING_COMMANDS: [&str; 5] = ["deploy", "upgrade", "restore", "recover", "replace"];

impl Fleet {
    /// If the inventory names no etcd version, observes the hosts, and returns a fleet whose inventory has the version that the
    /// cluster runs. A new default version thus never upgrades a cluster. `None` if this fleet has the right version already.
    ///
    /// # Errors
    /// The cluster's version is not supported, or the inventory's settings do not fit it.
    pub async fn with_kept_version(&self) -> Result<Option<Self>, TaskError> {
        if !self.inventory.is_unversioned() {
            return Ok(None);
        }
        let cluster = observe_or_use_cache(self).await?;
        let evidence = collect_version_evidence(self, &cluster, self.scope.restore.as_ref()).await;
        let (version, warning) = choose_version(&cluster, &evidence);
        require_supported_or_newer(&version)?;
        let inventory = self.inventory.keeping(&version).map_err(|error| explain_invalid_settings(&version, &error))?;
        if let Some(message) = warning {
            self.reporter.emit(Event::Warning { host: None, message });
        }
        if inventory == *self.inventory {
            return Ok(None);
        }
        let scope = Scope { inventory: Arc::new(inventory), ..Scope::clone(&self.scope) };
        Ok(Some(self.continued(scope).await))
    }
}

/// Observes the cluster or, if that fails, returns its cached state. The running command reports such a failure later.
async fn observe_or_use_cache(fleet: &Fleet) -> Result<Cluster<'_>, TaskError> {
    let all_hosts = None;
    let of_any_age = None;
    match fleet.observe(all_hosts, Needs::default(), of_any_age).await {
        Ok(cluster) => Ok(cluster),
        Err(_) => fleet.read_cached_and_local_state(Needs::default()).await,
    }
}

/// Refuses an unsupported etcd version, unless it is newer than etcd-ha knows: such a cluster can still be read and backed up.
fn require_supported_or_newer(version: &Version) -> Result<(), TaskError> {
    let is_newer_than_known = version::is_unknown(version);
    if !is_newer_than_known {
        version::supported(version)?;
    }
    Ok(())
}

/// Chooses the etcd version for an inventory that names none, with a warning if that is a guess. An existing cluster keeps the
/// version that `evidence` shows.
fn choose_version(cluster: &Cluster<'_>, evidence: &Evidence) -> (Version, Option<String>) {
    // A lack of evidence means a new cluster only if a host could be observed.
    let is_any_host_observed = cluster.observed().next().is_some();
    let is_new_cluster = evidence.is_empty() && is_any_host_observed;
    if is_new_cluster {
        return (version::recommended(), None);
    }
    kept_version(evidence, &version::recommended())
}

/// Collects all signs of the etcd version that the cluster runs. Reads the hosts' logs of past runs only as a last resort.
async fn collect_version_evidence(
    fleet: &Fleet,
    cluster: &Cluster<'_>,
    requested_restore: Option<&Restore>,
) -> Evidence {
    let mut evidence = Evidence {
        restoring: find_version_of_restore(cluster, requested_restore),
        members: cluster.versions().into_iter().map(|member| member.version).collect(),
        installed: cluster.observed().filter_map(|(_, facts)| facts.active_version()).collect(),
        recorded: Vec::new(),
    };
    if evidence.members.is_empty() && evidence.installed.is_empty() {
        evidence.recorded = read_last_installed_versions(fleet, cluster).await;
    }
    if evidence.is_empty() {
        evidence.recorded = choose_releases_for_kept_disks(fleet, cluster).await;
    }
    evidence
}

/// Returns a release of the minor version that the database on each kept disk requires.
async fn choose_releases_for_kept_disks(fleet: &Fleet, cluster: &Cluster<'_>) -> Vec<Version> {
    let mut releases = Vec::new();
    for disk in cluster.list_kept_disks() {
        let Some(version_of_data) = fleet.facts_cache.read_version_in_database(disk.host).await else { continue };
        releases.extend(release_for_data(&version_of_data, &version::recommended()));
    }
    releases
}

/// Returns the etcd version of the restore that this run makes, or else of a restore that an earlier run left unfinished.
fn find_version_of_restore(cluster: &Cluster<'_>, requested_restore: Option<&Restore>) -> Option<Version> {
    if let Some(restore) = requested_restore
        && restore.action == Action::Restore
    {
        return Some(restore.record.version.clone());
    }
    let unfinished_restore = cluster.last_restore().filter(|restore| restore.unfinished().is_some())?;
    Some(unfinished_restore.record.version.clone())
}

/// For each host with etcd data, reads from its log of past runs which etcd version was last installed successfully.
/// If no log tells, warns of those that cannot be read, since the data may then get another version than it had.
async fn read_last_installed_versions(fleet: &Fleet, cluster: &Cluster<'_>) -> Vec<Version> {
    let mut versions = Vec::new();
    let mut failures = Vec::new();
    for host in &cluster.inventory.hosts {
        let has_data = cluster.node(host).facts().is_known_and(|facts| facts.has_wal());
        if !has_data {
            continue;
        }
        match read_past_runs(&cluster.inventory.cluster, fleet.at(host)).await {
            Ok(runs) => versions.extend(find_last_installed_version(&runs)),
            Err(error) => failures.push((host, line(&error))),
        }
    }
    if versions.is_empty() {
        for (host, failure) in failures {
            let message = format!("the etcd version of its data is unknown, so set `etcd.version`: {failure}");
            fleet.warn(&host.name, message);
        }
    }
    versions
}

/// Returns the etcd version of the last successful run that installs etcd. `past_runs` has the oldest run first.
/// `None` if there is no such run, or its version cannot be parsed.
fn find_last_installed_version(past_runs: &[Note]) -> Option<Version> {
    let mut successful_runs = past_runs.iter().filter(|run| run.exit == Some(ExitStatus::Done.code()));
    let last_installation = successful_runs.rfind(|run| INSTALLING_COMMANDS.contains(&run.command.as_str()))?;
    last_installation.version.parse().ok()
}

/// Returns the error for an inventory that names no etcd version, and whose settings are invalid for the cluster's `version`.
fn explain_invalid_settings(version: &Version, error: &DocumentError) -> TaskError {
    let problems = match error {
        DocumentError::Invalid { problems, .. } => problems.iter().map(|problem| problem.message.clone()).collect(),
        DocumentError::Unreadable { .. } | DocumentError::Unusable { .. } => vec![error.to_string()],
    };
    let hint = format!("without `etcd.version`, etcd {version} applies: correct `etcd.settings`, or set the version");
    TaskError::Problems { problems, hint: Some(hint), exit: ExitStatus::Usage }
}
