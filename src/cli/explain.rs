//! `etcd-ha explain`

use crate::cli::context::Context;
use crate::cli::query::{Patience, Query};
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::diagnosis::explain::Explanation;
use std::time::Duration;

/// The time limit for connecting to a host.
pub(super) const CONNECT: Duration = Duration::from_secs(3);

/// The width of the text if there is no terminal.
const COLUMNS: u16 = 80;

/// Find out what is wrong, and how to fix it.
#[derive(Debug, Args)]
pub(super) struct Explain {
    #[command(flatten)]
    query: Query,
    /// The time limit for one call to a member.
    #[arg(long, value_name = "SECONDS", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    timeout: u64,
}

impl Explain {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let patience = Patience { call: Duration::from_secs(self.timeout), ..Patience::of(CONNECT) };
        let explanation =
            self.query.ask_with_version(&context, inventory, patience, async |hosts, _| hosts.explain().await)??;
        context.output.out(&if context.is_json() { explanation.json() } else { text(&explanation, &context) })?;
        Ok(if explanation.is_healthy() { ExitStatus::Done } else { ExitStatus::Unhealthy })
    }
}

/// The findings in the width of the terminal.
pub(super) fn text(explanation: &Explanation, context: &Context) -> String {
    explanation.text(context.around.columns.unwrap_or(COLUMNS).clamp(40, 120).into(), context.stdout_style())
}
