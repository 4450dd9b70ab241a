//! `etcd-ha deploy` and `plan`.

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::named_host::NamedHost;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::flags::upgrade::UpgradeArgs;
use crate::cli::operation::Operation;
use crate::cli::operation::confirm_plan::Confirmation;
use crate::cli::operation::run_options::{RunOptions, playbook};
use crate::cli::query::{Patience, Query};
use crate::cli::remove::remove;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::cluster::health::UnknownHost;
use etcd_ha::inventory::Inventory;
use std::cell::Cell;
use std::path::PathBuf;

/// Create the cluster, or apply changes to it (`--dry-run` to preview).
#[derive(Debug, Args)]
pub(super) struct Deploy {
    #[command(flatten)]
    pub operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    upgrade: UpgradeArgs,
    #[command(flatten)]
    rolling: RollingArgs,
    /// With `--dry-run`: exit with 10 if changes are pending.
    #[arg(long, requires = "dry_run", hide_short_help = true)]
    detailed_exitcode: bool,
    /// Run this playbook instead of the built-in one.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    playbook: Option<PathBuf>,
    /// Also remove the members that the inventory lacks. Their data stays on their hosts.
    #[arg(long, conflicts_with = "limit")]
    prune: bool,
    /// Do not ask before members restart or leave. Without a terminal, this is the default.
    #[arg(long)]
    yes: bool,
}

/// Show what `deploy` would change, without changing anything.
#[derive(Debug, Args)]
pub(super) struct Plan {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    upgrade: UpgradeArgs,
    /// Exit with 10 if changes are pending.
    #[arg(long)]
    detailed_exitcode: bool,
    /// Also remove the members that the inventory lacks.
    #[arg(long, conflicts_with = "limit")]
    prune: bool,
    /// Run this playbook instead of the built-in one.
    #[arg(long, value_name = "FILE")]
    playbook: Option<PathBuf>,
}

impl Deploy {
    /// Splits the flags into the operation and the options of a run named `command`, or `plan` for a dry run.
    pub fn into_run(self, command: &'static str, context: &Context) -> Result<(Operation, RunOptions<'static>), Error> {
        let command = if self.rolling.dry_run { "plan" } else { command };
        let asks = context.may_ask(self.yes);
        let options = RunOptions {
            rolling: self.rolling,
            detailed_exitcode: self.detailed_exitcode,
            provisioning: Some(self.provisioning),
            confirmation: if asks { Confirmation::Restarts } else { Confirmation::Never },
            upgrade: Some(self.upgrade),
            ..RunOptions::new(command, playbook("deploy", self.playbook.as_deref())?)
        };
        Ok((self.operation, options))
    }

    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if self.prune {
            return self.run_and_prune(&context);
        }
        let (operation, options) = self.into_run("deploy", &context)?;
        operation.run(&context, options)
    }

    /// Removes lost members first, since etcd adds none while a voter is down. Those that serve leave last, so that the cluster can
    /// spare a member all the time. Each step is a run of its own, and the same command continues after an interruption.
    fn run_and_prune(self, context: &Context) -> Result<ExitStatus, Error> {
        let path = self.operation.target.path()?;
        let operation = self.operation.clone();
        let (dry_run, detailed_exitcode) = (self.rolling.dry_run, self.detailed_exitcode);
        let asks = context.may_ask(self.yes);
        let unknown = || unknown_hosts(operation.query(), Inventory::load(&path)?, context);
        let leave = |host: UnknownHost| {
            let mut playbook = playbook("remove", None)?;
            if !host.serves {
                // The deploy repairs the others, and checks their health.
                playbook = playbook.without_health();
            }
            let options = RunOptions {
                rolling: RollingArgs { dry_run, ..RollingArgs::default() },
                detailed_exitcode,
                confirmation: if asks { Confirmation::Changes } else { Confirmation::Never },
                ..RunOptions::new("deploy", playbook)
            };
            let host = NamedHost { name: host.name, address: Some(host.address) };
            remove(&path, &host, operation.clone(), context, options, &|_| None)
        };
        let result = Cell::new(ExitStatus::Done);
        let goes_on = |ended: ExitStatus| {
            if ended != ExitStatus::Done {
                result.set(ended);
            }
            matches!(ended, ExitStatus::Done | ExitStatus::Pending)
        };
        for lost in unknown()?.into_iter().filter(|host| !host.serves) {
            if !goes_on(leave(lost)?) {
                return Ok(result.get());
            }
        }
        let (deploy, options) = self.into_run("deploy", context)?;
        if !goes_on(deploy.run(context, options)?) {
            return Ok(result.get());
        }
        for host in unknown()?.into_iter().filter(|host| host.serves || !dry_run) {
            if !goes_on(leave(host)?) {
                break;
            }
        }
        Ok(result.get())
    }
}

/// The members that the inventory lacks. If they cannot be asked, the deploy itself says why.
fn unknown_hosts(query: Query, inventory: Inventory, context: &Context) -> Result<Vec<UnknownHost>, Error> {
    query.ask(context, inventory, Patience::default(), |fleet, _| async move {
        fleet.standing_cluster(None).await.map(|members| members.unknown_hosts()).unwrap_or_default()
    })
}

impl Plan {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let Self { operation, provisioning, upgrade, detailed_exitcode, prune, playbook } = self;
        let rolling = RollingArgs { dry_run: true, ..RollingArgs::default() };
        Deploy { operation, provisioning, upgrade, rolling, detailed_exitcode, prune, playbook, yes: true }.run(context)
    }
}
