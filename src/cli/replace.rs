//! `etcd-ha replace`

use crate::cli::context::Context;
use crate::cli::flags::common::{RollingArgs, select_hosts};
use crate::cli::flags::named_host::NamedHost;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{RunOptions, playbook};
use crate::cli::query::Patience;
use crate::cli::remove::remove;
use clap::Args;
use common::error::{Error, ExitStatus, Explain};
use etcd_ha::cluster::health::MemberHealth;
use etcd_ha::inventory::{Inventory, with_host, without_host};
use std::path::Path;

/// Replace a member whose disk or host is gone, or move it to another host.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true).conflicts_with("host")))]
pub(super) struct Replace {
    /// The host of the member.
    host: String,
    /// Put the new member on another host, which takes the old one's place in the inventory.
    #[arg(long, value_name = "NAME=ADDRESS")]
    with: Option<NamedHost>,
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    rolling: RollingArgs,
}

/// The member cannot move to the other host.
#[derive(Debug, thiserror::Error)]
enum Refused {
    #[error("`--with {0}` has no address, and the inventory has no such host")]
    NoAddress(String),
    #[error("the inventory's `hosts` cannot be edited")]
    NoPlace,
    #[error("the member on `{0}` is stopped, and its host is up")]
    Stopped(String),
}

impl Explain for Refused {
    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::NoAddress(name) => format!("add it: `--with {name}=ADDRESS`"),
            Self::NoPlace => {
                "write the new host into it, and run `etcd-ha deploy`; then `etcd-ha remove` the old one".into()
            }
            Self::Stopped(name) => format!(
                "`etcd-ha start --limit {name}` starts it; then the cluster can spare a member all the time while it moves. If its \
                 data is damaged, `etcd-ha explain` says so"
            ),
        })
    }

    fn exit(&self) -> ExitStatus {
        if matches!(self, Self::Stopped(_)) { ExitStatus::Refused } else { ExitStatus::Usage }
    }
}

impl Replace {
    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        if let Some(new) = self.with.take() {
            return self.move_to(&new, &context);
        }
        self.operation.limit = vec![self.host];
        let options = RunOptions {
            rolling: self.rolling,
            provisioning: Some(self.provisioning),
            ..RunOptions::new("replace", playbook("replace", None)?)
        };
        self.operation.run(&context, options)
    }

    /// Replaces the member by one on another host. If it serves, it leaves last, so that the cluster can spare a member all the
    /// time. Each step is a run of its own, and the same command continues after an interruption.
    fn move_to(self, new: &NamedHost, context: &Context) -> Result<ExitStatus, Error> {
        let path = self.operation.target.path()?;
        let text = Inventory::text(&path)?;
        let inventory = Inventory::parse(&path, &text)?;
        let has = |name: &str| inventory.hosts.iter().any(|host| host.name == name);
        if !has(&self.host) && has(&new.name) {
            // The old member has left already.
            return self.join(&path, &new.name, &text, context);
        }
        select_hosts(&inventory, std::slice::from_ref(&self.host))?;
        let with_new = match &new.address {
            _ if has(&new.name) => text,
            None => return Err(Refused::NoAddress(new.name.clone()).into()),
            Some(address) => with_host(&text, &new.name, address).ok_or(Refused::NoPlace)?,
        };
        let moved = without_host(&with_new, &self.host).ok_or(Refused::NoPlace)?;
        let serves = self.serves(inventory, context)?;
        let old = NamedHost { name: self.host.clone(), address: None };
        let leave = || remove(&path, &old, self.operation.clone(), context, self.leaving()?, &|_| Some(moved.clone()));
        let join = |text: &str| self.join(&path, &new.name, text, context);
        match if serves { join(&with_new)? } else { leave()? } {
            ExitStatus::Done if serves => leave(),
            ExitStatus::Done => join(&moved),
            stopped => Ok(stopped),
        }
    }

    fn leaving(&self) -> Result<RunOptions<'static>, Error> {
        let rolling = RollingArgs { dry_run: self.rolling.dry_run, ..RollingArgs::default() };
        Ok(RunOptions { rolling, ..RunOptions::new("replace", playbook("remove", None)?) })
    }

    /// Has the new host join the cluster, and writes this text into the inventory.
    fn join(&self, path: &Path, new: &str, text: &str, context: &Context) -> Result<ExitStatus, Error> {
        let old = Inventory::text(path)?;
        let inventory = Inventory::parse(path, text)?;
        let mut operation = self.operation.clone();
        operation.limit = vec![new.to_owned()];
        let on_success = Box::new(|_: &_| {
            if text != old {
                rewrite(path, &old, text, &format!("add `{new}` to its `hosts` by hand"))?;
            }
            Ok(Vec::new())
        });
        let options = RunOptions {
            rolling: self.rolling,
            provisioning: Some(self.provisioning.clone()),
            on_success,
            // The host may have data of a member that was removed.
            ..RunOptions::new("replace", playbook("replace", None)?)
        };
        operation.run_on(inventory, context, options)
    }

    /// Whether the member serves, if not for this machine, then for the other hosts. Fails if it is only stopped.
    fn serves(&self, inventory: Inventory, context: &Context) -> Result<bool, Error> {
        let name = self.host.clone();
        let state = self.operation.query().ask(context, inventory, Patience::default(), |fleet, _| async move {
            let members = fleet.standing_cluster(None).await?;
            let host = fleet.inventory.hosts.iter().find(|host| host.name == name);
            let Some(host) = host else { return Ok((false, false)) };
            let serves = members.member(&name).is_some_and(MemberHealth::serves) || fleet.serves_others(host).await;
            let intact = fleet.facts(host).await.is_ok_and(|facts| facts.has_data() && facts.unit.stopped());
            Ok::<_, Error>((serves, intact))
        })?;
        match state? {
            (false, true) => Err(Refused::Stopped(self.host.clone()).into()),
            (serves, _) => Ok(serves),
        }
    }
}
