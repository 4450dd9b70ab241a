//! Collects all evidence for the verdict on a cluster: also that which the members' usual answers lack.

use super::compare::{ComparedBy, are_databases_small, compare_members, find_readable_hosts};
use super::left_out::find_rival_members;
use crate::fleet::{FactsCache, HealthCache, MemberClients, TaskError};
use common::boxed;
use etcd::api::{CallError, Report};
use futures::future::join_all;
use model::cluster::bootstrap::Found;
use model::cluster::compare::Comparison;
use model::cluster::health::ClusterHealth;
use model::cluster::space::known_quota;
use model::host::{JobComparison, OtherHost};
use model::inventory::Host;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the end of a run waits for a member whose host has no SSH, and may be dead.
const RELAY_LIMIT: Duration = Duration::from_secs(3);

/// How closely the members' data is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// By revision and, if the database is small, by hash.
    Quick,
    /// By revision and by hash.
    Hashes,
}

/// What a pass has compared, so that it does not repeat the work.
#[derive(Default)]
pub(super) struct ComparisonHistory {
    /// `None` after a change.
    last: Option<ComparisonScope>,
    /// A comparison that ran while the hosts were observed, and that no verdict has used yet.
    early: Option<EarlyComparison>,
    /// The hosts of the last comparison by hash.
    hashed_hosts: Vec<String>,
    /// The hosts that a restore left out, and that did not answer.
    silent_left_out_hosts: BTreeSet<OtherHost>,
}

struct EarlyComparison {
    scope: ComparisonScope,
    result: Comparison,
}

#[derive(PartialEq, Eq)]
struct ComparisonScope {
    hosts: Vec<String>,
    method: ComparedBy,
}

impl ComparisonHistory {
    /// Whether the last comparison had the same hosts as `scope`, and was at least as thorough.
    fn covers(&self, scope: &ComparisonScope) -> bool {
        let Some(last) = &self.last else { return false };
        last.hosts == scope.hosts && (last.method == ComparedBy::Hash || scope.method == ComparedBy::Revision)
    }

    fn record(&mut self, scope: ComparisonScope) {
        if scope.method == ComparedBy::Hash {
            self.hashed_hosts.clone_from(&scope.hosts);
        }
        self.last = Some(scope);
    }
}

impl HealthCache {
    /// Compares the data of the healthy members, if they are a quorum. This needs no facts about the hosts, so it can run
    /// while they are observed. The next verdict uses the result, unless those facts rule out one of the members.
    #[boxed(?Send)]
    pub(crate) async fn compare_healthy_members_early(&self, health: &ClusterHealth) {
        if !health.proves_quorum() {
            return;
        }
        let method = choose_comparison_method(Depth::Quick, health);
        let result = compare_members(&self.inventory, &self.clients, health, method, self.options.call_limit).await;
        let scope = ComparisonScope { hosts: find_readable_hosts(health), method };
        self.comparisons.lock().await.early = Some(EarlyComparison { scope, result });
    }

    /// Returns the health of the cluster, including whether all members have the same data. A comparison is not repeated
    /// while nothing changes.
    ///
    /// # Errors
    /// There are no certificates to ask the members with, or a newer etcd-ha manages one of the hosts.
    #[boxed(?Send)]
    pub async fn compare_data_and_assess_health(&self, depth: Depth) -> Result<Arc<ClusterHealth>, TaskError> {
        self.facts_cache.refuse_hosts_of_newer_etcd_ha()?;
        let health = if self.has_several_clusters().await {
            self.reassess_without_strays().await?
        } else {
            self.get_health_without_misplaced_members().await?
        };

        let has_job_found_difference = has_job_found_difference(&self.facts_cache, &health);
        let method = choose_comparison_method(if has_job_found_difference { Depth::Hashes } else { depth }, &health);
        let scope = ComparisonScope { hosts: find_readable_hosts(&health), method };
        let mut history = self.comparisons.lock().await;
        if !history.covers(&scope) {
            self.collect_and_store_findings(&health, &scope, &mut history).await;
            history.record(scope);
        }
        self.apply_findings_and_get_health().await
    }

    /// Adds the problems that were found earlier, such as differing data, to the cached health, and returns that health.
    async fn apply_findings_and_get_health(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.apply_findings_to_cached_health().await;
        let of_any_age = None;
        self.get_health_with_any_credentials(of_any_age).await
    }

    /// Looks for the problems that a member's status does not show, and stores them: differing data, rivals (members that
    /// still serve the cluster from before a restore), full databases and deleted data files.
    /// `history` may have a comparison for this scope, and has the silent hosts, which are not searched for rivals again.
    async fn collect_and_store_findings(
        &self,
        health: &ClusterHealth,
        scope: &ComparisonScope,
        history: &mut ComparisonHistory,
    ) {
        let early_comparison = history.early.take();
        let compare = async {
            match early_comparison {
                Some(early) if early.scope == *scope => early.result,
                _ => {
                    compare_members(&self.inventory, &self.clients, health, scope.method, self.options.call_limit).await
                }
            }
        };
        let silent_hosts = &mut history.silent_left_out_hosts;
        let find_rivals = find_rival_members(&self.inventory, &self.facts_cache, &self.clients, silent_hosts);
        let (comparison, rivals) = tokio::join!(compare, find_rivals);
        let hosts_at_quota = find_hosts_at_quota(&self.facts_cache, health).await;
        let hosts_without_files = find_hosts_running_without_files(&self.facts_cache).await;

        let mut findings = self.findings.lock().await;
        findings.record(&comparison, health);
        findings.rivals = rivals;
        findings.at_quota = hosts_at_quota;
        findings.files_gone = hosts_without_files;
    }

