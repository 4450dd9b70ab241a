//! Everything that can be wrong with a cluster. Each cause gets its words and its name for programs here.

mod misplacement;
mod obstacle;
mod process;

pub use misplacement::Misplacement;
pub use obstacle::Obstacle;
pub use process::ProcessFault;

use crate::fitness::Objection;
use crate::refusal::{
    AdoptionObstacle, BackupObstacle, CertificateObstacle, ChangeObstacle, ConnectionObstacle, FirewallObstacle,
    KeptDiskObstacle, RecoveryObstacle, RestoreObstacle, RotationObstacle,
};
use common::text::{count, human_bytes};
use etcd::api::CallError;
use etcd::identity::ClusterId;
use etcd::signature::Signature;
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::{BootstrapError, DataProblem};
use model::cluster::gate::Closed;
use model::cluster::health::{AccessDenial, HealthIssue};
use model::cluster::problem::Problem;
use model::cluster::replacement::Refused;
use model::cluster::restore::Unfinished;
use model::cluster::safeguards::MissingSafeguards;
use model::cluster::{ExpiredCa, Restriction};
use model::host::USER;
use model::users::gateway::GatewayCollision;
use pki::{ExpiringClient, Stage};
use std::net::IpAddr;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Cause {
    // Access to the hosts.
    #[error("the host cannot be reached over SSH")]
    #[strum(serialize = "unreachable")]
    HostSilent,
    #[error("the host is up, but SSH does not work")]
    #[strum(serialize = "unreachable")]
    NoSsh,
    #[error("the host is up, but too slow to answer over SSH")]
    #[strum(serialize = "unreachable")]
    SlowSsh,
    #[error("the login works, but does not get root")]
    NoRoot,
    #[error("the state of the host cannot be read")]
    #[strum(serialize = "unreachable")]
    HostUnreadable,
    #[error("none of the {hosts} hosts can be reached over SSH; the state of the members is unknown")]
    #[strum(serialize = "unreachable")]
    NoHostReached { hosts: usize },

    // The host.
    #[error("the disk with its data is full")]
    DiskFull,
    #[error("the disk with its data cannot be mounted")]
    NotMounted,
    #[error("the host was not booted with systemd")]
    NoSystemd,
    #[error("another etcd uses its data: {holder}")]
    DataInUse { holder: String },
    #[error("another program listens on its port {port}")]
    PortTaken { port: u16 },
    #[error("the firewall has no rule for one of the members")]
    #[strum(serialize = "firewall")]
    FirewallRuleMissing,
    #[error("the firewall or the address of a member has changed since the ports were opened")]
    #[strum(serialize = "firewall")]
    FirewallChanged,
    #[error("large values do not reach all members: only small packets pass between their hosts")]
    #[strum(serialize = "mtu")]
    SmallMtu,
    #[error("the network between the members' hosts is interrupted")]
    BrokenLink,
    #[error("other hosts do not reach the client port of {}, so clients may not either", .hosts.join(", "))]
    ClientPortClosed { hosts: Vec<String> },

    // The unit and the files.
    #[error("no member is deployed on this host")]
    NotSetUp,
    #[error("the unit is missing")]
    #[strum(serialize = "not-set-up")]
    UnitMissing,
    #[error("{unit} is masked, so nothing can start it")]
    #[strum(serialize = "masked")]
    UnitMasked { unit: String },
    #[error("systemd cannot read the unit or one of its drop-ins")]
    #[strum(serialize = "bad-unit")]
    UnitInvalid,
    #[error("a drop-in replaces the command that starts the member")]
    #[strum(serialize = "replaced")]
    ProgramReplaced,
    #[error("do not restart it: something has replaced the unit of etcd-ha, so its next start may run an older etcd")]
    UnitRewritten,
    #[error("only its data is left, as after `etcd-ha destroy`")]
    #[strum(serialize = "not-set-up")]
    OnlyDataLeft,
    #[error("only data disks are left: no host that answers has a unit or a configuration of etcd")]
    KeptDisks,
    /// `last_write` is in seconds since the epoch. `last_entry` is the end of that log, unless a mount hides it.
    #[error("the member's folder has no write-ahead log, but there is one {place}")]
    #[strum(serialize = "data-lost")]
    DataMoved { place: String, last_write: i64, last_entry: Option<u64> },
    #[error("`{path}` has other data, which no member uses")]
    OtherData { path: String },
    #[error("its configuration or release is missing or damaged")]
    FilesMissing,
    #[error("the member serves, but the files for its next start are missing")]
    #[strum(serialize = "files-missing")]
    ServesWithoutFiles,
    #[error("etcd's user{} may not open {path}", if *.has_our_unit { format!(", `{USER}`,") } else { String::new() })]
    NoPermission { path: String, has_our_unit: bool },
    #[error("etcd runs, but a reboot would not start it")]
    NotEnabled,
    #[error("a second manifest defines the pod of etcd or of the API server")]
    SecondManifest,
    #[error("a member that loses its data would found an empty cluster, and its API server would use that")]
    WouldFoundEmptyCluster,
    #[error("etcd serves, but its API server is still stopped")]
    ApiServerParked,
    #[error("the cluster has changed since its adoption")]
    AdoptionOutdated,
    /// The inventory has another name, address, port or folder for the member.
    #[error("{0}")]
    Moved(DataProblem),
    #[error("the host has a new address, but its member is still set up for {old_address}")]
    #[strum(serialize = "moved")]
    AddressLost { old_address: IpAddr },

    // The process.
    #[error("etcd was stopped, and does not start again by itself")]
    Stopped,
    #[error("etcd does not run, and etcd-ha does not manage this member")]
    #[strum(serialize = "not-running")]
    NotManaged,
    #[error("etcd does not stay up, for an unknown reason")]
    #[strum(serialize = "unknown")]
    Crashing,
    #[error("etcd is starting, and still reads its data")]
    #[strum(serialize = "starting")]
    Loading,
    #[error("the member is receiving the database, and has {} of it", human_bytes(*.bytes))]
    #[strum(serialize = "starting")]
    ReceivingSnapshot { bytes: u64 },
    #[error("etcd runs, but does not answer: it is frozen, or the host's disk or CPU is far too slow")]
    #[strum(serialize = "silent")]
    Frozen,
    #[error("{0}")]
    Process(ProcessFault),
    #[error("the member is not ready")]
    #[strum(serialize = "starting")]
    NotReady,
    #[error("the member does not serve: {0}")]
    #[strum(serialize = "unknown")]
    NotServing(HealthIssue),
    #[error("a quorum serves, but this member does not join it")]
    #[strum(serialize = "no-quorum")]
    OutsideQuorum,
    #[error("the state of the member is unknown, since this machine cannot call it: {0}")]
    #[strum(serialize = "unknown")]
    NotAsked(CallError),
    /// A known message of etcd or systemd.
    #[error("{}", .0.own_cause)]
    Logged(&'static Signature),

    // The data.
    #[error("the member has lost its data: there is no write-ahead log in {path}")]
    #[strum(serialize = "data-lost")]
    LogLost { path: String },
    #[error("the member has lost its data: there is a write-ahead log, but no database in {path}")]
    #[strum(serialize = "data-lost")]
    DatabaseLost { path: String },
    #[error("the member has lost its data: {path} is empty, or older than the data of the others")]
    DataTooOld { path: String, signature: &'static Signature },
    #[error("the write-ahead log in {path} is damaged")]
    #[strum(serialize = "broken-wal")]
    LogDamaged { path: String },
    #[error("the database file is damaged")]
    #[strum(serialize = "broken-db")]
    DatabaseDamaged,
    #[error("the member serves from deleted files")]
    #[strum(serialize = "files-gone")]
    DataDeleted,
    #[error("{}", HealthIssue::Diverged)]
    WrongData,
    #[error("etcd's alarm CORRUPT names this member")]
    #[strum(serialize = "corrupt")]
    BlamedByAlarm,
    #[error("{}", HealthIssue::Stray(*.0))]
    OtherCluster(ClusterId),
    #[error("it has the data of cluster {actual}, but was set up for cluster {expected}")]
    #[strum(serialize = "other-cluster")]
    DataReplaced { expected: ClusterId, actual: ClusterId },
    #[error("{0}")]
    #[strum(serialize = "unclear-data")]
    Misplaced(Misplacement),
    #[error("its data dir {0}")]
    UnclearData(DataProblem),
    #[error("its data may have writes that the other members lack")]
    OwnWrites,
    #[error("the members have different data, and no majority agrees")]
    DifferentData,
    #[error("the members belong to different clusters")]
    #[strum(serialize = "two-clusters")]
    DifferentClusters,
    #[error("{0}")]
    #[strum(serialize = "two-clusters")]
    Split(Split),
    #[error("it is not known whether all members have the same data")]
    NotCompared,
    #[error("etcd has found damaged data; the cluster refuses writes")]
    Corrupt,
    #[error("the database {} reached its quota, and the cluster refuses writes", if *.is_full { "has" } else { "had" })]
    #[strum(serialize = "nospace")]
    NoSpace { is_full: bool },

    // The member list.
    #[error("the host is not deployed yet")]
    #[strum(serialize = "not-set-up")]
    NotJoinedYet,
    #[error("the host was added to the cluster as a new member, but has not started yet")]
    Awaited,
    #[error("the member is a learner, and has no vote yet")]
    Learner,
    #[error("the member was removed from the cluster{}", if *.has_data { ", but still has its old data" } else { "" })]
    Removed { has_data: bool },
    #[error("the cluster lists the member, but it exits, since another one takes it for removed")]
    TakenForRemoved,
    #[error("the cluster has no member for this host")]
    #[strum(serialize = "no-member")]
    NotListed,
    #[error("the member was retired{}", went_on_with(.successors))]
    Retired { successors: Vec<String> },
    #[error("the member {}, and is not in the inventory", if *.serves { "serves" } else { "does not serve" })]
    #[strum(serialize = "stranger")]
    Outsider { serves: bool },
    #[error("the member was added, but never started, and is not in the inventory")]
    #[strum(serialize = "stranger")]
    OutsiderNeverStarted,
    #[error("the inventory may be an old copy: it has {}, and lacks {}", .unlisted.join(", "), .outsiders.join(", "))]
    OldInventory { unlisted: Vec<String>, outsiders: Vec<String> },
    #[error("{0}")]
    #[strum(serialize = "moved")]
    RegisteredElsewhere(Problem),
    #[error("the member list has the client URL of {other} for this member, since that host has run with its data")]
    ListedAsOther { other: String },
    #[error("{0}")]
    #[strum(serialize = "two-clusters")]
    Rival(Problem),
    #[error("the members disagree; if this lasts longer than a few seconds, they cannot reach each other")]
    Disagreement,

    // The cluster.
    #[error("nothing is deployed: no host has a member or data")]
    NotDeployed,
    #[error("the hosts are set up, but have not formed a cluster")]
    #[strum(serialize = "not-deployed")]
    NotFounded,
    #[error("the inventory's hosts were removed from the cluster")]
    #[strum(serialize = "removed")]
    HostsRemoved,
    #[error("{0}")]
    Restoring(Unfinished),
    #[error("there is no quorum: {able} of {voters} members can vote, {} needed", needed(*.voters))]
    NoQuorum { able: usize, voters: usize },
    #[error("there is no quorum: enough members run, but they elect no leader")]
    #[strum(serialize = "no-quorum")]
    NoLeader,
    #[error("the quorum is unknown: no member has confirmed a read to this machine")]
    QuorumUnknown,
    #[error("the members have a quorum, but only {serving} of {voters} serve this machine")]
    TooFewServe { serving: usize, voters: usize },
    #[error("{} has skipped etcd 3.{skipped_minor}, and the members with the older version crash on what it has written", .hosts.join(", "))]
    SkippedVersion { hosts: Vec<String>, skipped_minor: u64 },
    #[error("{summary}")]
    #[strum(serialize = "unknown")]
    Unexplained { summary: String },

    // Certificates and logins.
    #[error("{}{refusal}", if *.has_quorum { "the members have a quorum, but " } else { "" })]
    Credentials { refusal: AccessDenial, has_quorum: bool },
    #[error("the members could not be asked")]
    #[strum(serialize = "credentials")]
    NoCredentials,
    #[error("no TLS connection to its client port is possible")]
    #[strum(serialize = "tls")]
    NoTls,
    #[error("its certificate has expired or is not valid yet, so the other members refuse it")]
    #[strum(serialize = "expired")]
    CertificateExpired,
    #[error("its certificate does not name {address}, so the other members refuse it")]
    NameNotCertified { address: String, signature: &'static Signature },
    #[error("restart no member: the certificates of {} have expired, so only open connections work", .hosts.join(", "))]
    #[strum(serialize = "certificates-expired")]
    AdoptedCertificatesExpired { hosts: Vec<String> },
    #[error("restart no member: `{path}` has expired")]
    #[strum(serialize = "certificates-expired")]
    ExternalCertificateExpired { path: String },
    #[error("{0}")]
    CaExpired(ExpiredCa),
    #[error("the member still accepts a certificate that other members refuse as revoked")]
    HalfRevoked,
    #[error(
        "etcd refuses new connections from a member, since that member's certificate chain has the revoked serial number {serial}"
    )]
    MemberRevoked { serial: String },
    #[error("a run has ended before it closed the clients' connections, so open watches may have their old rights")]
    #[strum(serialize = "open-connections")]
    ConnectionsNotClosed,
    #[error("{0}")]
    #[strum(serialize = "safeguards")]
    SafeguardsMissing(MissingSafeguards),
    #[error("`{member}` has left the cluster, but its keys still work")]
    #[strum(serialize = "former-member-keys")]
    KeysOfFormerMember { member: String },
    #[error("the certificate of its {ports} is not the one in the PKI folder")]
    #[strum(serialize = "certificate")]
    ServesOtherCertificate { ports: String },
    #[error("the certificate of its {ports} is wrong, so new connections fail")]
    #[strum(serialize = "certificate")]
    ServesWrongCertificate { ports: String },
    #[error("its {ports} accepts clients without a certificate")]
    #[strum(serialize = "certificate")]
    AcceptsAnyone { ports: String },
    #[error("its {name} certificate {} on {date}", if *.has_expired { "expired" } else { "ends" })]
    CertificateEnds { name: String, date: time::Date, has_expired: bool },
    #[error("{}: {}", .0, effect_on_client(.0))]
    ClientCertificate(ExpiringClient),
    #[error("the members refuse a client whose certificate has expired; a restart ends its open connections")]
    ClientRefused,
    #[error("authentication is on, and etcd has no user for the certificate of {}", common::text::some_of(.0))]
    #[strum(serialize = "client-without-user")]
    ClientsWithoutUser(Vec<String>),
    #[error("{} cannot resolve its name `{name}`", common::text::some_of(.hosts))]
    #[strum(serialize = "unresolved-name")]
    NameUnresolved { name: String, hosts: Vec<String> },
    #[error("{warning}")]
    PkiFolder { warning: String },
    #[error("a rotation of the CA is under way: {}", state_of_rotation(*.0))]
    Rotation(Stage),

    // Backups.
    #[error("scheduled backups fail or are overdue")]
    #[strum(serialize = "backups")]
    BackupsFail,
    #[error("{}backups exist", if *.is_empty { "the cluster is empty, but " } else { "" })]
    BackupsExist { is_empty: bool },
    #[error("{error}")]
    BackupsUnknown { error: String },
    #[error("the members' log no longer reaches a backup, so a rewind cannot replay it")]
    #[strum(serialize = "rewind")]
    NoRewind,
    #[error("it notes no times for `backup rewind --at`")]
    #[strum(serialize = "rewind")]
    NoTimeMarks,

    // Conditions that do no harm yet.
    #[error("another run is changing the cluster, and may cause the problems below")]
    #[strum(serialize = "run-at-work")]
    OtherRun,
    #[error("its clock is wrong, or this machine's is")]
    #[strum(serialize = "clock")]
    ClockSkew,
    #[error("the disk is nearly full; etcd stops when the disk is full")]
    LittleSpace,
    /// Each member with its share of the quota, in percent.
    #[error("the database is near or at its quota on {}", shares(.0))]
    NearQuota(Vec<(String, u64)>),
    #[error("it differs from the inventory: {}", .0.join("; "))]
    Drift(Vec<String>),
    /// What a deploy would change.
    #[error("drift: etcd's users differ from the inventory; a deploy would {}", summarize(.0))]
    #[strum(serialize = "drift")]
    UserDrift(Vec<String>),
    #[error("{0}")]
    #[strum(serialize = "gateway-user")]
    GatewayActsAsUser(GatewayCollision),
    #[error("the member did not answer at the adoption, so the inventory only guesses its options")]
    #[strum(serialize = "unread")]
    OptionsGuessed,
    #[error("{host} has an etcd that etcd-ha did not set up; `etcd-ha adopt` writes an inventory for it")]
    NotAdopted { host: String },
    #[error("the host rolled back its last change, because the member did not become healthy with it")]
    RolledBack,
    #[error("the members run different versions")]
    #[strum(serialize = "half-way")]
    MixedVersions,
    #[error("the members run a newer version than the inventory has: an upgrade is unfinished, or this is an old copy")]
    #[strum(serialize = "half-way")]
    NewerVersion,
    #[error("{host} may still have the data from before a restore")]
    LeftOut { host: String },
    #[error("`{host}` was down when its member was removed; the host is back, and is not retired")]
    Unretired { host: String },
    #[error("etcd-ha has blocked the start of etcd")]
    StartBlocked,
    #[error("{} of the {all} endpoints of `{client}` are stale ({})", .stale.len(), .stale.join(", "))]
    StaleEndpoints { client: String, stale: Vec<String>, all: usize },
    /// A slow period or an outage in the members' logs.
    #[error("{headline}")]
    Incident { kind: &'static str, headline: String },

    // Only refusals have these.
    #[error("{0}")]
    #[strum(serialize = "refused")]
    Gate(Box<Closed>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    DataDir(Box<BootstrapError>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    Restricted(Restriction),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    NotReplaced(Refused),
    #[error("{}", .0.message)]
    #[strum(serialize = "refused")]
    Unfit(Objection),
    /// What etcd's rules for its versions and options do not allow.
    #[error("{0}")]
    #[strum(serialize = "refused")]
    Unsupported(String),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    Obstacle(Box<Obstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    ChangeObstacle(Box<ChangeObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    FirewallObstacle(Box<FirewallObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    ConnectionObstacle(Box<ConnectionObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    CertificateObstacle(Box<CertificateObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    RestoreObstacle(Box<RestoreObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    BackupObstacle(Box<BackupObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    KeptDiskObstacle(Box<KeptDiskObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    AdoptionObstacle(Box<AdoptionObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    RecoveryObstacle(Box<RecoveryObstacle>),
    #[error("{0}")]
    #[strum(serialize = "refused")]
    RotationObstacle(Box<RotationObstacle>),
}

fn needed(voters: usize) -> String {
    match model::cluster::health::quorum(voters) {
        1 => "1 is".to_owned(),
        several => format!("{several} are"),
    }
}

fn went_on_with(successors: &[String]) -> String {
    if successors.is_empty() {
        String::new()
    } else {
        format!(", and the cluster went on with {}", successors.join(", "))
    }
}

fn effect_on_client(client: &ExpiringClient) -> &'static str {
    if client.expired {
        "the members refuse its new connections, and a restart ends the open ones"
    } else {
        "no deploy renews it"
    }
}

fn state_of_rotation(stage: Stage) -> &'static str {
    match stage {
        Stage::Trust => "not all members may trust the new CA yet",
        Stage::Clients => "members trust the old and the new CA, and clients need their new files",
        Stage::Switch | Stage::Drop => "members may still trust the old CA",
        Stage::Abort => "members may still trust the new CA",
    }
}

/// Joins the first few changes, and counts the others.
fn summarize(changes: &[String]) -> String {
    const SHOWN: usize = 4;
    if changes.len() <= SHOWN {
        return changes.join("; ");
    }
    format!("{}; and make {}", changes[..SHOWN].join("; "), count(changes.len() - SHOWN, "more change"))
}

fn shares(members: &[(String, u64)]) -> String {
    members.iter().map(|(name, percent)| format!("{name} ({percent} %)")).collect::<Vec<_>>().join(", ")
}

impl Cause {
    /// The name in JSON: that of the variant, unless `serialize` gives another. Scripts read it, so it never changes.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Process(fault) => fault.kind(),
            Self::Logged(signature) | Self::DataTooOld { signature, .. } | Self::NameNotCertified { signature, .. } => {
                signature.name
            }
            Self::Incident { kind, .. } => kind,
            named => named.into(),
        }
    }

    /// Whether the cause only says why a host was not observed.
    #[must_use]
    pub fn is_of_access(&self) -> bool {
        matches!(self, Self::HostSilent | Self::NoSsh | Self::SlowSsh | Self::NoRoot | Self::HostUnreadable)
    }

    /// Whether too few members serve, or may serve.
    #[must_use]
    pub fn is_of_quorum(&self) -> bool {
        matches!(self, Self::NoQuorum { .. } | Self::NoLeader | Self::QuorumUnknown | Self::TooFewServe { .. })
    }
}

#[cfg(test)]
mod tests;
