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
use std::collections::BTreeSet;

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
    /// Takes one run per host, and stops at the first failure. An unknown host, which ends its run with `Usage`, does not stop the
    /// others, but sets the exit status.
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.operation.target.load()?;
        if self.hosts.len() > 1 {
            require_distinct_former_hosts(&inventory, &self.hosts)?;
        }
        let mut has_unknown_host = false;
        for (index, host) in self.hosts.iter().enumerate() {
            match self.remove_host(inventory.clone(), host.clone(), &context)? {
                ExitStatus::Done => {}
                // An interrupted command may have dealt with this host already. Its rerun has to reach the others.
                ExitStatus::Usage => has_unknown_host = true,
                exit => {
                    warn_of_skipped_hosts(&context, &self.hosts[index + 1..]);
                    return Ok(exit);
                }
            }
        }
        Ok(if has_unknown_host { ExitStatus::Usage } else { ExitStatus::Done })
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

/// Refuses a list with a duplicate, or with a host that may still run a member. Members are removed one at a time, because a plan
/// shows the quorum after only one removal.
fn require_distinct_former_hosts(inventory: &Inventory, hosts: &[NamedHost]) -> Result<(), Error> {
    let mut seen_names = BTreeSet::new();
    for host in hosts {
        let name = resolve_leaving_member(inventory, &host.name);
        if host.address.is_some() || inventory.host(&name).is_some() {
            let problem = format!("`{name}` may have a member, and members are removed one at a time");
            return Err(usage(problem, "name only that host, or only hosts that a restore left out"));
        }
        if !seen_names.insert(name.clone()) {
            return Err(usage(format!("`{name}` is named twice"), "name each host once"));
        }
    }
    Ok(())
}

fn warn_of_skipped_hosts(context: &Context, skipped_hosts: &[NamedHost]) {
    let names: Vec<&str> = skipped_hosts.iter().map(|host| host.name.as_str()).collect();
    if !names.is_empty() {
        context.output.warn(&format!("nothing was done about {}", names.join(", ")));
    }
}
