//! `snapshot`: saves the cluster's data on the controller.

use crate::tasks::upgrade::version_change::{VersionChange, pending, standing, unanswered};
use crate::tasks::{ControllerTask, Decision};
use common::error::{ExitStatus, Explain as _, line};
use diagnosis::cause::Obstacle;
use diagnosis::refusal::BackupObstacle;
use etcd::identity::{ClusterId, read_wal_head};
use etcd::snapshot::manifest::Proof;
use etcd::snapshot::{ENCRYPTED, Keyspace, Manifest, SnapshotError, SnapshotStore, file_name};
use hosts::fleet::{
    Fleet, Taken, TaskError, add_certificates_to_manifest, check_backup_identity, download_snapshot,
    encrypt_backup_file, encrypt_record_in_manifest, find_cluster_with_most_answers, on_disk,
};
use model::cluster::health::{ClusterHealth, HealthIssue, MemberHealth};
use model::cluster::restore::Action;
use model::cluster::safeguards::begins_compaction;
use model::cluster::{Change, Cluster, Needs, Reason, SnapshotPlace};
use model::host::{DataDir, HostFacts, Stage};
use model::inventory::Host;
use report::Event;
use serde::Deserialize;
use std::cmp::Reverse;
use std::path::Path;

/// The maximum age of an earlier run's snapshot that this run can use.
const MAX_AGE: time::Duration = time::Duration::hours(1);

/// Take a snapshot of the data.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Snapshot {
    /// What the snapshot precedes. Without it, the task always takes one, and fails if that is not possible.
    #[serde(default)]
    pub before: Option<Occasion>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Occasion {
    /// Only if the version is about to change.
    Upgrade,
    /// Unless there is no data, or an earlier snapshot has all of it.
    Destroy,
    /// Only if a member of the old cluster answers.
    Restore,
    /// Only if the default compaction is about to begin.
    #[serde(skip)]
    Compaction,
}

/// The cluster whose data is at stake: for an undo the restored one, and otherwise that of most members.
fn cluster_to_save(cluster: &Cluster<'_>, members: &ClusterHealth) -> Option<ClusterId> {
    let undone = cluster.pass.restore.filter(|restore| restore.action == Action::Undo);
    undone.map(|restore| ClusterId(restore.record.cluster_id)).or_else(|| find_cluster_with_most_answers(members))
}

/// Names the members whose data the snapshot lacks.
fn other_cluster(cluster: &Cluster<'_>) -> Option<String> {
    let members = cluster.members.as_deref()?;
    let id = cluster_to_save(cluster, members)?;
    let others = members.reports().filter(|(_, report)| report.status.cluster != id);
    let hosts = others.map(|(probe, _)| probe.host.as_str()).collect::<Vec<_>>().join(", ");
    (!hosts.is_empty()).then(|| format!("the snapshot is of cluster {id}, not of the other cluster on {hosts}"))
}

/// The member to take the snapshot from: preferably a healthy follower with the old version. Any member that answers will
/// do, since a snapshot needs neither a quorum nor free space.
///
/// A restore compares the members before it begins, and not in its run. `agreed` has those that served the majority's data then.
fn source<'a>(
    cluster: &'a ClusterHealth,
    id: Option<ClusterId>,
    change: &VersionChange,
    agreed: &[String],
) -> Option<&'a MemberHealth> {
    let reports =
        cluster.members.iter().filter_map(|member| Some((member, &member.probe.report.as_ref().ok()?.status)));
    let reports = reports.filter(|(_, status)| id.is_none_or(|id| id == status.cluster));
    let intact =
        reports.filter(|(member, _)| !matches!(&member.issue, Some(HealthIssue::Alarm(kind)) if kind == "CORRUPT"));
    let best = intact.max_by_key(|(member, status)| {
        let follows = status.leader != Some(status.member);
        let old = status.version == change.from.to_string();
        (
            agreed.contains(&member.probe.host),
            member.issue.is_none(),
            member.serves(),
            !status.learner,
            follows,
            old,
            status.applied_index,
            Reverse(status.member),
        )
    });
    best.map(|(member, _)| member)
}

