//! `etcd-ha stop`

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::common::select_hosts;
use crate::cli::flags::hosts::HostArguments;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use crate::cli::terminal::confirm::confirm_stop;
use clap::Args;
use common::error::{Error, ExitStatus};
use diagnosis::refusal::ChangeObstacle;
use hosts::fleet::TaskError;
use operations::Intent;

/// Stop the whole cluster, or one member that the others can spare.
#[derive(Debug, Args)]
pub(super) struct Stop {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    hosts: HostArguments,
    /// Show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
}

impl Stop {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let operation = self.hosts.applied_to(self.operation);
        let mut inventory = operation.target.load()?;
        let hosts = select_hosts(&inventory, &operation.limit)?;
        let whole_cluster = operation.limit.is_empty();
        if !whole_cluster && hosts.len() > 1 {
            let names: Vec<String> = hosts.into_iter().map(|host| host.name).collect();
            return Err(TaskError::refused(ChangeObstacle::StopsSeveral { hosts: names.join(", ") }).into());
        }
        if whole_cluster && !operation.yes && !self.dry_run && !confirm_stop(&context, &mut inventory)? {
            context.output.err("That is not the cluster's name; nothing was changed.\n");
            return Ok(ExitStatus::Interrupted);
        }
        let or_reboot = if inventory.has_pods() { "" } else { " or a reboot of the host" };
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, ..RollingArgs::default() },
            confirmation: if whole_cluster { Confirmation::Never } else { Confirmation::ByInventory },
            ends: Some(if whole_cluster { "stopped" } else { "running without that member" }),
            on_success: Box::new(move |_| Ok(vec![format!("`etcd-ha start`{or_reboot} starts it again")])),
            ..RunOptions::of("stop", Intent::Stop)
        };
        operation.run_on(inventory, &context, options)
    }
}
