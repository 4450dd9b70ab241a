//! `etcd-ha explain`

use crate::cli::context::Context;
use crate::cli::failure::{Aborted, IoFailure, usage};
use crate::cli::flags::duration::up_to;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use crate::cli::terminal::times;
use clap::Args;
use common::error::{Error, ExitStatus};
use diagnosis::explain::Explanation;
use query::timeline::Period;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::NamedTempFile;
use time::OffsetDateTime;

/// The width of the text if there is no terminal.
const COLUMNS: u16 = 80;

/// Find out what is wrong or slow, and how to fix it.
#[derive(Debug, Args)]
pub(super) struct Explain {
    #[command(flatten)]
    query: Query,
    /// The time limit for connecting to a host [default: 3], and for one call to a member. Without this flag, a host that has accepted
    /// the connection gets 5 s.
    #[arg(long, value_name = "DURATION", value_parser = up_to::<600>)]
    timeout: Option<Duration>,
    /// Also explain the elections, restarts and slow periods since this time: an age such as `30m`, `24h` or `2d`, or a time as for `logs`.
    #[arg(long, value_name = "TIME", value_parser = times::typed)]
    since: Option<times::Typed>,
    /// The end of that period. The default is now.
    #[arg(long, value_name = "TIME", value_parser = times::typed, requires = "since")]
    until: Option<times::Typed>,
    /// Write the report and its evidence into a new file, as JSON, without secrets or values. Without `--since`, it covers five minutes.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
}

impl Explain {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let patience = Patience { may_lack_password: true, ..Patience::of_flag(self.timeout, Duration::from_secs(3)) };
        let period = self.period(&context)?;
        let draft = self.save.as_deref().map(draft_of).transpose()?;
        let answer = self.query.ask_with_version(&context, inventory, patience, async |hosts, stop| {
            if self.since.is_some() && context.draws() {
                context.output.err("reading the members' logs\n");
            }
            unless_stopped(stop, hosts.explain(period)).await
        });
        let explanation = answer?.ok_or(Aborted::Interrupted)??;
        context.output.out(&if context.is_json() { explanation.json() } else { text(&explanation, &context) })?;
        if let Some((path, mut draft)) = self.save.zip(draft) {
            draft.write_all(explanation.saved().as_bytes()).map_err(|error| IoFailure::writing(&path, error))?;
            draft.persist_noclobber(&path).map_err(|failed| IoFailure::writing(&path, failed.error))?;
            context.output.err(&format!("saved the report and its evidence as `{}`\n", path.display()));
        }
        Ok(if explanation.is_healthy() { ExitStatus::Done } else { ExitStatus::Unhealthy })
    }

    fn period(&self, context: &Context) -> Result<Option<Period>, Error> {
        let Some(since) = self.since else { return Ok(self.save.as_ref().map(|_| Period::recent())) };
        let (since, until) =
            (since.echoed("--since", context), self.until.map(|until| until.echoed("--until", context)));
        let hint = "times are in UTC, and a time without a day is of today; for last night, write `--since 24h`";
        if since >= OffsetDateTime::now_utc() {
            return Err(usage("`--since` is not in the past", hint));
        }
        if until.is_some_and(|until| until <= since) {
            return Err(usage("`--until` is not after `--since`", hint));
        }
        Ok(Some(Period::new(since, until)))
    }
}

/// A temporary file beside the path. A wrong path fails before the logs are read.
fn draft_of(path: &Path) -> Result<NamedTempFile, Error> {
    if path.symlink_metadata().is_ok() {
        return Err(usage(format!("`{}` exists", path.display()), "give `--save` the name of a new file"));
    }
    let folder = path.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
    Ok(NamedTempFile::new_in(folder).map_err(|error| IoFailure::writing(path, error.kind().into()))?)
}

/// The findings in the width of the terminal.
pub(super) fn text(explanation: &Explanation, context: &Context) -> String {
    let (columns, style) = (context.around.columns.unwrap_or(COLUMNS).clamp(40, 120).into(), context.stdout_style());
    if context.global.verbose > 0 {
        explanation.text_with(usize::MAX, columns, style)
    } else {
        explanation.text(columns, style)
    }
}
