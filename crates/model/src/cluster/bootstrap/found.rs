//! What a host shows about the cluster to which its member belongs.

use super::address::{find_lost_address, read_configured_peer_url};
use super::error::{BootstrapError, DATA_DIR, Damage, DataProblem, WAL_DIR};
use crate::desired::Founding;
use crate::desired::addresses::advertised_url;
use crate::desired::config::{CLUSTER, CLUSTER_ID, TOKEN, value_of};
use crate::host::{HostFacts, HostLayout, is_ours};
use crate::inventory::Host;
use etcd::identity::{ClusterId, WalHead, read_wal_head};
use std::net::IpAddr;

/// The beginning of the write-ahead log on the host, if it has one that can be read.
pub fn wal_head(facts: &HostFacts) -> Option<WalHead> {
    read_wal_head(&facts.data.as_ref()?.wal)
}

/// A member's state on a host.
#[derive(Debug, Clone, Default)]
pub struct Found {
    pub host: String,
    pub address: String,
    pub data_dir: String,
    pub client_url: String,
    /// The peer URL in the member's options.
    pub configured_peer_url: Option<String>,
    /// The address in that URL, if the host has the inventory's address instead.
    pub lost_address: Option<IpAddr>,
    /// The folder with the write-ahead log.
    pub wal_dir: String,
    /// Whether the data directory has any content.
    pub data: bool,
    /// Whether etcd runs.
    pub runs: bool,
    /// Whether its process has finished its start.
    pub is_ready: bool,
    /// Whether its process is ready although its write-ahead log is gone.
    pub serves_without_wal: bool,
    /// Whether its process fails again and again.
    pub crashes: bool,
    /// Whether there is a write-ahead log, readable or not.
    pub has_wal: bool,
    /// The content of its newest WAL.
    pub wal: Option<WalHead>,
    /// Why the member cannot start, although there is a write-ahead log.
    pub damage: Option<Damage>,
    /// Whether there is a part of a member's data, but no write-ahead log.
    pub without_wal: bool,
    /// The active environment file, if it is ours.
    pub environment: Option<String>,
    /// Whether the member has not completed its first start. The file that allows the start still exists then.
    pub first_start: bool,
    /// The new cluster that the member forms with its first start.
    pub founding: Option<Founding>,
    /// The number of the restore that made the cluster of its data.
    pub restored: Option<u64>,
    /// The addresses of the hosts that restores have left out.
    pub left_out: Vec<String>,
    /// The SHA-256 of the CA certificates in its active generation.
    pub ca: Option<String>,
    /// Whether the data is all that the host has of its member, as under a new system.
    pub is_kept_disk: bool,
    /// Whether the member was removed from its cluster.
    pub retired: bool,
    /// Whether a run has uploaded files that it has not activated yet.
    pub has_staged_files: bool,
    /// The cluster that the inventory has adopted, if this is one of its members and is not taken over yet.
    pub adopted: Option<ClusterId>,
}

impl Found {
    /// The member's state on `host`.
    #[must_use]
    pub fn on(host: &Host, facts: &HostFacts) -> Self {
        let wal = wal_head(facts);
        let environment = facts.config.environment.clone().filter(|text| is_ours(text));
        let damage = match wal {
            _ if !facts.has_wal() || environment.is_none() || facts.config.join.is_some() || facts.unit.ready() => None,
            None => Some(Damage::UnreadableLog),
            Some(_) => facts
                .data_files
                .lacks_database()
                .then_some(Damage::NoDatabase)
                .or(facts.data_files.damaged().map(Damage::Within)),
        };
        let mut restores = facts.restores.last.iter().chain(&facts.restores.previous).map(|restore| &restore.record);
        let restored = restores.find(|record| wal.is_some_and(|wal| wal.cluster.0 == record.cluster_id));
        let adopted = if !facts.supervisor().uses_our_files() {
            host.adopted.map(|adopted| crate::cluster::pods::find_expected_cluster_id(adopted, facts))
        } else {
            None
        };
        Self {
            host: host.name.clone(),
            data_dir: host.paths.data.clone(),
            client_url: advertised_url(host),
            adopted,
            wal_dir: HostLayout::of(host).wal,
            data: facts.data.is_some(),
            configured_peer_url: read_configured_peer_url(facts).map(str::to_owned),
            lost_address: find_lost_address(host, facts),
            is_ready: facts.unit.ready(),
            serves_without_wal: facts.login.uid == Some(0) && facts.unit.ready() && !facts.has_wal(),
            runs: facts.unit.runs(),
            crashes: facts.unit.keeps_crashing(),
            has_wal: facts.has_wal(),
            wal,
            damage,
            without_wal: facts.data_files.lacks_wal(),
            environment,
            first_start: facts.config.join.is_some(),
            founding: facts.config.join.as_deref().and_then(Founding::read),
            address: host.address.clone(),
            restored: restored.map(|record| record.number),
            left_out: facts.restores.left_out.iter().map(|other| other.address.clone()).collect(),
            ca: facts.generation().and_then(|active| active.sha256("ssl/ca.pem")).map(str::to_owned),
            is_kept_disk: facts.kept_disk().is_some(),
            retired: facts.is_retired(),
            has_staged_files: facts.has_leftovers(),
        }
    }

