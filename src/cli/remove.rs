//! `etcd-ha remove`

use crate::cli::context::Context;
use crate::cli::flags::common::{RollingArgs, resolve_leaving_member};
use crate::cli::flags::take_over::TakeOverFlags;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::{Intent, NamedHost};

/// Remove a member from the cluster, and its host from the inventory.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true).conflicts_with("host")))]
pub(super) struct Remove {
    /// The member's host. If the inventory no longer has it, its name and address.
    #[arg(value_name = "HOST[=ADDRESS]")]
    host: NamedHost,
    #[command(flatten)]
    operation: Operation,
    /// Show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// For a host that a restore left out and that is gone permanently: only stop looking for it.
    #[arg(long)]
    forget: bool,
    /// Go on although a client that `connect` has set up would have no endpoint left.
    #[arg(long, hide_short_help = true)]
    cut_off_clients: bool,
    /// Go on although the member may have writes that the others lack. Its data is saved as a backup first, if it can be downloaded.
    #[arg(long, hide_short_help = true)]
    discard_writes: bool,
    #[command(flatten)]
    take_over: TakeOverFlags,
}

impl Remove {
    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.operation.target.load()?;
        let means_former_host = self.forget || self.host.address.is_some();
        if !means_former_host {
            self.host.name = resolve_leaving_member(&inventory, &self.host.name);
        }
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            cuts_off_clients: self.cut_off_clients,
            discards_writes: self.discard_writes,
            confirmation: Confirmation::Changes,
            ..RunOptions::of("remove", Intent::Remove { host: self.host, forget: self.forget })
        };
        self.operation.run_on(inventory, &context, self.take_over.applied_to(options))
    }
}
