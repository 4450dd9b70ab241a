//! The causes that only stand in the way of a request. No diagnosis reports them.

use common::text::human_bytes;
use model::cluster::gate::FirstStep;
use semver::Version;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "cluster.")]
pub enum Obstacle {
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
}
