//! Why a member or its host cannot be changed, restarted or maintained.

use super::steps::Joint::{Also, OrElse};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::Command;
use crate::fitness::take_edits_back;
use model::inventory::KeyChange;
use semver::Version;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "change.")]
pub enum ChangeObstacle {
    #[error("`{host}` was deployed with another `{key}` ({change}), which cannot change: {why}")]
    FixedKey { host: String, key: String, change: String, why: String, old: String },
    #[error("`{host}` was deployed with other values, which cannot change ({}): it would leave the member behind", list_edits(.edits))]
    FixedKeys { host: String, edits: Vec<KeyChange> },
    #[error("etcd-ha does not install etcd {version}")]
    VersionTooOld { version: Version },
    #[error("the upgrade to etcd {version} stops over at {stopover}, which all members have to run \
                 first, but `--limit` excludes {}", .hosts.join(", "))]
    StopoverLimited { version: Version, stopover: Version, hosts: Vec<String> },
    #[error("the cluster has {keys}, with which etcd 3.6 does not start")]
    V2Keys { keys: String },
    #[error("no member can be asked for the size of its database")]
    SizesUnknown,
    #[error("etcd-ha runs on this host, so it could not run the tasks after `reboot`")]
    ControllerReboots,
    #[error(
        "on this host, `{units}` is {unit} or stops it; outside a rolling play, this could stop \
                 all members at once"
    )]
    StopsAllMembers { units: String, unit: String },
    #[error("a cluster of {members} cannot do without a member")]
    TooSmallForDrill { members: usize },
    #[error("in etcd {version}, a crash during a defragmentation can corrupt data")]
    UnsafeDefragmentation { version: String },
    #[error("{free} are free on {mount}, and the defragmentation needs {needed}")]
    NoSpaceToDefragment { free: String, needed: String, mount: String },
    #[error("{why}")]
    OtherClusterNeedsHost { why: String, host: String },
    #[error("systemd gives every service on the host `{variable}`, which changes etcd's options")]
    DefaultEnvironment { variable: String },
    #[error("`stop --limit` stops one member, not {hosts}; nothing was changed")]
    StopsSeveral { hosts: String },
    #[error("this run would create a new, empty cluster, but {signs}")]
    EmptyTwin { signs: String, restore_line: Option<String> },
    #[error(
        "this run would create a new, empty cluster, but this cluster has served before; its clients would find none of their keys"
    )]
    HasServed,
    #[error("this run would create a new, empty cluster, but {problem}")]
    BackupsUnknown { problem: String, list_line: String },
    #[error("`{newest}` has the newest log, and has not come up; the others could outvote it")]
    NewestLogNotUp { newest: String, others: Vec<String> },
    #[error("`{host}` has kubeadm, whose `reset` empties the member's data folder `{folder}`")]
    DataFolderOfKubeadm { host: String, folder: String },
    #[error(
        "this machine's clock is {difference} {direction} that of all hosts, so new certificates would not be valid"
    )]
    WrongClock { difference: String, direction: &'static str },
    #[error("the new CA is not valid before {start}, since it was made with a wrong clock")]
    NewCaNotValidYet { start: String },
}

const CHANGE_WITH_OUTAGE: &str = "To change it with an outage, stop the clients, and run `etcd-ha backup` and \
    `etcd-ha destroy --data` with the old value, then `etcd-ha restore FILE --other-cluster` with the new one";

