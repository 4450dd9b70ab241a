//! What `restore` and `recover` share.

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::common::{RollingArgs, select_hosts};
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::flags::take_over::{TakeOverFlag, TakeOverFlags};
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions, RunSummary};
use crate::cli::terminal::confirm::require_name;
use clap::Args;
use common::error::{Error, ExitStatus};
use diagnosis::undo::advise_put_back;
use model::cluster::restore::{Action, Restore};
use model::inventory::{Host, Inventory};
use operations::{Data, Finished, Intent};

#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true)))]
#[command(mut_arg("yes", |yes| yes.help("Does not replace `--yes-restore`, which needs the cluster's name")))]
pub(super) struct Restoring {
    #[command(flatten)]
    pub operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    /// Leave out these hosts, which are gone permanently, and delete them from the inventory.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    without: Vec<String>,
    /// Give the members the inventory's version, settings and protocols, instead of those that the cluster runs.
    #[arg(long, hide_short_help = true)]
    as_inventory: bool,
    /// Go on although the members have keys of etcd's v2 API, which the new data lacks.
    #[arg(long, hide_short_help = true)]
    discard_v2_keys: bool,
    /// Confirm with the cluster's name instead of typing it at the prompt.
    #[arg(long, value_name = "NAME")]
    yes_restore: Option<String>,
    /// Show what would happen, without changing anything.
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    take_over: TakeOverFlag,
    /// See [`RunOptions::identity_flag`].
    #[arg(skip)]
    pub identity_flag: String,
    /// The flag of `restore`.
    #[arg(skip)]
    pub keeps_backup_users: bool,
}

impl Restoring {
    /// Checks the flags, and reads the inventory without the hosts that are gone. Also returns those.
    pub fn inventory(&self, command: &'static str, context: &Context) -> Result<(Inventory, Vec<Host>), Error> {
        let mut inventory = self.operation.target.load()?;
        let gone = if self.without.is_empty() { Vec::new() } else { select_hosts(&inventory, &self.without)? };
        inventory.hosts.retain(|host| gone.iter().all(|gone_host| gone_host.name != host.name));
        if !self.operation.limit.is_empty() || inventory.hosts.is_empty() {
            let problem = format!("`{command}` works on all hosts that are left, and needs at least one");
            return Err(usage(problem, "leave out `--limit`, or add hosts to the inventory"));
        }
        // The planner refuses a read-only cluster, whatever the user confirms.
        let is_read_only = inventory.hosts.iter().any(Host::is_read_only);
        if !self.dry_run && !is_read_only {
            require_name(
                context,
                command,
                "--yes-restore",
                self.yes_restore.as_deref(),
                self.operation.yes,
                &inventory,
            )?;
        }
        if !self.without.is_empty() {
            // They were about another number of hosts.
            inventory.warnings.clear();
        }
        Ok((inventory, gone))
    }

    pub fn run(
        mut self,
        command: &'static str,
        context: &Context,
        inventory: Inventory,
        data: Data,
        without: Vec<Host>,
    ) -> Result<ExitStatus, Error> {
        self.operation.yes = self.yes_restore.is_some();
        let written = inventory.clone();
        let on_success = Box::new(move |summary: &RunSummary| {
            let last = summary.outcome.passes.last().filter(|_| summary.outcome.run.changes > 0);
            let restore = last.and_then(|planned| planned.pass.scope.restore.as_ref());
            Ok(restore.map(|restore| notes(restore, &written, summary.finished)).unwrap_or_default())
        });
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            provisioning: Some(self.provisioning),
            confirmation: if self.yes_restore.is_some() { Confirmation::Never } else { Confirmation::Name },
            on_success,
            as_inventory: self.as_inventory,
            keeps_backup_users: self.keeps_backup_users,
            discards_v2_keys: self.discard_v2_keys,
            identity_flag: self.identity_flag,
            ..RunOptions::of(command, Intent::Restore { data, without })
        };
        let flags = TakeOverFlags { flag: self.take_over, allow_outage: false };
        self.operation.run_on(inventory, context, flags.applied_to(options))
    }
}

/// What the user has to know afterwards.
fn notes(restore: &Restore, inventory: &Inventory, finished: &Finished) -> Vec<String> {
    let Restore { action, record, .. } = restore;
    if *action == Action::Cancel {
        return vec![format!(
            "{record} had stopped no member: only its staged files were deleted, and the data is unchanged"
        )];
    }
    let former = "the members have their former version and settings; `etcd-ha plan` compares them with the inventory";
    if *action == Action::Undo {
        return vec![
            "if clients saw the restored data, restart those that watch keys: the revision may have gone back".to_owned(),
            "or raise it again: `etcd-ha start` starts members that the restore disabled; then take a backup, and restore it".to_owned(),
            former.to_owned(),
        ];
    }
    let watches = match record.bump {
        0 => format!("etcd {} cannot bump the revision: restart all clients that watch keys", record.version),
        _ => format!("the revision was bumped to {}, so clients that watch keys read them again", record.revision),
    };
    let old = match record.serving {
        _ if record.undoes => former,
        0 => "old data stays on the hosts, if they had any, until `etcd-ha restore --discard-old`",
        _ => "`etcd-ha restore --undo` returns to the old data, `etcd-ha restore --discard-old` deletes it",
    };
    let lost = (record.members > inventory.hosts.len())
        .then(|| "`etcd-ha deploy --prune` removes the members that were left out".to_owned());
    let mut notes = record.former.remembered.describe();
    notes.push(watches);
    // It loses less than an undo, so it comes first.
    if let Some(snapshot) = &finished.snapshot
        && !record.undoes
        && !restore.keeps_newest_data()
    {
        notes.push(advise_put_back(inventory, &snapshot.to_string_lossy(), record));
        if finished.complete_snapshot.is_none() {
            notes
                .push("that snapshot may lack the last writes before the stop, which only the old data has".to_owned());
        }
    }
    notes.push(old.to_owned());
    notes.extend(lost);
    notes
}
