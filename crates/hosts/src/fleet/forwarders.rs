//! The former methods of [`Fleet`], until their callers use its parts.

use super::*;
use crate::host::{Connection, Observer};
use common::error::{Error, ExitStatus, NewerFormat};
use diagnosis::why::Why;
use etcd::api::{CallError, Report};
use etcd::{identity::MemberId, snapshot::Manifest, wal::Wal};
use model::cluster::bootstrap::{Found, split::Split};
use model::cluster::offer::{ClientConnection, Endpoint};
use model::cluster::{Cluster, handshakes::Handshakes, health::ClusterHealth};
use model::host::{CloseUp, HostFacts, OtherHost};
use model::inventory::Host;
use pki::Record;
use release::Arch;
use rpc::{Access, MemberClient};
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::{ops::Range, path::Path, sync::Arc, time::Duration};

impl Fleet {
    pub async fn own_access(&self) -> Result<Access, TaskError> {
        self.credentials.load_from_pki_folder().await
    }

    pub async fn standing_access(&self) -> Result<Access, TaskError> {
        self.credentials.get_valid().await
    }

    pub(crate) async fn access_to_peer_ports(&self) -> Option<Access> {
        self.credentials.get_for_peer_ports().await
    }

    pub async fn access_on(&self, host: &Host) -> Result<Access, TaskError> {
        self.credentials.get_for_program_on(host).await
    }

    pub async fn lost_pki_warning(&self) -> Option<String> {
        self.credentials.describe_lost_pki().await
    }

    pub async fn ca_digest(&self) -> Result<String, TaskError> {
        self.credentials.current_ca_digest().await
    }

    pub async fn ca_digests(&self) -> Result<BTreeSet<String>, TaskError> {
        self.credentials.all_ca_digests().await
    }

    pub async fn as_served(&self, host: &Host) -> Host {
        self.facts_cache.with_observed_endpoints(host).await
    }

    pub async fn completed(&self, host: &Host, facts: HostFacts) -> Arc<HostFacts> {
        self.facts_cache.complete_facts(host, facts).await
    }

    pub async fn architectures(&self) -> BTreeSet<Arch> {
        self.facts_cache.observe_architectures().await
    }

    pub async fn within<T>(
        &self,
        host: &Host,
        limit: Duration,
        work: impl Future<Output = Result<T, TaskError>>,
    ) -> Result<T, TaskError> {
        self.facts_cache.wait_or_give_up(host, limit, work).await
    }

    pub async fn observe_as_served(&self, host: &Host) -> Host {
        self.clients.observe_endpoints(host).await
    }

    pub async fn answering(&self, hosts: &[OtherHost]) -> Vec<(OtherHost, Option<Report>)> {
        self.clients.find_answering_members(hosts).await
    }

    pub async fn highest_revision(&self) -> i64 {
        self.clients.ask_highest_revision().await
    }

    pub(crate) async fn separate_client(&self, host: &Host, limit: Duration) -> Option<MemberClient> {
        self.clients.connect_separately(host, limit).await
    }

    pub async fn latest_version(&self) -> Version {
        self.health_cache.highest_known_version().await
    }

    pub async fn look_for_second_cluster(&self) -> Vec<Found> {
        self.health_cache.look_for_second_cluster().await
    }

    pub async fn split(&self) -> Option<Split> {
        self.health_cache.find_split().await
    }

    pub async fn members_without_strays(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.health_cache.get_without_strays().await
    }

    pub async fn members_of_one_cluster(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.health_cache.get_unless_split().await
    }

    pub async fn closing_verdict(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.health_cache.get_for_end_of_run().await
    }

    pub async fn note_begin(&self, host: &Host, connection: &Connection) -> Result<(), TaskError> {
        self.recorder.record_start(host, connection).await
    }

    pub async fn note_end(&self, exit: ExitStatus, failure: impl Fn(&str) -> Option<(ExitStatus, String)>) {
        self.recorder.record_end(exit, failure).await
    }

    pub async fn begin_change(&self) -> Result<Option<String>, TaskError> {
        self.recorder.begin_standalone_change().await
    }

    pub async fn end_change(&self, result: Result<ExitStatus, &Error>) {
        self.recorder.end_standalone_change(result).await
    }

    pub async fn would_undo(&self, hosts: &[&str]) -> Option<String> {
        self.recorder.check_plan_for_revert(hosts).await
    }

    pub async fn note_failed_attempt(&self, exit: ExitStatus) {
        self.recorder.record_failed_attempt(&self.facts_cache, exit).await
    }

