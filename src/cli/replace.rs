//! `etcd-ha replace`

use crate::cli::context::Context;
use crate::cli::flags::common::{RollingArgs, resolve_leaving_member};
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::flags::take_over::TakeOverFlags;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::RunOptions;
use crate::cli::ssh::new_host::accept_key;
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::{Host, Inventory, with_address, with_host};
use operations::{Intent, NamedHost};

/// Replace a member whose disk or host is gone, or move it to another host.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true).conflicts_with("host")))]
pub(super) struct Replace {
    /// The host of the member.
    host: String,
    /// Put the new member on another host, which takes the old one's place in the inventory. It may have the same name.
    #[arg(long, value_name = "NAME=ADDRESS")]
    with: Option<NamedHost>,
    /// Accept and store the SSH key of the new host, if this machine does not know the host yet. A dry run stores it, too.
    #[arg(long, requires = "with")]
    accept_new: bool,
    /// Go on although a client that `connect` has set up would have no endpoint left.
    #[arg(long, requires = "with", hide_short_help = true)]
    cut_off_clients: bool,
    /// Go on although the member may have writes that the others lack. Its data is saved as a backup first, if it can be downloaded.
    #[arg(long, hide_short_help = true)]
    discard_writes: bool,
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    rolling: RollingArgs,
    #[command(flatten)]
    take_over: TakeOverFlags,
}

impl Replace {
    /// The host of `--with`. `None` if the inventory cannot have it, which the run then explains.
    fn new_host(&self, inventory: &Inventory) -> Option<Host> {
        let NamedHost { name, address } = self.with.as_ref()?;
        let text = match address {
            Some(address) if *name == self.host => with_address(inventory.written(), name, address)?,
            Some(address) if inventory.host(name).is_none() => with_host(inventory.written(), name, address)?,
            _ => return inventory.host(name).cloned(),
        };
        inventory.edited(&text).ok()?.host(name).cloned()
    }

    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.operation.target.load()?;
        self.host = resolve_leaving_member(&inventory, &self.host);
        if self.with.is_none() {
            self.operation.limit = vec![self.host.clone()];
        }
        if self.accept_new
            && let Some(host) = self.new_host(&inventory)
        {
            accept_key(&context, host)?;
        }
        let options = RunOptions {
            rolling: self.rolling,
            cuts_off_clients: self.cut_off_clients,
            discards_writes: self.discard_writes,
            provisioning: Some(self.provisioning),
            ..RunOptions::of("replace", Intent::Replace { host: self.host, with: self.with })
        };
        self.operation.run_on(inventory, &context, self.take_over.applied_to(options))
    }
}