    /// Returns the health to report at the end of a run. If at least one member answers, those whose hosts have no SSH are
    /// asked through the other hosts. The run cannot manage such members, so this result must not decide whether a change is
    /// safe.
    ///
    /// # Errors
    /// There are no certificates to ask the members with.
    #[boxed(?Send)]
    pub async fn get_health_for_end_of_run(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let health = self.compare_data_and_assess_health(Depth::Quick).await?;
        let any_member_answers = health.reports().next().is_some();
        if !any_member_answers {
            return Ok(health);
        }
        let hosts_without_ssh = self.inventory.hosts.iter().filter(|host| has_ssh_failed(&health, host));
        let calls = hosts_without_ssh.map(|host| ask_through_other_hosts(&self.clients, host));
        let relayed_answers: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
        if relayed_answers.is_empty() {
            return Ok(health);
        }
        Ok(Arc::new(health.with_relayed(&relayed_answers)))
    }

    /// Compares the hashes of the members' data, and stores any mismatch in this cache. Skips the comparison if the last one
    /// by hash included all members that serve reads, according to a health that is not older than `since`.
    pub(crate) async fn ensure_hashes_are_compared(&self, since: Option<Instant>) -> Result<(), TaskError> {
        let health = self.get_health_not_older_than(since).await?;
        let serving_hosts = find_readable_hosts(&health);
        if !self.did_last_hash_comparison_include(&serving_hosts).await {
            self.compare_data_and_assess_health(Depth::Hashes).await?;
        }
        Ok(())
    }

    /// Whether the members on all these hosts took part in the last comparison of data hashes.
    async fn did_last_hash_comparison_include(&self, host_names: &[String]) -> bool {
        let history = self.comparisons.lock().await;
        host_names.iter().all(|host_name| history.hashed_hosts.contains(host_name))
    }

    pub(crate) async fn forget_last_comparison(&self) {
        let mut history = self.comparisons.lock().await;
        history.last = None;
        history.early = None;
    }

    pub(crate) async fn forget_all_comparisons(&self) {
        *self.comparisons.lock().await = ComparisonHistory::default();
    }
}

fn has_ssh_failed(health: &ClusterHealth, host: &Host) -> bool {
    health.member(&host.name).is_some_and(|member| matches!(member.probe.report, Err(CallError::Ssh(_))))
}

/// Whether the members' backup job has found different data in its last comparison. Only hashes can confirm that.
fn has_job_found_difference(facts_cache: &FactsCache, health: &ClusterHealth) -> bool {
    let facts_by_host = facts_cache.current_facts_by_host();
    let Some(comparison) = JobComparison::find_newest(facts_by_host.values().map(AsRef::as_ref)) else { return false };
    comparison.shows_difference(health.list())
}

/// Chooses hashes if `depth` asks for them, or if the databases are so small that hashing is cheap.
fn choose_comparison_method(depth: Depth, health: &ClusterHealth) -> ComparedBy {
    if depth == Depth::Hashes || are_databases_small(health) { ComparedBy::Hash } else { ComparedBy::Revision }
}

/// Asks the host's member without SSH to that host. `None` if it does not answer within [`RELAY_LIMIT`].
async fn ask_through_other_hosts(clients: &MemberClients, host: &Host) -> Option<(OtherHost, Option<Report>)> {
    let hosts = [OtherHost::of(host)];
    let mut answers = tokio::time::timeout(RELAY_LIMIT, clients.find_answering_members(&hosts)).await.ok()?;
    answers.pop()
}

/// Returns the names of the hosts whose database has reached the size quota with which its member runs.
async fn find_hosts_at_quota(facts_cache: &FactsCache, health: &ClusterHealth) -> Vec<String> {
    let mut full_hosts = Vec::new();
    for host in facts_cache.hosts() {
        let Some(member) = health.member(&host.name) else { continue };
        let Ok(report) = &member.probe.report else { continue };
        let facts = facts_cache.last_observed(host).await;
        let Some(quota) = known_quota(report, facts.as_deref()) else { continue };
        if report.status.db_size >= quota {
            full_hosts.push(host.name.clone());
        }
    }
    full_hosts
}

/// Returns the names of the observed hosts whose member still runs although its data files are deleted.
async fn find_hosts_running_without_files(facts_cache: &FactsCache) -> Vec<String> {
    let mut host_names = Vec::new();
    for (host, facts) in facts_cache.observed_hosts().await {
        if Found::runs_without_files(host, &facts) {
            host_names.push(host.name.clone());
        }
    }
    host_names
}
