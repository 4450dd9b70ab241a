//! Asks the members for their health, and keeps their answers until a change.

use super::verdict::ComparisonHistory;
use crate::fleet::{FactsCache, FleetOptions, MemberClients, MemberCredentials, TaskError};
use common::boxed;
use etcd::api::CallError;
use etcd::identity::MemberId;
use futures::future::join_all;
use model::cluster::Scope;
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::misplaced::set_apart_misplaced;
use model::cluster::bootstrap::strays::{set_apart, strays};
use model::cluster::health::{ClusterHealth, Findings, MemberProbe};
use model::cluster::problem::Problem;
use model::desired::addresses::{has_place_of, peer_url};
use model::inventory::{Host, Inventory};
use rpc::Access;
use semver::Version;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The health of a pass's cluster: the members' answers, and the results of comparing their data.
pub struct HealthCache {
    pub(super) scope: Arc<Scope>,
    pub(super) inventory: Arc<Inventory>,
    pub(super) options: FleetOptions,
    pub(super) facts_cache: Arc<FactsCache>,
    credentials: Arc<MemberCredentials>,
    pub(super) clients: Arc<MemberClients>,
    answers: Mutex<Option<CachedHealth>>,
    pub(super) findings: Mutex<Findings>,
    pub(super) comparisons: Mutex<ComparisonHistory>,
}

struct CachedHealth {
    asked_at: Instant,
    health: Arc<ClusterHealth>,
}

impl CachedHealth {
    /// Whether the members were asked at `since` or later. Without `since`, any age will do.
    fn is_recent_enough(&self, since: Option<Instant>) -> bool {
        since.is_none_or(|since| self.asked_at >= since)
    }
}

impl HealthCache {
    /// Creates an empty cache, without asking any member.
    pub(crate) fn new(
        scope: &Arc<Scope>,
        options: &FleetOptions,
        facts_cache: &Arc<FactsCache>,
        credentials: &Arc<MemberCredentials>,
        clients: &Arc<MemberClients>,
    ) -> Self {
        Self {
            scope: scope.clone(),
            inventory: scope.inventory.clone(),
            options: options.clone(),
            facts_cache: facts_cache.clone(),
            credentials: credentials.clone(),
            clients: clients.clone(),
            answers: Mutex::default(),
            findings: Mutex::default(),
            comparisons: Mutex::default(),
        }
    }

    /// Returns the health of all members. Cached answers of any age count.
    ///
    /// # Errors
    /// A certificate is missing or has expired.
    pub async fn get(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.get_health_not_older_than(None).await
    }

    /// Returns the health of all members. Asks them again if the cached answers are from before `since`.
    ///
    /// # Errors
    /// A certificate is missing or has expired.
    #[boxed]
    pub async fn get_health_not_older_than(&self, since: Option<Instant>) -> Result<Arc<ClusterHealth>, TaskError> {
        self.credentials.get_valid().await?;
        self.get_health_with_any_credentials(since).await
    }

    /// Returns the health of all members, and tries to ask them even if the admin certificate is invalid.
    /// Uses the cached answers unless they are from before `since`.
    ///
    /// # Errors
    /// The certificates cannot be read.
    #[boxed]
    pub async fn get_health_with_any_credentials(
        &self,
        since: Option<Instant>,
    ) -> Result<Arc<ClusterHealth>, TaskError> {
        let mut cache = self.answers.lock().await;
        let admin_refusal = self.credentials.explain_refused_admin().await;
        if let Some(cached) = &*cache {
            // The status can change during a run: a newly observed host may show that the admin certificate is revoked.
            let has_same_admin_status = cached.health.refused_admin == admin_refusal;
            if has_same_admin_status && cached.is_recent_enough(since) {
                return Ok(cached.health.clone());
            }
        }
        let asked_at = Instant::now();
        let health = self.ask_members().await?;
        let health = Arc::new(ClusterHealth { refused_admin: admin_refusal, ..health });
        *cache = Some(CachedHealth { asked_at, health: health.clone() });
        Ok(health)
    }

    /// Asks all members for their status.
    /// If this machine's certificates turn out to be outdated, asks once more with those from a member's host.
    async fn ask_members(&self) -> Result<ClusterHealth, TaskError> {
        let mut access = self.credentials.get_even_if_invalid().await?;
        let mut probes = self.clients.probe_all(&access).await;
        if may_certificates_be_outdated(&probes) {
            let has_switched_credentials = self.credentials.borrow_instead_of(&access).await;
            if has_switched_credentials {
                access = self.credentials.get_even_if_invalid().await?;
                probes = self.clients.probe_all(&access).await;
            }
        }
        let is_denied = probes.iter().any(|probe| probe.report.as_ref().is_ok_and(|report| report.denied));
        if is_denied && self.credentials.switch_to_admin().await {
            self.clients.disconnect_all().await;
            access = self.credentials.get_even_if_invalid().await?;
            probes = self.clients.probe_all(&access).await;
        }
        Ok(self.assess_answers(probes, &access).await)
    }

