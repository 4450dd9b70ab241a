//! Collects the state of the cluster.

use crate::fleet::data::examine::examine_crashing_members;
use crate::fleet::records::recorder::deploys_inventory;
use crate::fleet::{Depth, Fleet, TaskError};
use crate::host::find_installed_files;
use crate::probe::probe_ports_early;
use common::boxed;
use diagnosis::refusal::CertificateObstacle;
use model::cluster::health::{ClusterHealth, Verdict};
use model::cluster::{Cluster, Needs};
use model::desired::{Desired, Membership};
use model::host::{HostFacts, HostFailure, HostLayout};
use model::inventory::Host;
use release::Arch;
use semver::Version;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use time::OffsetDateTime;
use tokio::time::Instant;

impl Fleet {
    /// Collects the state of the cluster: the hosts' facts, the members' health, and the state of this machine.
    /// - `only_host` is the host to observe in detail. With `None`, all hosts are observed, and the result lists their
    ///   failures.
    /// - `needs` selects the optional parts, which take extra time.
    /// - `since` is the earliest time from which the members' cached answers count. With `None`, any age will do.
    ///
    /// # Errors
    /// `only_host` cannot be observed, a newer etcd-ha manages a host, or something that `needs` asks for is not available.
    #[boxed(?Send)]
    pub async fn observe<'f>(
        &'f self,
        only_host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'f>, TaskError> {
        let host_failures = self.observe_one_or_all_hosts(only_host).await?;
        if needs.hashes {
            self.check_data_integrity(since).await;
        }
        let mut cluster = self.assemble_cluster_state(needs, since).await?;
        cluster.facts.errors = host_failures;
        if let Some(host) = only_host {
            self.add_host_details(&mut cluster, &host.name, needs).await?;
        }
        cluster.agreed_version = self.find_cluster_version(&cluster, only_host, needs).await;
        Ok(cluster)
    }

    /// Fills the cache with the facts of `only_host`, or of all hosts if that is `None`. A failure of `only_host` is an error.
    /// When all hosts are observed, their failures are returned by host name instead.
    async fn observe_one_or_all_hosts(
        &self,
        only_host: Option<&Host>,
    ) -> Result<BTreeMap<&str, HostFailure>, TaskError> {
        let Some(host) = only_host else { return Ok(self.observe_all_hosts().await) };
        self.facts_cache.get_or_observe(host).await?;
        Ok(BTreeMap::new())
    }

    /// Combines the hosts' cached facts and this machine's state with the membership (to which cluster the hosts belong) and
    /// the members' health, not older than `since`. `needs` selects the optional parts.
    async fn assemble_cluster_state(&self, needs: Needs, since: Option<Instant>) -> Result<Cluster<'_>, TaskError> {
        let membership = self.membership.find_membership_or_conflicts().await;
        self.facts_cache.refuse_hosts_of_newer_etcd_ha()?;
        let health = self.ask_members_if_deployed(needs, since).await?;
        let cached_state = self.read_cached_and_local_state(needs).await?;
        Ok(Cluster { membership, members: health, ..cached_state })
    }

    /// Searches the files of crashing members for damage, and compares the data hashes of the serving members. The results go
    /// into the caches of facts and health. `since` is the earliest time from which the members' cached answers count.
    async fn check_data_integrity(&self, since: Option<Instant>) {
        examine_crashing_members(&self.facts_cache, &self.health_cache).await;
        // If the members cannot be asked, the error shows again where their health is needed.
        let _ = self.health_cache.ensure_hashes_are_compared(since).await;
    }

    /// The known state of the cluster, without contacting a host or member, and the state of the controller.
    ///
    /// # Errors
    /// Something on the controller cannot be read.
    pub async fn read_cached_and_local_state(&self, needs: Needs) -> Result<Cluster<'_>, TaskError> {
        Ok(Cluster {
            inventory: &self.inventory,
            pass: self.scope.goal(),
            facts: self.facts_cache.current_facts().collect(),
            desired: BTreeMap::new(),
            installed: BTreeMap::new(),
            membership: None,
            members: None,
            agreed_version: None,
            local: self.read_controller_state(needs).await?,
        })
    }

    /// Observes all hosts, and returns the failures by host name. To save time, the first call also asks the members and
    /// compares their data. It only fills the cache with that; errors show where the results are needed.
    async fn observe_all_hosts(&self) -> BTreeMap<&str, HostFailure> {
        let is_first_call = !self.has_begun_observing.swap(true, Ordering::Relaxed);
        if !is_first_call {
            return self.facts_cache.observe_all().await;
        }
        for host in &self.inventory.hosts {
            self.progress(&host.name, "connect", "connecting");
        }
        let (host_failures, ()) = tokio::join!(self.facts_cache.observe_all(), self.check_members_early());
        if self.keeps_data_of_members() {
            let _ = self.health_cache.compare_data_and_assess_health(Depth::Quick).await;
        }
        host_failures
    }

    /// Fetches the members' health. Unless the run replaces their data, it also compares that data, and probes the ports before a
    /// deploy to a healthy cluster. None of that needs the hosts' facts, so it can run during their observation.
    async fn check_members_early(&self) {
        // This only fills the cache. The error shows where the health is needed.
        let Ok(health) = self.health_cache.get().await else { return };
        if !self.keeps_data_of_members() {
            return;
        }
        let is_deploy = self.options.run.as_ref().is_some_and(deploys_inventory);
        let probe_ports = async {
            if is_deploy && health.verdict == Verdict::Healthy {
                Box::pin(probe_ports_early(self)).await;
            }
        };
        tokio::join!(self.health_cache.compare_healthy_members_early(&health), probe_ports);
    }

    /// False for a run that restores a backup. Such a run has no reason to compare the data that it replaces.
    fn keeps_data_of_members(&self) -> bool {
        match &self.scope.restore {
            // A recovery is a restore from a surviving member's own data.
            Some(restore) => restore.recovers(),
            None => true,
        }
    }

    /// Returns the members' health, not older than `since`. Unless `needs` requires the health, the result is `None` if no
    /// host has etcd yet, or the members cannot be asked.
    async fn ask_members_if_deployed(
        &self,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Option<Arc<ClusterHealth>>, TaskError> {
        if needs.members {
            return self.health_cache.get_health_not_older_than(since).await.map(Some);
        }
        let is_deployed =
            self.facts_cache.current_facts().any(|(_, facts)| facts.service.unit_text.is_some() || facts.unit.runs());
        if !is_deployed {
            return Ok(None);
        }
        Ok(self.health_cache.get_health_not_older_than(since).await.ok())
    }

    /// Adds the desired state and the installed files of one host to `cluster`, as far as `needs` asks for them.
    async fn add_host_details<'f>(
        &'f self,
        cluster: &mut Cluster<'f>,
        host_name: &str,
        needs: Needs,
    ) -> Result<(), TaskError> {
        let Some(host) = self.inventory.host(host_name) else { return Ok(()) };
        // kubeadm decides the files of its pods.
        if needs.desired && !self.inventory.has_pods() {
            cluster.desired.insert(&host.name, Arc::new(self.desired(host).await?));
        }
        if needs.installed {
            let connection = self.connection(host).await?;
            let files = find_installed_files(&connection, &HostLayout::of(host)).await?;
            cluster.installed.insert(&host.name, Arc::new(files));
        }
        Ok(())
    }

    /// Finds etcd's cluster version: the minor version that the members agree on. An older etcd cannot start with their data.
    /// The lookup costs round trips, so it is skipped where no conflict of versions is expected. `None` if skipped or unknown.
    async fn find_cluster_version(
        &self,
        cluster: &Cluster<'_>,
        only_host: Option<&Host>,
        needs: Needs,
    ) -> Option<Version> {
        let live_cluster_involves_several_minors = cluster.has_other_minors();
        if live_cluster_involves_several_minors {
            return self.clients.ask_cluster_version().await;
        }
        let is_cluster_down = cluster.answering().next().is_none();
        if is_cluster_down && may_start_outdated_etcd(cluster, only_host, needs) {
            return self.read_highest_version_in_databases(cluster).await;
        }
        None
    }

    /// Reads the cluster version from the database on each observed host, and returns the highest. `None` if none can be read.
    async fn read_highest_version_in_databases(&self, cluster: &Cluster<'_>) -> Option<Version> {
        let reads = cluster.observed().map(|(host, _)| self.facts_cache.read_version_in_database(host));
        futures::future::join_all(reads).await.into_iter().flatten().max()
    }

    /// Computes the release, the configuration and the certificates that `host` should have.
    ///
    /// # Errors
    /// One of them is not available.
    pub async fn desired(&self, host: &Host) -> Result<Desired, TaskError> {
        let facts = self.facts(host).await?;
        let Some(arch) = Arch::from_uname(&facts.system.machine) else {
            let machine = common::words::quoted(&facts.system.machine);
            return Err(TaskError::unsound(vec![format!("etcd has no release for the architecture {machine}")]));
        };
        let archive = self.controller.archive(arch).await?;
        let membership = self.membership.require_membership().await?;
        let pki = self.load_pki_for(host).await?;
        let desired = Desired::of(&self.inventory, host, &facts, &membership, &pki, archive, OffsetDateTime::now_utc());
        let desired = desired.ok_or_else(|| explain_missing_certificates(host, &facts))?;
        let is_new_cluster = matches!(membership, Membership::Founding(_));
        if facts.has_wal() || is_new_cluster {
            return Ok(desired);
        }
        // A host without data joins the existing cluster, so its configuration has to list the present members. The list is
        // empty if they cannot be asked.
        let health = self.health_cache.get().await.ok();
        let member_list = health.as_deref().map(ClusterHealth::list).unwrap_or_default();
        Ok(desired.joining(host, member_list))
    }

    /// Loads the certificates in the PKI folder. A host that keeps its present certificates needs none of them, so it gets an
    /// empty set if the folder is unusable.
    async fn load_pki_for(&self, host: &Host) -> Result<Arc<pki::Pki>, TaskError> {
        let loaded = self.controller.pki().await;
        if loaded.is_err() && host.kept_certificates.is_some() {
            return Ok(Arc::new(pki::Pki::none(&self.inventory.pki)));
        }
        loaded
    }
}

/// The error for a member whose certificates are neither on its host nor in the PKI folder.
#[must_use]
pub fn explain_missing_certificates(host: &Host, facts: &HostFacts) -> TaskError {
    let mut files = host.tls.files.iter().flat_map(|files| files.by_name());
    TaskError::refused(match files.find(|(name, _)| !facts.tls.sources.contains_key(*name)) {
        Some((_, path)) => CertificateObstacle::FileMissing { path: path.to_string() },
        None => CertificateObstacle::NoCaKey,
    })
}

/// Whether the run might start an etcd that is older than its data: one that another tool installed, or one that a rollback
/// brings back. Other tools' installations count only when all hosts are observed, that is without `only_host`.
fn may_start_outdated_etcd(cluster: &Cluster<'_>, only_host: Option<&Host>, needs: Needs) -> bool {
    let is_concerned = |host: &Host| only_host.is_none_or(|only_host| only_host.name == host.name);
    let has_etcd_of_other_tool =
        cluster.observed().any(|(host, facts)| is_concerned(host) && !facts.supervisor().uses_our_programs());
    let may_roll_back_to_earlier_minor = needs.stored_version && cluster.keeps_earlier_minor();
    has_etcd_of_other_tool || may_roll_back_to_earlier_minor
}
