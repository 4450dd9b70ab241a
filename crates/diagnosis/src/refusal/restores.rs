//! Why the cluster's data must not be replaced or deleted.

use super::steps::Joint::{Also, Or, Sentence};
use super::steps::Refusal;
use crate::cause::Cause;
use crate::command::{Command, Source};
use crate::remedy::CHECK_CREDENTIALS;
use common::error::ExitStatus;
use common::text::human_bytes;
use model::cluster::space::setting_for;
use semver::Version;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "restore.")]
pub enum RestoreObstacle {
    #[error("{log_error}; its database alone cannot be used either: {database_error}")]
    SurvivorUnusable { log_error: String, database_error: String },
    #[error("{why}")]
    OldDataUnusable { why: String },
    #[error("`{name}` has data of etcd {series}, which {desired} may not understand")]
    NewerData { name: String, series: String, desired: Version },
    #[error("an earlier verification of `{backup}` found: {reason}")]
    MarkedDamaged { backup: String, reason: String },
    #[error("{host} has {keys}, which the new data would lack")]
    V2KeysWouldBeLost { host: String, keys: String },
    #[error(
        "this machine cannot log in to the backup's data, so it cannot take away the access that the inventory lacks"
    )]
    NoLoginToBackup,
    #[error("the backup has authentication off, and this machine could not log in after turning it on")]
    NoLoginAfterwards,
    #[error("no log from before the restore can be read")]
    NoEarlierLog,
    #[error("etcd {program} on {host} would upgrade the data of 3.{minor}")]
    WouldUpgradeData { program: String, host: String, minor: u64 },
    #[error("the data of `{host}` could not be saved as a backup: {why}")]
    OwnWritesNotSaved { host: String, why: String },
    #[error("{dispute}")]
    OwnWritesUnknown { dispute: String, why: String },
    #[error("the data has {}, so the members would refuse writes", human_bytes(*.size))]
    AboveQuota { size: u64 },
    #[error("the member {host} is not among the hosts, and would go on serving other data")]
    LeftOutAnswers { host: String, is_named: bool },
    #[error("{why}")]
    UnseenQuorum { why: String },
    #[error("{why}")]
    NewerBackup { why: String, name: String },
    #[error("it is not known whether a backup is newer than the data of {name}: {why}")]
    BackupsNotListed { why: String, name: String },
    #[error("`{name}` is not gone: its etcd runs")]
    NotGone { name: String, service: String },
    #[error("{}", .problems.join("\n    "))]
    SilentHosts { hosts: Vec<String>, problems: Vec<String> },
    #[error("{restore} was interrupted, and the latest backup is `{backup}` now")]
    LatestChanged { restore: String, backup: String },
    #[error("{restore} has failed, and the latest backup is `{backup}` now")]
    LatestChangedSinceFailure { restore: String, failed_backup: String, backup: String },
    #[error("{why}")]
    NoPassword { why: String, can_undo: bool },
    #[error("{restore} is complete")]
    Complete { restore: String },
    #[error("`{backup}` is a backup of another cluster: {why}")]
    OtherCluster { backup: String, why: String },
    #[error("the cluster's backups show a change of the CA that the PKI folder lacks")]
    EarlierCa,
    #[error("another run has worked on a restore in the meantime")]
    Overtaken,
    #[error("the host does not have the data from before the restore")]
    NoEarlierData { host: String, joined_later: bool },
    #[error("the restore began with another version")]
    BeganWithOtherVersion { version: String },
    #[error("`{host}` cannot be reached, so it may still serve the data from before a restore")]
    LeftOutSilent { host: String },
    #[error("the etcd on `{host}` answers")]
    ForgottenAnswers { host: String },
    #[error("the etcd there belongs to cluster {there}, not to {here}")]
    DataOfOtherCluster { there: String, here: String },
    #[error("{}", .problems.join("\n    "))]
    NotOurs { problems: Vec<String> },
}

