//! The flags of subcommands that change something, and run no playbook.

use crate::cli::context::Context;
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::{Confirm, Inventory};
use report::{json, one_line};

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct ChangeFlags {
    /// Show what would change, without changing anything.
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    pub yes: bool,
}

impl ChangeFlags {
    /// Whether `confirm: always` requires a question before something is deleted.
    pub(in crate::cli) fn asks(self, context: &Context, inventory: &Inventory) -> bool {
        inventory.confirm == Confirm::Always && !self.dry_run && context.may_ask(inventory.confirm, self.yes)
    }
}

/// Prints a change that a dry run leaves out, such as `write prod.yaml`.
pub(in crate::cli) fn would(context: &Context, change: &str) -> Result<ExitStatus, Error> {
    context.print(&if context.is_json() {
        json(&serde_json::json!({ "v": 1, "dry_run": true, "change": change }))
    } else {
        format!("would {}\n", one_line(change))
    })?;
    Ok(ExitStatus::Done)
}
