//! Opens, describes and verifies the snapshot from which a restore or a recovery takes its data.

use super::Remote;
use crate::planner::evidence::{Evidence, Origin, Snapshot};
use backup::choose::open_to_restore;
use backup::restore::{
    CertificatesOfBackups, ReplayedCopy, RestoreSource, accepts_own_password, delete_working_copies,
    explain_foreign_backup, find_user_of_own_certificate, refuse_damaged_backup, salvage_data_before_restore,
    salvage_survivor, take_certificates_from_backups,
};
use backup::{Catalog, Opened, Stakes};
use common::error::{Explain as _, line};
use diagnosis::refusal::{Refusal, RestoreObstacle};
use etcd::snapshot::{Auth, Manifest};
use hosts::fleet::TaskError;
use model::cluster::transfer::SnapshotSources;
use model::host::ComparedBy;

impl Remote<'_> {
    pub(super) async fn open_and_describe(&mut self, origin: Origin, evidence: &mut Evidence) -> Result<(), TaskError> {
        let opened = self.open(&origin).await?;
        let described = match &opened {
            RestoreSource::OnController(snapshot) => self.describe(snapshot).await,
            RestoreSource::OnHost(copy) => Ok(describe_copy_on_host(copy)),
        };
        // The end of the run deletes the working copy of this snapshot, also after an error.
        self.opened = Some(opened);
        evidence.set_snapshot(origin, described?);
        Ok(())
    }

    pub(super) async fn verify_snapshot(&self, evidence: &mut Evidence) -> Result<(), TaskError> {
        let fleet = &*self.fleet;
        let snapshot = self.snapshot_on_controller()?;
        let workspace = self.workspace(self.tell)?;
        self.unless_stopped(refuse_damaged_backup(fleet, workspace.notifier, snapshot)).await?;
        let is_latest = matches!(&evidence.snapshot, Some((Origin::Backup(name), _)) if name == backup::LATEST);
        let mut stakes = Stakes::assess(&fleet.inventory, &fleet.clients, &fleet.health_cache, snapshot).await;
        if is_latest {
            stakes.add_searched_places(&Catalog::new(fleet, &workspace)).await;
        }
        if let Some(manifest) = &snapshot.manifest {
            let own_cas = fleet.credentials.all_ca_digests().await?;
            let has_own_ca = manifest.ca.as_ref().is_some_and(|ca| own_cas.contains(ca));
            evidence.of_snapshot.time_of_backup_with_own_ca = has_own_ca.then_some(manifest.taken);
        }
        evidence.of_snapshot.stakes = Some(stakes);
        evidence.of_snapshot.proven = true;
        Ok(())
    }

    pub(super) fn snapshot_on_controller(&self) -> Result<&Opened, TaskError> {
        match &self.opened {
            Some(RestoreSource::OnController(snapshot)) => Ok(snapshot),
            _ => Err(TaskError::unsound(vec!["there is no snapshot".to_owned()])),
        }
    }

    /// Opens a backup, or makes a snapshot of a copy on a host. Only a copy from which the snapshot was made stays, for the staging.
    async fn open(&self, origin: &Origin) -> Result<RestoreSource, TaskError> {
        let workspace = self.workspace(self.tell)?;
        let opened = match origin {
            Origin::Backup(name) => {
                let catalog = Catalog::new(&self.fleet, &workspace);
                let backup = self.unless_stopped(open_to_restore(&self.fleet, &catalog, name)).await?;
                return Ok(RestoreSource::OnController(Box::new(backup)));
            }
            Origin::Survivor(host, download) => {
                self.unless_stopped(salvage_survivor(&self.fleet, &workspace, host, *download)).await
            }
            Origin::Before(record, holders) => {
                let with_other_way = |error: TaskError| {
                    let refusal = Refusal::from(RestoreObstacle::OldDataUnusable { why: line(&error) });
                    TaskError::from(refusal.with_exit(error.exit()))
                };
                let inventory = &self.fleet.inventory;
                let facts_cache = &self.fleet.facts_cache;
                self.unless_stopped(async {
                    let salvaged =
                        salvage_data_before_restore(inventory, facts_cache, &workspace, record, holders).await;
                    Ok(RestoreSource::OnController(Box::new(salvaged.map_err(with_other_way)?)))
                })
                .await
            }
        };
        if !matches!(opened, Err(TaskError::Interrupted)) {
            return self.delete_unused_working_copies(opened).await;
        }
        // Taking the lock again ends the steps that still run. If that fails, the next run deletes the copy.
        self.fleet.close().await;
        let again = self.apart(self.fleet.inventory.hosts.clone());
        if again.connections.lock().await.is_ok() {
            let _ = delete_working_copies(&again.inventory.hosts, &again.facts_cache).await;
        }
        again.close().await;
        opened
    }

    async fn describe(&self, opened: &Opened) -> Result<Snapshot, TaskError> {
        let (contents, keys) = (&opened.contents, &opened.keys);
        let workspace = self.workspace(self.tell)?;
        let manifest = opened.manifest.as_ref();
        let foreign = explain_foreign_backup(&self.fleet.inventory, &self.fleet.credentials, opened).await?;
        // The hosts that knew of its revocations may be gone.
        let mut certificates = CertificatesOfBackups::default();
        if let Some(manifest) = manifest {
            let catalog = Catalog::new(&self.fleet, &workspace);
            certificates = take_certificates_from_backups(&self.fleet, &catalog, manifest, foreign.is_some()).await?;
        }
        Ok(Snapshot {
            name: opened.name.clone(),
            path: opened.path.clone(),
            sources: opened.list_sources()?,
            sha256: contents.sha256.clone(),
            size: contents.size,
            revision: contents.revision,
            newest: contents.newest,
            compacted: keys.compacted,
            keys: keys.count(),
            version: keys.version.clone(),
            release: manifest.and_then(Manifest::release),
            peer_urls: opened.peer_urls().to_vec(),
            raft_index: keys.index,
            auth: keys.auth.clone(),
            // A rewound backup has the data of an earlier time than its own.
            data_as_of: manifest.filter(|manifest| manifest.rewound.is_none()).map(|manifest| manifest.taken),
            user_of_own_certificate: find_user_of_own_certificate(&self.fleet).await,
            accepts_own_password: accepts_own_password(&self.fleet, opened).await?,
            before_upgrade_from: manifest
                .filter(|manifest| manifest.from != manifest.to)
                .and_then(|manifest| manifest.from.clone()),
            has_later_ca: certificates.has_later_ca,
            pki_record: certificates.record,
            foreign,
            warning: opened.warning.clone(),
            compared_by: ComparedBy::Hash,
        })
    }
}

/// Describes a survivor's copy as far as a recovery needs it, which keeps the users and the certificates.
fn describe_copy_on_host(copy: &ReplayedCopy) -> Snapshot {
    let stored = &copy.cluster;
    Snapshot {
        name: copy.name.clone(),
        path: copy.path.clone().into(),
        sources: SnapshotSources { own_copies: copy.own_copies.clone(), ..SnapshotSources::default() },
        size: copy.size,
        revision: copy.revisions.of_newest_key,
        newest: copy.revisions.current,
        keys: copy.keys.unwrap_or_default(),
        version: stored.version.clone(),
        peer_urls: stored.members.iter().flat_map(|member| member.peer_urls.clone()).collect(),
        raft_index: stored.index,
        auth: Auth { is_enabled: stored.is_auth_enabled, ..Auth::default() },
        compared_by: if copy.keys.is_some() { ComparedBy::KeyCount } else { ComparedBy::Revision },
        ..Snapshot::default()
    }
}