fn has_no_data(cluster: &Cluster<'_>) -> bool {
    cluster.nodes().all(|node| node.facts().is_known_and(|facts| facts.data.is_none()))
}

/// A host that does not answer. It may have data.
fn silent<'a>(cluster: &'a Cluster<'_>) -> Option<&'a Host> {
    cluster.nodes().filter(|node| !node.is_observed()).find_map(|node| node.host())
}

/// The snapshot of an earlier run, if nothing was written after it: no member runs or starts at a boot, and no WAL continues
/// after the snapshot.
fn last<'a>(cluster: &'a Cluster<'_>) -> Result<Option<&'a Manifest>, Reason> {
    let (snapshots, wals) = (cluster.local.kept.as_ref().required()?, cluster.local.wals.as_ref().required()?);
    // A member that is being stopped accepts no more writes.
    let may_write = |HostFacts { unit, .. }: &HostFacts| (unit.runs() && !unit.is_stopping()) || unit.is_enabled();
    if has_no_data(cluster) || cluster.nodes().any(|node| node.facts().is_unknown_or(may_write)) {
        return Ok(None);
    }
    let has_all = |kept: &&Manifest| {
        let has_data_of = |(host, data): (&Host, &DataDir)| {
            let wal = wals.get(&host.name);
            read_wal_head(&data.wal).is_some_and(|head| head.cluster.to_string() == kept.cluster_id)
                && kept.applied.is_some_and(|applied| wal.is_some_and(|wal| wal.ends_by(applied)))
        };
        let age = cluster.local.begun - kept.taken;
        // The age is negative if a clock was set back.
        !age.is_negative()
            && age < MAX_AGE
            && kept.from == kept.to
            && !matches!(kept.proof, Proof::Damaged { .. })
            && cluster.observed().filter_map(|(host, facts)| Some((host, facts.data.as_ref()?))).all(has_data_of)
    };
    Ok(snapshots.iter().find(has_all))
}

/// A snapshot to take.
struct Plan<'a> {
    change: VersionChange,
    from: &'a MemberHealth,
    folder: &'a Path,
    file: String,
}

/// The error if a snapshot is required, and not possible.
fn impossible(why: &str) -> TaskError {
    Obstacle::NoSnapshot { why: why.to_owned() }.into()
}

/// Adds the flag of a run to the hint of a snapshot that cannot be written.
fn offer_no_snapshot(error: TaskError) -> TaskError {
    if !matches!(&error, TaskError::Snapshot { source, .. } if matches!(**source, SnapshotError::Write { .. })) {
        return error;
    }
    let hint = format!("{}; `--no-snapshot` goes on without a backup", error.hint().unwrap_or_default());
    TaskError::problem(error.exit(), line(&error), hint)
}

impl Snapshot {
    pub const BEFORE_COMPACTION: Self = Self { before: Some(Occasion::Compaction) };

    fn is_for_upgrade(&self) -> bool {
        self.before == Some(Occasion::Upgrade)
    }

    /// Whether there is nothing to save. A recovery has saved the newest data already.
    fn is_needless(&self, cluster: &Cluster<'_>) -> Result<bool, TaskError> {
        Ok(match self.before {
            None | Some(Occasion::Upgrade) => false,
            Some(Occasion::Compaction) => !begins_compaction(cluster),
            Some(Occasion::Destroy) => has_no_data(cluster) || last(cluster)?.is_some(),
            Some(Occasion::Restore) => {
                let members = cluster.members.as_deref().zip(standing(cluster));
                let answers = members.is_some_and(|(members, change)| {
                    source(members, cluster_to_save(cluster, members), &change, &[]).is_some()
                });
                // An interrupted run has taken it before it stopped the members.
                let stopping = cluster.restore_reached(Stage::Stopped)
                    && cluster.observed().any(|(_, facts)| facts.unit.is_stopping());
                let recovers = cluster.pass.restore.is_some_and(|restore| restore.keeps_newest_data());
                let is_late = stopping || recovers || !cluster.is_before_swap();
                // Its member may serve.
                if let Some(host) = silent(cluster).filter(|_| !answers && !is_late) {
                    return Err(TaskError::unobserved(host));
                }
                !answers || is_late
            }
        })
    }

