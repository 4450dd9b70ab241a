//! What a decision needs beyond an observation. It asks for what is missing, so it never takes that for absent.

mod halt;
mod need;
mod snapshot;
mod unseen_quorum;

pub use halt::Halt;
pub(super) use halt::{or_ask, refused};
pub use need::Need;
pub use snapshot::{Origin, Snapshot};

use super::pass::Step;
use crate::tasks::{ChangePki, Inspections};
use backup::restore::NewerBackupSearch;
use backup::{PutBack, Wanted};
use etcd::api::Report;
use etcd::snapshot::Auth;
use etcd::snapshot::StoredCluster;
use etcd::wal::Wal;
use hosts::fleet::{TaskError, V2Keys};
use model::cluster::Needs;
use model::cluster::offer::ClientConnection;
use model::cluster::own_writes::{Effort, OwnWrites, Suspect};
use model::host::{HostFacts, OtherHost};
use model::inventory::Host;
use model::users::RemovedUsers;
use pki::Connected;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The v2 keys on a host, if it has any, or why the search has failed.
pub type V2Search = Result<Option<V2Keys>, Arc<TaskError>>;

/// What a run has done and found out so far. Its own fields hold for the whole run, and each group says how long it holds.
///
/// The `ask_*` methods do no I/O. If the answer is missing, they return [`Halt::Needs`]; the run then finds it out and plans again.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    /// The passes that are complete.
    pub done: Vec<Step>,
    /// What observations include.
    pub needs: Needs,
    /// Hosts outside of the inventory. `None` for those that cannot be reached.
    pub hosts: BTreeMap<OtherHost, Option<Arc<HostFacts>>>,
    pub snapshot: Option<(Origin, Snapshot)>,
    /// Whether this machine can sign with the CA key, or why not.
    pub ca_key: Option<Result<(), String>>,
    /// The keys to write, if the backup has any of those that are wanted.
    pub put_back: Option<Option<Arc<PutBack>>>,
    /// The result of each search for keys in etcd's v2 store, by the host and the folder of [`Need::V2KeysOn`].
    pub v2_keys_by_host: BTreeMap<(String, Option<String>), V2Search>,
    /// The clients that `connect` has given endpoints.
    pub clients: Option<Vec<Connected>>,
    /// Those of them whose password is in this machine's PKI folder.
    pub clients_with_password: Vec<pki::ClientName>,
    /// The answer to [`Need::IssuedCertificates`].
    pub issued_certificates: Option<pki::Record>,
    /// True also if a place for backups could not be searched.
    pub has_backup: Option<bool>,
    /// The search for a backup that is newer than the survivor, by the survivor's revision.
    pub newer_backups: BTreeMap<Option<i64>, NewerBackupSearch>,
    /// How much the command does to find that out.
    pub effort: Effort,
    /// The user's answer to the offer of a takeover.
    pub takes_over: Option<bool>,
    pub cluster: ClusterEvidence,
    pub of_snapshot: SnapshotEvidence,
}

/// What another run or a client can change while the user reads the plan. It holds until the run takes its locks.
#[derive(Debug, Clone, Default)]
pub struct ClusterEvidence {
    /// The end of each member's log, by host.
    pub logs: Option<BTreeMap<String, Wal>>,
    /// Why a host has not sent its log, if sudo would have recorded it.
    pub withheld_log: Option<Arc<TaskError>>,
    /// The answer to [`Need::BasesForLogs`].
    pub hosts_with_base_for_log: Option<BTreeSet<String>>,
    /// The answer to [`Need::Databases`], by host. It lacks those that cannot be read.
    pub databases: Option<BTreeMap<String, StoredCluster>>,
    /// A sentence for each log or database that could not be read for the last two answers.
    pub unread_sources: Vec<String>,
    /// The highest revision of the members that answer.
    pub revision: Option<i64>,
    /// The cluster's authentication now, if a member tells it.
    pub auth: Option<Option<Auth>>,
    /// Whether a member's database has authentication on. Only read if no member tells `auth`.
    pub is_auth_on_in_database: Option<bool>,
    /// The folders in which restores have put aside writes that no snapshot on this machine has.
    pub unsaved_old_data: Option<Vec<String>>,
    /// etcd's users before the run, if a member serves.
    pub users: Option<Option<model::users::UserSurvey>>,
    pub removed_users: Option<RemovedUsers>,
    /// The answer to [`Need::RefusedPasswords`].
    pub refused_passwords: Option<BTreeSet<String>>,
    /// The clients that are connected to each member, by host.
    pub connections: Option<BTreeMap<String, BTreeSet<ClientConnection>>>,
    /// Whether members have writes that the others lack.
    pub own_writes: Vec<(Suspect, OwnWrites)>,
    /// When the deploys began that did not succeed, in milliseconds since the epoch.
    pub failed_deploys: Option<BTreeSet<i64>>,
    pub past_service: Option<PastService>,
    /// The rules of the hosts' firewalls.
    pub firewalls: Option<Inspections>,
    pub unresolved_names: Option<Vec<diagnosis::probes::UnresolvedName>>,
    pub members: MemberEvidence,
}

