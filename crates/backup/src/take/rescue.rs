//! Saves the data of a cluster in which no member can give a backup.

use super::salvage::copy_member_data;
use super::sources::{find_first_source, side_warning};
use super::take_backup;
use crate::snapshot::Opened;
use crate::workspace::{Notifier, Workspace};
use common::boxed;
use common::error::{ExitStatus, Explain as _, line};
use hosts::fleet::{FactsCache, Fleet, MemberWals, TaskError, read_all_wals, survivors};
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::strays;
use model::cluster::{Cluster, Needs};
use model::inventory::{Host, Inventory};

/// What the user says about the source of a backup.
#[derive(Debug, Clone, Copy)]
pub struct SourceOptions<'a> {
    /// The host to read from.
    pub from: Option<&'a str>,
    /// Whether a copy of a data folder, which no member confirms, may replace the backup.
    pub allows_unconfirmed: bool,
}

/// The data for a backup, before it is stored.
pub struct NewBackup {
    pub snapshot: Opened,
    /// Whether it is an unconfirmed copy of a data folder.
    pub is_copy: bool,
}

/// Takes a backup from a member. If that fails and a copy is allowed instead, copies a host's data folder, which no member
/// confirms. The hosts are tried in turn, the one with the newest data first.
///
/// # Errors
/// No member can give a backup, and no data folder may or can be read.
#[boxed(?Send)]
pub async fn take_backup_or_copy(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    options: &SourceOptions<'_>,
) -> Result<NewBackup, TaskError> {
    let notifier = workspace.notifier;
    let mut last_error = match take_backup(fleet, workspace, options.from).await {
        Ok(snapshot) => return Ok(NewBackup { snapshot, is_copy: false }),
        Err(error) => error,
    };
    let Some(cluster) = observe_if_copy_is_allowed(fleet, &last_error, options).await? else { return Err(last_error) };
    if is_login_refused(&cluster, &last_error) {
        notifier.warn(line(&last_error));
    }
    for host in rank_hosts_to_copy(&fleet.facts_cache, notifier, &cluster, options.from).await {
        match copy_member_data(fleet, workspace, &host).await {
            Ok(snapshot) => {
                warn_of_unconfirmed_copy(notifier, &cluster, &host.name);
                return Ok(NewBackup { snapshot, is_copy: true });
            }
            Err(error) => {
                notifier.warn(format!("the data of {} cannot be used: {}", host.name, line(&error)));
                last_error = error;
            }
        }
    }
    Err(last_error)
}

/// For a dry run: returns the host whose member would be asked for the backup first. `None` if a data folder would be copied instead.
///
/// # Errors
/// Neither is possible.
pub async fn preview_source(
    fleet: &Fleet,
    notifier: Notifier<'_>,
    options: &SourceOptions<'_>,
) -> Result<Option<String>, TaskError> {
    let error = match find_first_source(fleet, notifier, options.from).await {
        Ok(host) => return Ok(Some(host)),
        Err(error) => error,
    };
    let Some(cluster) = observe_if_copy_is_allowed(fleet, &error, options).await? else { return Err(error) };
    let has_data_to_copy = cluster.observed().any(|(_, facts)| facts.has_data());
    if has_data_to_copy { Ok(None) } else { Err(error) }
}

/// Whether a copy of a data folder might replace the backup that has failed with `error`, judged without asking the hosts.
fn is_copy_worth_considering(inventory: &Inventory, error: &TaskError, options: &SourceOptions<'_>) -> bool {
    if options.allows_unconfirmed {
        // A copy is no remedy for other errors, such as wrong usage.
        return matches!(error.exit(), ExitStatus::Unhealthy | ExitStatus::Failed);
    }
    // Without `--unconfirmed`, only a cluster that other tools have installed can qualify.
    let may_be_installed_by_others = inventory.adopted().is_some();
    may_be_installed_by_others && (error.exit() == ExitStatus::Unhealthy || is_call_denied(error))
}

/// Whether etcd's authentication has refused a call. A user who may read all keys still gets no snapshot without the role `root`.
fn is_call_denied(error: &TaskError) -> bool {
    matches!(error, TaskError::Member { source, .. } if source.is_denied())
}

