//! The causes that only stand in the way of a request. No diagnosis reports them.

use common::text::human_bytes;
use model::cluster::gate::FirstStep;
use model::cluster::problem::Problem;
use semver::Version;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    // Recovery.
    #[error("the members have different data")]
    DataDiffers,
    #[error("the cluster has a quorum, so there is nothing to recover")]
    HasQuorum,
    #[error("no host has data, and some were removed from the cluster")]
    OnlyRemovedHosts,
    #[error("no host has data of a member")]
    NoSurvivor,
    #[error("`{host}` has no data")]
    NoDataOn { host: String },
    #[error("the logs cannot be compared: one is unreadable, or belongs to another cluster")]
    LogsNotComparable,
    #[error("{intact} of {voters} members have their data, so the quorum can come back without any loss")]
    QuorumCanReturn { intact: usize, voters: usize, best: String, have_moved: bool },
    #[error("`{host}` may have writes that the other members lack")]
    MayHaveOwnWrites { host: String },
    #[error("the member on `{host}` has taken writes since the copy, which the recovery would lose")]
    WritesSinceCopy { host: String },
    #[error("the cluster has a quorum again, and may have newer data")]
    QuorumIsBack,

    // Restores.
    #[error("the hosts have no restore to undo")]
    NothingToUndo,
    #[error("the hosts have no restore to continue")]
    NothingToContinue,
    #[error("{restore} has {members} members, and too few of their hosts are left for a quorum")]
    RestoreStranded { restore: String, members: usize },
    #[error("no member served before {restore}, so clients would have no cluster")]
    NoneServedBefore { restore: String },
    #[error(
        "only {present} of the {voters} members from before {restore} are among the hosts with their data: no quorum"
    )]
    TooFewFromBefore { restore: String, present: usize, voters: usize },
    #[error("the member {outsider} is not among the hosts, and would go on serving other data")]
    OutsiderWouldServe { outsider: String },
    #[error("the host does not have the restored data")]
    RestoredDataMissing { host: String },
    #[error("member `{host}` has {keys} keys with hash {hash:08x}, the backup {backup_keys} with {backup_hash:08x}")]
    UnlikeBackup { host: String, keys: u64, hash: u32, backup_keys: u64, backup_hash: u32 },
    #[error("{problem}")]
    RestoredDataDiffers { problem: Problem },

    // Members.
    #[error("its member is down, but nothing says that its data is damaged")]
    DownWithData { host: String, data_dir: String, other_unit: Option<String> },
    #[error("the member has no unit")]
    NoUnit,
    #[error("no member is set up on it")]
    NothingToStart,
    #[error("no vote yet: `{}` joined as a learner", .hosts.join("`, `"))]
    OnlyLearners { hosts: Vec<String> },
    #[error("no member answers")]
    NoMemberAnswers,
    #[error("the host does not say when it booted")]
    BootTimeUnknown,
    #[error("cannot take a snapshot: {why}")]
    NoSnapshot { why: String },
    /// What a check of the members' databases has found, one sentence each.
    #[error("{}", .findings.join("\n    "))]
    Unsound { findings: Vec<String>, step: FirstStep },

    // Space.
    #[error("{} are free on {mount}, and {} needs {}", human_bytes(*.free), if *.for_restore { "the restore" } else { "a new member" }, human_bytes(*.needed))]
    NoDiskSpace { mount: String, free: u64, needed: u64, for_restore: bool },
    #[error("the cluster refuses writes: the database of `{host}` still has {} of a quota of {}", human_bytes(*.size), human_bytes(*.quota))]
    StillFull { host: String, size: u64, quota: u64, of_live_keys: bool },
    #[error("the cluster refuses writes, and member `{host}` does not have its new quota yet")]
    OldQuota { host: String },

    // Versions.
    #[error("no member runs, so their data cannot be compared or saved before {change}")]
    NoneRuns { change: String },
    #[error("the cluster runs etcd {kept}, but the inventory has {written}, like the program on `{host}`")]
    StrayVersion { host: String, kept: Version, written: Version },
    #[error("etcd {old} is too old to be taken over one member at a time")]
    TooOldToRoll { old: Version, target: Version, file: String },
    #[error("not all members are stopped with a log that can be read")]
    OldMembersNotStopped,
    #[error("the cluster version is {cluster}, and etcd {old} refuses to start with it")]
    BelowClusterVersion { old: Version, cluster: Version, can_downgrade: bool },
    #[error("the members run different versions")]
    VersionsDiffer { newest: Version, is_ahead: bool },

    // Certificates.
    #[error("`{host}` has to move to the present host layout")]
    OldLayout { host: String },
    #[error("the inventory has another address for `{host}`")]
    AddressPending { host: String },
    #[error("no host has a member")]
    NoMembers,
    #[error("the members use no certificates")]
    NoCertificates,
    #[error("the members' certificates are managed elsewhere")]
    ExternalCertificates,
    #[error("host `{host}` could not be observed")]
    HostWouldMissChange { host: String, can_remove: bool },
    #[error("the inventory lacks the member `{name}`, which would not get the change")]
    OutsiderWouldMissChange { name: String },
    #[error("`etcd-ha restore --undo` would return to the old units, with the certificates that they accept")]
    UndoWouldTrustOld,
    #[error("the rotation is being aborted")]
    Aborting,
    #[error("the clients' new files are not written yet")]
    ClientFilesMissing,
    #[error("the members are changing to the new CA already")]
    Switching,
    #[error("the member on `{host}` has a certificate of the new CA already")]
    HasNewCertificate { host: String },
    /// `since` names the last change of the certificates that the folder lacks.
    #[error("the rotation that is under way in the PKI folder was aborted{since}")]
    RotationWasAborted { since: String },
    #[error("the member on `{host}` has finished the rotation that is under way in the PKI folder{since}")]
    RotationWasFinished { host: String, since: String },
    #[error("the member on `{host}` trusts another CA than the one in the PKI folder{since}")]
    OtherCa { host: String, since: String, folder: RightFolder },
    #[error("the PKI folder is missing or has no CA, but the member on `{host}` trusts one already{since}")]
    MissingCa { host: String, since: String, folder: Box<RightFolder> },
    #[error(
        "its last change was to the CA, the revoked certificates or the name that peers need, which a rollback does not undo"
    )]
    TrustChanged,
    #[error("another PKI folder has begun a rotation{since}")]
    OtherRotation { since: String },
}

/// The PKI folder that has the members' CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RightFolder {
    /// One that has begun a rotation.
    Rotating,
    At(PathBuf),
    /// A later copy of this one.
    Newer,
    /// The one with which the cluster was created.
    Original,
}