    pub fn error(&self, problem: DataProblem) -> BootstrapError {
        BootstrapError { host: self.host.clone(), data_dir: self.data_dir.clone(), problem }
    }

    /// Whether the directory has real data. A member that was just started creates the directory before the WAL, on a
    /// slow disk seconds before.
    pub(super) fn has_data(&self) -> bool {
        self.data && (self.wal.is_some() || !self.runs)
    }

    /// Whether etcd runs without crashing, so that it may write data at any moment.
    pub fn may_write(&self) -> bool {
        self.runs && !self.crashes
    }

    /// Whether the member has lost its data, or its disk is not mounted: it completed its first start, but has no WAL,
    /// or cannot use it.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        // Unlike ours, other units start etcd without data.
        let runs = if self.adopted.is_some() { self.may_write() } else { self.runs };
        self.damage.is_some() || (self.environment.is_some() && !self.first_start && !self.has_wal && !runs)
    }

    /// Whether the member serves from files that were deleted, so that it cannot start again.
    pub fn runs_without_files(host: &Host, facts: &HostFacts) -> bool {
        let runs_ours = facts.login.uid == Some(0) && (facts.runs_active() || !facts.supervisor().uses_our_files());
        let lacks_files = !facts.can_start() || facts.runtime.holds_deleted_files;
        let is_data_elsewhere = || moved(&Self::on(host, facts)).iter().any(|error| error.problem.moves_data());
        runs_ours && facts.unit.ready() && lacks_files && !is_data_elsewhere()
    }

    /// Whether a new member is about to join an existing cluster here. Files beside its folder do not disturb it, nor does the empty
    /// database that a failed start has left.
    pub(super) fn joins(&self) -> bool {
        self.environment.is_some() && self.first_start && self.founding.is_none() && !self.has_wal
    }

    /// The cluster to which its data belongs or, without data, its configuration.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.wal.map(|wal| wal.cluster).or_else(|| self.recorded())
    }

    /// The member's name in its options.
    #[must_use]
    pub fn configured_name(&self) -> Option<&str> {
        value_of(self.environment.as_deref()?, "ETCD_NAME")
    }

    /// The cluster's name in the environment file. Layout 1 has it only in the token: `prod-0123456789abcdef`.
    #[must_use]
    pub fn cluster_name(&self) -> Option<&str> {
        let environment = self.environment.as_deref()?;
        value_of(environment, CLUSTER).or_else(|| Some(value_of(environment, TOKEN)?.rsplit_once('-')?.0))
    }

    /// Whether both hosts were set up with the same cluster name and CA.
    pub(crate) fn has_owner_of(&self, other: &Self) -> bool {
        self.cluster_name() == other.cluster_name() && self.ca == other.ca
    }

    /// Whether it has data of the cluster for which it was set up.
    pub(crate) fn is_as_recorded(&self) -> bool {
        self.wal.is_some_and(|wal| Some(wal.cluster) == self.recorded())
    }

    /// The cluster's ID in the environment file. Layout 1 has it only after the first deploy, but also what it follows from.
    pub fn recorded(&self) -> Option<ClusterId> {
        let Some(environment) = self.environment.as_deref() else { return self.adopted };
        match value_of(environment, CLUSTER_ID) {
            Some(id) => id.parse().ok(),
            None => Founding::read(environment).map(|founding| founding.cluster_id()),
        }
    }
}

/// The settings that have changed in the inventory since the member on `found` was set up.
pub fn moved(found: &Found) -> Vec<BootstrapError> {
    let Some(environment) = found.environment.as_deref().filter(|_| found.adopted.is_none()) else { return Vec::new() };
    let pairs = [
        ("name", "ETCD_NAME", &found.host),
        (DATA_DIR, "ETCD_DATA_DIR", &found.data_dir),
        ("client URL", "ETCD_ADVERTISE_CLIENT_URLS", &found.client_url),
    ];
    let differs = pairs.into_iter().filter_map(|(what, variable, now)| {
        let was = value_of(environment, variable)?;
        (was != now).then(|| found.error(DataProblem::Moved { what, was: was.to_owned(), now: now.clone() }))
    });
    let mut moved: Vec<_> = differs.collect();
    if !moved.iter().any(|error| error.problem.moves_data())
        && let Some(data) = value_of(environment, "ETCD_DATA_DIR")
    {
        let was = value_of(environment, "ETCD_WAL_DIR").map_or_else(|| format!("{data}/member/wal"), str::to_owned);
        let now = found.wal_dir.clone();
        moved.extend((was != now).then(|| found.error(DataProblem::Moved { what: WAL_DIR, was, now })));
    }
    moved
}
