//! Refusals because of a data directory.

use super::steps::{
    Joint::{Also, Or, Sentence},
    Refusal,
};
use crate::cause::Cause;
use crate::command::Command;
use model::cluster::bootstrap::{BootstrapError, DataProblem, STALE_INVENTORY};

/// The step before data is moved. Most units start etcd again and again, and one that finds no data serves an empty cluster.
const STOP_FIRST: &str = "stop and disable any unit of etcd there";

impl From<BootstrapError> for Refusal {
    fn from(error: BootstrapError) -> Self {
        let refusal = Self::of(Cause::DataDir(error.clone().into()));
        let BootstrapError { host, data_dir, problem } = &error;
        let replace = Command::Replace(host.clone());
        match problem {
            DataProblem::Gone(_) => advise_mount_or_restore(refusal, data_dir),
            DataProblem::Mismatch(_) => advise_on_other_id(refusal, host, data_dir),
            DataProblem::Stray { .. } => {
                refusal.command(replace, " puts that data aside, and has the other members send theirs")
            }
            DataProblem::Lost { quorum: true, .. } => refusal.text(Also, "if the disk is not mounted, mount it").run(
                Also,
                "if the data is gone, ",
                replace,
                " has the other members send it again",
            ),
            DataProblem::Removed { forced_by: Some(other), .. } => advise_on_forced_cluster(refusal, other),
            DataProblem::Removed { .. } => refusal
                .command(replace, " puts the old data aside, and adds a new member")
                .text(Or, "take the host out of the inventory"),
            DataProblem::Retired => refusal.text(Also, STALE_INVENTORY),
            DataProblem::OtherName { was, .. } => refusal.text(
                Also,
                format!(
                    "check that this is the right inventory; if only the name was changed, set `cluster` \
                     to `{was}`"
                ),
            ),
            DataProblem::Moved { what, was, .. } if problem.moves_data() => refusal.text(
                Also,
                format!(
                    "set the inventory's {what} to `{was}` again: a deploy does not move a member. To get \
                     another folder, move one host at a time, and only once the one before is back: \
                     `etcd-ha remove HOST`, add the host again with the new `paths` under that host, then \
                     `etcd-ha replace HOST`"
                ),
            ),
            DataProblem::Moved { what, was, .. } => refusal
                .text(Also, format!("set the inventory's {what} to `{was}` again: a deploy does not move a member")),
            DataProblem::NotEtcd => refusal.text(
                Also,
                format!(
                    "a deploy never deletes data: look at `{data_dir}` on `{host}`. Set another \
                     `paths.data`; or {STOP_FIRST}, and then move the folder aside"
                ),
            ),
            DataProblem::Different { .. } => refusal.text(
                Also,
                format!(
                    "leave every data dir as it is, and check the addresses in the inventory: `{host}` \
                     may be a host of another cluster. If all hosts are this cluster's, `etcd-ha recover \
                     --from HOST` gives them the data of that one"
                ),
            ),
            DataProblem::Foreign(_) => refusal.text(
                Also,
                format!(
                    "to keep that cluster, `etcd-ha adopt` writes an inventory for it, with which \
                     `restore` works, too; a deploy never deletes data: if the member on `{host}` is no \
                     longer needed, {STOP_FIRST}, then move `{data_dir}` aside and run again"
                ),
            ),
            DataProblem::KeptDisk(_) => advise_takeover(refusal, host, data_dir),
            DataProblem::Unrecorded { other_host, .. } => refusal.text(
                Also,
                format!(
                    "leave `{data_dir}` on `{host}` as it is, and restore `active/etcd.conf` in its \
                     config folder; without a backup, copy that of `{other_host}` (`active` links to a \
                     folder in `generations`). The next deploy writes the rest"
                ),
            ),
            DataProblem::Abandoned(_) => refusal.text(
                Also,
                format!(
                    "no data was ever written to it: {STOP_FIRST}, then move `{data_dir}` on `{host}` \
                     aside and run again, or restore the inventory"
                ),
            ),
            DataProblem::OtherMember { .. } => refusal.text(
                Also,
                format!(
                    "leave `{data_dir}` on `{host}` as it is; `etcd-ha explain` says whether that is the only copy"
                ),
            ),
            DataProblem::SameMember { .. } => refusal.text(
                Also,
                format!(
                    "do not start either: one of the data dirs is a copy; {STOP_FIRST}, then move the \
                     copy aside"
                ),
            ),
            DataProblem::Lost { quorum: false, .. } => refusal.text(
                Also,
                format!(
                    "leave every data dir as it is. If the disk is not mounted, mount it at `{data_dir}`; \
                     `etcd-ha explain` says which members to bring back first"
                ),
            ),
        }
    }
}

fn advise_mount_or_restore(refusal: Refusal, data_dir: &str) -> Refusal {
    refusal
        .text(Also, format!("check that the data disk is mounted at `{data_dir}`"))
        .run(Also, "if the data is gone, ", Command::restore_latest(), " restores a backup")
        .text(
            Sentence,
            "to create a new, empty cluster instead, remove the link `active` from every host's \
                     config folder, and run again",
        )
}

fn advise_on_other_id(refusal: Refusal, host: &str, data_dir: &str) -> Refusal {
    refusal
        .run(
            Also,
            "if the cluster was restored from a snapshot, run ",
            Command::DEPLOY,
            " first: it records the new ID",
        )
        .text(
            Sentence,
            format!("otherwise `{data_dir}` on `{host}` may be the only good copy of another cluster's data"),
        )
}

fn advise_on_forced_cluster(refusal: Refusal, other: &str) -> Refusal {
    refusal
        .text(
            Also,
            format!(
                "leave every data dir as it is: `{other}` turns most members away, as after \
                     `--force-new-cluster`"
            ),
        )
        .run(
            Sentence,
            "if that was a mistake, ",
            Command::Stop(vec![other.to_owned()]),
            " lets them form their cluster again, without the writes that it has acknowledged since",
        )
        .text(Sentence, format!("replace them only if `{other}` has the right data"))
}

fn advise_takeover(refusal: Refusal, host: &str, data_dir: &str) -> Refusal {
    refusal.run(Also, "if the hosts have got new systems, ", Command::TakeOver, " installs etcd around that data").text(
        Sentence,
        format!("a deploy never deletes data: if it is no longer needed, move `{data_dir}` on `{host}` aside"),
    )
}
