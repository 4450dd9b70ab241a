//! Collects the state of the controller, which is the machine on which etcd-ha runs.

use crate::fleet::certificates::local_pki::inspect_pki_folder;
use crate::fleet::users::read_common_names;
use crate::fleet::{Controller, FactsCache, Fleet, TaskError, read_all_wals};
use common::error::line;
use etcd::snapshot::{Manifest, SnapshotStore};
use etcd::wal::Wal;
use model::cluster::{Fact, Local, Needs, Reason, SnapshotPlace};
use model::desired::BackupJob;
use model::inventory::Inventory;
use release::Arch;
use std::collections::{BTreeMap, BTreeSet};

impl Fleet {
    /// Returns the state of this machine for the planner. Certificates, the backup job, releases and snapshots are read as far
    /// as `needs` asks for them. The run's options and the stage of a CA rotation are always included.
    pub(super) async fn read_controller_state(&self, needs: Needs) -> Result<Local<'_>, TaskError> {
        let requested_files = self.read_requested_files(needs).await?;
        let snapshot_taken_by_this_run = self.controller.snapshot.get().cloned();
        Ok(Local {
            snapshot: snapshot_taken_by_this_run,
            rotation: pki::Stage::read(&self.inventory.pki)?,
            // A folder that cannot be read is reported where its certificates are needed.
            client_names: pki::client_names(&self.inventory.pki).unwrap_or_default(),
            client_common_names: list_common_names_of_clients(&self.inventory),
            password_problem: self.controller.login().await.err().map(|error| line(&error)),
            member_certificates: self.read_member_certificates_for_empty_hosts(),
            backup_search: self.backup_search.lock().await.clone(),
            unused_data: self.unused_data.lock().await.clone(),
            ..requested_files
        })
    }

    /// Once a host has data, the hosts tell who the members are, and the folder is not read.
    fn read_member_certificates_for_empty_hosts(&self) -> Vec<pki::Profile> {
        if self.facts_cache.current_facts().any(|(_, facts)| facts.has_wal()) {
            return Vec::new();
        }
        // A folder that cannot be read is reported where its certificates are needed.
        pki::list_member_certificates(&self.inventory.pki).unwrap_or_default()
    }

    /// Reads the certificates, the backup job, the releases and the snapshots on this machine, as far as `needs` asks for them.
    async fn read_requested_files(&self, needs: Needs) -> Result<Local<'_>, TaskError> {
        let mut state = self.controller_state_without_files();
        if let Some(pki) = inspect_pki_folder(&self.inventory, &self.controller, &self.facts_cache, needs).await? {
            state.pki = Fact::Known(pki);
        }
        if needs.backup_job {
            state.backup_job = Fact::Known(load_scheduled_backup_job(&self.inventory, &self.controller, needs).await?);
        }
        if needs.releases {
            state.missing_releases = Fact::Known(find_missing_releases(&self.controller, &self.facts_cache).await?);
        }
        if needs.snapshots {
            let kept_snapshots = list_snapshots(&self.options.snapshots);
            // The members' write-ahead logs show whether a snapshot of a stopped cluster is up to date.
            state.wals = Fact::Known(read_wals_to_compare(&self.facts_cache, &kept_snapshots).await);
            state.kept = Fact::Known(kept_snapshots);
        }
        Ok(state)
    }

    /// Returns a state of this machine in which all that has to be loaded from files is unknown.
    pub(super) fn controller_state_without_files(&self) -> Local<'_> {
        Local {
            pki: Fact::Unknown(Reason::NotRequested("pki")),
            frozen_pki: self.options.frozen_pki,
            lacks_ca_key: self.inventory.pki.is_without_ca_key(),
            missing_releases: Fact::Unknown(Reason::NotRequested("releases")),
            snapshots: &self.options.snapshots,
            snapshot: None,
            kept: Fact::Unknown(Reason::NotRequested("snapshots")),
            wals: Fact::Unknown(Reason::NotRequested("snapshots")),
            backup_job: Fact::Unknown(Reason::NotRequested("backup_job")),
            rotation: None,
            client_names: Vec::new(),
            client_common_names: BTreeSet::new(),
            password_problem: None,
            member_certificates: Vec::new(),
            backup_search: None,
            unused_data: None,
            begun: self.started,
        }
    }
}

/// Lists the common names of the known clients, if a host has certificates from elsewhere. No client has the name of ours.
fn list_common_names_of_clients(inventory: &Inventory) -> BTreeSet<String> {
    if inventory.has_pods() || inventory.hosts.iter().all(|host| host.tls.files.is_none()) {
        return BTreeSet::new();
    }
    let mut names: BTreeSet<String> = read_common_names(inventory).into_values().collect();
    names.extend(inventory.users.clients.iter().map(|client| client.user.clone()));
    names
}

/// Loads the members' backup job. `None` if the members get none, or the job is optional and cannot be loaded.
async fn load_scheduled_backup_job<'a>(
    inventory: &Inventory,
    controller: &'a Controller,
    needs: Needs,
) -> Result<Option<&'a BackupJob>, TaskError> {
    if !inventory.has_job_on_members() {
        return Ok(None);
    }
    match controller.backup_job().await {
        Ok(job) => Ok(Some(job)),
        // The task that would install the job warns of that, and a deploy names the secret.
        Err(_) if needs.backup_job_is_optional => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the hosts' CPU architectures for which this machine has no archive of the etcd release yet.
async fn find_missing_releases(controller: &Controller, facts_cache: &FactsCache) -> Result<Vec<Arch>, TaskError> {
    let mut missing_architectures = Vec::new();
    for arch in facts_cache.observe_architectures().await {
        if !controller.has_archive(arch).await? {
            missing_architectures.push(arch);
        }
    }
    Ok(missing_architectures)
}

/// Lists the snapshots on this machine. A folder that cannot be read counts as empty: the run then takes a new snapshot,
/// and reports the folder if it cannot store that.
fn list_snapshots(place: &SnapshotPlace) -> Vec<Manifest> {
    let SnapshotPlace::Folder(folder) = place else { return Vec::new() };
    SnapshotStore::new(folder.clone()).list().unwrap_or_default()
}

/// Reads the members' write-ahead logs, by host name. In a stopped cluster, only they show whether one of the `snapshots`
/// is up to date. The result is empty if there is no snapshot, or a member runs.
async fn read_wals_to_compare(facts_cache: &FactsCache, snapshots: &[Manifest]) -> BTreeMap<String, Wal> {
    if snapshots.is_empty() || facts_cache.current_facts().any(|(_, facts)| facts.unit.runs()) {
        return BTreeMap::new();
    }
    // Without a member's log, no snapshot counts as up to date.
    read_all_wals(facts_cache).await.by_host
}