impl From<RestoreObstacle> for Refusal {
    fn from(obstacle: RestoreObstacle) -> Self {
        let refusal = Self::of(Cause::RestoreObstacle(obstacle.clone().into()));
        match obstacle {
            RestoreObstacle::NewerData { series, .. } => {
                refusal.text(Also, format!("set `etcd.version` to a release of {series}"))
            }
            RestoreObstacle::MarkedDamaged { .. } => refusal.text(
                Also,
                "`etcd-ha backup list` shows the other backups; to restore this one nevertheless, copy \
                 it without its manifest",
            ),
            RestoreObstacle::V2KeysWouldBeLost { .. } => refusal.text(
                Also,
                "`--discard-v2-keys` goes on; the old data keeps them until `etcd-ha restore --discard-old`",
            ),
            RestoreObstacle::NoLoginToBackup => refusal
                .text(Also, "`--keep-backup-users` brings back all users and passwords of the backup's time")
                .text(Also, "then give `auth.password` the password of that time, and deploy"),
            RestoreObstacle::NoLoginAfterwards => refusal
                .text(Also, "name a password in `auth.password`, which the restore then sets")
                .text(Or, "pass `--keep-backup-users`, which leaves authentication off"),
            RestoreObstacle::NoEarlierLog => refusal.text(Also, "restore a backup"),
            RestoreObstacle::WouldUpgradeData { .. } => refusal.text(Also, "put the earlier program back"),
            RestoreObstacle::OwnWritesNotSaved { .. } => {
                refusal.text(Also, "free disk space, or set `XDG_STATE_HOME` to another folder")
            }
            RestoreObstacle::OwnWritesUnknown { why, .. } => refusal
                .text(Also, format!("the comparison failed: {why}. `--no-snapshot` deletes the data nevertheless")),
            RestoreObstacle::AboveQuota { size } => {
                refusal.text(Also, format!("write `{}` into the inventory's `etcd.settings`", setting_for(size)))
            }
            RestoreObstacle::LeftOutAnswers { is_named, .. } => {
                refusal.text(Also, if is_named { NOT_GONE } else { NOT_IN_INVENTORY })
            }
            RestoreObstacle::UnseenQuorum { .. } => refusal.text(Also, CHECK_CREDENTIALS),
            RestoreObstacle::NewerBackup { name, .. } => refusal
                .command(Command::RESTORE_FILE, " with that backup loses less")
                .text(Also, format!("`--from {name}` recovers nevertheless")),
            RestoreObstacle::BackupsNotListed { name, .. } => refusal
                .text(Also, "make that place readable, and run this again")
                .text(Or, format!("add `--from {name}`, which recovers without that comparison")),
            RestoreObstacle::SurvivorUnusable { .. } => advise_other_source(refusal),
            RestoreObstacle::OldDataUnusable { .. } => refusal.or_restore_snapshot_from_before(),
            RestoreObstacle::NotGone { name, service } => advise_stop(refusal, &name, &service),
            RestoreObstacle::SilentHosts { hosts, .. } => advise_on_silent_hosts(refusal, &hosts),
            RestoreObstacle::LatestChanged { .. } => refusal.text(Also, "name the one to restore"),
            RestoreObstacle::LatestChangedSinceFailure { failed_backup, .. } => {
                let retry = Command::Restore(Source::Backup(failed_backup), Vec::new());
                let refusal = refusal.text(Also, "that backup may have the data that the restore was to replace");
                refusal.command(retry, " tries the first one again").text(Or, "name the one to restore")
            }
            RestoreObstacle::NoPassword { can_undo, .. } => {
                let refusal = refusal.text(Also, "make the password readable on this machine, and run this again");
                if can_undo { refusal.run(Or, "run ", Command::UNDO, ", which needs no password") } else { refusal }
            }
            RestoreObstacle::Complete { .. } => {
                refusal.text(Also, "`--again` restores the same backup once more, and discards all writes since then")
            }
            RestoreObstacle::OtherCluster { .. } => {
                refusal.text(Also, "check the file and the inventory; `--other-cluster` restores it nevertheless")
            }
            RestoreObstacle::EarlierCa => refusal.text(
                Also,
                "use the current PKI folder, or move this one away to get a new CA; `--other-cluster` \
                 restores with the earlier CA, and lets all its clients back in",
            ),
            RestoreObstacle::Overtaken => refusal.text(Also, "`etcd-ha history` shows it"),
            RestoreObstacle::NoEarlierData { host, joined_later } => {
                advise_on_missing_data(refusal, &host, joined_later)
            }
            RestoreObstacle::BeganWithOtherVersion { version } => {
                refusal.text(Also, format!("set `etcd.version` to {version} until it is finished"))
            }
            RestoreObstacle::LeftOutSilent { .. } => refusal.text(
                Also,
                "run this again when it is back; if it is gone permanently, take it out of the inventory, \
                 and add `--forget`",
            ),
            RestoreObstacle::ForgottenAnswers { .. } => refusal.text(Also, "run the command without `--forget`"),
            RestoreObstacle::DataOfOtherCluster { .. } => {
                refusal.text(Also, "check the host's address; nothing was changed there")
            }
            RestoreObstacle::NotOurs { .. } => refusal.text(
                Also,
                "nothing was changed: only what etcd-ha set up for this cluster is ever deleted. Is it \
                 the right inventory? What is not this cluster's has to be stopped, disabled and then \
                 moved aside by hand, or adopted with `etcd-ha adopt`",
            ),
        }
    }
}

const NOT_GONE: &str = "that host is not gone, and may have the newest writes: repair its SSH access and its \
                 network, or stop its etcd permanently";
const NOT_IN_INVENTORY: &str = "if this inventory is an old copy, get the current one; otherwise add that host to it, \
                 or disable its etcd";
const JOINED_LATER: &str = "its member joined later, so there is no undo any more; restore a backup from before \
                 instead";

fn advise_on_silent_hosts(refusal: Refusal, hosts: &[String]) -> Refusal {
    refusal.text(
        Also,
        format!(
            "a host that comes back with its disk loses nothing, so try that first; if only its \
                 address changed, correct the inventory and run `etcd-ha deploy`. If it is gone permanently, \
                 add `--without {}`, or put a new host into the inventory",
            hosts.join(",")
        ),
    )
}

fn advise_on_missing_data(refusal: Refusal, host: &str, joined_later: bool) -> Refusal {
    refusal.text(
        Also,
        if joined_later {
            JOINED_LATER.to_owned()
        } else {
            format!("mount its disks. If they are lost, add `--without {host}`")
        },
    )
}

fn advise_other_source(refusal: Refusal) -> Refusal {
    refusal
        .with_exit(ExitStatus::Failed)
        .text(Also, "remove the cause, and run this again; `--from HOST` takes another survivor")
        .run(
            Sentence,
            "only if no database is intact: ",
            Command::restore_latest(),
            " loses the writes since the last backup",
        )
}

fn advise_stop(refusal: Refusal, name: &str, service: &str) -> Refusal {
    refusal.text(
        Also,
        format!(
            "let it take part, or stop it permanently: `etcd-ha exec {name} -- systemctl disable --now \
                 {service}`"
        ),
    )
}
