//! Takes a backup, and stores it.

pub mod rescue;
pub mod salvage;

use crate::catalog::Stored;
use crate::catalog::store::Store;
use crate::manifest::{ENCRYPTED, Manifest, Proof, manifest_name};
use crate::session::{Backups, Opened};
use common::boxed;
use common::error::{ExitStatus, line};
use diagnosis::refusal::BackupObstacle;
use etcd::identity::ClusterId;
use etcd::snapshot::timestamp;
use futures::future::{Either, join_all, select};
use hosts::fleet::{Taken, TaskError, main_cluster};
use model::cluster::bootstrap::split::Split;
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::desired::sha256;
use model::host::HostFacts;
use model::inventory::{Host, Place};
use std::cell::Cell;
use std::sync::Arc;
use storage::StorageError;
use time::OffsetDateTime;
use tokio::sync::Notify;

/// The member to take a backup from: the one that the user names, or else a follower in the cluster of most members. Without a
/// leader, it may lack writes.
pub(super) fn source<'a>(
    members: &'a ClusterHealth,
    named: Option<&str>,
    outvoted: &[String],
) -> Result<&'a MemberHealth, TaskError> {
    let candidates = members.members.iter().filter(|member| named.is_none_or(|name| name == member.probe.host));
    let candidates = candidates.filter(|member| !outvoted.contains(&member.probe.host));
    let main = main_cluster(members);
    if named.is_none() && main.is_none() && members.reports().next().is_some() {
        return Err(TaskError::refused(BackupObstacle::SeveralClusters { clusters: clusters(members) }));
    }
    let usable = candidates.clone().filter_map(|member| {
        let status = &member.probe.report.as_ref().ok()?.status;
        // The user may want to save the data of the other cluster, too.
        let is_chosen = named.is_some() && status.leader.is_some() && !status.learner;
        let is_usable = if Some(status.cluster) == main { member.serves() } else { is_chosen };
        is_usable.then_some((member, status.leader == Some(status.member)))
    });
    usable.min_by_key(|(_, leads)| *leads).map(|(member, _)| member).ok_or_else(|| {
        let states: Vec<String> = candidates.map(MemberHealth::line).collect();
        TaskError::refused(BackupObstacle::NoSource { states })
    })
}

/// The host to take a backup from if the hosts are split, and the user names none.
fn default_host<'a>(split: Option<&'a Split>, members: &ClusterHealth) -> Option<&'a str> {
    split?.default_side(members)?.serving_host(members)
}

/// If the hosts are split: which side the data of `host` is, and how to save the other sides.
pub(super) fn side_warning(split: Option<&Split>, host: &str, members: Option<&ClusterHealth>) -> Option<String> {
    let split = split?;
    let saved = split.side_of(host)?;
    let mut warning = format!("{split}\n    this is the data of {saved}");
    for side in split.sides.iter().filter(|side| *side != saved) {
        let other = side.representative(members);
        warning += &format!("\n    `etcd-ha backup --unconfirmed --from {other}` saves cluster {}", side.cluster);
    }
    Some(warning)
}

fn clusters(members: &ClusterHealth) -> String {
    let each = members.reports().map(|(probe, report)| format!("{} to {}", probe.host, report.status.cluster));
    each.collect::<Vec<_>>().join(", ")
}

/// Replaces the advice to deploy, which cannot make new certificates for members that run. `hosts` has `None` for a host that was
/// not observed.
fn without_certificates(error: &TaskError, cluster: &str, hosts: &[Option<Arc<HostFacts>>]) -> TaskError {
    let is_empty = |facts: &HostFacts| {
        facts.service.unit_text.is_none()
            && !facts.unit.runs()
            && facts.data.is_none()
            && facts.neighbours.process.is_none()
    };
    if hosts.iter().all(|facts| facts.as_deref().is_some_and(is_empty)) {
        let problem = format!("cluster {cluster} is not deployed yet");
        return TaskError::problem(ExitStatus::Failed, problem, "`etcd-ha deploy` creates it");
    }
    let hint = "no host has given its member's certificates either: put back the PKI folder, or let `etcd-ha adopt` read a cluster \
                that was set up otherwise";
    TaskError::problem(ExitStatus::Failed, line(error), hint)
}

