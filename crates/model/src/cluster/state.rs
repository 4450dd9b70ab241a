//! The observed state of a cluster: the input of all decisions.

use super::BackupSearch;
use super::bootstrap::BootstrapError;
use super::fact::{Fact, Facts, Reason};
use super::health::{ClusterHealth, MemberHealth};
use super::scope::Goal;
use crate::desired::{BackupJob, Desired, Membership};
use crate::host::{HostFacts, HostLayout, InstalledFiles};
use crate::inventory::{Host, Inventory};
use common::release::Arch;
use etcd::snapshot::Manifest;
use etcd::wal::Wal;
use semver::Version;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

/// The facts that a task needs in addition to those of every observation. Each of them takes time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Needs {
    /// The members' answers. An error if they cannot be asked. Without this, [`Cluster::members`] can be `None`.
    pub members: bool,
    /// A comparison of the members' hashes, however large the database is. A run repeats it only for members that it has missed.
    /// The files of a member that crashes for an unknown reason are examined instead.
    pub hashes: bool,
    /// The cluster version in the databases, if no member answers, and a host keeps files of an earlier minor version.
    pub stored_version: bool,
    /// The files that the host should have. The release has to be on the controller.
    pub desired: bool,
    /// All files of the member on the host.
    pub installed: bool,
    /// The certificates on the controller.
    pub pki: bool,
    /// The releases on the controller.
    pub releases: bool,
    /// The snapshots on the controller and, if no member runs, the end of each member's WAL.
    pub snapshots: bool,
    /// The members' backup job, with its credentials.
    pub backup_job: bool,
    /// Credentials that cannot be read are no error: [`Local::backup_job`] is `None` then.
    pub backup_job_is_optional: bool,
}

/// The observed state of a cluster.
#[derive(Clone)]
pub struct Cluster<'a> {
    pub inventory: &'a Inventory,
    /// What the current pass works towards. This is decided, not observed.
    pub pass: Goal<'a>,
    pub facts: Facts<'a>,
    /// The files that hosts should have, by host.
    pub desired: BTreeMap<&'a str, Arc<Desired>>,
    /// The members' files, by host.
    pub installed: BTreeMap<&'a str, Arc<InstalledFiles>>,
    /// The cluster to which the data directories belong.
    pub membership: Option<Result<Membership, Vec<BootstrapError>>>,
    /// The members' answers. `None` if nothing was ever deployed, or there are no certificates to ask with.
    pub members: Option<Arc<ClusterHealth>>,
    /// The version that the members have agreed on. Only observed if it differs from the inventory's.
    pub agreed_version: Option<Version>,
    pub local: Local<'a>,
}

/// What is on the controller. A [`Fact`] is unknown unless [`Needs`] requests it.
#[derive(Clone)]
pub struct Local<'a> {
    /// Also known without a request if a member trusts other CAs than the folder has.
    pub pki: Fact<LocalPki>,
    /// Whether the user forbids changes of the PKI folder.
    pub frozen_pki: bool,
    /// Whether the PKI folder has the CA's certificate, but not its key.
    pub lacks_ca_key: bool,
    /// The architectures for which the release has to be fetched.
    pub missing_releases: Fact<Vec<Arch>>,
    /// Where to store snapshots.
    pub snapshots: &'a SnapshotPlace,
    /// The snapshot that this run has taken.
    pub snapshot: Option<PathBuf>,
    /// The snapshots, the newest first.
    pub kept: Fact<Vec<Manifest>>,
    /// The end of each member's WAL that could be read, by host.
    pub wals: Fact<BTreeMap<String, Wal>>,
    /// The members' backup job, if the inventory has a schedule.
    pub backup_job: Fact<Option<&'a BackupJob>>,
    /// The stage of the CA rotation that is under way.
    pub rotation: Option<pki::Stage>,
    /// The names of the clients whose certificates the PKI folder has.
    pub client_names: Vec<String>,
    /// The common names of the declared clients, and of those in the PKI folder. Only read if a host has certificates from elsewhere.
    pub client_common_names: BTreeSet<String>,
    /// Why the inventory's `auth.password` cannot be read.
    pub password_problem: Option<String>,
    /// The members' certificates in the PKI folder. They are only read while no host has data.
    pub member_certificates: Vec<pki::Profile>,
    /// What the run's last search for backups has found. `None` before the first one.
    pub backup_search: Option<BackupSearch>,
    /// What the run's search of the hosts has found. `None` before that search.
    pub unused_data: Option<super::UnusedData>,
    /// When the run began.
    pub begun: OffsetDateTime,
}

