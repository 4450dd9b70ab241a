//! `etcd-ha backup`

pub(super) mod escapes;
pub(super) mod events;
mod keys;
mod overwritten;
mod put_back;
pub(super) mod replay_flags;
mod rewind;
pub(super) mod selection;
mod stored;
mod timeline;
pub(super) mod writing;

use crate::cli::backups::{change_backups, place, require_secret_or_targets};
use crate::cli::context::Context;
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::common::select_hosts;
use crate::cli::query::Query;
use backup::take::{NewBackup, SourceOptions};
use backup::verify::ManifestUpdates;
use clap::{Args, Subcommand};
use common::error::{Error, ExitStatus, line};
use model::inventory::Place;

const AUTH_IS_OFF: &str = "this backup has authentication off. `etcd-ha restore` gives `root` the password in `auth.password`, \
    and turns it on again. The restore loses all later writes, so stop the cluster before this backup";

/// Take a verified backup, or look into backups.
///
/// The backup comes from a follower, and two other members confirm its data. It goes to the inventory's `backup.targets` or, without
/// any, into the folder `CLUSTER.backups` beside the inventory, which git ignores. After that, old backups are deleted as by
/// `backup prune`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(super) struct Backup {
    #[command(subcommand)]
    command: Option<BackupCommand>,
    #[command(flatten)]
    query: Query,
    /// Store it here instead, and delete nothing: a folder, `ssh://USER@HOST/FOLDER` or `s3://BUCKET/PREFIX`.
    #[arg(long, value_name = "TARGET", value_parser = place)]
    to: Vec<Place>,
    /// Take it from the member on this host.
    #[arg(long, value_name = "HOST")]
    from: Option<String>,
    /// If no member can give a backup, as without a quorum, save a copy of the best data folder. This is the default before a takeover.
    #[arg(long)]
    unconfirmed: bool,
    /// For a lost root password: turn etcd's authentication off in this backup, and keep its users and roles. Run `stop` first, so
    /// that the backup has all writes; then put a new password into `auth.password`, and `restore` it. Implies
    /// `--unconfirmed`.
    #[arg(long)]
    without_auth: bool,
    #[command(flatten)]
    change: ChangeFlags,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// List the backups, the newest first.
    List(stored::List),
    /// Check all copies of a backup, and compare it with the members.
    Verify(stored::Verify),
    /// Verify the backups that `backup.keep` keeps, and delete the others.
    Prune(stored::Prune),
    /// Delete backups by name, also those that `prune` keeps.
    Delete(stored::Delete),
    /// Print keys from a backup, without restoring it.
    Get(keys::Get),
    /// List the keys that were deleted, changed or added since a backup.
    Diff(keys::Diff),
    /// Write deleted keys or a namespace of Kubernetes back into the cluster, without a restore.
    ///
    /// It writes only keys that are absent, skips those whose lease has ended, and leaves all other keys alone. If it is interrupted, run it again.
    PutBack(put_back::PutBack),
    /// Show how far back a rewind reaches, and the largest deletions since then.
    ///
    /// It first saves the members' write-ahead log on this machine, since etcd purges that log. It changes nothing in the cluster.
    Timeline(timeline::ShowTimeline),
    /// Make a backup of a past moment, for `put-back`, `diff`, `get` or `restore`.
    ///
    /// A private etcd on this machine applies the members' write-ahead log to an earlier backup. It goes on to the present, where its
    /// data has to be the same as that of the members. It changes nothing in the cluster.
    Rewind(rewind::Rewind),
}

impl Backup {
    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        match self.command.take() {
            None => self.take(&context),
            Some(BackupCommand::List(list)) => list.run(&context),
            Some(BackupCommand::Verify(verify)) => verify.run(&context),
            Some(BackupCommand::Prune(prune)) => prune.run(&context),
            Some(BackupCommand::Delete(delete)) => delete.run(&context),
            Some(BackupCommand::Get(get)) => get.run(&context),
            Some(BackupCommand::Diff(diff)) => diff.run(&context),
            Some(BackupCommand::PutBack(put_back)) => put_back.run(&context),
            Some(BackupCommand::Timeline(timeline)) => timeline.run(&context),
            Some(BackupCommand::Rewind(rewind)) => rewind.run(&context),
        }
    }

    fn take(mut self, context: &Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        self.from = self.from.map(|typed| inventory.resolve_host_name(&typed));
        select_hosts(&inventory, self.from.as_slice())?;
        let logs_in = !self.unconfirmed && !self.without_auth;
        if logs_in
            && self.to.is_empty()
            && let Some((_user, password)) = &inventory.auth
        {
            require_secret_or_targets(&inventory, "auth.password", password)?;
        }
        let is_plain = inventory.backup.recipients.is_empty();
        let (asks, prunes) =
            (self.change.asks(context, &inventory), inventory.backup.keep.is_some() && self.to.is_empty());
        change_backups("backup", self.query, context, inventory, async |backups| {
            backups.check_identity().await?;
            let targets = backups.catalog.places.named_or_targets(&self.to);
            let allows_unconfirmed = self.unconfirmed || self.without_auth;
            let options = SourceOptions { from: self.from.as_deref(), allows_unconfirmed };
            if is_plain {
                stored::warn_of_work_trees(context, &targets, backups.catalog.places.default_folder());
            }
            if self.without_auth {
                context.output.warn(AUTH_IS_OFF);
            }
            if self.change.dry_run {
                let member = backups.preview_source(&options).await?;
                let source = match &member {
                    Some(host) => format!("a backup from {host}"),
                    None => "a copy of the best data folder".to_owned(),
                };
                for place in &targets {
                    would(context, &format!("store {source} in `{place}`"))?;
                }
                if prunes && member.is_some() && !self.without_auth {
                    would(context, "then delete the backups that `backup.keep` does not keep")?;
                }
                return Ok(ExitStatus::Done);
            }
            let NewBackup { mut snapshot, is_copy } = backups.take_backup_or_copy(&options).await?;
            if self.without_auth {
                backups.turn_auth_off(&mut snapshot).await?;
            }
            let mut exit = ExitStatus::Done;
            for copy in backups.store_backup(&snapshot, &targets).await? {
                match copy {
                    Ok(copy) => stored::print(context, &copy, &copy.proof())?,
                    Err(error) => exit = stored::report(context, error),
                }
            }
            if let Err(error) = backups.require_no_v2_keys(&snapshot).await {
                exit = exit.max(stored::report(context, error));
            }
            if !self.to.is_empty() || is_copy || self.without_auth {
                return Ok(exit);
            }
            let expired = backups.find_expired(ManifestUpdates::Write).await;
            if asks
                && !stored::may_delete(context, expired.iter().flat_map(|at_place| &at_place.backups).flatten()).await
            {
                context.output.err("the old backups stay\n");
                return Ok(exit);
            }
            for at_place in expired {
                match backups.delete_expired(at_place).await {
                    Ok(deleted) => stored::print_deleted(context, &deleted, false)?,
                    Err(error) => context.output.warn(&line(&error)),
                }
            }
            Ok(exit)
        })
    }
}
