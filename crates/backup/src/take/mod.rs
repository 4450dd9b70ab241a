//! Takes a backup, and stores it.

#[cfg(test)]
mod controller_and_job_tests;
mod encode;
pub(crate) mod keep;
mod receive;
pub(crate) mod replay;
pub(crate) mod rescue;
pub(crate) mod salvage;
mod sources;
mod without_auth;

pub use keep::store_backup;
pub use rescue::{NewBackup, SourceOptions, preview_source, take_backup_or_copy};
pub use without_auth::turn_auth_off_in_backup;

use crate::live::clock::HostsClock;
use crate::snapshot::{LocalFile, Opened, open_checked_snapshot};
use crate::verify::proof::{MemberCheck, Revisions};
use crate::workspace::{ByteProgress, Notifier, Workspace};
use common::boxed;
use common::error::{ExitStatus, line};
use diagnosis::refusal::{BackupObstacle, Refusal};
use etcd::identity::ClusterId;
use etcd::snapshot::manifest::Proof;
use futures::future::{Either, select};
use hosts::fleet::{Fleet, HostHandle, Taken, TaskError, find_v2_keys};
use keep::make_manifest;
use model::cluster::health::MemberHealth;
use model::inventory::Host;
use sources::BackupSources;
use std::cell::Cell;
use tokio::sync::Notify;

/// Takes a snapshot of the cluster's current data, from the member on the host `from` or else a follower, and has other members
/// confirm it. If the snapshot is damaged or contradicted, the next member is tried. Nothing is stored yet.
///
/// # Errors
/// No member is up to date and has the same data as the others.
#[boxed(?Send)]
pub async fn take_backup(fleet: &Fleet, workspace: &Workspace<'_>, from: Option<&str>) -> Result<Opened, TaskError> {
    let sources = BackupSources::observe(fleet, workspace.notifier, from).await?;
    let mut bad_hosts = Vec::new();
    let mut member = sources.choose_except(&bad_hosts)?;
    loop {
        // Only bad data is a reason to try another member. Success and all other errors end the loop.
        let problem = match take_from_member(fleet, workspace, &sources, member).await {
            Err(error @ TaskError::BadBackup { .. }) => line(&error),
            result => return result,
        };
        bad_hosts.push(member.probe.host.clone());
        let Ok(next_member) = sources.choose_except(&bad_hosts) else {
            return Err(TaskError::refused(BackupObstacle::BadSource { why: problem }));
        };
        workspace.notifier.warn(problem);
        member = next_member;
    }
}

/// Takes a backup from one member, after a warning if that member may belong to the wrong cluster.
/// Fails if the other members contradict its data.
async fn take_from_member(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    sources: &BackupSources<'_>,
    member: &MemberHealth,
) -> Result<Opened, TaskError> {
    let notifier = workspace.notifier;
    let unobserved_error = || TaskError::Unobserved { host: member.probe.host.clone() };
    let host = fleet.inventory.host(&member.probe.host).ok_or_else(unobserved_error)?;
    // Only a member that has answered is chosen as the source.
    let Ok(report) = &member.probe.report else { return Err(unobserved_error()) };
    let cluster_id = report.status.cluster;
    sources.warn_of_other_clusters(notifier, &host.name, cluster_id);
    warn_unless_adopted_cluster(notifier, fleet.at(host), cluster_id).await;
    take_snapshot_with_manifest(fleet, workspace, host, cluster_id.to_string()).await
}

/// Downloads the snapshot of `host`, compares it with the other members, and records the result in a new manifest.
/// Fails if they contradict the snapshot. Only warns if none confirms it.
async fn take_snapshot_with_manifest(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    host: &Host,
    cluster_id: String,
) -> Result<Opened, TaskError> {
    let notifier = workspace.notifier;
    let check = MemberCheck { fleet, notifier, source: &host.name, cluster_id: &cluster_id };
    let (revisions_before, clock) = tokio::join!(check.read_revisions(), HostsClock::ask_members(fleet));
    let clock = clock?;
    if let Some(difference) = clock.describe_difference() {
        notifier.warn(format!("{difference}, so the backup gets the time of the hosts"));
    }
    // The data is from the start of the download. A scheduled backup that is taken meanwhile must count as newer.
    let download_start = clock.now();
    let ProvenSnapshot { mut snapshot, proof } = download_and_prove(workspace, host, &check, &revisions_before).await?;
    require_same_cluster(fleet, host, &cluster_id, &proof).await?;
    if !proof.is_confirmed() {
        notifier.warn(format!("no member has confirmed the data of {}", host.name));
    }

    let mut manifest = make_manifest(fleet, &snapshot, host, cluster_id, proof, download_start).await?;
    manifest.finished = Some(clock.now());
    let applied_raft_index = snapshot.keys.index;
    manifest.applied = Some(applied_raft_index);
    snapshot.manifest = Some(manifest);
    Ok(snapshot)
}

/// Fails if the member has left the cluster that the run has observed. `backup` holds no lock, so a restore may have come in between.
async fn require_same_cluster(fleet: &Fleet, host: &Host, cluster_id: &str, proof: &Proof) -> Result<(), TaskError> {
    let failed = |source| TaskError::Member { member: host.name.clone(), source };
    let ask_for_report = async { fleet.member(host).await?.report().await.map_err(failed) };
    let present_id = match ask_for_report.await {
        Ok(report) => report.status.cluster,
        // Other members have confirmed the snapshot's hash, so it is kept even if this one no longer answers.
        Err(_) if proof.is_confirmed() => return Ok(()),
        Err(error) => return Err(error),
    };
    if present_id.to_string() == cluster_id {
        return Ok(());
    }
    let problem = format!("the cluster's ID has changed from {cluster_id} to {present_id} during the backup");
    Err(TaskError::problem(ExitStatus::Failed, problem, "run the same command again"))
}

