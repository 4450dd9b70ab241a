//! Collects the state of the cluster.

use super::hosts::{Fleet, HostState};
use crate::fleet::TaskError;
use crate::host::find_installed_files;
use common::boxed;
use etcd::snapshot::SnapshotStore;
use model::cluster::{Cluster, Fact, Local, LocalPki, Needs, SnapshotPlace};
use model::desired::sha256;
use model::host::{HostFacts, HostLayout};
use model::inventory::{Host, Inventory};
use release::Arch;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::time::Instant;

impl Fleet {
    /// The state of the cluster. Observes `host` (without one, all hosts) and asks the members, unless their answers are
    /// known and not older than `since`.
    ///
    /// # Errors
    /// The host cannot be observed, or something that `needs` asks for is not available.
    #[boxed(?Send)]
    pub async fn observe<'f>(
        &'f self,
        host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'f>, TaskError> {
        let unobserved = match host {
            Some(host) => self.facts(host).await.map(|_| BTreeMap::new())?,
            // A host that cannot be observed fails in its own task.
            None => self.observe_all().await,
        };
        if needs.hashes {
            self.examine_crashing().await;
            // Members that cannot be asked are reported below.
            let _ = self.hash_all(since).await;
        }
        let membership = self.membership().await.ok();
        self.require_known_formats()?;
        let deployed = |facts: &Arc<HostFacts>| facts.service.unit_text.is_some() || facts.unit.runs();
        let members = if needs.members {
            Some(self.standing_cluster(since).await?)
        } else if self.current_facts().values().any(deployed) {
            self.standing_cluster(since).await.ok()
        } else {
            None
        };
        let mut cluster = Cluster { membership, members, ..self.known(needs).await? };
        cluster.facts.errors = unobserved;
        // The keys borrow from the inventory.
        if let Some(host) = host.and_then(|host| self.inventory.hosts.iter().find(|own| own.name == host.name)) {
            if needs.desired {
                cluster.desired.insert(&host.name, Arc::new(self.desired(host).await?));
            }
            if needs.installed {
                let connection = self.connection(host).await?;
                let files = find_installed_files(&connection, &HostLayout::of(host)).await?;
                cluster.installed.insert(&host.name, Arc::new(files));
            }
        }
        if cluster.has_other_minors() {
            cluster.agreed_version = self.cluster_version().await;
        } else if cluster.answering().next().is_none() {
            let has_foreign_unit =
                host.is_none() && cluster.observed().any(|(_, facts)| facts.installation().is_foreign());
            if has_foreign_unit || (needs.stored_version && cluster.keeps_earlier_minor()) {
                cluster.agreed_version = self.stored_version(&cluster).await;
            }
        }
        Ok(cluster)
    }

    /// The known state of the cluster, without contacting a host or member, and the state of the controller.
    ///
    /// # Errors
    /// Something on the controller cannot be read.
    pub async fn known(&self, needs: Needs) -> Result<Cluster<'_>, TaskError> {
        Ok(Cluster {
            inventory: &self.inventory,
            facts: self.current_facts().into_iter().collect(),
            desired: BTreeMap::new(),
            installed: BTreeMap::new(),
            membership: None,
            members: None,
            agreed_version: None,
            local: self.local(needs).await?,
        })
    }

    /// The state of the controller.
    pub(crate) async fn local(&self, needs: Needs) -> Result<Local<'_>, TaskError> {
        let mut pki = LocalPki::default();
        let is_other = self.trusts_other_cas().await || self.pki_record().await.other_rotations(None).next().is_some();
        let is_needed = needs.pki && self.inventory.hosts.iter().all(|host| host.kept_certificates.is_none());
        if is_other && !is_needed && self.controller.pki().await.is_err() {
            pki.new_ca = true;
        } else if needs.pki || is_other {
            let loaded = self.controller.pki().await?;
            pki.issue = loaded.changes().iter().map(ToString::to_string).collect();
            pki.warnings = loaded.warnings().to_vec();
            pki.ca = loaded.ca_pem().to_owned();
            pki.new_ca = loaded.creates_ca();
            let own = |host: &Host| Some((host.name.clone(), loaded.member(&host.name)?.server.certificate.clone()));
            pki.members = self.inventory.hosts.iter().filter_map(own).collect();
            pki.admin.clone_from(&loaded.admin().certificate);
            pki.former_cas = pki::former_cas(&self.inventory.pki)?;
            pki.is_rotating = loaded.rotation().is_some();
            let before_end = loaded.rotation().filter(|rotation| rotation.stage != pki::Stage::Drop);
            pki.later_ca = before_end.map(|rotation| sha256(&rotation.new));
            pki.revoked.clone_from(&loaded.revocations().serials);
            pki.rotation = loaded.rotation().map(|rotation| (rotation.id.clone(), rotation.stage == pki::Stage::Abort));
            pki.changes_folder = loaded.changes().iter().any(|change| !matches!(change, pki::Change::Restrict { .. }));
            if is_other {
                pki.other_cas = other_cas(&self.inventory);
                pki.last_change = self.last_pki_change(&pki).await;
            }
        }
        let mut backup_job = None;
        if needs.backup_job && self.inventory.backup.schedule.is_some() {
            let job = self.controller.backup_job().await;
            backup_job = if needs.backup_job_is_optional { job.ok() } else { Some(job?) };
        }
        let mut missing_releases = Vec::new();
        if needs.releases {
            for arch in self.architectures().await {
                if !self.controller.has_archive(arch).await? {
                    missing_releases.push(arch);
                }
            }
        }
        let (mut kept, mut wals) = (Vec::new(), BTreeMap::new());
        if needs.snapshots
            && let SnapshotPlace::Folder(folder) = &self.options.snapshots
        {
            // A snapshot that cannot be read does not count.
            kept = SnapshotStore::new(folder.clone()).list().unwrap_or_default();
            if !kept.is_empty() && !self.current_facts().values().any(|facts| facts.unit.runs()) {
                wals = self.wals().await;
            }
        }
        Ok(Local {
            pki: Fact::requested(needs.pki || is_other, "pki", pki),
            frozen_pki: self.options.frozen_pki,
            lacks_ca_key: self.inventory.pki.is_without_ca_key(),
            missing_releases: Fact::requested(needs.releases, "releases", missing_releases),
            snapshots: &self.options.snapshots,
            snapshot: self.controller.snapshot.get().cloned(),
            kept: Fact::requested(needs.snapshots, "snapshots", kept),
            wals: Fact::requested(needs.snapshots, "snapshots", wals),
            downgrade: self.options.downgrade,
            leaving: self.options.leaving.as_deref(),
            restore: self.options.restore.as_ref(),
            backup_job: Fact::requested(needs.backup_job, "backup_job", backup_job),
            rotation: pki::Stage::read(&self.inventory.pki)?,
            begun: self.started,
        })
    }

    /// The architectures of the hosts that can be observed.
    pub async fn architectures(&self) -> BTreeSet<Arch> {
        let mut architectures = BTreeSet::new();
        for host in &self.inventory.hosts {
            if let Ok(facts) = self.facts(host).await {
                architectures.extend(Arch::from_uname(&facts.system.machine));
            }
        }
        architectures
    }

    /// The current facts, by host. Hosts without current facts are left out.
    pub(crate) fn current_facts(&self) -> BTreeMap<&str, Arc<HostFacts>> {
        let facts = |(host, state): (_, &Arc<HostState>)| Some((host, state.facts.try_lock().ok()?.clone()?));
        self.hosts.iter().map(|(host, state)| (host.as_str(), state)).filter_map(facts).collect()
    }

    /// The highest cluster version in the databases that can be read. The program of another unit may not fit its data.
    async fn stored_version(&self, cluster: &Cluster<'_>) -> Option<Version> {
        let read = async |host: &Host| {
            let mut known = self.state(host)?.stored_version.lock().await;
            if known.is_none() {
                *known = crate::fleet::stored_cluster(&self.connection(host).await.ok()?, &host.paths.data)
                    .await
                    .ok()??
                    .version;
            }
            known.clone()
        };
        let versions = futures::future::join_all(cluster.observed().map(|(host, _)| read(host))).await;
        versions.into_iter().flatten().max()
    }

    /// The cluster version, from the first member that answers.
    async fn cluster_version(&self) -> Option<Version> {
        for host in &self.inventory.hosts {
            if let Ok(member) = self.member(host).await
                && let Ok(version) = member.cluster_version().await
            {
                return version.parse().ok();
            }
        }
        None
    }
}

/// The PKI folders beside that of the inventory, by the SHA-256 of their CA, as the inventory would name them. A copy of an
/// inventory under another name has another folder.
fn other_cas(inventory: &Inventory) -> BTreeMap<String, PathBuf> {
    let own = &inventory.pki.dir;
    let parent = own.parent().unwrap_or(Path::new(""));
    let folder = if parent == Path::new("") { Path::new(".") } else { parent };
    let names = std::fs::read_dir(folder).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.file_name()));
    let ca = |name: OsString| {
        let ca = std::fs::read_to_string(folder.join(&name).join("ca.pem")).ok()?;
        let is_beside = inventory.path.parent() == Some(parent);
        Some((sha256(&ca), if is_beside { name.into() } else { std::path::absolute(folder.join(name)).ok()? }))
    };
    names.filter(|name| own.file_name() != Some(name)).filter_map(ca).collect()
}
