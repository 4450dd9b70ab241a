//! `etcd-ha check`

mod json;
mod text;

use crate::cli::context::Context;
use crate::cli::flags::common::select_hosts;
use crate::cli::flags::hosts::HostArguments;
use crate::cli::flags::provisioning::ReleaseSource;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use clap::Args;
use common::error::{Error, ExitStatus};
use diagnosis::check::Verdict;
use etcd::version;
use model::inventory::Host;
use report::Detail;
use std::time::Duration;

/// The duration of the disk measurement.
const DISK: Duration = Duration::from_secs(3);

/// Test whether the hosts can run etcd.
#[derive(Debug, Args)]
#[command(
    after_help = "The check installs nothing on the hosts and leaves no files. To measure its disk, each host writes \
a small file beside the data dir for three seconds, 8 KiB at a time; `--no-disk` skips this. To \
test the ports of hosts without a running member, systemd-socket-activate listens on them for a \
moment. Running members may log these connections.

Only warnings and failures are printed; `-v` prints every result.

A warning means that something works, but badly or not for long. A failure means that a deploy would \
refuse the host or fail. The exit code is 1 if there is a failure, and 0 otherwise.

Thresholds come from:
  etcd hardware guide  https://etcd.io/docs/latest/op-guide/hardware/
  etcd FAQ             https://etcd.io/docs/latest/faq/
  etcd system limits   https://etcd.io/docs/latest/dev-guide/limit/
  etcd platforms       https://etcd.io/docs/latest/op-guide/supported-platform/"
)]
pub(super) struct Check {
    #[command(flatten)]
    query: Query,
    #[command(flatten)]
    hosts: HostArguments,
    /// Check only these hosts, and the ports between them.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    limit: Vec<String>,
    /// Do not measure the disks.
    #[arg(long)]
    no_disk: bool,
    #[command(flatten)]
    source: ReleaseSource,
}

impl Check {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.source.applied_to(self.query.target.load()?);
        let hosts = select_hosts(&inventory, &[self.limit, self.hosts.hosts].concat())?;
        if let Some(defects) = version::warning(&inventory.version) {
            context.output.warn(&defects);
        }
        if let Some(warning) = version::age_warning(time::OffsetDateTime::now_utc().date()) {
            context.output.warn(&warning);
        }
        inventory.advice.iter().for_each(|advice| context.output.warn(advice));
        let disk = (!self.no_disk).then_some(DISK);
        let (output, interactive) = (context.output.clone(), context.around.stderr_tty);
        let report =
            self.query.ask_with_version(&context, inventory, Patience::needing_all_hosts(), async |all, stop| {
                let hosts: Vec<&Host> = hosts.iter().collect();
                let progress = |step: &str| {
                    if interactive {
                        output.err(&format!("{step}\n"));
                    }
                };
                let checking = async {
                    for note in all.check_backup_targets().await {
                        output.warn(&note);
                    }
                    all.check(&hosts, disk, progress).await
                };
                unless_stopped(stop, checking).await
            })?;
        let Some(report) = report else { return Ok(ExitStatus::Interrupted) };
        context.output.out(&if context.is_json() {
            json::lines(&report)
        } else {
            let render = if context.global.detail() > Detail::Normal { text::page } else { text::problems };
            render(&report, context.stdout_style(), context.stdout_columns())
        })?;
        Ok(if report.verdict() == Verdict::Failed { ExitStatus::Failed } else { ExitStatus::Done })
    }
}

#[cfg(test)]
mod tests;
