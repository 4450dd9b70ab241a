//! `etcd-ha repair`

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::flags::take_over::TakeOverFlags;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::Intent;
use std::time::Duration;

/// How long a host may leave a TCP connect unanswered, as for `explain`. A dead host delays the repair of the others that long.
const SILENCE_LIMIT: Duration = Duration::from_secs(3);

/// Apply every fix that cannot lose data, until the cluster is healthy.
///
/// It starts members, renews certificates, gives members their files back, rebuilds those whose data is lost or wrong, ends half-finished
/// joins, and disarms alarms. Old data is kept aside. New hosts, versions and settings of the inventory are left to `deploy`. Where a step
/// could lose data or has to be done by hand, it prints the choices, and exits with 3.
#[derive(Debug, Args)]
#[command(mut_arg("limit", |limit| limit.hide(true)))]
pub(super) struct Repair {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    provisioning: Provisioning,
    /// Show the findings and the steps, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    take_over: TakeOverFlags,
}

impl Repair {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if !self.operation.limit.is_empty() {
            let hint =
                "leave out `--limit`; `etcd-ha start --limit HOST` and `etcd-ha replace HOST` work on one member";
            return Err(usage("`repair` works on the whole cluster", hint));
        }
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            provisioning: Some(self.provisioning),
            confirmation: Confirmation::Changes,
            ..RunOptions::of("repair", Intent::Repair)
        };
        let mut inventory = self.operation.target.load()?;
        for host in inventory.hosts.iter_mut().filter(|host| host.ssh.connect_timeout.is_none()) {
            host.ssh.tcp_timeout = Some(SILENCE_LIMIT);
        }
        self.operation.run_on(inventory, &context, self.take_over.applied_to(options))
    }
}
