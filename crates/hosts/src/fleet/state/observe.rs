//! Collects the state of the cluster.

use crate::fleet::data::examine::examine_crashing_members;
use crate::fleet::{Depth, Fleet, TaskError};
use crate::host::find_installed_files;
use common::boxed;
use diagnosis::refusal::CertificateObstacle;
use model::cluster::health::ClusterHealth;
use model::cluster::restore::Restore;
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
    /// Collects the state of the cluster. Observes `only_host` (without one, all hosts) and asks the members, unless their
    /// answers are cached and not older than `since`. `needs` selects the optional parts, which take extra time.
    ///
    /// # Errors
    /// `only_host` cannot be observed, or something that `needs` asks for is not available.
    #[boxed(?Send)]
    pub async fn observe<'f>(
        &'f self,
        only_host: Option<&Host>,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Cluster<'f>, TaskError> {
        let mut host_failures = BTreeMap::new();
        if let Some(host) = only_host {
            self.facts_cache.get_or_observe(host).await?;
        } else {
            // A host that cannot be observed fails in its own task.
            host_failures = self.observe_all_hosts().await;
        }
        if needs.hashes {
            examine_crashing_members(&self.connections, &self.facts_cache, &self.health_cache).await;
            // Members that cannot be asked are reported below.
            let _ = self.health_cache.ensure_hashes_are_compared(since).await;
        }
        let membership = self.membership.get().await.ok();
        self.facts_cache.require_known_formats()?;
        let members = self.ask_members_if_deployed(needs, since).await?;

        let mut cluster = Cluster { membership, members, ..self.known(needs).await? };
        cluster.facts.errors = host_failures;
        if let Some(host) = only_host {
            self.add_host_details(&mut cluster, &host.name, needs).await?;
        }
        cluster.agreed_version = self.find_cluster_version(&cluster, only_host, needs).await;
        Ok(cluster)
    }

    /// The known state of the cluster, without contacting a host or member, and the state of the controller.
    ///
    /// # Errors
    /// Something on the controller cannot be read.
    pub async fn known(&self, needs: Needs) -> Result<Cluster<'_>, TaskError> {
        Ok(Cluster {
            inventory: &self.inventory,
            facts: self.facts_cache.all_current().into_iter().collect(),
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
        let (host_failures, _health) = tokio::join!(self.facts_cache.observe_all(), self.health_cache.get());
        // A restore from a backup replaces the data, whatever it is. A recovery has to know whether the members agree.
        let present_data_matters = self.options.restore.as_ref().is_none_or(Restore::recovers);
        if present_data_matters {
            let _ = self.health_cache.get_with_data_compared(Depth::Quick).await;
        }
        host_failures
    }

    /// Returns the members' health, not older than `since`. Unless `needs` requires the health, the result is `None` if no
    /// host has etcd yet, or the members cannot be asked.
    async fn ask_members_if_deployed(
        &self,
        needs: Needs,
        since: Option<Instant>,
    ) -> Result<Option<Arc<ClusterHealth>>, TaskError> {
        if needs.members {
            return self.health_cache.get_not_older_than(since).await.map(Some);
        }
        let facts_by_host = self.facts_cache.all_current();
        let is_deployed = facts_by_host.values().any(|facts| facts.service.unit_text.is_some() || facts.unit.runs());
        if !is_deployed {
            return Ok(None);
        }
        Ok(self.health_cache.get_not_older_than(since).await.ok())
    }

    /// Adds the desired state and the installed files of one host to `cluster`, as far as `needs` asks for them.
    async fn add_host_details<'f>(
        &'f self,
        cluster: &mut Cluster<'f>,
        host_name: &str,
        needs: Needs,
    ) -> Result<(), TaskError> {
        let Some(host) = self.inventory.host(host_name) else { return Ok(()) };
        if needs.desired {
            cluster.desired.insert(&host.name, Arc::new(self.desired(host).await?));
        }
        if needs.installed {
            let connection = self.connection(host).await?;
            let files = find_installed_files(&connection, &HostLayout::of(host)).await?;
            cluster.installed.insert(&host.name, Arc::new(files));
        }
        Ok(())
    }

    /// Finds etcd's cluster version, below which no member can start: from the members or, if none answers, from their databases.
    /// That costs round trips, so it asks only if several minor versions are involved, or no member of another tool answers.
    async fn find_cluster_version(
        &self,
        cluster: &Cluster<'_>,
        only_host: Option<&Host>,
        needs: Needs,
    ) -> Option<Version> {
        if cluster.has_other_minors() {
            return self.clients.ask_cluster_version().await;
        }
        let any_member_answers = cluster.answering().next().is_some();
        if any_member_answers {
            return None;
        }
        // The etcd program that another tool has installed may not fit the data.
        let has_foreign_etcd =
            only_host.is_none() && cluster.observed().any(|(_, facts)| facts.installation().is_foreign());
        let may_roll_back_to_earlier_minor = needs.stored_version && cluster.keeps_earlier_minor();
        if !has_foreign_etcd && !may_roll_back_to_earlier_minor {
            return None;
        }
        let reads = cluster.observed().map(|(host, _)| self.facts_cache.read_version_in_database(host));
        futures::future::join_all(reads).await.into_iter().flatten().max()
    }

    /// Computes the release, the configuration and the certificates that `host` should have.
    ///
    /// # Errors
    /// One of them is not available.
    pub async fn desired(&self, host: &Host) -> Result<Desired, TaskError> {
        let facts = self.facts(host).await?;
        let arch = Arch::from_uname(&facts.system.machine).ok_or_else(|| TaskError::unobserved(host))?;
        let archive = self.controller.archive(arch).await?;
        let membership = self.membership.get().await??;
        let pki = match self.controller.pki().await {
            // A host that keeps its present certificates needs no PKI folder.
            Err(_) if host.kept_certificates.is_some() => Arc::new(pki::Pki::none(&self.inventory.pki)),
            pki => pki?,
        };
        let desired = Desired::of(&self.inventory, host, &facts, &membership, &pki, archive, OffsetDateTime::now_utc());
        let desired = desired.ok_or_else(|| explain_missing_certificates(host, &facts))?;
        if facts.has_wal() || matches!(membership, Membership::Founding(_)) {
            return Ok(desired);
        }
        // A host without data joins the existing cluster, so its configuration has to list the present members.
        let health = self.health_cache.get().await.ok();
        let member_list = health.as_deref().map(ClusterHealth::list).unwrap_or_default();
        Ok(desired.joining(host, member_list))
    }
}

/// The error for a member whose certificates are neither on its host nor in the PKI folder.
fn explain_missing_certificates(host: &Host, facts: &HostFacts) -> TaskError {
    let mut files = host.tls.files.iter().flat_map(|files| files.by_name());
    TaskError::refused(match files.find(|(name, _)| !facts.tls.sources.contains_key(*name)) {
        Some((_, path)) => CertificateObstacle::FileMissing { path: path.to_string() },
        None => CertificateObstacle::NoCaKey,
    })
}
