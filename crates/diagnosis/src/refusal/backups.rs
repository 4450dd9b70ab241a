//! Why a backup cannot be taken, rewound, or used to put keys back.

use super::steps::Joint::Also;
use super::steps::Refusal;
use crate::cause::Cause;
use common::error::ExitStatus::Unhealthy;
use common::text::human_bytes;
use common::words::quoted;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "backup.")]
pub enum BackupObstacle {
    #[error("{candidates}")]
    LatestInDoubt { candidates: String },
    #[error("no backup has the cluster's {keys}, since etcd's snapshots lack the v2 store")]
    LacksV2Keys { keys: String },
    #[error("{why}")]
    OtherEncryption { why: String },
    #[error("`{backup}` is a backup of another cluster: {why}")]
    KeysOfOtherCluster { backup: String, why: String },
    #[error("Kubernetes is still deleting the namespace {}, and would delete the keys again", quoted(.name))]
    NamespaceTerminating { name: String },
    #[error("the namespace {} was being deleted when the backup was taken", quoted(.name))]
    NamespaceWasTerminating { name: String },
    #[error("Kubernetes is still deleting the definition {}, and would delete the keys again", quoted(.name))]
    DefinitionTerminating { name: String },
    #[error("the definition {} was being deleted in this backup, so Kubernetes would delete all its \
                 objects", quoted(.name))]
    DefinitionWasTerminating { name: String },
    #[error("the database has no room for {} more", human_bytes(*.bytes))]
    NoRoomForKeys { bytes: u64 },
    #[error("a rewind needs etcd 3.5 or later, and the members run {version}")]
    TooOldToRewind { version: String },
    #[error("times cannot be used: `backup.rewind` was off at that time, or no host with time marks answers")]
    NoTimeMarks,
    #[error("the members have noted times only since {since}")]
    BeforeTimeMarks { since: String },
    #[error("the members have noted no time between {since} and {until}")]
    GapInTimeMarks { since: String, until: String },
    #[error("{}", .problems.join("\n    "))]
    MomentOutOfReach { problems: Vec<String> },
    #[error("{}", .problems.join("\n    "))]
    NoPast { problems: Vec<String> },
    #[error("the members belong to several clusters: {clusters}")]
    SeveralClusters { clusters: String },
    #[error("{why}")]
    BadSource { why: String },
    #[error("a backup needs a member that is up to date:\n    {}", .states.join("\n    "))]
    NoSource { states: Vec<String> },
    #[error("cannot take a snapshot: the members belong to several clusters, and none has the most")]
    NoMainCluster,
    #[error("cannot see before revision {before}, because {}", .causes.join("\n    "))]
    Unseen { before: i64, causes: Vec<String>, is_fixable: bool },
}

impl From<BackupObstacle> for Refusal {
    fn from(obstacle: BackupObstacle) -> Self {
        let refusal = Self::of(Cause::BackupObstacle(obstacle.clone().into()));
        match obstacle {
            BackupObstacle::LatestInDoubt { .. } => refusal.text(Also, NAME_THE_BACKUP),
            BackupObstacle::LacksV2Keys { .. } => refusal.text(
                Also,
                "move their clients to the v3 API and delete the keys, or accept this with `backup: { without_v2_keys: true }`",
            ),
            BackupObstacle::OtherEncryption { .. } => refusal.text(
                Also,
                "an API server that cannot read one value lists none of that kind; make sure that its \
                 EncryptionConfiguration has the backup's provider and key, then add \
                 `--other-encryption`",
            ),
            BackupObstacle::KeysOfOtherCluster { .. } => refusal
                .text(Also, "check the file and the inventory; `--other-cluster` puts its keys back nevertheless"),
            BackupObstacle::NamespaceTerminating { .. } => {
                refusal.text(Also, "run this again once `kubectl get namespaces` no longer lists it")
            }
            BackupObstacle::NamespaceWasTerminating { .. } => {
                refusal.text(Also, "name an earlier one: `etcd-ha backup list` shows them")
            }
            BackupObstacle::DefinitionTerminating { .. } => {
                refusal.text(Also, "run this again once `kubectl get crds` no longer lists it")
            }
            BackupObstacle::DefinitionWasTerminating { .. } => refusal
                .text(Also, "name an earlier backup: `etcd-ha backup timeline` prints the command that makes one"),
            BackupObstacle::NoRoomForKeys { .. } => {
                refusal.text(Also, "`etcd-ha usage` shows what fills it, and the commands that free space")
            }
            BackupObstacle::TooOldToRewind { .. } => {
                refusal.text(Also, "`etcd-ha backup put-back` gets keys back from the last backup")
            }
            BackupObstacle::NoTimeMarks => refusal.text(Also, BY_REVISION),
            BackupObstacle::BeforeTimeMarks { .. } => refusal.text(Also, BY_REVISION),
            BackupObstacle::GapInTimeMarks { .. } => {
                refusal.text(Also, format!("give `--at` the earlier time, or else {BY_REVISION}"))
            }
            BackupObstacle::MomentOutOfReach { .. } => refusal.text(
                Also,
                "`etcd-ha backup timeline` shows what is within reach, and `--backups TARGET` names \
                 another place with backups",
            ),
            BackupObstacle::NoPast { .. } => {
                refusal.text(Also, "`etcd-ha backup list` shows the backups, and `etcd-ha explain` what to repair")
            }
            BackupObstacle::SeveralClusters { .. } => {
                refusal.text(Also, "choose one with `etcd-ha backup --from HOST`")
            }
            BackupObstacle::BadSource { .. } => refusal.text(
                Also,
                "that member is stale or damaged; `etcd-ha backup --from HOST` takes the backup from \
                 another one",
            ),
            BackupObstacle::NoSource { .. } => refusal.with_exit(Unhealthy).text(
                Also,
                "`etcd-ha explain` says what to repair, and whether a recovery is needed; \
                 `etcd-ha backup --unconfirmed` saves a copy of the best data folder",
            ),
            BackupObstacle::Unseen { is_fixable: true, .. } => {
                refusal.text(Also, "correct that, and run the same command again")
            }
            BackupObstacle::Unseen { is_fixable: false, .. } => refusal
                .text(Also, "`--backups TARGET` names another place with backups")
                .text(Also, "with `backup: { rewind: true, schedule: hourly }`, the members keep more of the past"),
            BackupObstacle::NoMainCluster => refusal.text(
                Also,
                "save each with `etcd-ha backup --from HOST`, and continue without a snapshot: \
                 `--no-snapshot`",
            ),
        }
    }
}

pub const NAME_THE_BACKUP: &str = "name the backup instead of `latest`; `etcd-ha backup list` shows all";
const BY_REVISION: &str = "`etcd-ha backup timeline` shows the revision for `--before-revision`";
