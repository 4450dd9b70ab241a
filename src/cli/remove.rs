//! `etcd-ha remove`

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::common::{RollingArgs, resolve_leaving_member};
use crate::cli::flags::take_over::TakeOverFlags;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::Inventory;
use operations::{Intent, NamedHost};

/// Remove a member from the cluster, and its host from the inventory.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true).conflicts_with("hosts")))]
pub(super) struct Remove {
    /// The member's host. If the inventory no longer has it, its name and address. Hosts that a restore left out can be named
    /// together.
    #[arg(value_name = "HOST[=ADDRESS]", required = true)]
    hosts: Vec<NamedHost>,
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
    /// Takes one run per host, and ends with the first that fails.
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.operation.target.load()?;
        if self.hosts.len() > 1 {
            refuse_members(&inventory, &self.hosts)?;
        }
        let mut exit = ExitStatus::Done;
        for host in &self.hosts {
            exit = self.remove_host(inventory.clone(), host.clone(), &context)?;
            if !matches!(exit, ExitStatus::Done | ExitStatus::Pending) {
                break;
            }
        }
        Ok(exit)
    }

    fn remove_host(&self, inventory: Inventory, mut host: NamedHost, context: &Context) -> Result<ExitStatus, Error> {
        let means_former_host = self.forget || host.address.is_some();
        if !means_former_host {
            host.name = resolve_leaving_member(&inventory, &host.name);
        }
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            cuts_off_clients: self.cut_off_clients,
            discards_writes: self.discard_writes,
            confirmation: Confirmation::Changes,
            ..RunOptions::of("remove", Intent::Remove { host, forget: self.forget })
        };
        self.operation.clone().run_on(inventory, context, self.take_over.applied_to(options))
    }
}

/// Refuses a list of hosts if one of them may have a member. No plan would show the quorum after all of those removals.
fn refuse_members(inventory: &Inventory, hosts: &[NamedHost]) -> Result<(), Error> {
    for host in hosts {
        let name = resolve_leaving_member(inventory, &host.name);
        if host.address.is_some() || inventory.host(&name).is_some() {
            let problem = format!("`{name}` may have a member, and members are removed one at a time");
            return Err(usage(problem, "name only that host, or only hosts that a restore left out"));
        }
    }
    Ok(())
}
