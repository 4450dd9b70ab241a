//! `etcd-ha maintain`

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::flags::hosts::HostArguments;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions};
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::Intent;

/// Free space in the database: compact, defragment, and disarm the alarm NOSPACE.
#[derive(Debug, Args)]
pub(super) struct Maintain {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    hosts: HostArguments,
    #[command(flatten)]
    rolling: RollingArgs,
}

impl Maintain {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let options = RunOptions {
            rolling: self.rolling,
            confirmation: Confirmation::Changes,
            ..RunOptions::of("maintain", Intent::Maintain)
        };
        self.hosts.applied_to(self.operation).run(&context, options)
    }
}
