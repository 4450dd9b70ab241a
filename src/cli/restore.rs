//! `etcd-ha restore`

use crate::cli::backups::{Identity, with_backups};
use crate::cli::context::Context;
use crate::cli::restoring::{Restoring, observe_all};
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus};
use etcd_ha::backup::{Backups, LATEST, Opened};
use etcd_ha::cluster::restore::{self, Action, LastRestore};
use etcd_ha::fleet::TaskError;
use etcd_ha::host::Stage;

/// Replace the cluster's data with a backup, or undo that.
///
/// The backup is verified, and restored beside the current data while the cluster still serves. Then all members stop, and start with
/// the restored data. Clients reach them only after their data was compared with the backup. The hosts may also be new and empty.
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
    /// With `--undo`: also if no member served before the restore, so that the cluster is down afterwards.
    #[arg(long, requires = "undo")]
    allow_outage: bool,
    /// Delete the data that restores have put aside.
    #[arg(long)]
    discard_old: bool,
    /// Restore a backup of another cluster.
    #[arg(long, requires = "file")]
    other_cluster: bool,
    /// Restore the same backup as the last time.
    #[arg(long, requires = "file")]
    again: bool,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    restoring: Restoring,
}

impl Restore {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.clone().applied_to(self.restoring.inventory("restore", &context)?);
        if self.discard_old {
            return self.restoring.run(&context, inventory, None, "This deletes the old data for good.");
        }
        let query = self.restoring.operation.query();
        // A downloaded file lives as long as `_opened`.
        let (request, _opened) =
            with_backups(query, &context, inventory.clone(), async |backups| self.request(backups).await)?;
        let effect = if self.undo {
            "The cluster loses everything that was written since that restore."
        } else {
            "The cluster loses everything that was written since the backup."
        };
        self.restoring.run(&context, inventory, Some(request), effect)
    }

    async fn request(&self, backups: &Backups<'_>) -> Result<(restore::Restore, Option<Opened>), Error> {
        let cluster = observe_all(backups.fleet).await?;
        let last = cluster.last_restore();
        if let Some(last) = &last {
            let go_on = |action| Ok((restore::Restore { action, record: last.record.clone(), file: None }, None));
            match last.unfinished() {
                None if self.undo && last.is_at(Stage::Done) && last.record.serving == 0 && !self.allow_outage => {
                    let problem = format!("no member served before {}, so clients would have no cluster", last.record);
                    let hint = "if the lost hosts are back, put them into the inventory, and add `--allow-outage`";
                    return Err(TaskError::problem(ExitStatus::Refused, problem, hint).into());
                }
                _ if self.undo => return go_on(Action::Undo),
                Some(unfinished) if !unfinished.undoing && self.names(last, backups).await? => {
                    return go_on(Action::Restore);
                }
                Some(unfinished) if !last.allows_another() => return Err(unfinished.into()),
                _ => {}
            }
        }
        let Some(file) = &self.file else {
            let problem = format!("the hosts have no restore to {}", if self.undo { "undo" } else { "continue" });
            return Err(TaskError::problem(
                ExitStatus::Refused,
                problem,
                "`etcd-ha restore FILE` begins one, and goes on with one that has stopped no member yet",
            )
            .into());
        };
        let opened = backups.open(file).await?;
        // The members may have taken a backup of the very data that the user wants to get rid of.
        if let Some(last) =
            last.as_ref().filter(|last| last.is_only_staged() && last.record.sha256 != opened.contents.sha256)
            && file == LATEST
        {
            let problem = format!("{} was interrupted, and the latest backup is `{}` now", last.record, opened.name);
            return Err(TaskError::problem(ExitStatus::Refused, problem, "name the one to restore").into());
        }
        let serves = cluster.members.as_ref().is_some_and(|members| members.has_quorum());
        // The run that finished it may have been killed before it could say so.
        if let Some(last) = last.filter(|last| last.is_at(Stage::Done) && last.record.sha256 == opened.contents.sha256)
            && serves
            && !self.again
        {
            let hint = "`--again` restores the same backup once more, and discards all writes since then";
            return Err(TaskError::problem(ExitStatus::Refused, format!("{} is complete", last.record), hint).into());
        }
        if !self.other_cluster {
            backups.check_origin(&opened).await?;
        }
        backups.check_data(&opened).await?;
        Ok((backups.restore_of(&opened, false).await?, Some(opened)))
    }

    /// Whether the command line means the backup of this restore.
    async fn names(&self, last: &LastRestore<'_>, backups: &Backups<'_>) -> Result<bool, TaskError> {
        match &self.file {
            Some(file) if *file != last.record.source => {
                Ok(backups.open(file).await?.contents.sha256 == last.record.sha256)
            }
            _ => Ok(true),
        }
    }
}
