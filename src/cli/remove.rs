//! `etcd-ha remove`

use crate::cli::context::Context;
use crate::cli::flags::common::{NoSuchHost, RollingArgs, select_hosts};
use crate::cli::flags::named_host::NamedHost;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::Operation;
use crate::cli::operation::confirm_plan::Confirmation;
use crate::cli::operation::run_options::{RunOptions, playbook};
use crate::cli::query::Patience;
use clap::Args;
use common::error::{Error, ExitStatus, Explain};
use etcd_ha::cluster::left_out::left_out;
use etcd_ha::fleet::TaskError;
use etcd_ha::inventory::{Inventory, with_host, without_host};
use futures::future::join_all;
use std::path::{Path, PathBuf};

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
    /// Do not ask before the member is removed. Without a terminal, this is the default.
    #[arg(long)]
    yes: bool,
    /// For a host that a restore left out and that is gone for good: only stop looking for it.
    #[arg(long)]
    forget: bool,
}

/// The command line and the inventory have different addresses for the host.
#[derive(Debug, thiserror::Error)]
#[error("`{name}` has the address {address} in the inventory")]
struct OtherHost {
    name: String,
    address: String,
}

impl Explain for OtherHost {
    fn hint(&self) -> Option<String> {
        Some(
            "to remove another member with that name, use its ID as the name: `etcd-ha etcdctl member list` shows it"
                .into(),
        )
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }
}

impl Remove {
    /// If a restore left out the host: completes its address, and checks that it can be retired or forgotten.
    fn check_left_out(&mut self, context: &Context) -> Result<(), Error> {
        let inventory = self.operation.target.load()?;
        let NamedHost { name, address } = &self.host;
        let found = if inventory.hosts.iter().any(|host| host.name == *name) {
            None
        } else {
            self.operation.query().ask(context, inventory, Patience::default(), |fleet, _| async move {
                let facts = join_all(fleet.inventory.hosts.iter().map(|host| fleet.facts(host))).await;
                let hosts = left_out(&fleet.inventory, facts.iter().flatten().map(AsRef::as_ref));
                let host = hosts
                    .into_iter()
                    .find(|host| address.as_ref().map_or(host.name == *name, |address| host.address == *address))?;
                Some((!fleet.answering(std::slice::from_ref(&host)).await.is_empty(), host.address))
            })?
        };
        let hint = "run the command without `--forget`";
        match found {
            None if self.forget => {
                Err(TaskError::problem(ExitStatus::Usage, format!("no restore has left out `{name}`"), hint).into())
            }
            Some((true, _)) if self.forget => {
                Err(TaskError::problem(ExitStatus::Refused, format!("the etcd on `{name}` answers"), hint).into())
            }
            Some((_, address)) => {
                self.host.address = Some(address);
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        self.check_left_out(&context)?;
        let path = self.operation.target.path()?;
        let asks = context.may_ask(self.yes);
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            confirmation: if asks { Confirmation::Changes } else { Confirmation::Never },
            ..RunOptions::new("remove", playbook(if self.forget { "remove-forget" } else { "remove" }, None)?)
        };
        let name = &self.host.name;
        remove(&path, &self.host, self.operation, &context, options, &|text| without_host(text, name))
    }
}

/// Removes a member, and then changes the inventory's text. `edit` returns `None` if that is not possible.
pub(super) fn remove(
    path: &Path,
    host: &NamedHost,
    mut operation: Operation,
    context: &Context,
    options: RunOptions<'_>,
    edit: &dyn Fn(&str) -> Option<String>,
) -> Result<ExitStatus, Error> {
    let text = Inventory::text(path)?;
    let inventory = Inventory::parse(path, &text)?;
    let name = host.name.clone();
    operation.limit = vec![name.clone()];
    let missing: Option<NoSuchHost> = select_hosts(&inventory, &operation.limit).err();
    let known = inventory.hosts.iter().find(|known| known.name == name);
    if let Some((known, address)) = known.zip(host.address.as_ref())
        && known.address != *address
    {
        return Err(OtherHost { name, address: known.address.clone() }.into());
    }
    let inventory = match (&host.address, missing) {
        (_, None) => inventory,
        (None, Some(error)) => return Err(error.into()),
        // The host gets the settings that all hosts have.
        (Some(address), Some(error)) => Inventory {
            warnings: inventory.warnings,
            ..Inventory::parse(path, &with_host(&text, &name, address).ok_or(error)?)?
        },
    };
    let file: PathBuf = path.to_owned();
    let on_success = move |_: &_| {
        let by_hand = format!("remove `{name}` from its `hosts` by hand");
        // A host that was named with its address is not in the file.
        let Some(new) = edit(&text) else { return Ok(Vec::new()) };
        rewrite(&file, &text, &new, &by_hand)?;
        let done = if without_host(&new, &name).is_some() {
            format!("changed the address of {name} in")
        } else {
            format!("removed {name} from")
        };
        Ok(vec![format!("{done} {}", file.display())])
    };
    let leaving = Some(host.name.clone());
    operation.run_on(inventory, context, RunOptions { leaving, on_success: Box::new(on_success), ..options })
}
