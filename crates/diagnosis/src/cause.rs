//! Everything that can be wrong with a cluster. Each cause gets its words and its name for programs here.

mod misplacement;
mod obstacle;
mod process;

pub use misplacement::Misplacement;
pub use obstacle::{Obstacle, RightFolder};
pub use process::ProcessFault;

use crate::fitness::Objection;
use crate::refusal::{
    AdoptionObstacle, BackupObstacle, CertificateObstacle, ChangeObstacle, ConnectionObstacle, FirewallObstacle,
    KeptDiskObstacle, RestoreObstacle,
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

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    // Access to the hosts.
    #[error("the host cannot be reached over SSH")]
    HostSilent,
    #[error("the host is up, but SSH does not work")]
    NoSsh,
    #[error("the host is up, but too slow to answer over SSH")]
    SlowSsh,
    #[error("the login works, but does not get root")]
    NoRoot,
    #[error("the state of the host cannot be read")]
    HostUnreadable,
    #[error("none of the {hosts} hosts can be reached over SSH; the state of the members is unknown")]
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
    FirewallRuleMissing,
    #[error("the firewall or the address of a member has changed since the ports were opened")]
    FirewallChanged,
    #[error("large values do not reach all members: only small packets pass between their hosts")]
    SmallMtu,
    #[error("the network between the members' hosts is interrupted")]
    BrokenLink,
    #[error("other hosts do not reach the client port of {}, so clients may not either", .hosts.join(", "))]
    ClientPortClosed { hosts: Vec<String> },

    // The unit and the files.
    #[error("no member is deployed on this host")]
    NotSetUp,
    #[error("the unit is missing")]
    UnitMissing,
    #[error("{unit} is masked, so nothing can start it")]
    UnitMasked { unit: String },
    #[error("systemd cannot read the unit or one of its drop-ins")]
    UnitInvalid,
    #[error("a drop-in replaces the command that starts the member")]
    ProgramReplaced,
    #[error("do not restart it: something has replaced the unit of etcd-ha, so its next start may run an older etcd")]
    UnitRewritten,
    #[error("only its data is left, as after `etcd-ha destroy`")]
    OnlyDataLeft,
    #[error("only data disks are left: no host that answers has a unit or a configuration of etcd")]
    KeptDisks,
    /// `last_write` is in seconds since the epoch. `last_entry` is the end of that log, unless a mount hides it.
    #[error("the member's folder has no write-ahead log, but there is one {place}")]
    DataMoved { place: String, last_write: i64, last_entry: Option<u64> },
    #[error("`{path}` has other data, which no member uses")]
    OtherData { path: String },
    #[error("its configuration or release is missing or damaged")]
    FilesMissing,
    #[error("the member serves, but the files for its next start are missing")]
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
    AddressLost { old_address: IpAddr },

    // The process.
    #[error("etcd was stopped, and does not start again by itself")]
    Stopped,
    #[error("etcd does not run, and etcd-ha does not manage this member")]
    NotManaged,
    #[error("etcd does not stay up, for an unknown reason")]
    Crashing,
    #[error("etcd is starting, and still reads its data")]
    Loading,
    #[error("the member is receiving the database, and has {} of it", human_bytes(*.bytes))]
    ReceivingSnapshot { bytes: u64 },
    #[error("etcd runs, but does not answer: it is frozen, or the host's disk or CPU is far too slow")]
    Frozen,
    #[error("{0}")]
    Process(ProcessFault),
    #[error("the member is not ready")]
    NotReady,
    #[error("the member does not serve: {0}")]
    NotServing(HealthIssue),
    #[error("a quorum serves, but this member does not join it")]
    OutsideQuorum,
    #[error("the state of the member is unknown, since this machine cannot call it: {0}")]
    NotAsked(CallError),
    /// A known message of etcd or systemd.
    #[error("{}", .0.own_cause)]
    Logged(&'static Signature),

    // The data.
    #[error("the member has lost its data: there is no write-ahead log in {path}")]
    LogLost { path: String },
    #[error("the member has lost its data: there is a write-ahead log, but no database in {path}")]
    DatabaseLost { path: String },
    #[error("the member has lost its data: {path} is empty, or older than the data of the others")]
    DataTooOld { path: String, signature: &'static Signature },
    #[error("the write-ahead log in {path} is damaged")]
    LogDamaged { path: String },
    #[error("the database file is damaged")]
    DatabaseDamaged,
    #[error("the member serves from deleted files")]
    DataDeleted,
    #[error("{}", HealthIssue::Diverged)]
    WrongData,
    #[error("etcd's alarm CORRUPT names this member")]
    BlamedByAlarm,
    #[error("{}", HealthIssue::Stray(*.0))]
    OtherCluster(ClusterId),
    #[error("it has the data of cluster {actual}, but was set up for cluster {expected}")]
    DataReplaced { expected: ClusterId, actual: ClusterId },
    #[error("{0}")]
    Misplaced(Misplacement),
    #[error("its data dir {0}")]
    UnclearData(DataProblem),
    #[error("its data may have writes that the other members lack")]
    OwnWrites,
    #[error("the members have different data, and no majority agrees")]
    DifferentData,
    #[error("the members belong to different clusters")]
    DifferentClusters,
    #[error("{0}")]
    Split(Split),
    #[error("it is not known whether all members have the same data")]
    NotCompared,
    #[error("etcd has found damaged data; the cluster refuses writes")]
    Corrupt,
    #[error("the database {} reached its quota, and the cluster refuses writes", if *.is_full { "has" } else { "had" })]
    NoSpace { is_full: bool },

    // The member list.
    #[error("the host is not deployed yet")]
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
    NotListed,
    #[error("the member was retired{}", went_on_with(.successors))]
    Retired { successors: Vec<String> },
    #[error("the member {}, and is not in the inventory", if *.serves { "serves" } else { "does not serve" })]
    Outsider { serves: bool },
    #[error("the member was added, but never started, and is not in the inventory")]
    OutsiderNeverStarted,
    #[error("the inventory may be an old copy: it has {}, and lacks {}", .unlisted.join(", "), .outsiders.join(", "))]
    OldInventory { unlisted: Vec<String>, outsiders: Vec<String> },
    #[error("{0}")]
    RegisteredElsewhere(Problem),
    #[error("the member list has the client URL of {other} for this member, since that host has run with its data")]
    ListedAsOther { other: String },
    #[error("{0}")]
    Rival(Problem),
    #[error("the members disagree; if this lasts longer than a few seconds, they cannot reach each other")]
    Disagreement,

    // The cluster.
    #[error("nothing is deployed: no host has a member or data")]
    NotDeployed,
    #[error("the hosts are set up, but have not formed a cluster")]
    NotFounded,
    #[error("the inventory's hosts were removed from the cluster")]
    HostsRemoved,
    #[error("{0}")]
    Restoring(Unfinished),
    #[error("there is no quorum: {able} of {voters} members can vote, {} needed", needed(*.voters))]
    NoQuorum { able: usize, voters: usize },
    #[error("there is no quorum: enough members run, but they elect no leader")]
    NoLeader,
    #[error("the quorum is unknown: no member has confirmed a read to this machine")]
    QuorumUnknown,
    #[error("the members have a quorum, but only {serving} of {voters} serve this machine")]
    TooFewServe { serving: usize, voters: usize },
    #[error("{} has skipped etcd 3.{skipped_minor}, and the members with the older version crash on what it has written", .hosts.join(", "))]
    SkippedVersion { hosts: Vec<String>, skipped_minor: u64 },
    #[error("{summary}")]
    Unexplained { summary: String },

    // Certificates and logins.
    #[error("{}{refusal}", if *.has_quorum { "the members have a quorum, but " } else { "" })]
    Credentials { refusal: AccessDenial, has_quorum: bool },
    #[error("the members could not be asked")]
    NoCredentials,
    #[error("no TLS connection to its client port is possible")]
    NoTls,
    #[error("its certificate has expired or is not valid yet, so the other members refuse it")]
    CertificateExpired,
    #[error("its certificate does not name {address}, so the other members refuse it")]
    NameNotCertified { address: String, signature: &'static Signature },
    #[error("restart no member: the certificates of {} have expired, so only open connections work", .hosts.join(", "))]
    AdoptedCertificatesExpired { hosts: Vec<String> },
    #[error("restart no member: `{path}` has expired")]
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
    ConnectionsNotClosed,
    #[error("{0}")]
    SafeguardsMissing(MissingSafeguards),
    #[error("`{member}` has left the cluster, but its keys still work")]
    KeysOfFormerMember { member: String },
    #[error("the certificate of its {ports} is not the one in the PKI folder")]
    ServesOtherCertificate { ports: String },
    #[error("the certificate of its {ports} is wrong, so new connections fail")]
    ServesWrongCertificate { ports: String },
    #[error("its {ports} accepts clients without a certificate")]
    AcceptsAnyone { ports: String },
    #[error("its {name} certificate {} on {date}", if *.has_expired { "expired" } else { "ends" })]
    CertificateEnds { name: String, date: time::Date, has_expired: bool },
    #[error("{}: {}", .0, effect_on_client(.0))]
    ClientCertificate(ExpiringClient),
    #[error("the members refuse a client whose certificate has expired; a restart ends its open connections")]
    ClientRefused,
    #[error("authentication is on, and etcd has no user for the certificate of {}", common::text::some_of(.0))]
    ClientsWithoutUser(Vec<String>),
    #[error("{} cannot resolve its name `{name}`", common::text::some_of(.hosts))]
    NameUnresolved { name: String, hosts: Vec<String> },
    #[error("{warning}")]
    PkiFolder { warning: String },
    #[error("a rotation of the CA is under way: {}", state_of_rotation(*.0))]
    Rotation(Stage),

    // Backups.
    #[error("scheduled backups fail or are overdue")]
    BackupsFail,
    #[error("{}backups exist", if *.is_empty { "the cluster is empty, but " } else { "" })]
    BackupsExist { is_empty: bool },
    #[error("{error}")]
    BackupsUnknown { error: String },
    #[error("the members' log no longer reaches a backup, so a rewind cannot replay it")]
    NoRewind,
    #[error("it notes no times for `backup rewind --at`")]
    NoTimeMarks,

    // Conditions that do no harm yet.
    #[error("another run is changing the cluster, and may cause the problems below")]
    OtherRun,
    #[error("its clock is wrong, or this machine's is")]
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
    UserDrift(Vec<String>),
    #[error("{0}")]
    GatewayActsAsUser(GatewayCollision),
    #[error("the member did not answer at the adoption, so the inventory only guesses its options")]
    OptionsGuessed,
    #[error("{host} has an etcd that etcd-ha did not set up; `etcd-ha adopt` writes an inventory for it")]
    NotAdopted { host: String },
    #[error("the host rolled back its last change, because the member did not become healthy with it")]
    RolledBack,
    #[error("the members run different versions")]
    MixedVersions,
    #[error("the members run a newer version than the inventory has: an upgrade is unfinished, or this is an old copy")]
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
    Gate(Box<Closed>),
    #[error("{0}")]
    DataDir(Box<BootstrapError>),
    #[error("{0}")]
    Restricted(Restriction),
    #[error("{0}")]
    NotReplaced(Refused),
    #[error("{}", .0.message)]
    Unfit(Objection),
    /// What etcd's rules for its versions and options do not allow.
    #[error("{0}")]
    Unsupported(String),
    #[error("{0}")]
    Obstacle(Box<Obstacle>),
    #[error("{0}")]
    ChangeObstacle(Box<ChangeObstacle>),
    #[error("{0}")]
    FirewallObstacle(Box<FirewallObstacle>),
    #[error("{0}")]
    ConnectionObstacle(Box<ConnectionObstacle>),
    #[error("{0}")]
    CertificateObstacle(Box<CertificateObstacle>),
    #[error("{0}")]
    RestoreObstacle(Box<RestoreObstacle>),
    #[error("{0}")]
    BackupObstacle(Box<BackupObstacle>),
    #[error("{0}")]
    KeptDiskObstacle(Box<KeptDiskObstacle>),
    #[error("{0}")]
    AdoptionObstacle(Box<AdoptionObstacle>),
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
    /// The name in JSON. Scripts read it, so it never changes.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::HostSilent | Self::NoSsh | Self::SlowSsh | Self::HostUnreadable | Self::NoHostReached { .. } => {
                "unreachable"
            }
            Self::NoRoot => "no-root",
            Self::DiskFull => "disk-full",
            Self::NotMounted => "not-mounted",
            Self::NoSystemd => "no-systemd",
            Self::DataInUse { .. } => "data-in-use",
            Self::PortTaken { .. } => "port-taken",
            Self::FirewallRuleMissing | Self::FirewallChanged => "firewall",
            Self::SmallMtu => "mtu",
            Self::BrokenLink => "broken-link",
            Self::ClientPortClosed { .. } => "client-port-closed",
            Self::SkippedVersion { .. } => "skipped-version",
            Self::NotSetUp | Self::UnitMissing | Self::OnlyDataLeft | Self::NotJoinedYet => "not-set-up",
            Self::KeptDisks => "kept-disks",
            Self::DataMoved { .. } => "data-lost",
            Self::OtherData { .. } => "other-data",
            Self::UnitMasked { .. } => "masked",
            Self::UnitInvalid => "bad-unit",
            Self::ProgramReplaced => "replaced",
            Self::UnitRewritten => "unit-rewritten",
            Self::FilesMissing | Self::ServesWithoutFiles => "files-missing",
            Self::NoPermission { .. } => "no-permission",
            Self::NotEnabled => "not-enabled",
            Self::SecondManifest => "second-manifest",
            Self::WouldFoundEmptyCluster => "would-found-empty-cluster",
            Self::ApiServerParked => "api-server-parked",
            Self::AdoptionOutdated => "adoption-outdated",
            Self::Moved(_) | Self::AddressLost { .. } | Self::RegisteredElsewhere(_) => "moved",
            Self::Stopped => "stopped",
            Self::NotManaged => "not-running",
            Self::Crashing | Self::NotServing(_) | Self::NotAsked(_) | Self::Unexplained { .. } => "unknown",
            Self::Loading | Self::NotReady | Self::ReceivingSnapshot { .. } => "starting",
            Self::Frozen => "silent",
            Self::Process(fault) => fault.kind(),
            Self::Logged(signature) | Self::DataTooOld { signature, .. } | Self::NameNotCertified { signature, .. } => {
                signature.name
            }
            Self::LogLost { .. } | Self::DatabaseLost { .. } => "data-lost",
            Self::LogDamaged { .. } => "broken-wal",
            Self::DatabaseDamaged => "broken-db",
            Self::DataDeleted => "files-gone",
            Self::WrongData => "wrong-data",
            Self::BlamedByAlarm | Self::Corrupt => "corrupt",
            Self::OtherCluster(_) | Self::DataReplaced { .. } => "other-cluster",
            Self::ListedAsOther { .. } => "listed-as-other",
            Self::UnclearData(_) | Self::Misplaced(_) => "unclear-data",
            Self::OwnWrites => "own-writes",
            Self::DifferentData => "different-data",
            Self::DifferentClusters | Self::Split(_) | Self::Rival(_) => "two-clusters",
            Self::NotCompared => "not-compared",
            Self::NoSpace { .. } => "nospace",
            Self::Awaited => "awaited",
            Self::Learner => "learner",
            Self::Removed { .. } | Self::HostsRemoved => "removed",
            Self::TakenForRemoved => "taken-for-removed",
            Self::NotListed => "no-member",
            Self::Retired { .. } => "retired",
            Self::Outsider { .. } | Self::OutsiderNeverStarted => "stranger",
            Self::OldInventory { .. } => "old-inventory",
            Self::Disagreement => "disagreement",
            Self::NotDeployed | Self::NotFounded => "not-deployed",
            Self::Restoring(_) => "restoring",
            Self::NoQuorum { .. } | Self::NoLeader | Self::OutsideQuorum => "no-quorum",
            Self::QuorumUnknown => "quorum-unknown",
            Self::TooFewServe { .. } => "too-few-serve",
            Self::Credentials { .. } | Self::NoCredentials => "credentials",
            Self::NoTls => "tls",
            Self::CertificateExpired => "expired",
            Self::AdoptedCertificatesExpired { .. } | Self::ExternalCertificateExpired { .. } => "certificates-expired",
            Self::CaExpired(_) => "ca-expired",
            Self::HalfRevoked => "half-revoked",
            Self::MemberRevoked { .. } => "member-revoked",
            Self::ConnectionsNotClosed => "open-connections",
            Self::SafeguardsMissing(_) => "safeguards",
            Self::KeysOfFormerMember { .. } => "former-member-keys",
            Self::ServesOtherCertificate { .. } | Self::ServesWrongCertificate { .. } | Self::AcceptsAnyone { .. } => {
                "certificate"
            }
            Self::CertificateEnds { .. } => "certificate-ends",
            Self::ClientCertificate(_) => "client-certificate",
            Self::ClientRefused => "client-refused",
            Self::ClientsWithoutUser(_) => "client-without-user",
            Self::NameUnresolved { .. } => "unresolved-name",
            Self::PkiFolder { .. } => "pki-folder",
            Self::Rotation(_) => "rotation",
            Self::BackupsFail => "backups",
            Self::BackupsExist { .. } => "backups-exist",
            Self::BackupsUnknown { .. } => "backups-unknown",
            Self::NoRewind | Self::NoTimeMarks => "rewind",
            Self::OtherRun => "run-at-work",
            Self::ClockSkew => "clock",
            Self::LittleSpace => "little-space",
            Self::NearQuota(_) => "near-quota",
            Self::GatewayActsAsUser(_) => "gateway-user",
            Self::Drift(_) | Self::UserDrift(_) => "drift",
            Self::OptionsGuessed => "unread",
            Self::NotAdopted { .. } => "not-adopted",
            Self::RolledBack => "rolled-back",
            Self::MixedVersions | Self::NewerVersion => "half-way",
            Self::LeftOut { .. } => "left-out",
            Self::Unretired { .. } => "unretired",
            Self::StartBlocked => "start-blocked",
            Self::StaleEndpoints { .. } => "stale-endpoints",
            Self::Incident { kind, .. } => kind,
            Self::Gate(_)
            | Self::DataDir(_)
            | Self::Restricted(_)
            | Self::NotReplaced(_)
            | Self::Unfit(_)
            | Self::Unsupported(_)
            | Self::Obstacle(_)
            | Self::ChangeObstacle(_)
            | Self::FirewallObstacle(_)
            | Self::ConnectionObstacle(_)
            | Self::CertificateObstacle(_)
            | Self::RestoreObstacle(_)
            | Self::BackupObstacle(_)
            | Self::KeptDiskObstacle(_)
            | Self::AdoptionObstacle(_) => "refused",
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
