//! `etcd-ha schema`

use crate::cli::context::Context;
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::json_schema;

/// Print the JSON Schema of inventories, for editors.
#[derive(Debug, Args)]
#[command(hide = true)]
pub(super) struct Schema {}

impl Schema {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        context.output.out(&json_schema())?;
        Ok(ExitStatus::Done)
    }
}