    fn plan<'a>(&self, cluster: &'a Cluster<'_>) -> Result<Option<Plan<'a>>, TaskError> {
        let local = &cluster.local;
        if local.snapshot.is_some() || *local.snapshots == SnapshotPlace::Unwanted || self.is_needless(cluster)? {
            return Ok(None);
        }
        let change = if self.is_for_upgrade() { pending(cluster) } else { standing(cluster) };
        let (Some(change), Some(members)) = (change, &cluster.members) else {
            let runs = cluster.observed().any(|(_, facts)| facts.unit.runs());
            if let Some(host) = silent(cluster).filter(|_| !runs && !self.is_for_upgrade()) {
                return Err(impossible(&format!(
                    "no member answers, and `{}`, which cannot be reached, may have data",
                    host.name
                )));
            }
            return match (runs, local.kept.as_ref().is_unknown_or(Vec::is_empty)) {
                _ if self.is_for_upgrade() => Ok(None),
                (true, _) => Err(impossible("no member answers")),
                (false, true) => Err(impossible("no member runs")),
                (false, false) => Err(impossible("no member runs, and no earlier snapshot is known to have all data")),
            };
        };
        let SnapshotPlace::Folder(folder) = local.snapshots else {
            let problem = "no snapshot can be kept: neither `XDG_STATE_HOME` nor `HOME` is an absolute path";
            let hint = "set `XDG_STATE_HOME`, or continue without a snapshot: `--no-snapshot`";
            return Err(TaskError::problem(ExitStatus::Failed, problem, hint));
        };
        let id = cluster_to_save(cluster, members);
        if id.is_none() && members.reports().next().is_some() {
            return Err(TaskError::refused(BackupObstacle::NoMainCluster));
        }
        let restore = cluster.pass.restore.filter(|restore| restore.action == Action::Restore);
        let agreed = restore.map_or(&[][..], |restore| &restore.record.former.served);
        let Some(from) = source(members, id, &change, agreed) else {
            let problem = "all members that answer have the alarm CORRUPT";
            return Err(if self.is_for_upgrade() {
                TaskError::unsound(vec![format!("cannot take a snapshot: {problem}")])
            } else {
                impossible(problem)
            });
        };
        let suffix = if cluster.inventory.backup.recipients.is_empty() { "" } else { ENCRYPTED };
        let file = file_name(local.begun, &change.from, &change.to) + suffix;
        Ok(Some(Plan { change, from, folder, file }))
    }
}

