//! `etcd-ha drill`

use crate::cli::context::Context;
use crate::cli::failure::IoFailure;
use crate::cli::flags::common::RollingArgs;
use crate::cli::operation::Operation;
use crate::cli::operation::run_options::{Confirmation, RunOptions, playbook};
use crate::cli::terminal::confirm::require_terminal;
use clap::Args;
use common::error::{Error, ExitStatus};
use operations::playbook::Recipe;
use report::chart;
use std::path::PathBuf;

/// Kill the leader for 5 seconds while a client writes, and show what the client noticed.
#[derive(Debug, Args)]
#[command(
    mut_arg("limit", |limit| limit.hide(true)),
    after_help = "The drill is refused if it would break the quorum. If this program is interrupted, the host \
starts the member by itself."
)]
pub(super) struct Drill {
    #[command(flatten)]
    operation: Operation,
    /// Show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// The member to kill, as with `--member`.
    #[arg(conflicts_with_all = ["limit", "member"])]
    host: Option<String>,
    /// Kill this member instead of the leader.
    #[arg(long, value_name = "HOST", conflicts_with = "limit")]
    member: Option<String>,
    /// Also write the chart to this SVG file.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

impl Drill {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.operation.target.load()?;
        if !self.operation.yes && !self.dry_run {
            require_terminal(&context, inventory.confirm, "drill", "without a terminal, use `--yes`")?;
        }
        let hosts = self.member.or(self.host).map(|member| vec![inventory.resolve_host_name(&member)]);
        let playbook = Recipe { hosts, ..Recipe::from(playbook("drill", None)?) }.build();
        let options = RunOptions {
            rolling: RollingArgs { dry_run: self.dry_run, probe: !self.dry_run, pause: false },
            confirmation: if self.operation.yes { Confirmation::Never } else { Confirmation::Required },
            on_success: Box::new(|summary| {
                let Some(path) = &self.svg else { return Ok(Vec::new()) };
                let image = chart::svg(
                    "Longest wait of a client that writes, while a member was killed",
                    &summary.finished.waits,
                );
                let failed = |source| IoFailure::new(format!("cannot write the chart `{}`", path.display()), source);
                std::fs::write(path, image).map_err(failed)?;
                Ok(vec![format!("chart: {}", path.display())])
            }),
            ..RunOptions::new("drill", playbook)
        };
        self.operation.run_on(inventory, &context, options)
    }
}
