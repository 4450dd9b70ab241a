//! Asks the members on the inventory's hosts for their status.

use crate::fleet::{FactsCache, MemberClients};
use etcd::api::{CallError, Report};
use etcd::identity::ClusterId;
use futures::future::join_all;
use model::cluster::bootstrap::wal_head;
use model::cluster::health::MemberProbe;
use model::desired::addresses::{client_url, ways_to};
use model::inventory::Host;
use rpc::Access;
use std::time::Duration;

/// The cluster ID in an answer that names no cluster.
const NO_CLUSTER_ID: ClusterId = ClusterId(0);

/// How long a run waits for a member whose process is known to be suspended. Someone may have continued it since.
const SUSPENDED_CALL_LIMIT: Duration = Duration::from_millis(250);

impl MemberClients {
    /// Asks all members at once for their status.
    pub(crate) async fn probe_all(&self, access: &Access) -> Vec<MemberProbe> {
        join_all(self.inventory.hosts.iter().map(|host| self.probe_member(host, access))).await
    }

    /// Asks the host's member for its status. After a failure, the next call connects anew.
    async fn probe_member(&self, host: &Host, access: &Access) -> MemberProbe {
        let is_changing_run = self.options.run.is_some();
        let mut report = tokio::select! {
            biased;
            answer = self.ask_with_retry_at_deployed_address(host, access) => answer,
            () = wait_until_seen_suspended(&self.facts_cache, host), if is_changing_run => {
                Err(CallError::Timeout { call: "status", limit: SUSPENDED_CALL_LIMIT })
            }
        };
        let can_use_ssh = !self.options.direct;
        match &mut report {
            // etcd may withhold its cluster ID, which then has to be read from the host's files.
            Ok(report) if can_use_ssh => fill_in_cluster_id(&self.facts_cache, host, report).await,
            Ok(_) => {}
            Err(_) => self.disconnect(host).await,
        }
        let observed_host = self.facts_cache.with_observed_endpoints(host).await;
        MemberProbe { endpoint: client_url(&observed_host), ..MemberProbe::new(host, report) }
    }

    /// Asks the host's member for its status. If the connection fails because the inventory has an address that is not deployed
    /// yet, looks up the deployed address on the host, and asks once more there.
    async fn ask_with_retry_at_deployed_address(&self, host: &Host, access: &Access) -> Result<Report, CallError> {
        // Until the host has been observed, only its address in the inventory is known.
        let uses_inventory_address = self.facts_cache.last_observed(host).await.is_none();
        let first_answer = self.ask_for_report(host, access).await;
        let has_connection_failed =
            matches!(first_answer, Err(CallError::Tcp(_) | CallError::Tls(_) | CallError::Broken { .. }));
        if has_connection_failed && uses_inventory_address && self.discover_different_address(host).await {
            self.disconnect(host).await;
            return self.ask_for_report(host, access).await;
        }
        first_answer
    }

    /// Observes the host, and returns whether its member is deployed at other addresses than the inventory says.
    /// The observation is cached, so new connections go to the deployed addresses.
    async fn discover_different_address(&self, host: &Host) -> bool {
        let deployed_host = self.observe_endpoints(host).await;
        let deployed_addresses = ways_to(&deployed_host, self.options.direct);
        let inventory_addresses = ways_to(host, self.options.direct);
        deployed_addresses != inventory_addresses
    }

    /// Whether a new call from the member's own host runs into its time limit. It goes through SSH even with `--direct`, so that
    /// a firewall in front of the host plays no part.
    pub async fn is_silent_on_own_host(&self, host: &Host) -> bool {
        let Ok(access) = self.credentials.get_even_if_invalid().await else { return false };
        let Ok(ssh) = self.open_ssh(host).await else { return false };
        let answer = match self.connect_anew(Some(&ssh), host, &access, self.options.call_limit).await {
            Ok(client) => client.report().await,
            Err(error) => Err(error),
        };
        matches!(answer, Err(CallError::Timeout { .. }))
    }

    async fn ask_for_report(&self, host: &Host, access: &Access) -> Result<Report, CallError> {
        self.get_or_connect(host, access).await?.report().await
    }
}

/// Returns once the cached facts show that the host's member is suspended, and so cannot answer. Never returns otherwise.
/// It polls the cache, since the host is often observed at the same time.
async fn wait_until_seen_suspended(facts_cache: &FactsCache, host: &Host) {
    loop {
        tokio::time::sleep(SUSPENDED_CALL_LIMIT).await;
        let current_facts = facts_cache.current_facts_by_host();
        if current_facts.get(host.name.as_str()).is_some_and(|facts| facts.runtime.is_halted()) {
            return;
        }
    }
}

/// Sets the cluster ID in `report` from the member's write-ahead log, if etcd has denied access or named no cluster. Changes
/// nothing if the host cannot be observed, or its log is that of another member.
async fn fill_in_cluster_id(facts_cache: &FactsCache, host: &Host, report: &mut Report) {
    if !report.denied && report.status.cluster != NO_CLUSTER_ID {
        return;
    }
    let Ok(facts) = facts_cache.get_or_observe(host).await else { return };
    if let Some(wal) = wal_head(&facts)
        && wal.member == report.status.member
    {
        report.status.cluster = wal.cluster;
    }
}
