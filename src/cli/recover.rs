//! `etcd-ha recover`

use crate::cli::context::Context;
use crate::cli::flags::common::select_hosts;
use crate::cli::restoring::Restoring;
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::Data;

/// Rebuild a cluster that has lost its quorum permanently, from the survivor with the newest data.
///
/// It first looks for ways that lose nothing. It saves the survivor's data on this machine before it stops any member, and goes on
/// like `restore`. `etcd-ha restore --undo` returns to the state before.
#[derive(Debug, Args)]
pub(super) struct Recover {
    /// Take the data of this host, even if another has newer data or the quorum could come back.
    #[arg(long, value_name = "HOST")]
    from: Option<String>,
    #[command(flatten)]
    restoring: Restoring,
}

impl Recover {
    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let (inventory, without) = self.restoring.inventory("recover", &context)?;
        self.from = self.from.map(|typed| inventory.resolve_host_name(&typed));
        select_hosts(&inventory, self.from.as_slice())?;
        self.restoring.run("recover", &context, inventory, Data::Survivor { from: self.from }, without)
    }
}
