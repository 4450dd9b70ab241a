//! Hosts as arguments, for subcommands that have `--limit`.

use crate::cli::operation::Operation;
use clap::Args;

#[derive(Debug, Clone, Args)]
pub(crate) struct HostArguments {
    /// Work only on these hosts, given by name or address, as with `--limit`.
    #[arg(value_name = "HOST", value_delimiter = ',')]
    pub hosts: Vec<String>,
}

impl HostArguments {
    pub(in crate::cli) fn applied_to(self, mut operation: Operation) -> Operation {
        operation.limit.extend(self.hosts);
        operation
    }
}