impl Backups<'_> {
    /// Downloads a member's snapshot into a temporary file.
    pub async fn snapshot_of(&self, host: &Host) -> Result<Opened, TaskError> {
        self.download_snapshot(host, &Notify::new()).await
    }

    /// The same, and notifies `begun` when the first bytes arrive.
    async fn download_snapshot(&self, host: &Host, begun: &Notify) -> Result<Opened, TaskError> {
        self.step(format!("taking a snapshot of {}", host.name));
        let (bytes, folder) = (Cell::default(), self.scratch());
        let progress = |done, total| {
            bytes.set((done, total));
            begun.notify_one();
        };
        let taken = Box::pin(self.fleet.take_snapshot(host, &folder, &progress));
        let Taken { draft, contents, .. } = self.with_progress("downloading", || bytes.get(), taken).await?;
        self.index(format!("snapshot of {}", host.name), draft.path().to_owned(), contents, Some(draft)).await
    }

    async fn members_for_backup(&self, from: Option<&str>) -> Result<Arc<ClusterHealth>, TaskError> {
        let mut members = match self.fleet.standing_cluster(None).await {
            Err(TaskError::Pki(cause)) if matches!(*cause, pki::PkiError::NoCertificates(_)) => {
                let inventory = &self.fleet.inventory;
                let hosts = join_all(inventory.hosts.iter().map(async |host| self.fleet.facts(host).await.ok())).await;
                if hosts.iter().all(Option::is_none)
                    && let Some(first) = inventory.hosts.first()
                {
                    // No PKI folder helps while no host can be reached.
                    self.fleet.facts(first).await?;
                }
                return Err(without_certificates(&TaskError::Pki(cause), &inventory.cluster, &hosts));
            }
            members => members?,
        };
        if let Some(denial) = members.denial() {
            return Err(TaskError::problem(ExitStatus::Unhealthy, denial.to_string(), denial.remedy()));
        }
        members
            .refusal_lines()
            .into_iter()
            .chain(self.fleet.lost_pki_warning().await)
            .for_each(|warning| self.warn(warning));
        if from.is_none() {
            // The hosts know if a restore has replaced the cluster of the majority.
            members = self.fleet.members_without_strays().await?;
            members.with_wrong_data().for_each(|member| self.warn(member.line()));
        }
        Ok(members)
    }

    /// The host that [`Backups::take`] would ask first.
    ///
    /// # Errors
    /// No member can give a backup.
    pub(super) async fn first_source(&self, from: Option<&str>) -> Result<String, TaskError> {
        let members = self.members_for_backup(from).await?;
        let split = self.fleet.split().await;
        let from = from.or(default_host(split.as_ref(), &members));
        let host = &source(&members, from, &[])?.probe.host;
        if let Some(warning) = side_warning(split.as_ref(), host, Some(&members)) {
            self.warn(warning);
        }
        Ok(host.clone())
    }

    /// The cluster's current data, from the member `from` or a follower, as other members confirm it.
    ///
    /// # Errors
    /// The member is not up to date, or has other data than the others.
    #[boxed(?Send)]
    pub async fn take(&self, from: Option<&str>) -> Result<Opened, TaskError> {
        let members = self.members_for_backup(from).await?;
        let split = self.fleet.split().await;
        let from = from.or(default_host(split.as_ref(), &members));
        let (mut member, mut outvoted) = (source(&members, from, &[])?, Vec::new());
        loop {
            let error = match self.take_from(&members, member, split.as_ref()).await {
                Err(error @ TaskError::BadBackup { .. }) => line(&error),
                taken => return taken,
            };
            outvoted.push(member.probe.host.clone());
            let Ok(next) = source(&members, from, &outvoted) else {
                return Err(TaskError::refused(BackupObstacle::BadSource { why: error }));
            };
            self.warn(error);
            member = next;
        }
    }

    async fn take_from(
        &self,
        members: &ClusterHealth,
        member: &MemberHealth,
        split: Option<&Split>,
    ) -> Result<Opened, TaskError> {
        let probe = &member.probe;
        let host = self.fleet.inventory.hosts.iter().find(|host| host.name == probe.host);
        let (Some(host), Ok(report)) = (host, &probe.report) else {
            return Err(TaskError::Unobserved { host: probe.host.clone() });
        };
        if let Some(warning) = side_warning(split, &host.name, Some(members)) {
            self.warn(warning);
        } else if members.reports().any(|(_, other)| other.status.cluster != report.status.cluster) {
            self.warn(format!(
                "the members belong to several clusters: {}; this is the data of {}",
                clusters(members),
                host.name
            ));
        }
        self.warn_of_other_id(host, report.status.cluster).await;
        let cluster_id = report.status.cluster.to_string();
        let before = self.revisions(&host.name, &cluster_id).await;
        // The time of the data, so that a timer's backup during the download counts as the later one.
        let taken = OffsetDateTime::now_utc();
        let begun = Notify::new();
        let download = async {
            let opened = self.download_snapshot(host, &begun).await?;
            let hash = self.hash(&opened, opened.keys.compacted).await?;
            Ok::<_, TaskError>((opened, hash))
        };
        let early = async {
            begun.notified().await;
            self.early_hashes(host, &cluster_id, &before).await
        };
        let ((mut opened, hash), early) = match select(Box::pin(download), Box::pin(early)).await {
            Either::Left((done, early)) => (done?, self.waiting("waiting for the hashes of the members", early).await),
            Either::Right((early, download)) => (download.await?, early),
        };
        let proof = self.prove_new(&opened, hash, &host.name, &cluster_id, &before, &early).await?;
        if !proof.is_confirmed() {
            self.warn(format!("no member has confirmed the data of {}", host.name));
        }
        self.warn_of_v2_keys(host).await;
        let (applied, cluster_version) =
            (Some(opened.keys.index), opened.keys.version.as_ref().map(ToString::to_string));
        opened.manifest = Some(Manifest {
            taken,
            applied,
            cluster_version,
            ..self.describe(&opened, host, cluster_id, proof).await?
        });
        Ok(opened)
    }

    /// Warns if the host serves another cluster than the adopted one. If the adopted cluster's hosts are down, nothing else shows that.
    async fn warn_of_other_id(&self, host: &Host, cluster: ClusterId) {
        let Some(adopted) = host.adopted.filter(|adopted| adopted.cluster_id != cluster) else { return };
        // After a takeover, each restore changes the ID, and the member's own files have the right one.
        let is_taken_over = self.fleet.facts(host).await.is_ok_and(|facts| facts.config.active.is_some());
        if is_taken_over {
            return;
        }
        self.warn(format!(
            "{} serves cluster {cluster}, but `adopted.cluster_id` is {}",
            host.name, adopted.cluster_id
        ));
    }

    /// Only a cluster that others have set up, or that serves the v2 API, can have such keys.
    async fn warn_of_v2_keys(&self, host: &Host) {
        if host.adopted.is_none() && !host.settings.contains_key("enable-v2") {
            return;
        }
        match self.fleet.v2_keys(host).await {
            Ok(None) => {}
            Ok(Some(keys)) => self.warn(format!("the backup lacks {keys}: no snapshot of etcd has its v2 store")),
            Err(error) => self.warn(format!("the backup may lack v2 keys: {}", line(&error))),
        }
    }

    /// The manifest of a snapshot that was just taken.
    pub(super) async fn describe(
        &self,
        opened: &Opened,
        host: &Host,
        cluster_id: String,
        proof: Proof,
    ) -> Result<Manifest, TaskError> {
        let (cluster, taken) = (&self.fleet.inventory.cluster, OffsetDateTime::now_utc());
        // A timer's backup of the same second has its member's name, too.
        let file = format!("{cluster}-{}.db", timestamp(taken));
        Ok(Manifest {
            ca: Some(self.fleet.ca_digest().await?),
            revoked: self.fleet.revocation_list(host).await,
            taken,
            proof,
            revision: Some(opened.contents.newest),
            keys: Some(opened.keys.count()),
            ..Manifest::new(file, cluster, cluster_id, &host.name, &opened.contents)
        })
    }

    /// Stores a new snapshot at each place, encrypted if the inventory says so. A failure at one place does not stop the others.
    ///
    /// # Errors
    /// The snapshot cannot be encrypted.
    pub async fn store(&self, opened: &Opened, places: &[Place]) -> Result<Vec<Result<Stored, TaskError>>, TaskError> {
        let Some(mut manifest) = opened.manifest.clone() else { return Ok(Vec::new()) };
        let (encrypted, mut path) = (self.temporary()?, opened.path.as_path());
        if !self.fleet.inventory.backup.recipients.is_empty() {
            let encrypting = self.fleet.encrypt(path, encrypted.path());
            (manifest.size, manifest.sha256) =
                self.writing("encrypting", encrypted.path(), manifest.size, encrypting).await?;
            path = encrypted.path();
            manifest.file += ENCRYPTED;
        }
        let mut stores: Vec<Store<'_>> = places.iter().map(|place| Store::new(self, place)).collect();
        if let Some(first) = stores.iter_mut().find(|store| matches!(store.place, Place::Folder(_))) {
            first.may_link = true;
        }
        let put = async |store: &Store<'_>| {
            let place = &store.place;
            let name = place.to_string();
            self.step(format!("copying the snapshot to {}", if name == "." { "the current folder" } else { &name }));
            let mut manifest = manifest.clone();
            // Another backup of the same second may have other data.
            let first = manifest.file.clone();
            let (stem, end) = first.split_at(first.rfind(".db").unwrap_or_default());
            let names = store.list(stem).await.unwrap_or_default();
            for number in 2.. {
                if !names.contains_key(&manifest_name(&manifest.file)) {
                    break;
                }
                manifest.file = format!("{stem}-{number}{end}");
            }
            store.put(&manifest.file, path, &(manifest.size, manifest.sha256.clone())).await?;
            self.write_manifest(store, &manifest).await?;
            Ok(Stored {
                newer: None,
                place: place.clone(),
                file: manifest.file.clone(),
                size: manifest.size,
                manifest: Some(manifest),
            })
        };
        let bytes = || (stores.iter().map(Store::bytes_sent).sum(), manifest.size * stores.len() as u64);
        Ok(self.with_progress("copying", bytes, futures::future::join_all(stores.iter().map(put))).await)
    }

    pub(super) async fn write_manifest(&self, store: &Store<'_>, manifest: &Manifest) -> Result<(), TaskError> {
        let (file, json) = (self.temporary()?, manifest.to_json());
        std::fs::write(file.path(), &json).map_err(StorageError::Io)?;
        store.put(&manifest_name(&manifest.file), file.path(), &(json.len() as u64, sha256(&json))).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::State::*;
    use model::cluster::testing::cluster;

    #[test]
    fn a_backup_comes_from_a_follower_that_has_a_leader() {
        for (states, named, want) in [
            (&[Leads, Follows, Follows][..], None, Some("node02")),
            (&[Leads, NoLeader, Follows], None, Some("node03")),
            (&[Leads], None, Some("node01")),
            (&[Leads, Follows, Follows], Some("node01"), Some("node01")),
            (&[Leads, NoLeader, Follows], Some("node02"), None),
            (&[Elsewhere, Leads, Follows], None, Some("node03")),
            (&[Elsewhere, Leads, Follows], Some("node01"), Some("node01")),
            (&[Elsewhere, Leads, Down], None, None),
            (&[Elsewhere, NoLeader, NoLeader], None, None),
            (&[NoLeader, Down, Down], None, None),
        ] {
            assert_eq!(source(&cluster(states), named, &[]).ok().map(|member| member.probe.host.as_str()), want);
        }
        let (members, outvoted) = (cluster(&[Leads, Follows, Follows]), ["node02".to_owned()]);
        assert_eq!(source(&members, None, &outvoted).unwrap().probe.host, "node03");
        assert!(source(&members, Some("node02"), &outvoted).is_err());
    }

    #[test]
    fn only_hosts_that_are_known_to_be_empty_are_not_deployed() {
        let empty = Some(Arc::new(HostFacts::default()));
        let mut deployed = HostFacts::default();
        deployed.service.unit_text = Some(String::new());
        for (second, want) in [(empty.clone(), true), (None, false), (Some(Arc::new(deployed)), false)] {
            let error = without_certificates(&TaskError::Interrupted, "prod", &[empty.clone(), second]);
            assert_eq!(line(&error) == "cluster prod is not deployed yet", want, "{error}");
        }
    }
}