impl ControllerTask for Snapshot {
    fn needs(&self) -> Needs {
        let destroys = self.before == Some(Occasion::Destroy);
        Needs { snapshots: destroys, hashes: destroys, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if self.is_for_upgrade()
            && *cluster.local.snapshots != SnapshotPlace::Unwanted
            && cluster.local.snapshot.is_none()
            && let Some(decided) = pending(cluster).and_then(|change| unanswered(cluster, &change))
        {
            return decided;
        }
        let Some(plan) = self.plan(cluster)? else { return Ok(Decision::Nothing) };
        let (host, path) = (&plan.from.probe.host, plan.folder.join(&plan.file));
        let before = match self.before {
            None => String::new(),
            Some(Occasion::Upgrade) => format!(" before {}", plan.change),
            Some(Occasion::Compaction) => " before compaction begins".to_owned(),
            Some(Occasion::Destroy) => " before anything is deleted".to_owned(),
            Some(Occasion::Restore) => " before its data is replaced".to_owned(),
        };
        let summary = format!("take a snapshot of member `{host}`{before}: `{}`", path.display());
        Ok(Decision::one(Change::Harmless, summary))
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let change = pending(cluster).filter(|_| self.is_for_upgrade());
        let is_due = if self.is_for_upgrade() {
            change.is_some()
        } else if *self == Self::BEFORE_COMPACTION {
            begins_compaction(cluster) && cluster.local.snapshot.is_none()
        } else {
            !has_no_data(cluster) && cluster.local.snapshot.is_none()
        };
        let warning = match (cluster.local.snapshots, last(cluster)) {
            _ if !is_due => None,
            (SnapshotPlace::Unwanted, _) => {
                let before = change.map_or_else(String::new, |change| format!(" before {change}"));
                Some(format!("no snapshot is taken{before} (`--no-snapshot`)"))
            }
            (SnapshotPlace::Folder(folder), Ok(Some(last))) if !self.is_for_upgrade() => Some(format!(
                "no member runs, and the snapshot of an earlier run has all data: `{}`",
                folder.join(&last.file).display()
            )),
            _ => other_cluster(cluster).filter(|_| matches!(self.plan(cluster), Ok(Some(_)))),
        };
        warning.into_iter().collect()
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let Some(plan) = self.plan(cluster)? else { return Ok(()) };
        let host = cluster.inventory.hosts.iter().find(|host| host.name == plan.from.probe.host);
        let (Some(host), Ok(report)) = (host, &plan.from.probe.report) else { return Ok(()) };
        let member = fleet.member(host).await?;
        let key_fits = match check_backup_identity(&fleet.inventory.backup).await {
            // The backup to restore may need an earlier key.
            Err(error) if self.before == Some(Occasion::Restore) => {
                fleet.reporter.emit(Event::Warning { host: None, message: line(&error) });
                false
            }
            checked => checked.map(|()| true)?,
        };
        let progress = |done, total| {
            let message = format!("taking a snapshot of {}", host.name);
            fleet.reporter.emit(Event::progress("controller", "snapshot", &message, Some(done), Some(total)));
        };
        let Taken { mut draft, contents, applied, .. } =
            download_snapshot(fleet, host, plan.folder, &progress).await.map_err(offer_no_snapshot)?;
        let plain = draft.path().to_owned();
        let cluster_id = report.status.cluster.to_string();
        let index = draft.take_index();
        let mut manifest = Manifest {
            member_id: Some(report.status.member.to_string()),
            from: Some(plan.change.from),
            to: Some(plan.change.to),
            // Only informative, so an error does not matter.
            cluster_version: member.cluster_version().await.ok(),
            applied: Some(applied),
            client_keys: Some(
                on_disk(host, move || Ok(index.map_or_else(|| Keyspace::open(&plain), Ok)?.count())).await?,
            ),
            ..Manifest::of_run(plan.file, &cluster.inventory.cluster, cluster_id, &host.name, &contents)
        };
        // By the CA, a restore onto other hosts knows that the revocations are this cluster's.
        manifest.ca =
            fleet.facts_cache.last_observed(host).await.and_then(|facts| facts.trusted_ca().map(String::from));
        add_certificates_to_manifest(fleet, host, &mut manifest).await;
        if manifest.file.ends_with(ENCRYPTED) {
            encrypt_record_in_manifest(&fleet.inventory.backup, &mut manifest)?;
            let store = SnapshotStore::new(plan.folder.to_owned());
            let encrypted = on_disk(host, move || store.create()).await?;
            (manifest.size, manifest.sha256) =
                encrypt_backup_file(&fleet.inventory.backup, draft.path(), encrypted.path()).await?;
            draft = encrypted;
        }
        let path =
            on_disk(host, move || if key_fits { draft.save(&manifest) } else { draft.save_beside(&manifest) }).await?;
        let _ = fleet.controller.snapshot.set(path);
        Ok(())
    }
}