/// The certificates on the controller.
#[derive(Debug, Clone, Default)]
pub struct LocalPki {
    /// The certificates to issue, one phrase each.
    pub issue: Vec<String>,
    /// What only brings this copy of the folder up to date, such as a new admin certificate. No plan depends on it.
    pub upkeep: Vec<String>,
    pub warnings: Vec<String>,
    /// The CA certificates, as PEM.
    pub ca: String,
    /// If a member trusts another CA: the PKI folders beside the inventory's, by the SHA-256 of their CA.
    pub other_cas: BTreeMap<String, PathBuf>,
    /// Whether the CA would be created.
    pub new_ca: bool,
    /// The SHA-256 of each CA file that the members have had before, or get during a rotation.
    pub former_cas: BTreeSet<String>,
    pub is_rotating: bool,
    /// The SHA-256 of the CA file at the end of a rotation that has not come that far in this folder.
    pub later_ca: Option<String>,
    /// The beginning of the validity of the CA that a rotation leads to.
    pub new_ca_valid_from: Option<OffsetDateTime>,
    /// The ID of the rotation that is under way, and whether the folder is aborting it.
    pub rotation: Option<(String, bool)>,
    /// If a member trusts another CA: who last changed the members' certificates, and when.
    pub last_change: Option<String>,
    /// Whether `issue` has to be written to the folder, as for a new CA or in a rotation.
    pub changes_folder: bool,
    /// The serial numbers of revoked certificates.
    pub revoked: BTreeSet<String>,
    /// Those that some list revokes, and this one does not, since members present them.
    pub left_out_serials: BTreeSet<String>,
    /// The certificate that the folder has for each host, as PEM.
    pub members: BTreeMap<String, String>,
    /// The admin certificate, as PEM.
    pub admin: String,
}

/// Where to store snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SnapshotPlace {
    Folder(PathBuf),
    /// The user has no state folder.
    Nowhere,
    /// The user wants no snapshots.
    Unwanted,
}

/// A node whose host was observed: the input of tasks on hosts.
#[derive(Clone, Copy)]
pub struct HostNode<'a> {
    pub cluster: &'a Cluster<'a>,
    pub host: &'a Host,
    pub facts: &'a HostFacts,
    /// The member's turn in a rolling play. Outside of its turn, a task must not interrupt the member.
    pub turn: Option<Turn>,
    /// The exit status of the task's probe.
    pub probe: Option<i64>,
}

/// A member's turn in a rolling play.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Turn {
    /// How long the controller waits for the member. The host's rollback timer takes a little longer.
    pub patience: Duration,
    /// Whether the cluster had no quorum when the turn began. The member cannot become ready alone then.
    pub without_quorum: bool,
    /// The progress of the member since it was taken down.
    pub disruption: Option<Disruption>,
}

/// What a restarted member has to reach, and its progress so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disruption {
    /// The cluster's raft index when the wait began.
    pub front: u64,
    /// The first process that was observed after the restart.
    pub pid: u32,
    /// The number of restarts by systemd at that time.
    pub restarts: u32,
    /// How long ago that was.
    pub seen_for: Duration,
}

impl<'a> Cluster<'a> {
    /// The host whose member is to leave the cluster.
    #[must_use]
    pub fn leaving(&self) -> Option<&'a Host> {
        self.inventory.hosts.iter().find(|host| Some(host.name.as_str()) == self.pass.leaving)
    }

    /// Whether the members were asked, and have a quorum.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.members.as_deref().is_some_and(ClusterHealth::has_quorum)
    }
}

impl<'a> HostNode<'a> {
    /// The files that the host should have.
    ///
    /// # Errors
    /// The task does not request them.
    pub fn desired(&self) -> Result<&'a Desired, Reason> {
        self.cluster.desired.get(self.host.name.as_str()).map(Arc::as_ref).ok_or(Reason::NotRequested("desired"))
    }

    /// The member's files on the host.
    ///
    /// # Errors
    /// The task does not request them.
    pub fn installed(&self) -> Result<&'a InstalledFiles, Reason> {
        self.cluster.installed.get(self.host.name.as_str()).map(Arc::as_ref).ok_or(Reason::NotRequested("installed"))
    }

    /// Whether the member is to get a later minor version.
    #[must_use]
    pub fn is_before_next_minor(&self) -> bool {
        self.cluster.before_next_minor().any(|(host, _)| host.name == self.host.name)
    }

    /// The health of the host's member, if the members were asked.
    #[must_use]
    pub fn member(&self) -> Option<&'a MemberHealth> {
        self.cluster.members.as_ref()?.member(&self.host.name)
    }

    #[must_use]
    pub fn layout(&self) -> HostLayout {
        HostLayout::of(self.host)
    }
}
