//! The steps and the exit status for each obstacle.

use super::steps::{
    Joint::{Also, And, Or, OrElse, Sentence},
    Refusal,
};
use crate::cause::{Cause, Obstacle, RightFolder};
use crate::command::Command;
use common::error::ExitStatus::{Failed, Unhealthy};
use model::cluster::bootstrap::STALE_INVENTORY;
use model::host::OLD_DATA;
use pki::Stage;

impl From<Obstacle> for Refusal {
    fn from(obstacle: Obstacle) -> Self {
        let refusal = Self::of(Cause::Obstacle(obstacle.clone().into()));
        match obstacle {
            Obstacle::DataDiffers => {
                refusal.text(Also, "`etcd-ha explain` compares them, and `--from HOST` names the one to keep")
            }
            Obstacle::HasQuorum => refusal.command(Command::Repair, " brings back a lost member, or names the way"),
            Obstacle::OnlyRemovedHosts => refusal.text(Also, STALE_INVENTORY),
            Obstacle::NoSurvivor | Obstacle::NoDataOn { .. } => refusal
                .text(Also, "mount the data disks if they are missing")
                .run(Also, "otherwise ", Command::restore_latest(), " restores the last backup"),
            Obstacle::LogsNotComparable => refusal
                .text(Also, "`etcd-ha explain` checks all members, and `--from HOST` names the one to recover from"),
            Obstacle::QuorumCanReturn { best, have_moved, .. } => {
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
            Obstacle::MayHaveOwnWrites { .. } => {
                refusal.command(Command::Repair, " lists the choices").text(And, "`--from HOST` names the data to keep")
            }
            Obstacle::WritesSinceCopy { .. } => refusal.text(Also, "the members keep their data").run(
                Also,
                "to replace the data nevertheless, run ",
                Command::STOP,
                " first",
            ),
            Obstacle::QuorumIsBack => refusal.command(Command::UNDO, " takes back what was begun"),
            Obstacle::NothingToUndo => refusal.command(Command::RESTORE_FILE, " begins one"),
            Obstacle::NothingToContinue => refusal
                .command(Command::RESTORE_FILE, " begins one, and goes on with one that has stopped no member yet"),
            Obstacle::RestoreStranded { .. } => refusal.text(Also, "bring them back").run(
                OrElse,
                "begin a new restore on the hosts that are left: ",
                Command::RESTORE_FILE,
                "",
            ),
            Obstacle::NoneServedBefore { .. } => {
                refusal.text(Also, "if the lost hosts are back, put them into the inventory, and add `--allow-outage`")
            }
            Obstacle::TooFewFromBefore { .. } => {
                refusal.text(Also, "put their hosts back into the inventory").or_restore_snapshot_from_before()
            }
            Obstacle::OutsiderWouldServe { outsider } => refusal.text(Also, "add it to the inventory").run(
                OrElse,
                "remove it first: ",
                Command::Remove(outsider),
                "",
            ),
            Obstacle::RestoredDataMissing { host } => refusal
                .text(Also, format!("mount its disks. If they are lost, add `--without {host}`"))
                .run(OrElse, "begin anew: ", Command::RESTORE_FILE_AGAIN, ""),
            Obstacle::UnlikeBackup { .. } => unseen(refusal),
            Obstacle::RestoredDataDiffers { .. } => unseen(refusal).with_exit(Unhealthy),
            Obstacle::DownWithData { host, data_dir, other_unit } => {
                let stop = other_unit
                    .map(|unit| format!("`etcd-ha exec {host} -- systemctl disable --now {unit}`, then "))
                    .unwrap_or_default();
                refusal.command(Command::Start(vec![host.clone()]), " starts it").text(
                    And,
                    format!(
                        "`etcd-ha explain` says why it is down. To replace it nevertheless, move its data \
                     aside first: {stop}`etcd-ha exec {host} -- mv {data_dir}/member {data_dir}/{OLD_DATA}1`"
                    ),
                )
            }
            Obstacle::NoUnit => {
                refusal.command(Command::TakingOver(Command::Repair.into()), " installs etcd-ha's unit")
            }
            Obstacle::NothingToStart => refusal.with_exit(Failed).command(Command::DEPLOY, " sets it up"),
            Obstacle::OnlyLearners { .. } => {
                refusal.with_exit(Unhealthy).command(Command::DEPLOY, " gives it one, once it has all data")
            }
            Obstacle::NoMemberAnswers => refusal
                .with_exit(Unhealthy)
                .text(Also, "`etcd-ha explain` says why")
                .command(Command::Destroy, " removes the whole cluster"),
            Obstacle::BootTimeUnknown => {
                refusal.with_exit(Failed).command(Command::RebootAll, " reboots it in any case")
            }
            Obstacle::NoSnapshot { .. } => refusal
                .run(Also, "start a member (", Command::START, ", `etcd-ha health`)")
                .text(OrElse, "continue without a snapshot: `--no-snapshot`"),
            Obstacle::Unsound { step, .. } => refusal.with_exit(Unhealthy).first(step),
            Obstacle::NoDiskSpace { for_restore, .. } => {
                let refusal = refusal.text(Also, "free some space");
                if for_restore {
                    refusal.command(Command::DiscardOld, " deletes the data that earlier restores replaced")
                } else {
                    refusal.text(Also, "the old data is kept beside the new")
                }
            }
            Obstacle::StillFull { size, of_live_keys, .. } => {
                let refusal = refusal.with_exit(Unhealthy);
                if of_live_keys {
                    refusal
                        .text(Also, "live keys fill it")
                        .raise_quota(Sentence, size)
                        .text(Or, "delete keys, and run `etcd-ha maintain` again")
                        .text(Sentence, "`etcd-ha usage` shows the largest prefixes")
                } else {
                    refusal.command(Command::Maintain, " without `--limit` defragments all members")
                }
            }
            Obstacle::OldQuota { .. } => {
                refusal.with_exit(Unhealthy).run(Also, "run ", Command::DEPLOY, " for all members, without `--limit`")
            }
            Obstacle::NoneRuns { .. } => refusal
                .run(
                    Also,
                    "start the members with their current version (",
                    Command::START,
                    "), then run the same command again",
                )
                .text(Or, "continue without a comparison and a snapshot: `--no-snapshot`"),
            Obstacle::StrayVersion { kept, written, .. } => refusal
                .text(Also, format!("set `etcd.version` to {kept}"))
                .run(Or, "upgrade all members: ", Command::TakingOver(Command::Upgrade(written).into()), ""),
            Obstacle::TooOldToRoll { target, file, .. } => Refusal { file: Some(file), ..refusal }
                .command(
                    Command::UpgradeAtOnce(target),
                    " stops all members and moves the data; `etcd-ha restore --undo` leads back",
                )
                .text(Sentence, "without an outage, upgrade it to 3.3 by hand first"),
            Obstacle::OldMembersNotStopped => refusal.command(Command::START, " starts the old members again"),
            Obstacle::BelowClusterVersion { old, can_downgrade, .. } => {
                if can_downgrade {
                    refusal
                        .text(Also, "a rollback cannot cross a minor version")
                        .command(Command::Downgrade(old), " returns, and keeps all data")
                } else {
                    refusal.text(
                        Also,
                        "install a newer patch release of the current version instead; only a restore of the \
                     snapshot from before the upgrade leads back, and loses all later writes",
                    )
                }
            }
            Obstacle::VersionsDiffer { newest, is_ahead } => {
                if is_ahead {
                    refusal.run(Also, "complete the upgrade first: ", Command::Upgrade(newest), "")
                } else {
                    deploy_first(refusal)
                }
            }
            Obstacle::OldLayout { .. } | Obstacle::AddressPending { .. } => deploy_first(refusal),
            Obstacle::NoMembers => refusal.command(Command::DEPLOY, " creates the cluster, with its certificates"),
            Obstacle::NoCertificates => refusal.text(Also, "`tls: { clients: both }` and `etcd-ha deploy` add them"),
            Obstacle::ExternalCertificates => refusal.text(Also, "renew the files of `certificates`, and deploy").run(
                Also,
                "after ",
                Command::Rotate(Stage::Trust),
                ", etcd-ha issues them",
            ),
            Obstacle::HostWouldMissChange { host, can_remove } => {
                let refusal = refusal.with_exit(Failed).text(Also, "every member has to get the change");
                if can_remove {
                    refusal.run(
                        Also,
                        &format!("if `{host}` is gone permanently, run "),
                        Command::Remove(host),
                        " first",
                    )
                } else {
                    refusal.text(Also, format!("if `{host}` is gone permanently, `--allow-outage` goes on without it"))
                }
            }
            Obstacle::OutsiderWouldMissChange { .. } => {
                refusal.text(Also, "add its host to the inventory").run(OrElse, "remove it with ", Command::Prune, "")
            }
            Obstacle::UndoWouldTrustOld => refusal.run(Also, "give that up first: ", Command::DiscardOld, ""),
            Obstacle::Aborting => refusal.command(Command::Rotate(Stage::Abort), " completes that"),
            Obstacle::ClientFilesMissing => refusal.run(Also, "run ", Command::Rotate(Stage::Trust), " first"),
            Obstacle::Switching | Obstacle::HasNewCertificate { .. } => {
                refusal.run(Also, "go on with ", Command::Rotate(Stage::Switch), "")
            }
            Obstacle::RotationWasAborted { .. } => refusal
                .text(Also, "this folder is an older copy: use the current one")
                .run(OrElse, "end the rotation with ", Command::Rotate(Stage::Abort), ""),
            Obstacle::RotationWasFinished { .. } => refusal.text(
                Also,
                "this folder is an older copy: use the one that finished it or, if that is lost, move \
                     this one away, and run `etcd-ha certs rotate-ca`",
            ),
            Obstacle::OtherCa { folder, .. } => refusal.get_folder(folder),
            Obstacle::MissingCa { folder, .. } => refusal.get_folder(*folder),
            Obstacle::OtherRotation { .. } => refusal.get_folder(RightFolder::Rotating),
            Obstacle::TrustChanged => refusal
                .text(Also, "take other changes back in the inventory, and deploy")
                .command(Command::Rotate(Stage::Abort), " ends a rotation that is under way")
                .text(And, "`etcd-ha certs issue` gives a revoked client a new certificate"),
        }
    }
}

fn unseen(refusal: Refusal) -> Refusal {
    refusal.text(Also, "no client has seen this data").command(Command::UNDO, " returns to the data from before")
}

fn deploy_first(refusal: Refusal) -> Refusal {
    refusal.run(Also, "complete that with ", Command::DEPLOY, " first")
}

impl Refusal {
    /// Adds the alternative to the undo of a restore: the snapshot that the restore has taken first.
    pub(super) fn or_restore_snapshot_from_before(self) -> Self {
        let effect = " restores the snapshot from before, which `etcd-ha backup list` shows";
        self.run(Or, "", Command::RESTORE_FILE, effect)
    }

    fn get_folder(self, folder: RightFolder) -> Self {
        match folder {
            RightFolder::Rotating => self
                .text(Also, "a rotation is under way: use the PKI folder that has begun it")
                .run(Sentence, "if that folder is lost, ", Command::Supersede, " begins one that takes its place"),
            RightFolder::At(path) => self.text(
                Also,
                format!("`{0}` has that CA: write `pki: {{ dir: {0} }}` into the inventory", path.display()),
            ),
            RightFolder::Newer => self.text(
                Also,
                "get the current PKI folder; if that is lost, move this one away, and run `etcd-ha \
                     certs rotate-ca`",
            ),
            RightFolder::Original => self
                .text(Also, "put back the PKI folder with which the cluster was created (`pki.dir`, `pki.ca_cert`)")
                .run(
                    Also,
                    "to change to another CA, or if the folder is lost, run ",
                    Command::Rotate(Stage::Trust),
                    "",
                ),
        }
    }
}