struct ProvenSnapshot {
    snapshot: Opened,
    proof: Proof,
}

/// Downloads the snapshot of `host`, and compares its hash with those of other members. To save time, they compute their hashes
/// during the download. `revisions_before` has their revisions from just before it.
async fn download_and_prove(
    workspace: &Workspace<'_>,
    host: &Host,
    check: &MemberCheck<'_>,
    revisions_before: &Revisions,
) -> Result<ProvenSnapshot, TaskError> {
    let first_bytes = Notify::new();
    let downloading = Box::pin(async {
        let snapshot = download_and_signal(check.fleet, workspace, host, &first_bytes).await?;
        let hash = snapshot.hash_keys(workspace.notifier).await?;
        Ok::<_, TaskError>((snapshot, hash))
    });
    let asking_members = Box::pin(async {
        // Once data arrives, the snapshot's revision is fixed, and the members can compute their hashes for it.
        first_bytes.notified().await;
        check.read_early_hashes(host, revisions_before).await
    });
    // Both have to finish, but a failed download returns at once.
    let (downloaded, member_hashes) = match select(downloading, asking_members).await {
        Either::Left((result, still_asking)) => {
            (result?, workspace.notifier.show_waiting("waiting for the hashes of the members", still_asking).await)
        }
        Either::Right((member_hashes, still_downloading)) => (still_downloading.await?, member_hashes),
    };
    let (snapshot, hash) = downloaded;
    let proof = check.prove(&snapshot, hash, revisions_before, &member_hashes).await?;
    Ok(ProvenSnapshot { snapshot, proof })
}

/// Downloads a member's snapshot into a temporary file. No other member confirms it.
#[boxed(?Send)]
pub async fn download_snapshot(fleet: &Fleet, workspace: &Workspace<'_>, host: &Host) -> Result<Opened, TaskError> {
    download_and_signal(fleet, workspace, host, &Notify::new()).await
}

/// Downloads a member's snapshot into a temporary file, with a progress bar. Notifies `first_bytes` as soon as data arrives.
async fn download_and_signal(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    host: &Host,
    first_bytes: &Notify,
) -> Result<Opened, TaskError> {
    let notifier = workspace.notifier;
    notifier.step(format!("taking a snapshot of {}", host.name));
    let progress = Cell::default();
    let note_progress = |done, total| {
        progress.set(ByteProgress { done, total });
        first_bytes.notify_one();
    };
    let folder = workspace.folder.scratch();
    let downloading = Box::pin(hosts::fleet::download_snapshot(fleet, host, &folder, &note_progress));
    let Taken { draft, contents, compressed, .. } =
        notifier.show_progress("downloading", || progress.get(), downloading).await?;
    let name = format!("snapshot of {}", host.name);
    let mut snapshot = open_checked_snapshot(notifier, name, LocalFile::temporary(draft), contents).await?;
    snapshot.compressed = compressed;
    Ok(snapshot)
}

/// Warns if `host` serves another cluster than the one that `etcd-ha adopt` has recorded in the inventory: the backup may then
/// have the wrong data. This applies only while other tools still manage the member.
async fn warn_unless_adopted_cluster(notifier: Notifier<'_>, host: HostHandle<'_>, served: ClusterId) {
    let Some(adopted) = host.adopted else { return };
    if adopted.cluster_id == served {
        return;
    }
    // Once etcd-ha has its own configuration on the host, a restore may have changed the ID, so a difference means nothing.
    // If the host cannot be observed, the warning is given: the IDs do differ.
    let is_managed = host.facts().await.is_ok_and(|facts| {
        facts.config.active.is_some() || model::cluster::pods::find_expected_cluster_id(adopted, &facts) == served
    });
    if !is_managed {
        notifier
            .warn(format!("{} serves cluster {served}, but `adopted.cluster_id` is {}", host.name, adopted.cluster_id));
    }
}

/// Checks that the member from which `backup` was taken has no keys of etcd's v2 API, unless the inventory accepts their absence.
///
/// # Errors
/// It has such keys, which no snapshot contains.
#[boxed(?Send)]
pub async fn require_no_v2_keys<'a>(
    fleet: &'a Fleet,
    notifier: Notifier<'a>,
    backup: &'a Opened,
) -> Result<(), TaskError> {
    let Some(host) = backup.manifest.as_ref().and_then(|manifest| fleet.inventory.host(&manifest.member)) else {
        return Ok(());
    };
    if fleet.inventory.backup.may_lack_v2_keys || !host.may_serve_v2_api() {
        return Ok(());
    }
    match find_v2_keys(fleet.at(host)).await {
        Ok(None) => {}
        Ok(Some(keys)) => {
            let refusal = Refusal::from(BackupObstacle::LacksV2Keys { keys: keys.to_string() });
            return Err(refusal.with_exit(ExitStatus::Failed).into());
        }
        Err(error) => notifier.warn(format!("the backup may lack v2 keys: {}", line(&error))),
    }
    Ok(())
}