    pub async fn survey<'f>(&'f self, depth: Depth, limit: Duration) -> (Cluster<'f>, Option<TaskError>) {
        let survey = self.survey_cluster(depth, limit).await;
        (survey.cluster, survey.members_error)
    }

    pub async fn reboot_controller(&self, is_healthy: bool) {
        reboot_controller_if_requested(&self.controller, &self.connections, &self.reporter, is_healthy).await
    }

    pub async fn wait_for_boot(&self, host: &Host, before: &str, limit: Duration) -> Result<bool, TaskError> {
        wait_for_boot(&self.connections, &self.facts_cache, &self.reporter, host, before, limit).await
    }

    pub async fn client_addresses(&self) -> BTreeMap<String, BTreeSet<ClientConnection>> {
        list_connected_clients(&self.connections, &self.facts_cache, &self.options).await
    }

    pub async fn call_endpoint(&self, from: &Host, endpoint: &Endpoint, limit: Duration) -> Option<Result<(), String>> {
        test_endpoint(&self.connections, &self.credentials, from, endpoint, limit).await
    }

    pub async fn excerpt(
        &self,
        host: &Host,
        facts: &HostFacts,
        period: Range<f64>,
        take: &mut dyn FnMut(Excerpt),
    ) -> Result<(), TaskError> {
        read_log_excerpts(&self.connections, host, facts, period, take).await
    }

    pub async fn store_first_specs(&self, limit: &[String], has_changed: bool) -> Result<(), TaskError> {
        store_first_specs(self, limit, has_changed).await
    }

    pub async fn renew_found_certificates(&self) -> Result<(), TaskError> {
        renew_adopted_certificates(self).await
    }

    pub async fn handshakes(&self, host: &Host, staged: Option<&str>) -> Handshakes {
        test_handshakes(self, host, staged).await
    }

    pub fn observer(&self, host: &Host) -> Observer<'static> {
        make_observer(&self.inventory, host)
    }

    pub async fn write_left_out(&self, host: &Host, list: &[OtherHost]) -> Result<(), TaskError> {
        write_left_out_hosts(self, host, list).await
    }

    pub async fn change_list(
        &self,
        call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
    ) -> Result<(), TaskError> {
        change_member_list(self, call).await
    }

    pub async fn remove_member(&self, host: &str, id: MemberId) -> Result<(), TaskError> {
        remove_from_member_list(self, host, id).await
    }

    pub async fn starting_members(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        wait_for_starting_members(&self.facts_cache, &self.health_cache, &self.reporter).await
    }

    pub async fn notes(&self, host: &Host) -> Result<Vec<Note>, TaskError> {
        read_past_runs(&self.connections, &self.inventory.cluster, host).await
    }

    pub async fn log(&self, host: &Host) -> Result<(Vec<Note>, Option<NewerFormat>), TaskError> {
        read_host_log(&self.connections, &self.inventory.cluster, host).await
    }

    pub async fn has_certificates_on_hosts(&self) -> bool {
        has_certificates_on_hosts(&self.inventory, &self.facts_cache).await
    }

    pub async fn pki_record(&self) -> Record {
        merge_pki_records(&self.inventory, &self.facts_cache).await
    }

    pub async fn is_older_than(&self, backup: &Manifest) -> bool {
        is_pki_older_than_backup(&self.inventory, &self.controller, &self.credentials, backup).await
    }

    pub async fn revocation_list(&self, source: &Host) -> String {
        find_longest_revocation_list(&self.inventory, &self.controller, &self.facts_cache, source).await
    }

    pub async fn record_pki(&self, rotation: bool) -> Result<usize, TaskError> {
        let scope = if rotation { PkiRecordScope::ClientsAndRotation } else { PkiRecordScope::Clients };
        update_pki_records(&self.inventory, &self.connections, &self.facts_cache, scope).await
    }

    pub async fn hosts_in_quorum(&self) -> Vec<String> {
        find_hosts_in_quorum(&self.connections, &self.facts_cache).await
    }

    pub async fn check_identity(&self) -> Result<(), TaskError> {
        check_backup_identity(&self.inventory.backup).await
    }

    pub async fn encrypt(&self, from: &Path, to: &Path) -> Result<(u64, String), TaskError> {
        encrypt_backup_file(&self.inventory.backup, from, to).await
    }

    pub async fn take_snapshot(
        &self,
        host: &Host,
        folder: &Path,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Taken, TaskError> {
        download_snapshot(self, host, folder, progress).await
    }

    pub async fn v2_keys(&self, host: &Host) -> Result<Option<V2Keys>, TaskError> {
        find_v2_keys(&self.connections, host).await
    }

    pub async fn wals_and_refusal(&self) -> (BTreeMap<String, Wal>, Option<TaskError>) {
        let wals = read_all_wals(&self.connections, &self.facts_cache).await;
        (wals.by_host, wals.refusal)
    }

    pub async fn wal(&self, host: &Host) -> Result<Option<Wal>, TaskError> {
        read_member_wal(&self.connections, &self.facts_cache, host).await
    }

    pub async fn wal_in(&self, host: &Host, folder: &str) -> Result<Option<Wal>, TaskError> {
        read_wal_in_folder(&self.connections, host, folder).await
    }

    pub async fn close_up(&self, host: &Host) -> Result<CloseUp, TaskError> {
        read_close_up(&self.connections, host).await
    }

    pub async fn why(&self, host: &Host) -> Option<Why> {
        find_cause_in_journals(&self.connections, &self.facts_cache, &self.health_cache, host).await
    }
}