/// Decides whether a copy of a data folder may replace the backup that has failed with `error`.
/// Returns the cluster's state if so, and `None` if the failure stands.
///
/// The user must allow the copy with `--unconfirmed`, since scripts expect an error when no member can give a backup.
/// The flag is not needed for a cluster that other tools have installed, and that has lost its quorum or its password.
async fn observe_if_copy_is_allowed<'a>(
    fleet: &'a Fleet,
    error: &TaskError,
    options: &SourceOptions<'_>,
) -> Result<Option<Cluster<'a>>, TaskError> {
    // Observing the hosts is slow, so the cheap check comes first.
    if !is_copy_worth_considering(&fleet.inventory, error, options) {
        return Ok(None);
    }
    let on_all_hosts = None;
    let of_any_age = None;
    let cluster = fleet.observe(on_all_hosts, Needs::default(), of_any_age).await?;
    if options.allows_unconfirmed || is_unmanaged_and_inaccessible(&cluster, error) {
        return Ok(Some(cluster));
    }
    Ok(None)
}

/// Whether other tools have installed etcd on one of the hosts, and the members have no quorum or demand a password
/// that the inventory lacks.
fn is_unmanaged_and_inaccessible(cluster: &Cluster<'_>, backup_error: &TaskError) -> bool {
    let has_quorum = cluster.has_quorum();
    let is_installed_by_others = cluster.observed().any(|(_, facts)| !facts.supervisor().uses_our_files());
    // A wrong password stays an error, or a scheduled command would hide it forever.
    let lacks_password = cluster.inventory.auth.is_none() && is_login_refused(cluster, backup_error);
    is_installed_by_others && (!has_quorum || lacks_password)
}

/// Whether etcd's authentication has refused this machine, in the health check or in the backup that has failed.
fn is_login_refused(cluster: &Cluster<'_>, backup_error: &TaskError) -> bool {
    is_call_denied(backup_error) || cluster.members.as_ref().is_some_and(|members| members.denial().is_some())
}

/// Returns the hosts whose data folder may be copied, the one with the newest data first.
/// If the user names a host, only that one qualifies. Otherwise all do, except those with data of another cluster.
async fn rank_hosts_to_copy(
    facts_cache: &FactsCache,
    notifier: Notifier<'_>,
    cluster: &Cluster<'_>,
    named_host: Option<&str>,
) -> Vec<Host> {
    let data_on_hosts: Vec<_> = cluster.observed().map(|(host, facts)| Found::on(host, facts)).collect();
    let hosts_of_other_clusters = strays(&data_on_hosts);
    let mut newest_first = rank_hosts_by_newest_log(facts_cache, notifier, cluster).await;
    match named_host {
        Some(name) => newest_first.retain(|host| host.name == name),
        None => newest_first.retain(|host| !hosts_of_other_clusters.contains_key(&host.name)),
    }
    newest_first
}

/// Returns the hosts whose data has survived, the one with the newest write-ahead log first. Warns if a host withholds its log.
async fn rank_hosts_by_newest_log(
    facts_cache: &FactsCache,
    notifier: Notifier<'_>,
    cluster: &Cluster<'_>,
) -> Vec<Host> {
    let MemberWals { by_host: wals, refusal: read_error, warnings } = read_all_wals(facts_cache).await;
    for warning in warnings {
        notifier.warn(warning);
    }
    // Without the logs the order is a guess, but any copy is better than none.
    if let Some(error) = read_error {
        notifier.warn(format!("the member with the newest data is unknown: {}", line(&error)));
    }
    let newest_first = survivors(cluster, &wals);
    newest_first.into_iter().map(|survivor| survivor.host.clone()).collect()
}

/// Says that the backup is only a copy of the data on `host` and, if the hosts form several clusters, which of them it saves.
fn warn_of_unconfirmed_copy(notifier: Notifier<'_>, cluster: &Cluster<'_>, host: &str) {
    notifier.warn(format!("no member can give a backup, so this is an unconfirmed copy of the data of {host}"));
    if let Some(warning) = side_warning(Split::of(cluster).as_ref(), host, cluster.members.as_deref()) {
        notifier.warn(warning);
    }
}
