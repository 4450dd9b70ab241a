//! `etcd-ha restore`

use crate::cli::backups::{Identity, with_backups_and_version};
use crate::cli::context::Context;
use crate::cli::operation::run_options::RunOptions;
use crate::cli::restoring::{Restoring, observe_all};
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus, Explain as _, line};
use etcd_ha::backup::{Backups, LATEST, Opened};
use etcd_ha::cluster::restore::{self, Action, LastRestore};
use etcd_ha::diagnosis::undo::{Undo, former_inventory, require_hosts, undo};
use etcd_ha::fleet::TaskError;
use etcd_ha::host::Stage;
use etcd_ha::inventory::Inventory;
use etcd_ha::playbook::Playbook;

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
    /// With `--undo`: also if the members from before the restore have no quorum, so that the cluster is down afterwards.
    #[arg(long, requires = "undo")]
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
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    restoring: Restoring,
}

const LOWERS: &str = "this undo cannot raise the revision, so clients that have seen the restored data miss all further changes. \
    Restart them afterwards: for Kubernetes, all API servers, controller managers, schedulers, kubelets and operators";

/// An error of an undo, with the other way to the old data as its hint.
fn with_other_way(error: &TaskError) -> TaskError {
    let hint = "`etcd-ha restore FILE` restores the snapshot from before instead, which `etcd-ha backup list` shows";
    TaskError::problem(error.exit(), line(error), hint)
}

impl Restore {
    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.clone().applied_to(self.restoring.inventory("restore", &context)?);
        if self.discard_old {
            return self.restoring.run(&context, inventory, None, "This deletes the old data for good.");
        }
        if self.undo {
            return self.undo(&context, inventory);
        }
        // A downloaded file lives as long as `_opened`.
        let (request, _opened) =
            with_backups_and_version(self.restoring.operation.query(), &context, inventory.clone(), async |backups| {
                self.request(backups).await
            })?;
        self.restoring.run(
            &context,
            inventory,
            Some(request),
            "The cluster loses everything that was written since the backup.",
        )
    }

    fn undo(self, context: &Context, inventory: Inventory) -> Result<ExitStatus, Error> {
        let Self { mut restoring, allow_outage, .. } = self;
        let (way, inventory) =
            with_backups_and_version(restoring.operation.query(), context, inventory, async |backups| {
                let cluster = observe_all(backups.fleet).await?;
                let way = undo(&cluster, allow_outage)?;
                let inventory = match &way {
                    Undo::Restore { inventory, .. } => Inventory::clone(inventory),
                    Undo::Resume(record) => former_inventory(&cluster, &record.version),
                    _ => cluster.inventory.clone(),
                };
                Ok((way, inventory))
            })?;
        let mut effect = "The cluster loses everything that was written since that restore.";
        let (request, _opened) = match way {
            Undo::Done => {
                let playbook = Playbook { name: "restore-undo".to_owned(), plays: Vec::new() };
                return restoring.operation.run_on(inventory, context, RunOptions::new("restore", playbook));
            }
            Undo::Cancel(record) => {
                effect = "This deletes only the staged files.";
                (restore::Restore::of(Action::Cancel, record), None)
            }
            Undo::Resume(record) => (restore::Restore::of(Action::Restore, record), None),
            Undo::SwapBack { record, lowers } => {
                if lowers {
                    context.output.warn(LOWERS);
                }
                (restore::Restore::of(Action::Undo, record), None)
            }
            // The exact steps depend on a copy of the old data, which a dry run must not make.
            Undo::Restore { record, .. } if restoring.dry_run => {
                context.output.err("The data from before is restored like a backup, so the revision rises.\n");
                (restore::Restore::of(Action::Undo, record), None)
            }
            Undo::Restore { record, holders, .. } => {
                let effect = format!("This stops all members, and undoes {record}.\n{effect}");
                restoring.salvage("restore", context, &inventory, &effect, async |backups, gone| {
                    // Another run may have worked while the question was open.
                    let now = undo(&observe_all(backups.fleet).await?, allow_outage)?;
                    if !matches!(now, Undo::Restore { record: now, .. } if now == record) {
                        return Err(TaskError::overtaken().into());
                    }
                    let opened =
                        backups.salvage_old(&record, &holders).await.map_err(|error| with_other_way(&error))?;
                    let mut request = backups.restore_of(&opened, false, gone).await?;
                    (request.record.undoes, request.record.source) = (true, record.to_string());
                    Ok((request, Some(opened)))
                })?
            }
        };
        restoring.run(context, inventory, Some(request), effect)
    }

    async fn request(&self, backups: &Backups<'_>) -> Result<(restore::Restore, Option<Opened>), Error> {
        let cluster = observe_all(backups.fleet).await?;
        let last = cluster.last_restore();
        let mut supersedes = false;
        if let Some(last) = &last
            && let Some(unfinished) = last.unfinished()
        {
            let must_begin_anew = last.is_stranded() && self.file.is_some();
            if !must_begin_anew && !unfinished.undoing && self.names(last, backups).await? {
                require_hosts(last)?;
                return Ok((restore::Restore::of(Action::Restore, last.record.clone()), None));
            }
            supersedes = must_begin_anew || self.again;
            if !supersedes && !last.allows_another() {
                return Err(unfinished.into());
            }
        }
        let Some(file) = &self.file else {
            let problem = "the hosts have no restore to continue";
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
        let request = backups.restore_of(&opened, false, &self.restoring.gone).await?;
        Ok((restore::Restore { supersedes, ..request }, Some(opened)))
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
