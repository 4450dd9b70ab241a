//! `etcd-ha restore`

use crate::cli::backups::Identity;
use crate::cli::context::Context;
use crate::cli::restoring::Restoring;
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus};
use operations::Data;

/// Replace the cluster's data with a backup, or undo that.
///
/// The backup is verified, and restored beside the current data while the cluster still serves. Then all members stop, and start with
/// the restored data. The members are compared with the backup, or else with each other, before clients reach them. If neither is
/// possible, the members still open, and the exit code is 3. The hosts may also be new and empty.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).args(["file", "resume", "undo", "discard_old"])))]
pub(super) struct Restore {
    /// `latest`, or the name, path or URL of a backup.
    file: Option<String>,
    /// Finish an interrupted restore, also without its backup.
    #[arg(long = "continue")]
    resume: bool,
    /// Return to the data from before the last restore.
    #[arg(long)]
    undo: bool,
    /// With `--undo`: also if the members from before the restore have no quorum, so that the cluster is down afterwards.
    #[arg(long, requires = "undo", hide_short_help = true)]
    allow_outage: bool,
    /// Delete the data that restores have put aside.
    #[arg(long)]
    discard_old: bool,
    /// Restore a backup of another cluster.
    #[arg(long, requires = "file")]
    other_cluster: bool,
    /// Restore the same backup as the last time, or give up an unfinished restore for this one.
    #[arg(long, requires = "file")]
    again: bool,
    /// Leave users, rights, passwords and authentication as the backup has them, even if the inventory allows less.
    #[arg(long, conflicts_with_all = ["undo", "discard_old"])]
    keep_backup_users: bool,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    restoring: Restoring,
}

impl Restore {
    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let (inventory, without) = self.restoring.inventory("restore", &context)?;
        let data = match (self.discard_old, self.undo) {
            (true, _) => Data::Current,
            (_, true) => Data::Before { allow_outage: self.allow_outage },
            _ => Data::Backup { name: self.file, again: self.again, other_cluster: self.other_cluster },
        };
        self.restoring.keeps_backup_users = self.keep_backup_users;
        self.restoring.identity_flag = self.identity.flag();
        self.restoring.run("restore", &context, self.identity.applied_to(inventory), data, without)
    }
}
