//! Why a recovery or a restore cannot begin, go on or be undone.

use super::steps::Joint::{Also, And, Or, OrElse, Sentence};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::Command;
use common::error::ExitStatus::Unhealthy;
use model::cluster::bootstrap::STALE_INVENTORY;
use model::cluster::problem::Problem;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "recovery.")]
pub enum RecoveryObstacle {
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
}

impl From<RecoveryObstacle> for Refusal {
    fn from(obstacle: RecoveryObstacle) -> Self {
        let refusal = Self::of(Cause::RecoveryObstacle(obstacle.clone().into()));
        match obstacle {
            RecoveryObstacle::DataDiffers => {
                refusal.text(Also, "`etcd-ha explain` compares them, and `--from HOST` names the one to keep")
            }
            RecoveryObstacle::HasQuorum => {
                refusal.command(Command::Repair, " brings back a lost member, or names the way")
            }
            RecoveryObstacle::OnlyRemovedHosts => refusal.text(Also, STALE_INVENTORY),
            RecoveryObstacle::NoSurvivor | RecoveryObstacle::NoDataOn { .. } => refusal
                .text(Also, "mount the data disks if they are missing")
                .run(Also, "otherwise ", Command::restore_latest(), " restores the last backup"),
            RecoveryObstacle::LogsNotComparable => refusal
                .text(Also, "`etcd-ha explain` checks all members, and `--from HOST` names the one to recover from"),
            RecoveryObstacle::QuorumCanReturn { best, have_moved, .. } => {
                let refusal = if have_moved {
                    refusal.run(Also, "their addresses have changed: ", Command::DEPLOY, " connects them again")
                } else {
                    refusal
                        .command(Command::START, " starts those that are stopped")
                        .text(And, "`etcd-ha explain` says what else they need")
                };
                refusal.text(
                    Sentence,
                    format!("if that fails, or the inventory lacks members, `--from {best}` recovers nevertheless"),
                )
            }
            RecoveryObstacle::MayHaveOwnWrites { .. } => {
                refusal.command(Command::Repair, " lists the choices").text(And, "`--from HOST` names the data to keep")
            }
            RecoveryObstacle::WritesSinceCopy { .. } => refusal.text(Also, "the members keep their data").run(
                Also,
                "to replace the data nevertheless, run ",
                Command::STOP,
                " first",
            ),
            RecoveryObstacle::QuorumIsBack => refusal.command(Command::UNDO, " takes back what was begun"),
            RecoveryObstacle::NothingToUndo => refusal.command(Command::RESTORE_FILE, " begins one"),
            RecoveryObstacle::NothingToContinue => refusal
                .command(Command::RESTORE_FILE, " begins one, and goes on with one that has stopped no member yet"),
            RecoveryObstacle::RestoreStranded { .. } => refusal.text(Also, "bring them back").run(
                OrElse,
                "begin a new restore on the hosts that are left: ",
                Command::RESTORE_FILE,
                "",
            ),
            RecoveryObstacle::NoneServedBefore { .. } => {
                refusal.text(Also, "if the lost hosts are back, put them into the inventory, and add `--allow-outage`")
            }
            RecoveryObstacle::TooFewFromBefore { .. } => {
                refusal.text(Also, "put their hosts back into the inventory").or_restore_snapshot_from_before()
            }
            RecoveryObstacle::OutsiderWouldServe { outsider } => refusal.text(Also, "add it to the inventory").run(
                OrElse,
                "remove it first: ",
                Command::Remove(outsider),
                "",
            ),
            RecoveryObstacle::RestoredDataMissing { host } => refusal
                .text(Also, format!("mount its disks. If they are lost, add `--without {host}`"))
                .run(OrElse, "begin anew: ", Command::RESTORE_FILE_AGAIN, ""),
            RecoveryObstacle::UnlikeBackup { .. } => unseen(refusal),
            RecoveryObstacle::RestoredDataDiffers { .. } => unseen(refusal).with_exit(Unhealthy),
        }
    }
}

fn unseen(refusal: Refusal) -> Refusal {
    refusal.text(Also, "no client has seen this data").command(Command::UNDO, " returns to the data from before")
}

impl Refusal {
    /// Adds the alternative to the undo of a restore: the snapshot that the restore has taken first.
    pub(super) fn or_restore_snapshot_from_before(self) -> Self {
        let effect = " restores the snapshot from before, which `etcd-ha backup list` shows";
        self.run(Or, "", Command::RESTORE_FILE, effect)
    }
}
