//! What every subcommand works with: the global flags, the output, and the reporter made from both.

use crate::cli::flags::common::{Global, OutputFormat};
use common::error::ExitStatus;
use hosts::fleet::read_commit_of_inventory;
use model::history::Invocation;
use model::history::secrets::hide_logins_in_urls;
use model::inventory::{Confirm, Inventory};
use report::{
    Activity, Bar, Detail, Event, JsonLines, Output, ProgressLines, ReportError, Reporter, RunLog, Sink, Story, Style,
    Surroundings, describe_wait, run_log_path, state_folder,
};
use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// The global flags and the output of a subcommand.
pub(super) struct Context {
    pub global: Global,
    /// Without secrets.
    pub command_line: String,
    /// The ID in the history of all that the command does outside of playbooks.
    pub query_run_id: std::sync::OnceLock<String>,
    pub output: Output,
    pub around: Surroundings,
    pub bar: Bar,
    /// Takes the place of the bar where there is no terminal.
    pub progress_lines: ProgressLines,
    /// Builds the parser of the whole command line, which `help` and `man` describe.
    pub parser: fn() -> clap::Command,
    /// The secrets that were read, by the flag that names a descriptor. A command may run several playbooks.
    pub secrets: Mutex<BTreeMap<&'static str, Zeroizing<String>>>,
    /// Whether this command has compared this machine's clock with the hosts' clocks.
    pub is_clock_checked: AtomicBool,
}

impl Context {
    /// What the history says about how a run on this inventory was started.
    pub fn describe_invocation(&self, inventory: &Inventory) -> Invocation {
        Invocation {
            command_line: Some(self.command_line.clone()),
            playbook: None,
            commit: read_commit_of_inventory(&inventory.path),
            reason: self.global.reason.as_deref().map(hide_logins_in_urls),
        }
    }

    /// Whether a run may ask the user before it changes something. `yes` is the flag that answers beforehand.
    pub fn may_ask(&self, confirm: Confirm, yes: bool) -> bool {
        !yes && self.can_confirm(confirm) && (confirm == Confirm::Always || !self.is_json())
    }

    /// Whether a user is there to confirm a change.
    pub fn can_confirm(&self, confirm: Confirm) -> bool {
        match confirm {
            Confirm::Auto => self.is_interactive(),
            Confirm::Always => std::io::stdin().is_terminal(),
        }
    }

    /// Whether the user asked for JSON lines.
    pub fn is_json(&self) -> bool {
        self.global.output == OutputFormat::Json
    }

    /// Prints a result: JSON as it is, and text wrapped for a terminal.
    pub fn print(&self, result: &str) -> Result<(), ReportError> {
        if self.is_json() { self.output.out(result) } else { self.output.show(result) }
    }

    /// Whether a progress bar may be drawn.
    pub fn draws(&self) -> bool {
        self.around.can_draw() && !self.global.plain && !self.global.quiet && !self.is_json()
    }

    /// The colours for stdout.
    pub fn stdout_style(&self) -> Style {
        self.around.stdout_style()
    }

    /// The width of the terminal, if stdout is one.
    pub fn stdout_columns(&self) -> Option<usize> {
        self.around.columns.filter(|_| self.around.stdout_tty).map(usize::from)
    }

    /// Whether a user can answer questions.
    pub fn is_interactive(&self) -> bool {
        std::io::stdin().is_terminal() && self.around.stderr_tty
    }

    /// A reporter for an operation: the display that the user asked for, the run log and, if given, the activity record.
    pub fn operation_reporter(&self, command: &str, cluster: &str, activity: Option<Activity>) -> Reporter {
        let now = OffsetDateTime::now_utc();
        let path = state_folder(|name| std::env::var_os(name))
            .map(|state| run_log_path(&state, cluster, command, now, std::process::id()));
        let log = path.clone().ok_or(ReportError::NoStateFolder).and_then(RunLog::create);
        let screen: Box<dyn Sink> = if self.is_json() {
            Box::new(JsonLines::new(std::io::stdout()))
        } else {
            self.around.display(self.story(self.global.detail(), log.as_ref().ok().and(path)), self.global.plain)
        };
        let (log, error) = match log {
            Ok(log) => (Some(Box::new(log) as Box<dyn Sink>), None),
            Err(error) => (None, Some(error)),
        };
        let activity = activity.map(|activity| Box::new(activity) as Box<dyn Sink>);
        // The log comes first: if writing it fails, the screen can still show that.
        let reporter = Reporter::new(log.into_iter().chain([screen]).chain(activity).collect());
        if let Some(error) = error {
            reporter.emit(Event::from(error));
        }
        reporter
    }

    /// A reporter for a command that prints an answer. It writes to stderr, and only with `--verbose`.
    pub fn query_reporter(&self) -> Reporter {
        let detail = self.global.detail();
        if detail > Detail::Normal {
            return Reporter::new(vec![self.around.display(self.story(detail, None), true)]);
        }
        if detail == Detail::Normal && !self.is_json() && std::io::stderr().is_terminal() {
            return Reporter::new(vec![Box::new(AwaitedHosts(self.output.clone()))]);
        }
        Reporter::new(Vec::new())
    }

    fn story(&self, detail: Detail, run_log: Option<PathBuf>) -> Story {
        Story::new(self.around.stderr_style(), self.around.symbols(), detail, run_log)
    }
}

/// Tells a user at a terminal for which hosts a query waits.
struct AwaitedHosts(Output);

impl Sink for AwaitedHosts {
    fn event(&mut self, _at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        if let Event::HostAwaited { host, address } = event {
            self.0.err(&format!("{}\n", describe_wait(host, address)));
        }
        Ok(())
    }
}

/// Prints a help text or a usage error.
pub(super) fn print_clap(error: &clap::Error, around: &Surroundings, output: &Output) -> ExitStatus {
    let text = error.render();
    let styled = |style: Style| if style.is_colored() { text.ansi().to_string() } else { text.to_string() };
    if error.use_stderr() {
        // The error repeats the value that was refused.
        output.err(&common::url_login::mask_passwords(&styled(around.stderr_style())));
        return ExitStatus::Usage;
    }
    output.out(&styled(around.stdout_style())).map_or(ExitStatus::Failed, |()| ExitStatus::Done)
}
