//! The steps and the exit status for each obstacle.

use super::steps::{
    Joint::{Also, And, Or, OrElse, Sentence},
    Refusal,
};
use crate::cause::{Cause, Obstacle};
use crate::command::Command;
use common::error::ExitStatus::{Failed, Unhealthy};
use model::host::OLD_DATA;

impl From<Obstacle> for Refusal {
    fn from(obstacle: Obstacle) -> Self {
        let refusal = Self::of(Cause::Obstacle(obstacle.clone().into()));
        match obstacle {
            Obstacle::DownWithData { host, data_dir, other_unit } => {
                advise_start(refusal, &host, &data_dir, other_unit)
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
        }
    }
}

pub(super) fn deploy_first(refusal: Refusal) -> Refusal {
    refusal.run(Also, "complete that with ", Command::DEPLOY, " first")
}

fn advise_start(refusal: Refusal, host: &str, data_dir: &str, other_unit: Option<String>) -> Refusal {
    let stop = other_unit
        .map(|unit| format!("`etcd-ha exec {host} -- systemctl disable --now {unit}`, then "))
        .unwrap_or_default();
    refusal.command(Command::Start(vec![host.to_owned()]), " starts it").text(
        And,
        format!(
            "`etcd-ha explain` says why it is down. To replace it nevertheless, move its data \
                     aside first: {stop}`etcd-ha exec {host} -- mv {data_dir}/member {data_dir}/{OLD_DATA}1`"
        ),
    )
}
