//! `etcd-ha status`

use crate::cli::context::Context;
use crate::cli::flags::common::OutputFormat;
use crate::cli::flags::duration::up_to;
use crate::cli::query::{Patience, Query};
use clap::Args;
use common::error::{Error, ExitStatus};
use common::text::one_line;
use diagnosis::ClusterStatus;
use diagnosis::cause::Cause;
use diagnosis::status::{data, table};
use model::cluster::health::Verdict;
use report::yaml;
use std::time::Duration;

/// Show members, versions and problems.
///
/// STATE combines the state of the unit with the member's own answer. DB is the size of the database and the quota at
/// which the member refuses writes. CERTS is the time until the first of its certificates expires. DRIFT says whether the
/// host differs from the inventory; `etcd-ha plan` shows the differences. `-o wide` adds, among others, LAG, the number of
/// raft entries that the member has not applied yet, and RTT, the duration of the slowest call to it.
///
/// Exit code 0 if the cluster is healthy, 3 if it is not, if it refuses a credential of this machine, or if a member lacks a
/// revocation.
#[derive(Debug, Args)]
pub(super) struct Status {
    #[command(flatten)]
    query: Query,
    /// The output format: `wide` has more columns, `json` prints one object on one line, `yaml` prints it for people.
    #[arg(short, long, value_enum, default_value = "text")]
    output: OutputFormat,
    /// Connect to members directly from this machine instead of through SSH.
    #[arg(long)]
    direct: bool,
    /// The time limit for connecting to a host [default: 2], and for each of its answers. Without this flag, a host that has accepted
    /// the connection gets 5 s for each answer, and 20 s for its state.
    #[arg(long, value_name = "DURATION", value_parser = up_to::<600>)]
    timeout: Option<Duration>,
    /// Refresh the table at this interval until Ctrl-C.
    #[arg(short, long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "2",
          value_parser = up_to::<86_400>)]
    watch: Option<Duration>,
    /// Also exit with 3 for any warning: failing or overdue backups, expiring certificates, little space, drift.
    #[arg(long)]
    strict: bool,
}

impl Status {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let limit = self.timeout.unwrap_or(Duration::from_secs(20));
        let inventory = self.query.target.load()?;
        let file = inventory.shell_path();
        let patience = Patience {
            direct: self.direct,
            may_lack_password: true,
            ..Patience::of_flag(self.timeout, Duration::from_secs(2))
        };
        let show = async |status: &ClusterStatus, again: bool| {
            let text = shown(status, self.output, &context);
            let clear = if again && context.around.stdout_tty { "\x1b[H\x1b[2J" } else { "" };
            context.output.out(&format!("{clear}{text}"))
        };
        let status = self.query.ask_with_version(&context, inventory, patience, async |hosts, mut stop| {
            loop {
                let status = hosts.status(limit, self.strict).await;
                show(&status, self.watch.is_some()).await?;
                let Some(interval) = self.watch else { return Ok::<_, Error>(status) };
                let pause = tokio::time::timeout(interval, stop.wait_for(|stop| *stop));
                if pause.await.is_ok() {
                    return Ok(status);
                }
                hosts.refresh().await;
            }
        })??;
        if status.verdict == Some(Verdict::Healthy) {
            let accepts_revoked = status.findings.iter().any(|finding| finding.cause == Cause::HalfRevoked);
            let has_different_data = status.comparison.is_some_and(|last| last.has_unconfirmed_difference());
            let fails = accepts_revoked
                || has_different_data
                || !status.refused.is_empty()
                || (self.strict && table::has_warnings(&status));
            return Ok(if fails { ExitStatus::Unhealthy } else { ExitStatus::Done });
        }
        if self.watch.is_none()
            && !context.global.quiet
            && matches!(self.output, OutputFormat::Text | OutputFormat::Wide)
        {
            if let Some(hint) = &status.access_hint {
                context.output.err(&format!("hint: {}\n", one_line(hint)));
            }
            context.output.err(&match status.verdict {
                _ if status.is_not_deployed() => {
                    format!("hint: to create the cluster, run `etcd-ha deploy -i {file}`\n")
                }
                Some(_) => format!("hint: to see why, run `etcd-ha explain -i {file}`\n"),
                None => format!("hint: to see what `deploy` would do, run `etcd-ha plan -i {file}`\n"),
            });
        }
        Ok(ExitStatus::Unhealthy)
    }
}

fn shown(status: &ClusterStatus, format: OutputFormat, context: &Context) -> String {
    let style = context.stdout_style();
    match format {
        OutputFormat::Json => report::json(&data::of(status)),
        OutputFormat::Yaml => yaml(&data::of(status)),
        OutputFormat::Text | OutputFormat::Wide => {
            let columns = context.stdout_columns().unwrap_or(usize::MAX);
            table::of(status, format == OutputFormat::Wide, style, columns)
        }
    }
}
