//! `etcd-ha rollback`

use crate::cli::context::Context;
use crate::cli::flags::common::RollingArgs;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{RunOptions, playbook};
use clap::Args;
use common::error::{Error, ExitStatus};

/// Undo the last change of every member, one at a time.
#[derive(Debug, Args)]
pub(super) struct Rollback {
    #[command(flatten)]
    operation: Operation,
    #[command(flatten)]
    rolling: RollingArgs,
}

impl Rollback {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let options = RunOptions {
            rolling: self.rolling,
            on_success: Box::new(|summary| {
                let reminder = "the inventory was not changed: the next `etcd-ha deploy` applies it again";
                Ok((summary.outcome.run.changes > 0).then(|| reminder.to_owned()).into_iter().collect())
            }),
            ..RunOptions::new("rollback", playbook("rollback", None)?)
        };
        self.operation.run(&context, options)
    }
}
