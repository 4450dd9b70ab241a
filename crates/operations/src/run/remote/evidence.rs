//! Finds out on real hosts what a decision has asked for.

use super::Remote;
use crate::engine::unless_stopped;
use crate::planner::evidence::{Evidence, Need};
use crate::run::existing;
use crate::tasks::Firewall;
use backup::put_back::plan_put_back;
use backup::restore::{OwnWritesCheck, read_auth_flag_from_databases, read_live_auth, search_for_newer_backup};
use backup::rewind::find_unsaved_old_data;
use backup::{Catalog, Notice, Workspace};
use common::error::line;
use futures::future::join_all;
use hosts::fleet::users::list_clients_with_refused_password;
use hosts::fleet::{
    Fleet, MemberWals, TaskError, find_hosts_in_quorum, find_old_v2_keys, find_v2_keys, list_connected_clients,
    read_all_wals,
};
use model::cluster::own_writes::{Effort, OwnWrites, Suspect};
use model::host::OtherHost;
use model::inventory::{Host, Inventory};
use report::ReportError;
use std::sync::Arc;

impl Remote<'_> {
    pub(super) async fn gather(&mut self, need: Need, evidence: &mut Evidence) -> Result<(), TaskError> {
        let fleet = &*self.fleet;
        match need {
            Need::Observation(needs) => evidence.needs = needs,
            Need::Hosts(hosts) => self.observe_other_hosts(hosts, evidence).await,
            Need::Answers(hosts) => self.ask_other_members(hosts, evidence).await,
            Need::CaKey => {
                evidence.ca_key = Some(fleet.controller.require_signing_key().await.map_err(|error| line(&error)));
            }
            Need::Logs => self.read_logs(evidence).await,
            Need::Revision => evidence.cluster.revision = Some(fleet.clients.ask_highest_revision().await),
            Need::Snapshot(origin) => self.open_and_describe(origin, evidence).await?,
            Need::Proof => self.verify_snapshot(evidence).await?,
            Need::Hash(bumped) => {
                let workspace = self.workspace(self.tell)?;
                let hash = self.snapshot_on_controller()?.hash_after_restore(workspace.notifier, bumped).await?;
                evidence.of_snapshot.hashes.insert(bumped, hash);
            }
            Need::FailedDeploys => {
                evidence.cluster.failed_deploys = Some(crate::run::attempts::find_failed_deploys(fleet).await)
            }
            Need::PastService => {
                evidence.cluster.past_service = Some(crate::run::past_service::find_past_service(fleet).await?)
            }
            Need::UnresolvedNames => {
                evidence.cluster.unresolved_names = Some(Box::pin(hosts::probe::find_unresolved_names(fleet)).await);
            }
            Need::Firewalls => {
                evidence.cluster.firewalls = Some(Box::pin(Firewall::default().informed(fleet)).await?.inspections)
            }
            Need::Quorum => evidence.cluster.members.in_quorum = Some(find_hosts_in_quorum(&fleet.facts_cache).await),
            Need::Auth => self.read_auth(evidence).await?,
            Need::UnsavedOldData => {
                let workspace = self.workspace(self.tell)?;
                evidence.cluster.unsaved_old_data =
                    Some(self.unless_stopped(find_unsaved_old_data(fleet, &workspace)).await?);
            }
            Need::Users => evidence.cluster.users = Some(Box::pin(hosts::fleet::users::survey_users(fleet)).await?),
            Need::RemovedUsers => evidence.cluster.removed_users = Some(Box::pin(self.read_removed_users()).await),
            Need::RefusedPasswords => {
                evidence.cluster.refused_passwords = Some(Box::pin(list_clients_with_refused_password(fleet)).await);
            }
            Need::PutBack { wanted, dry } => {
                let workspace = self.workspace(self.tell)?;
                let planned =
                    self.unless_stopped(plan_put_back(fleet, &workspace, &wanted, dry, self.stop.clone())).await?;
                evidence.put_back = Some(planned.map(Arc::new));
            }
            Need::V2KeysOn(hosts, old_folder) => self.search_for_v2_keys(&hosts, old_folder, evidence).await,
            Need::Clients => self.list_clients(evidence).await?,
            Need::IssuedCertificates => {
                evidence.issued_certificates = Some(pki::Record::of_clients(&fleet.inventory.pki)?)
            }
            Need::Connections(leaving) => self.list_connections(leaving, evidence).await,
            Need::OwnWrites(suspect) => self.compare_own_writes(*suspect, evidence).await?,
            Need::BasesForLogs(hosts) => self.find_bases_for_logs(&hosts, evidence).await?,
            Need::Databases => {
                let databases = existing::read_databases(fleet, &mut evidence.cluster.unread_sources).await;
                evidence.cluster.databases = Some(databases);
            }
            Need::UnusedData => {
                let unused = existing::search_hosts(fleet, hosts::fleet::SearchFor::Everything).await;
                *fleet.unused_data.lock().await = Some(unused);
            }
            Need::Backup => {
                let search = async { Ok(existing::search_and_store_backups(fleet).await) };
                evidence.has_backup = Some(self.unless_stopped(search).await?);
            }
            // Only a run has a user to ask.
            Need::TakeOver => evidence.takes_over = Some(false),
            Need::NewerBackup(host, revision) => {
                let workspace = self.workspace(self.tell)?;
                let catalog = Catalog::new(fleet, &workspace);
                let search = self.unless_stopped(search_for_newer_backup(fleet, &catalog, &host, revision)).await?;
                evidence.newer_backups.insert(revision, search);
            }
        }
        Ok(())
    }

    async fn observe_other_hosts(&self, hosts: Vec<Host>, evidence: &mut Evidence) {
        let fleet = &*self.fleet;
        let others = self.apart(hosts);
        let facts = async |host: &Host| {
            let observed = others.facts(host).await;
            // The planner reports each host without facts as unreachable. That does not explain one that has answered.
            if let Err(error) = &observed
                && !error.is_out_of_reach()
            {
                fleet.warn(&host.name, line(error));
            }
            (OtherHost::of(host), observed.ok())
        };
        evidence.hosts.extend(join_all(others.inventory.hosts.iter().map(facts)).await);
        // A host on which no script runs may still allow a tunnel to its member.
        for host in &others.inventory.hosts {
            let other = OtherHost::of(host);
            // This is only an extra attempt: after an error, no answer is recorded.
            if evidence.hosts[&other].is_none()
                && others.connections.find_open_connection(host).is_some()
                && let Ok(member) = others.member(host).await
                && let Ok(report) = member.report().await
            {
                evidence.cluster.members.answers.insert(other, Some(report));
            }
        }
        others.close().await;
    }

    async fn ask_other_members(&self, mut hosts: Vec<OtherHost>, evidence: &mut Evidence) {
        let fleet = &*self.fleet;
        hosts.retain(|host| !evidence.cluster.members.answers.contains_key(host));
        let answering = fleet.clients.find_answering_members(&hosts).await;
        let members = &mut evidence.cluster.members;
        // A member that stays silent has no report.
        members.answers.extend(hosts.into_iter().map(|host| (host, None)));
        for (host, report) in answering {
            if report.is_none() {
                members.refusing.push(host.clone());
            }
            members.answers.insert(host, report);
        }
    }

    async fn read_logs(&self, evidence: &mut Evidence) {
        let fleet = &*self.fleet;
        let MemberWals { by_host: logs, refusal, warnings } = read_all_wals(&fleet.facts_cache).await;
        for warning in warnings {
            fleet.warn("controller", warning);
        }
        evidence.cluster.logs = Some(logs);
        evidence.cluster.withheld_log = refusal.map(Arc::new);
    }

    async fn read_auth(&self, evidence: &mut Evidence) -> Result<(), TaskError> {
        let fleet = &*self.fleet;
        let workspace = self.workspace(self.tell)?;
        let auth = self.unless_stopped(async { Ok(read_live_auth(fleet, &workspace).await) }).await?;
        if auth.is_none() {
            evidence.cluster.is_auth_on_in_database = read_auth_flag_from_databases(fleet, workspace.notifier).await;
        }
        evidence.cluster.auth = Some(auth);
        Ok(())
    }

    async fn search_for_v2_keys(&self, hosts: &[Host], old_folder: Option<String>, evidence: &mut Evidence) {
        let fleet = &*self.fleet;
        let searches = hosts.iter().map(async |host| {
            let keys = match &old_folder {
                Some(folder) => find_old_v2_keys(fleet.at(host), folder).await,
                None => find_v2_keys(fleet.at(host)).await,
            };
            ((host.name.clone(), old_folder.clone()), keys.map_err(Arc::new))
        });
        evidence.v2_keys_by_host.extend(join_all(searches).await);
    }

    async fn list_clients(&self, evidence: &mut Evidence) -> Result<(), TaskError> {
        let fleet = &*self.fleet;
        let clients = hosts::fleet::list_recorded_clients(&fleet.inventory, &fleet.facts_cache).await?;
        let has_password = |name: &pki::ClientName| pki::client_files(&fleet.inventory.pki, name).login_file().exists();
        evidence.clients_with_password =
            clients.iter().map(|client| client.name.clone()).filter(has_password).collect();
        evidence.clients = Some(clients);
        Ok(())
    }

    async fn list_connections(&self, mut leaving: Vec<Host>, evidence: &mut Evidence) {
        let fleet = &*self.fleet;
        leaving.retain(|host| !fleet.inventory.hosts.contains(host));
        let mut connections = list_connected_clients(fleet).await;
        if !leaving.is_empty() {
            let others = self.apart(leaving);
            connections.extend(list_connected_clients(&others).await);
            others.close().await;
        }
        evidence.cluster.connections = Some(connections);
    }

    async fn compare_own_writes(&self, suspect: Suspect, evidence: &mut Evidence) -> Result<(), TaskError> {
        // A second time-out would leave no time for any advice.
        let is_too_slow = evidence.cluster.own_writes.iter().any(|(_, found)| *found == OwnWrites::NotCompared);
        let found =
            if is_too_slow { OwnWrites::NotCompared } else { self.own_writes(&suspect, evidence.effort).await? };
        evidence.cluster.own_writes.push((suspect, found));
        Ok(())
    }

    async fn find_bases_for_logs(&self, hosts: &[Host], evidence: &mut Evidence) -> Result<(), TaskError> {
        let fleet = &*self.fleet;
        let workspace = self.workspace(self.tell)?;
        let catalog = Catalog::new(fleet, &workspace);
        let unused = fleet.unused_data.lock().await.clone().unwrap_or_default();
        let unread = &mut evidence.cluster.unread_sources;
        let names = backup::rewind::find_hosts_with_base_for_log(fleet, &catalog, hosts, &unused, unread).await;
        evidence.cluster.hosts_with_base_for_log = Some(names);
        Ok(())
    }

    /// A fleet with connections of its own.
    pub(super) fn apart(&self, hosts: Vec<Host>) -> Fleet {
        let inventory = Inventory { hosts, ..Inventory::clone(&self.fleet.inventory) };
        Fleet::new(Arc::new(inventory), self.fleet.reporter.clone(), self.fleet.options.clone())
    }

    pub(super) fn workspace<'t>(&self, tell: &'t dyn Fn(Notice)) -> Result<Workspace<'t>, TaskError> {
        let workspace = Workspace::from_environment(&self.fleet.inventory.cluster, tell);
        workspace.ok_or_else(|| TaskError::explained(&ReportError::NoStateFolder))
    }

    /// Does work that Ctrl-C ends at once.
    pub(super) async fn unless_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, TaskError>>,
    ) -> Result<T, TaskError> {
        unless_stopped(self.stop.clone(), Box::pin(work)).await.unwrap_or(Err(TaskError::Interrupted))
    }

    async fn own_writes(&self, suspect: &Suspect, effort: Effort) -> Result<OwnWrites, TaskError> {
        let is_outside = self.fleet.inventory.host(&suspect.host.name).is_none();
        let outside = is_outside.then(|| self.apart(vec![suspect.host.clone()]));
        let workspace = match self.workspace(self.tell) {
            Ok(workspace) => workspace,
            Err(error) => return Ok(OwnWrites::Unknown(line(&error))),
        };
        let suspect_fleet = outside.as_ref().unwrap_or(&self.fleet);
        let check = OwnWritesCheck { fleet: &self.fleet, suspect_fleet, workspace: &workspace, suspect, effort };
        let found = self.unless_stopped(async { Ok(check.find_own_writes().await) }).await;
        if let Some(fleet) = &outside {
            fleet.close().await;
        }
        found
    }
}
