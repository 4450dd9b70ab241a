//! Why etcd cannot be installed around the data disks that new systems have kept.

use super::steps::Joint::{Also, Or};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::{Command, Source};
use semver::Version;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "kept-disk.")]
pub enum KeptDiskObstacle {
    #[error("the data disks belong to several clusters")]
    SeveralClusters,
    #[error("a takeover of data disks needs all hosts, since any of them may have the newest data")]
    NotAllHosts,
    #[error("only {disks} of the cluster's {voters} voters have their data, which is no quorum")]
    NoQuorum { disks: usize, voters: usize },
    #[error("the backup {copy} is of a later cluster than the data disks")]
    LaterBackup { copy: String, restore: Command },
    #[error("the data is that of etcd {}.{}, which etcd-ha does not install", .0.major, .0.minor)]
    UnsupportedVersion(Version),
    /// `peer_urls` are those in the database. There are none if it cannot be read.
    #[error("`{data_dir}` on `{host}` may be another cluster's: {}", describe_members(.peer_urls))]
    NotProvenOurs { host: String, data_dir: String, peer_urls: Vec<String> },
}

fn describe_members(peer_urls: &[String]) -> String {
    if peer_urls.is_empty() {
        return "its database cannot be read".to_owned();
    }
    format!("its members are {}", common::text::some_of(peer_urls))
}

impl From<KeptDiskObstacle> for Refusal {
    fn from(obstacle: KeptDiskObstacle) -> Self {
        let refusal = Self::of(Cause::KeptDiskObstacle(obstacle.clone().into()));
        match obstacle {
            KeptDiskObstacle::SeveralClusters => {
                refusal.text(Also, "`etcd-ha explain` lists the copies of the data, the one that loses least first")
            }
            KeptDiskObstacle::NotAllHosts => refusal.text(Also, "bring all hosts back, and run this without `--limit`"),
            KeptDiskObstacle::NoQuorum { .. } => refusal.text(Also, "mount the other disks").run(
                Or,
                "if they are gone, ",
                Command::Restore(Source::Survivor(None), Vec::new()),
                " gives all hosts the data that is left",
            ),
            KeptDiskObstacle::LaterBackup { restore, .. } => refusal
                .run(Also, "", restore, " restores it, and puts the disks' data aside")
                .text(Or, "`etcd-ha recover --from HOST` takes the data of a disk nevertheless"),
            KeptDiskObstacle::UnsupportedVersion(_) => {
                refusal.text(Also, "start the members with their own etcd, and run `etcd-ha adopt`")
            }
            KeptDiskObstacle::NotProvenOurs { host, data_dir, .. } => refusal.text(
                Also,
                format!(
                    "check the addresses in the inventory. If the hosts are right, move `{data_dir}/member` to `{data_dir}/member.old` \
                     on each, and any `paths.wal` aside; `etcd-ha restore` then takes a backup, or `{host}:{data_dir}/member.old/snap/db`"
                ),
            ),
        }
    }
}