    /// Turns the members' answers into the health of the cluster.
    async fn assess_answers(&self, probes: Vec<MemberProbe>, access: &Access) -> ClusterHealth {
        // A member of another cluster must not count for this one, nor a host with another member's data.
        let data_dirs = self.list_data_dirs_to_check().await;
        let probes = set_apart(probes, &strays(&data_dirs));
        let probes = set_apart_misplaced(probes, &data_dirs);
        let mut health = ClusterHealth::assess(probes);
        if let Some(leaving_host) = &self.scope.leaving {
            health = health.after_leaving(leaving_host);
        }
        self.ignore_undeployed_peer_ports(&mut health).await;
        // Members that the inventory lacks also count for the quorum.
        let failures_of_unknown_members = check_unknown_members(&self.clients, &health, access).await;
        let findings_of_data_comparisons = self.findings.lock().await;
        health.with_unknown(&failures_of_unknown_members).with_findings(&findings_of_data_comparisons)
    }

    /// Removes the problems that arise only because the inventory has a new peer port, which the next deploy applies.
    async fn ignore_undeployed_peer_ports(&self, health: &mut ClusterHealth) {
        for problem in std::mem::take(&mut health.problems) {
            if !self.is_only_undeployed_peer_port(&problem).await {
                health.problems.push(problem);
            }
        }
    }

    /// Returns the observed data directories, which show whose data each host has. Empty during a restore, when the hosts are
    /// expected to have the data of two clusters.
    async fn list_data_dirs_to_check(&self) -> Vec<Found> {
        if self.scope.restore.is_some() {
            return Vec::new();
        }
        self.facts_cache.observed_data_dirs().await
    }

    /// Returns the health of all members. If hosts that were observed after the members had answered turn out to have other
    /// members' data, judges those answers again.
    pub(super) async fn get_health_without_misplaced_members(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let health = self.get().await?;
        let probes: Vec<MemberProbe> = health.members.iter().map(|member| member.probe.clone()).collect();
        let corrected_probes = set_apart_misplaced(probes.clone(), &self.list_data_dirs_to_check().await);
        if corrected_probes == probes {
            return Ok(health);
        }
        let access = self.credentials.get_even_if_invalid().await?;
        let corrected_health = self.assess_answers(corrected_probes, &access).await;
        let health = Arc::new(ClusterHealth { refused_admin: health.refused_admin.clone(), ..corrected_health });
        if let Some(cached) = &mut *self.answers.lock().await {
            cached.health = health.clone();
        }
        Ok(health)
    }

    /// Whether a member seems to have moved only because the inventory has a new `peer_port` that is not deployed yet.
    async fn is_only_undeployed_peer_port(&self, problem: &Problem) -> bool {
        let Problem::Moved { name, known: listed_urls, .. } = problem else { return false };
        let Some(host) = self.inventory.host(name) else { return false };
        let deployed_port = self.clients.observe_endpoints(host).await.peer_port;
        let url_with_deployed_port = peer_url(&Host { peer_port: deployed_port, ..host.clone() });
        has_place_of(listed_urls, &url_with_deployed_port)
    }

    /// Returns the highest etcd version in the inventory and the members' cached answers. Asks no member.
    pub async fn highest_known_version(&self) -> Version {
        let mut highest = self.inventory.version.clone();
        let answers = self.answers.lock().await;
        let Some(cached) = &*answers else { return highest };
        for (_, report) in cached.health.reports() {
            if let Ok(version) = report.status.version.parse() {
                highest = highest.max(version);
            }
        }
        highest
    }

    /// Updates the cached health with what the comparisons of the members' data have found.
    pub(super) async fn apply_findings_to_cached_health(&self) {
        if let Some(cached) = &mut *self.answers.lock().await {
            let findings = self.findings.lock().await;
            cached.health = Arc::new(ClusterHealth::clone(&cached.health).with_findings(&findings));
        }
    }

    pub(crate) async fn forget_answers(&self) {
        *self.answers.lock().await = None;
    }

    pub(crate) async fn forget_answers_older_than(&self, max_age: Duration) {
        self.answers.lock().await.take_if(|cached| cached.asked_at.elapsed() > max_age);
    }

    pub(crate) async fn forget_findings_about(&self, host: &Host) {
        self.findings.lock().await.forget(&host.name);
    }
}

/// Whether the failures point to this machine's certificates: no member answers, and at least one call has failed in TLS.
fn may_certificates_be_outdated(probes: &[MemberProbe]) -> bool {
    let none_answers = probes.iter().all(|probe| probe.report.is_err());
    let has_tls_failed = probes.iter().any(|probe| matches!(probe.report, Err(CallError::Tls(_))));
    none_answers && has_tls_failed
}

/// Calls the members that etcd lists but the inventory lacks. Returns the failure of each, or `None` for one that works.
async fn check_unknown_members(
    clients: &MemberClients,
    health: &ClusterHealth,
    access: &Access,
) -> BTreeMap<MemberId, Option<String>> {
    let checks = health.unknown_members().map(|member| clients.find_failure_of_unknown_member(member, access));
    let failures = join_all(checks).await;
    health.unknown_members().map(|member| member.id).zip(failures).collect()
}
