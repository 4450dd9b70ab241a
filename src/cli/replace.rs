//! `etcd-ha replace`

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::named_host::NamedHost;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::inventory_file::rewrite;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{RunOptions, playbook};
use crate::cli::query::Patience;
use crate::cli::remove::remove;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::cluster::Needs;
use etcd_ha::cluster::bootstrap::Found;
use etcd_ha::cluster::health::{ClusterHealth, MemberHealth};
use etcd_ha::cluster::replacement::{Order, Refused, Replacement};
use etcd_ha::inventory::{Inventory, with_address, with_host, without_host};
use std::path::Path;
use std::sync::Arc;

/// Replace a member whose disk or host is gone, or move it to another host.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true).conflicts_with("host")))]
pub(super) struct Replace {
    /// The host of the member.
    host: String,
    /// Put the new member on another host, which takes the old one's place in the inventory. It may have the same name.
    #[arg(long, value_name = "NAME=ADDRESS")]
    with: Option<NamedHost>,
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    rolling: RollingArgs,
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
        if !has(&new.name) && new.address.is_none() {
            return Err(Refused::NoAddress(new.name.clone()).into());
        }
        let (order, members) = self.order(inventory.clone(), new, context)?;
        let with_new = match &new.address {
            _ if order == Order::JoinOnly => return self.join(&path, &new.name, &text, context),
            Some(address) if !has(&new.name) => with_host(&text, &new.name, address),
            Some(address) if new.name == self.host => with_address(&text, &new.name, address),
            _ => Some(text),
        };
        let with_new = with_new.ok_or(Refused::NoPlace)?;
        let has_both = has(&self.host) && new.name != self.host;
        let moved =
            if has_both { without_host(&with_new, &self.host).ok_or(Refused::NoPlace)? } else { with_new.clone() };
        let after = Inventory::parse(&path, &moved)?;
        self.require_other_data(after.clone(), &new.name, &members, context)?;
        // The user may have taken the old host out of the inventory already.
        let address = members.unknown_hosts().into_iter().find(|host| host.name == self.host).map(|host| host.address);
        let old = NamedHost { name: self.host.clone(), address };
        let rolling = RollingArgs { dry_run: self.rolling.dry_run, ..RollingArgs::default() };
        let leave = |playbook| {
            let options = RunOptions { rolling, ..RunOptions::new("replace", playbook) };
            remove(&path, &old, self.operation.clone(), context, options, &|_| Some(moved.clone()))
        };
        let prepare = || {
            let options = RunOptions {
                rolling,
                provisioning: Some(self.provisioning.clone()),
                ends: Some("unchanged, and the new host is ready"),
                ..RunOptions::new("replace", playbook("replace", None)?.preparation())
            };
            self.on(&new.name).run_on(after.clone(), context, options)
        };
        let join = |text: &str| self.join(&path, &new.name, text, context);
        let steps: &[&dyn Fn() -> Result<ExitStatus, Error>] = if order == Order::JoinFirst {
            &[&|| join(&with_new), &|| leave(playbook("remove", None)?)]
        } else {
            &[&prepare, &|| leave(playbook("remove", None)?.without_health()), &|| join(&moved)]
        };
        steps
            .iter()
            .map(|step| step())
            .find(|ended| !matches!(ended, Ok(ExitStatus::Done)))
            .unwrap_or(Ok(ExitStatus::Done))
    }

    /// The operation, limited to one host.
    fn on(&self, host: &str) -> Operation {
        let mut operation = self.operation.clone();
        operation.limit = vec![host.to_owned()];
        operation
    }

    /// Has the new host join the cluster, and writes this text into the inventory.
    fn join(&self, path: &Path, new: &str, text: &str, context: &Context) -> Result<ExitStatus, Error> {
        let old = Inventory::text(path)?;
        let inventory = Inventory::parse(path, text)?;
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
        self.on(new).run_on(inventory, context, options)
    }

    /// Observes the cluster, and decides on the order of the steps.
    fn order(
        &self,
        inventory: Inventory,
        new: &NamedHost,
        context: &Context,
    ) -> Result<(Order, Arc<ClusterHealth>), Error> {
        let old = self.host.as_str();
        self.operation.query().ask(context, inventory, Patience::default(), |fleet, _| async move {
            let cluster = fleet.observe(None, Needs { hashes: true, ..Needs::default() }, None).await?;
            let members = fleet.standing_cluster(None).await?;
            let is_wrong = members.with_wrong_data().any(|member| member.probe.host == old);
            let host = fleet.inventory.hosts.iter().find(|host| host.name == old).filter(|_| !is_wrong);
            let serves = match host {
                Some(host) => members.member(old).is_some_and(MemberHealth::serves) || fleet.serves_others(host).await,
                None => members.unknown_hosts().iter().any(|host| host.name == old && host.serves),
            };
            let stopped = host.zip(cluster.facts.get(old)).is_some_and(|(host, facts)| {
                facts.has_wal() && facts.unit.stopped() && !Found::on(host, facts).is_lost()
            });
            let replacement = Replacement { old, name: &new.name, address: new.address.as_deref(), serves, stopped };
            Ok((replacement.order(&fleet.inventory, &members)?, members))
        })?
    }

    /// Fails if the new host is the old one under another address, or a clone of it.
    fn require_other_data(
        &self,
        inventory: Inventory,
        new: &str,
        members: &ClusterHealth,
        context: &Context,
    ) -> Result<(), Error> {
        let there = self.operation.query().ask(context, inventory, Patience::default(), |fleet, _| async move {
            let host = fleet.inventory.hosts.iter().find(|host| host.name == new)?;
            Some(Found::on(host, &*fleet.facts(host).await.ok()?).wal?.member)
        })?;
        if members.list().iter().any(|member| member.name == self.host && Some(member.id) == there) {
            return Err(Refused::SameData(self.host.clone()).into());
        }
        Ok(())
    }
}
