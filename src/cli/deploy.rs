//! `etcd-ha deploy` and `plan`.

use crate::cli::attempt::run_as_attempt;
use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::hosts::HostArguments;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::flags::upgrade::UpgradeArgs;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions, playbook};
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::Inventory;
use operations::{Intent, TakeOver};
use std::path::PathBuf;

/// Create the cluster, or apply changes to it (`--dry-run` to preview).
#[derive(Debug, Args)]
pub(super) struct Deploy {
    #[command(flatten)]
    pub operation: Operation,
    #[command(flatten)]
    hosts: HostArguments,
    #[command(flatten)]
    pub provisioning: Provisioning,
    #[command(flatten)]
    upgrade: UpgradeArgs,
    #[command(flatten)]
    pub rolling: RollingArgs,
    /// With `--dry-run`: exit with 10 if changes are pending.
    #[arg(long, requires = "dry_run", hide_short_help = true)]
    detailed_exitcode: bool,
    /// Run this playbook instead of the built-in one.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    playbook: Option<PathBuf>,
    /// Also remove the members that the inventory lacks. Their data stays on their hosts.
    #[arg(long, conflicts_with_all = ["limit", "hosts"])]
    prune: bool,
    /// Go on although no member would keep what a connected or recorded client uses, or turn authentication on in a cluster
    /// that is in use.
    #[arg(long, hide_short_help = true)]
    cut_off_clients: bool,
    /// Let `auth.enabled: false` turn etcd's authentication off.
    #[arg(long, hide_short_help = true)]
    disable_auth: bool,
    /// Go on although the inventory takes back values that a later copy of it has deployed.
    #[arg(long, hide_short_help = true)]
    revert: bool,
    /// Create a new, empty cluster although it has had other members, or may have backups.
    #[arg(long, hide_short_help = true)]
    new_cluster: bool,
    /// Replace the units of an adopted cluster with ours, with one restart per member. Also installs etcd around data disks that new systems have kept.
    #[arg(long)]
    take_over: bool,
    /// Allow an outage: to give one or two members new defaults, and to take over two members or etcd 3.1 or 3.2. Includes `--take-over`.
    #[arg(long, conflicts_with_all = ["limit", "hosts"], help_heading = "Version changes", hide_short_help = true)]
    allow_outage: bool,
}

/// Show what `deploy` would change, without changing anything.
#[derive(Debug, Args)]
#[command(mut_arg("yes", |yes| yes.hide(true)))]
pub(super) struct Plan {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    hosts: HostArguments,
    #[command(flatten)]
    provisioning: Provisioning,
    #[command(flatten)]
    upgrade: UpgradeArgs,
    /// Exit with 10 if changes are pending.
    #[arg(long)]
    detailed_exitcode: bool,
    /// Also remove the members that the inventory lacks.
    #[arg(long, conflicts_with_all = ["limit", "hosts"])]
    prune: bool,
    /// Go on although no member would keep what a connected or recorded client uses, or turn authentication on in a cluster
    /// that is in use.
    #[arg(long, hide_short_help = true)]
    cut_off_clients: bool,
    /// Let `auth.enabled: false` turn etcd's authentication off.
    #[arg(long, hide_short_help = true)]
    disable_auth: bool,
    /// Go on although the inventory takes back values that a later copy of it has deployed.
    #[arg(long, hide_short_help = true)]
    revert: bool,
    /// Create a new, empty cluster although it has had other members, or may have backups.
    #[arg(long, hide_short_help = true)]
    new_cluster: bool,
    /// Plan the takeover of an adopted cluster.
    #[arg(long, hide_short_help = true)]
    take_over: bool,
    /// Run this playbook instead of the built-in one.
    #[arg(long, value_name = "FILE")]
    playbook: Option<PathBuf>,
}

impl Deploy {
    /// Splits the flags into the operation and the options of a run named `command`, or `plan` for a dry run.
    pub fn into_run(
        self,
        command: &'static str,
        inventory: &Inventory,
    ) -> Result<(Operation, RunOptions<'static>), Error> {
        let command = if self.rolling.dry_run { "plan" } else { command };
        let playbook = playbook("deploy", self.playbook.as_deref())?;
        let own_playbook = self.playbook.is_some().then(|| playbook.name.clone());
        let take_over = match (self.allow_outage, self.take_over) {
            (true, _) => TakeOver::WithOutage,
            (false, true) => TakeOver::Rolling,
            (false, false) => TakeOver::No,
        };
        let upgrade = self.upgrade.choice(&self.provisioning.source.applied_to(inventory.clone()))?;
        let intent = Intent::Deploy { playbook, upgrade, prune: self.prune };
        let options = RunOptions {
            rolling: self.rolling,
            take_over,
            cuts_off_clients: self.cut_off_clients,
            may_disable_auth: self.disable_auth,
            may_revert: self.revert,
            own_playbook,
            new_cluster: self.new_cluster,
            detailed_exitcode: self.detailed_exitcode,
            provisioning: Some(self.provisioning),
            confirmation: if self.allow_outage { Confirmation::ByInventory } else { Confirmation::Restarts },
            ..RunOptions::of(command, intent)
        };
        Ok((self.hosts.applied_to(self.operation), options))
    }

    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let target = self.operation.target.clone();
        run_as_attempt(&target, self.rolling.dry_run, |begin_attempt| {
            let inventory = target.load()?;
            begin_attempt(&inventory.cluster);
            let (operation, options) = self.into_run("deploy", &inventory)?;
            operation.run_on(inventory, &context, options)
        })
    }
}

impl Plan {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let Self {
            operation,
            hosts,
            provisioning,
            upgrade,
            detailed_exitcode,
            prune,
            cut_off_clients,
            disable_auth,
            revert,
            new_cluster,
            take_over,
            playbook,
        } = self;
        let rolling = RollingArgs { dry_run: true, ..RollingArgs::default() };
        Deploy {
            operation,
            hosts,
            provisioning,
            upgrade,
            rolling,
            detailed_exitcode,
            prune,
            playbook,
            take_over,
            cut_off_clients,
            disable_auth,
            revert,
            new_cluster,
            allow_outage: false,
        }
        .run(context)
    }
}
