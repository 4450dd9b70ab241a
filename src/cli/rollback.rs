//! `etcd-ha rollback`

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::hosts::HostArguments;
use crate::cli::flags::provisioning::Provisioning;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::Intent;

/// Undo the last deploy, one member at a time.
#[derive(Debug, Args)]
pub(super) struct Rollback {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    hosts: HostArguments,
    #[command(flatten)]
    rolling: RollingArgs,
    #[command(flatten)]
    provisioning: Provisioning,
    /// Undo the last deploy that changed a member, even if a later deploy has failed before it changed any.
    #[arg(long)]
    last_applied: bool,
    /// Go on although no member would keep what a connected or recorded client uses.
    #[arg(long, hide_short_help = true)]
    cut_off_clients: bool,
}

impl Rollback {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let options = RunOptions {
            rolling: self.rolling,
            cuts_off_clients: self.cut_off_clients,
            provisioning: Some(self.provisioning),
            confirmation: Confirmation::Restarts,
            on_success: Box::new(|summary| {
                let reminder = "the inventory was not changed: the next `etcd-ha deploy` applies it again";
                Ok((summary.outcome.run.changes > 0).then(|| reminder.to_owned()).into_iter().collect())
            }),
            ..RunOptions::of("rollback", Intent::Rollback { last_applied: self.last_applied })
        };
        self.hosts.applied_to(self.operation).run(&context, options)
    }
}