/// What is known of the cluster from before its hosts were empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PastService {
    /// Whether the cluster has served clients at some time.
    pub has_served: bool,
    /// When the user has destroyed the cluster with its data, if no run has created it again since.
    pub destroyed_at: Option<time::OffsetDateTime>,
}

/// Which members answer. It holds until the next fix of a repair.
#[derive(Debug, Clone, Default)]
pub struct MemberEvidence {
    /// What members answer if the inventory's hosts ask them.
    pub answers: BTreeMap<OtherHost, Option<Report>>,
    /// The members in `answers` that have no report because they refuse this machine's credentials.
    pub refusing: Vec<OtherHost>,
    /// The hosts whose members are part of a quorum, as root finds out there.
    pub in_quorum: Option<Vec<String>>,
}

/// What is known about [`Evidence::snapshot`]. It holds until another snapshot takes its place.
#[derive(Debug, Clone, Default)]
pub struct SnapshotEvidence {
    /// Whether no member contradicts the snapshot.
    pub proven: bool,
    /// How the proven snapshot compares with the cluster.
    pub stakes: Option<backup::Stakes>,
    /// When the proven backup was taken, if the cluster had a CA of this PKI folder then.
    pub time_of_backup_with_own_ca: Option<time::OffsetDateTime>,
    /// The hash of a member with the snapshot's data, by the revision after the bump.
    pub hashes: BTreeMap<Option<i64>, u32>,
}

impl Evidence {
    /// Drops the progress of the preview, and what may have changed while the user read its plan.
    pub(crate) fn forget_preview(&mut self) {
        self.done.clear();
        self.cluster = ClusterEvidence::default();
    }

    /// Keeps a snapshot, without what was known of another one.
    pub fn set_snapshot(&mut self, origin: Origin, snapshot: Snapshot) {
        self.snapshot = Some((origin, snapshot));
        self.of_snapshot = SnapshotEvidence::default();
    }

    /// Whether the cluster has authentication on, if [`Need::Auth`] was asked and could tell.
    pub(crate) fn was_auth_on(&self) -> Option<bool> {
        match &self.cluster.auth {
            Some(Some(present)) => Some(present.is_enabled),
            _ => self.cluster.is_auth_on_in_database,
        }
    }

    pub(crate) fn ask_for_own_writes(&self, suspect: Suspect) -> Result<&OwnWrites, Halt> {
        let known = self.cluster.own_writes.iter().find(|(known, _)| *known == suspect).map(|(_, found)| found);
        or_ask(known, || Need::OwnWrites(suspect.into()))
    }

    /// Requires that observations compare the members' data by hash.
    pub(crate) fn require_hashes(&self) -> Result<(), Halt> {
        self.require_observation(Needs { hashes: true, ..self.needs })
    }

    /// Requires that observations ask the members, even if no host shows a unit for them, and compare their data by hash.
    pub(crate) fn require_members_and_hashes(&self) -> Result<(), Halt> {
        self.require_observation(Needs { hashes: true, members: true, ..self.needs })
    }

    /// Has the run observe the cluster again with `needs`, unless that is what observations include already.
    fn require_observation(&self, needs: Needs) -> Result<(), Halt> {
        if needs != self.needs {
            return Err(Halt::Needs(Need::Observation(needs)));
        }
        Ok(())
    }

    /// Whether an earlier pass of this run has made this change in the PKI folder.
    pub(crate) fn has_changed_pki(&self, change: &ChangePki) -> bool {
        self.done.contains(&Step::ChangePki(change.clone()))
    }

    pub(crate) fn ask_for_failed_deploys(&self) -> Result<&BTreeSet<i64>, Halt> {
        or_ask(self.cluster.failed_deploys.as_ref(), || Need::FailedDeploys)
    }

    pub(crate) fn ask_for_past_service(&self) -> Result<PastService, Halt> {
        or_ask(self.cluster.past_service, || Need::PastService)
    }