fn list_edits(edits: &[KeyChange]) -> String {
    edits.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

impl From<ChangeObstacle> for Refusal {
    fn from(obstacle: ChangeObstacle) -> Self {
        let refusal = Self::of(Cause::ChangeObstacle(obstacle.clone().into()));
        match obstacle {
            // The usual cause is a copy of another cluster's inventory, and that cluster must not be destroyed.
            ChangeObstacle::FixedKey { key, host, old, .. } if key == "cluster" => refusal.text(
                Also,
                format!(
                    "check `hosts` in the inventory: `{host}` belongs to cluster `{old}`. If you mean that cluster, \
                     set `cluster` back to `{old}`"
                ),
            ),
            ChangeObstacle::FixedKey { key, old, .. } => {
                refusal.text(Also, format!("set `{key}` back to `{old}`. {CHANGE_WITH_OUTAGE}"))
            }
            ChangeObstacle::FixedKeys { edits, .. } => {
                refusal.text(Also, format!("{}. {CHANGE_WITH_OUTAGE}", take_edits_back(&edits)))
            }
            ChangeObstacle::VersionTooOld { .. } => {
                refusal.text(Also, format!("set `etcd.version` to {} or later", etcd::version::oldest()))
            }
            ChangeObstacle::StopoverLimited { stopover, .. } => refusal.text(Also, "omit `--limit`").run(
                OrElse,
                "upgrade to the intermediate version first: ",
                Command::Upgrade(stopover),
                "",
            ),
            ChangeObstacle::V2Keys { .. } => refusal.text(
                Also,
                "move their clients to the v3 API, and delete the keys while `enable-v2: true` is in \
                 `etcd.settings`; or give them up with `v2-deprecation: write-only-skip-check` there",
            ),
            ChangeObstacle::ControllerReboots => {
                refusal.text(Also, "leave the host out with `--limit`, or run the playbook from another machine")
            }
            ChangeObstacle::SizesUnknown => {
                refusal.text(Also, "`etcd-ha explain` checks all members, and names what to repair first")
            }
            ChangeObstacle::StopsAllMembers { .. } => refusal.text(Also, USE_GATED_TASKS),
            ChangeObstacle::TooSmallForDrill { .. } => refusal.text(Also, "three members can spare one"),
            ChangeObstacle::UnsafeDefragmentation { .. } => {
                refusal.text(Also, "upgrade first; `etcd-ha upgrade` lists the versions")
            }
            ChangeObstacle::NoSpaceToDefragment { .. } => {
                refusal.text(Also, "etcd copies its database for that; free some space there")
            }
            ChangeObstacle::OtherClusterNeedsHost { host, .. } => refusal.text(
                Also,
                format!(
                    "repair that cluster first: `etcd-ha explain` with its inventory names the cause. If it \
                 is healthy, run `etcd-ha stop --limit {host}` with its inventory, and then reboot only \
                 this host"
                ),
            ),
            ChangeObstacle::DefaultEnvironment { .. } => refusal.text(
                Also,
                "remove it from `DefaultEnvironment=` in /etc/systemd/system.conf and its drop-ins, run \
                 `systemctl daemon-reexec` on the host, then deploy again; options of etcd belong into \
                 the inventory's `etcd.settings`",
            ),
            ChangeObstacle::EmptyTwin { restore_line, .. } => {
                let restore = restore_line.unwrap_or_else(|| "etcd-ha restore FILE".to_owned());
                let advice = format!(
                    "to move a cluster that runs, keep its hosts in the inventory, and use `etcd-ha replace HOST --with \
                     NAME=ADDRESS` for each. If its hosts are lost, `{restore}` brings the data back. \
                     `etcd-ha deploy --new-cluster` starts without the data"
                );
                refusal.text(Also, advice)
            }
            ChangeObstacle::HasServed => refusal.text(
                Also,
                "if the hosts were reinstalled, mount their data disks, or bring the data back with `etcd-ha restore FILE`. \
                 `etcd-ha deploy --new-cluster` starts without the data",
            ),
            ChangeObstacle::BackupsUnknown { list_line, .. } => refusal.text(
                Also,
                format!(
                    "`{list_line}` says why. If the cluster has never had data, `etcd-ha deploy --new-cluster` goes on \
                     without the search"
                ),
            ),
            ChangeObstacle::NewestLogNotUp { newest, others } => {
                refusal.text(Also, "wait for it, or have `etcd-ha explain` say why it hangs").command(
                    Command::Start(others),
                    &format!(" starts the others, and loses any writes that only {newest} has"),
                )
            }
            ChangeObstacle::DataFolderOfKubeadm { .. } => {
                refusal.text(Also, "give that host another `paths.data`, such as `/var/lib/etcd-ha`")
            }
            ChangeObstacle::WrongClock { .. } => refusal.text(Also, "correct the clock, and run the command again"),
            ChangeObstacle::NewCaNotValidYet { .. } => {
                refusal.command(Command::Rotate(pki::Stage::Abort), " drops it, after which a new rotation can begin")
            }
            ChangeObstacle::StopsSeveral { .. } => refusal
                .text(Also, "while one member is down, the others have to run")
                .command(Command::STOP, " stops the whole cluster"),
        }
    }
}

pub const USE_GATED_TASKS: &str = "use the tasks `start`, `restart` or `stop`, or a play with `mode: rolling`";