    pub(crate) fn ask_for_firewall_rules(&self) -> Result<&Inspections, Halt> {
        or_ask(self.cluster.firewalls.as_ref(), || Need::Firewalls)
    }

    /// Requires that observations include the PKI folder.
    pub(crate) fn require_pki(&self) -> Result<(), Halt> {
        or_ask(self.needs.pki.then_some(()), || Need::Observation(Needs { pki: true, ..self.needs }))
    }

    /// Returns those of the hosts that can be reached, with their facts.
    /// If a host has not been tried yet, this halts the planning, so that the run observes the hosts and plans again.
    pub(crate) fn ask_for_reachable_hosts<'h>(&self, hosts: &'h [Host]) -> Result<Vec<(&'h Host, &HostFacts)>, Halt> {
        let mut reachable_hosts = Vec::new();
        for host in hosts {
            let Some(facts_if_reached) = self.hosts.get(&OtherHost::of(host)) else {
                return Err(Halt::Needs(Need::Hosts(hosts.to_vec())));
            };
            if let Some(facts) = facts_if_reached.as_deref() {
                reachable_hosts.push((host, facts));
            }
        }
        Ok(reachable_hosts)
    }

    /// Returns the hosts whose members answer, each with its report. The report is `None` if the member refuses our credentials.
    /// If a member has not been called yet, this halts the planning, so that the run calls the members and plans again.
    pub(crate) fn ask_for_answering_members<'h>(
        &self,
        hosts: &'h [OtherHost],
    ) -> Result<Vec<(&'h OtherHost, Option<&Report>)>, Halt> {
        let mut answering_members = Vec::new();
        for host in hosts {
            let Some(report_if_sent) = self.cluster.members.answers.get(host) else {
                return Err(Halt::Needs(Need::Answers(hosts.to_vec())));
            };
            let refuses_credentials = self.cluster.members.refusing.contains(host);
            if report_if_sent.is_some() || refuses_credentials {
                answering_members.push((host, report_if_sent.as_ref()));
            }
        }
        Ok(answering_members)
    }

    /// The members' logs, to choose whose data stays. Fails if a host withholds its own, which may be the newest.
    pub(crate) fn ask_for_raft_logs(&self) -> Result<&BTreeMap<String, Wal>, Halt> {
        let logs = self.ask_for_readable_raft_logs()?;
        match &self.cluster.withheld_log {
            Some(error) => Err(Halt::Refused(TaskError::explained(&**error))),
            None => Ok(logs),
        }
    }

    pub(crate) fn ask_for_readable_raft_logs(&self) -> Result<&BTreeMap<String, Wal>, Halt> {
        or_ask(self.cluster.logs.as_ref(), || Need::Logs)
    }

    pub(crate) fn ask_for_hosts_with_base_for_log(&self, hosts: Vec<Host>) -> Result<&BTreeSet<String>, Halt> {
        or_ask(self.cluster.hosts_with_base_for_log.as_ref(), || Need::BasesForLogs(hosts))
    }

    pub(crate) fn ask_for_databases(&self) -> Result<&BTreeMap<String, StoredCluster>, Halt> {
        or_ask(self.cluster.databases.as_ref(), || Need::Databases)
    }

    pub(crate) fn ask_for_highest_revision(&self) -> Result<i64, Halt> {
        or_ask(self.cluster.revision, || Need::Revision)
    }

    pub(crate) fn ask_for_snapshot(&self, origin: Origin) -> Result<&Snapshot, Halt> {
        let known = self.snapshot.as_ref().filter(|(known, _)| *known == origin);
        or_ask(known.map(|(_, snapshot)| snapshot), || Need::Snapshot(origin))
    }

    pub(crate) fn require_proof(&self) -> Result<(), Halt> {
        or_ask(self.of_snapshot.proven.then_some(()), || Need::Proof)
    }

    pub(crate) fn ask_for_hash_of_restored_data(&self, bumped: Option<i64>) -> Result<u32, Halt> {
        or_ask(self.of_snapshot.hashes.get(&bumped).copied(), || Need::Hash(bumped))
    }

    pub(crate) fn ask_for_hosts_in_quorum(&self) -> Result<&[String], Halt> {
        or_ask(self.cluster.members.in_quorum.as_deref(), || Need::Quorum)
    }

    /// Drops the answers that a fix may have changed. A member that was silent is not waited for again.
    pub(crate) fn forget_answers(&mut self) {
        let MemberEvidence { mut answers, refusing, .. } = std::mem::take(&mut self.cluster.members);
        answers.retain(|_, report| report.is_none());
        self.cluster.members = MemberEvidence { answers, refusing, ..MemberEvidence::default() };
    }

    /// Returns the state of etcd's authentication, or `None` if no member tells it.
    /// If the run has not checked that yet, this halts the planning, so that the run checks and plans again.
    pub(crate) fn ask_for_auth_state(&self) -> Result<Option<&Auth>, Halt> {
        or_ask(self.cluster.auth.as_ref().map(Option::as_ref), || Need::Auth)
    }

    pub(crate) fn ask_for_removed_users(&self) -> Result<&RemovedUsers, Halt> {
        or_ask(self.cluster.removed_users.as_ref(), || Need::RemovedUsers)
    }

    pub(crate) fn ask_for_refused_passwords(&self) -> Result<&BTreeSet<String>, Halt> {
        or_ask(self.cluster.refused_passwords.as_ref(), || Need::RefusedPasswords)
    }

    /// Returns the keys to write, or `None` if the backup has none of the `wanted` ones.
    /// If the run has not checked that yet, this halts the planning, so that the run checks and plans again.
    pub(crate) fn ask_for_keys_to_put_back(&self, wanted: &Wanted, dry: bool) -> Result<Option<Arc<PutBack>>, Halt> {
        or_ask(self.put_back.clone(), || Need::PutBack { wanted: Box::new(wanted.clone()), dry })
    }

    /// Returns the result of the search for v2 keys on each of `hosts`. See [`Need::V2KeysOn`].
    pub(crate) fn ask_for_v2_keys_on(&self, hosts: &[&Host], old_folder: Option<&str>) -> Result<Vec<&V2Search>, Halt> {
        let folder = old_folder.map(str::to_owned);
        let known = hosts.iter().map(|host| self.v2_keys_by_host.get(&(host.name.clone(), folder.clone()))).collect();
        or_ask(known, || Need::V2KeysOn(hosts.iter().copied().cloned().collect(), folder))
    }

    /// Answers [`Need::V2KeysOn`] without a search.
    pub fn assume_no_v2_keys(&mut self, hosts: Vec<Host>, old_folder: Option<&String>) {
        self.v2_keys_by_host.extend(hosts.into_iter().map(|host| ((host.name, old_folder.cloned()), Ok(None))));
    }

    pub(crate) fn ask_for_recorded_clients(&self) -> Result<&[Connected], Halt> {
        or_ask(self.clients.as_deref(), || Need::Clients)
    }

    pub(crate) fn ask_for_issued_certificates(&self) -> Result<&pki::Record, Halt> {
        or_ask(self.issued_certificates.as_ref(), || Need::IssuedCertificates)
    }

    pub(crate) fn ask_for_client_connections(
        &self,
        leaving: &[Host],
    ) -> Result<&BTreeMap<String, BTreeSet<ClientConnection>>, Halt> {
        or_ask(self.cluster.connections.as_ref(), || Need::Connections(leaving.to_vec()))
    }

    pub(crate) fn ask_whether_to_take_over(&self) -> Result<bool, Halt> {
        or_ask(self.takes_over, || Need::TakeOver)
    }

    pub(crate) fn ask_whether_backup_exists(&self) -> Result<bool, Halt> {
        or_ask(self.has_backup, || Need::Backup)
    }

    /// Returns the result of the search for a backup with later writes than the member on `host` has.
    /// If the run has not checked that yet, this halts the planning, so that the run checks and plans again.
    pub(crate) fn ask_for_newer_backup(&self, host: &Host, revision: Option<i64>) -> Result<&NewerBackupSearch, Halt> {
        let known = self.newer_backups.get(&revision);
        or_ask(known, || Need::NewerBackup(host.clone().into(), revision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_and_connections_are_read_again_after_the_question() {
        let mut evidence = Evidence { takes_over: Some(true), ..Evidence::default() };
        evidence.cluster.auth = Some(None);
        evidence.cluster.is_auth_on_in_database = Some(false);
        evidence.cluster.connections = Some(BTreeMap::new());
        assert!(evidence.ask_for_auth_state().is_ok() && evidence.ask_for_client_connections(&[]).is_ok());

        evidence.forget_preview();
        assert!(matches!(evidence.ask_for_auth_state(), Err(Halt::Needs(Need::Auth))));
        assert!(matches!(evidence.ask_for_client_connections(&[]), Err(Halt::Needs(Need::Connections(_)))));
        assert_eq!(evidence.was_auth_on(), None);
        assert!(matches!(evidence.ask_whether_to_take_over(), Ok(true)), "the user is not asked twice");
    }
}
