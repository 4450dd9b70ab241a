//! Tells a run in lines: what changed, what failed, and the result. A terminal, a log and a pipe get the same lines.

use super::chart::bars;
use super::{Event, Outcome, Style, Symbols, TripPart};
use crate::TaskName;
use common::error::ExitStatus;
use common::text::{count, cut, fold, human_seconds, human_span, one_line, pad, some_of, visible, without_host};
use indicatif::ProgressStyle;
use std::path::PathBuf;
use time::{Duration, OffsetDateTime};

/// The number of lines that are shown from the end of a long error. The run log has all of them.
const LAST_LINES: usize = 10;

/// How long a line about one host waits for the same news of other hosts.
const MAX_GATHERING_TIME: Duration = Duration::milliseconds(300);

/// How much is told.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// Warnings, failures and the result (`--quiet`).
    Quiet,
    /// Also a line for each play that changed something, and for each member that was restarted.
    #[default]
    Normal,
    /// Also each task on each host (`-v`).
    Tasks,
    /// Also each round trip to a host (`-vv`).
    RoundTrips,
}

/// Turns the events of a run into lines.
#[derive(Debug, Clone)]
pub struct Story {
    style: Style,
    symbols: Symbols,
    detail: Detail,
    /// Named at the end of a run that failed.
    run_log: Option<PathBuf>,
    /// The log of a run that the user has ended before any change is of no use.
    has_changed: bool,
    play: Option<Play>,
    /// The warnings so far, with their hosts. A run repeats those of its preview.
    warned: Vec<(Option<String>, String)>,
    gathered: Option<Gathered>,
}

/// News about hosts that is not told yet, so that several hosts can share a line. With `-v`, nothing is gathered.
#[derive(Debug, Clone)]
struct Gathered {
    since: OffsetDateTime,
    /// The names and addresses of the hosts that do not answer.
    silent_hosts: Vec<(String, String)>,
    warnings: Vec<Failure>,
}

/// The words for [`Event::HostAwaited`].
#[must_use]
pub fn describe_wait(host: &str, address: &str) -> String {
    one_line(&format!("waiting for {host} ({address}), which does not answer"))
}

/// The current play.
#[derive(Debug, Clone)]
struct Play {
    name: String,
    rolling: bool,
    began: OffsetDateTime,
    hosts: Vec<String>,
    /// The hosts on which a task changed something.
    changed: Vec<String>,
    warnings: Vec<Failure>,
    failures: Vec<Failure>,
    /// The lines of `--probe`. They follow those of the last play, which depend on the result of the run.
    probe: Vec<String>,
}

/// A failure or warning, and the hosts that share it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Failure {
    hosts: Vec<String>,
    error: String,
    hint: Option<String>,
}

impl Failure {
    /// The names of its hosts, unless it is one of the controller.
    fn prefix(&self) -> String {
        if self.hosts.is_empty() || self.hosts == ["controller"] { String::new() } else { some_of(&self.hosts) + ": " }
    }
}

impl Story {
    #[must_use]
    pub fn new(style: Style, symbols: Symbols, detail: Detail, run_log: Option<PathBuf>) -> Self {
        Self { style, symbols, detail, run_log, has_changed: false, play: None, warned: Vec::new(), gathered: None }
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.detail == Detail::Quiet
    }

    /// Draws a progress bar with the symbols of this story.
    pub(super) fn style_bar(&self, style: ProgressStyle) -> ProgressStyle {
        style.tick_strings(self.symbols.spinner).progress_chars(self.symbols.bar)
    }

    /// The lines for `event`, wrapped at `columns`.
    pub fn tell(&mut self, at: OffsetDateTime, event: &Event, columns: usize) -> Vec<String> {
        let mut lines = match event {
            Event::PassStarted { .. } | Event::PlayStarted { .. } => self.end_play(at, true),
            // The decision on the next pass follows the play, so its failure must not hide what the play has changed.
            Event::TaskFinished { task: TaskName::Planner, .. } => self.end_play(at, true),
            Event::RunFinished { exit, .. } => self.end_play(at, *exit != ExitStatus::Interrupted),
            _ => Vec::new(),
        };
        let (normal, tasks) = (self.detail >= Detail::Normal, self.detail >= Detail::Tasks);
        let Self { style, symbols, .. } = *self;
        match event {
            Event::PassStarted { pass, passes, version } if normal => {
                lines.push(style.bold(format!("pass {pass} of {passes}: etcd {}", one_line(version))));
            }
            Event::PlayStarted { play, mode, hosts } => {
                let name = one_line(play);
                if tasks {
                    let hosts = if mode == "controller" { String::new() } else { format!(" ({})", some_of(hosts)) };
                    lines.push(style.bold(format!("{name}{hosts}")));
                }
                let (rolling, hosts) = (mode == "rolling", hosts.clone());
                let (changed, warnings, failures) = (Vec::new(), Vec::new(), Vec::new());
                self.play =
                    Some(Play { name, rolling, began: at, hosts, changed, warnings, failures, probe: Vec::new() });
            }
            Event::TaskFinished { host, task, title, outcome, seconds } => {
                if tasks {
                    let task = one_line(title.as_deref().unwrap_or(task.as_str()));
                    let outcome = match outcome {
                        Outcome::Ok => "ok".to_owned(),
                        Outcome::Changed { changes } => format!("changed: {}", one_line(&changes.join("; "))),
                        // The error follows on a line of its own.
                        Outcome::Failed { .. } => "failed".to_owned(),
                    };
                    let text = format!("  {} {task}: {outcome} ({})", one_line(host), human_seconds(*seconds));
                    lines.push(style.dim(text));
                }
                lines.extend(self.task(host, outcome));
            }
            Event::HostAwaited { host, address } if tasks => {
                lines.push(style.dim(format!("  {}", describe_wait(host, address))));
            }
            Event::HostAwaited { host, address } if normal => {
                self.gather(at).silent_hosts.push((host.clone(), address.clone()));
            }
            Event::TurnFinished { host, changes, seconds } if normal => {
                let text = format!("{}  {}", one_line(host), one_line(&changes.join(", ")));
                lines.push(self.done(&text, *seconds));
            }
            Event::Warning { host, message } => lines.extend(self.note_warning(at, host.as_ref(), message)),
            Event::RoundTrip { host, what, seconds, parts, failed, .. } if self.detail >= Detail::RoundTrips => {
                let parts = parts.iter().map(|TripPart { what, seconds }| format!(", {what} {}", human_span(*seconds)));
                let failed = if *failed { ", failed" } else { "" };
                let text = format!(
                    "  {} {what}: {}{}{failed}",
                    one_line(host),
                    human_span(*seconds),
                    parts.collect::<String>()
                );
                lines.push(style.dim(text));
            }
            Event::Probed { writes: 0, .. } => {
                lines.push(format!("{} probe: no member accepted a write", style.warn(symbols.attention)));
            }
            Event::Probed { writes, failed, retried, longest_gap, during, leader_changes, waits } => {
                let sign = if *failed == 0 { style.good(symbols.done) } else { style.warn(symbols.attention) };
                let during = during.as_ref().map(|during| format!(" ({})", one_line(during))).unwrap_or_default();
                lines.push(format!(
                    "{sign} probe: {}, {failed} failed, {retried} retried, longest gap {}{during}, {}",
                    count(*writes, "write"),
                    human_span(*longest_gap),
                    count(*leader_changes, "leader change")
                ));
                if normal {
                    let seconds = human_seconds(waits.seconds);
                    lines.push(format!("  {}  the client's waits over {seconds}", bars(&waits.longest, symbols)));
                }
            }
            Event::RunFinished { exit, message, notes, seconds, .. } => {
                lines.push(self.result(*exit, message, *seconds));
                let new_notes = notes.iter().filter(|note| !self.has_warned(note));
                lines.extend(new_notes.map(|note| format!("  {}", one_line(note))));
                if let Some(path) = &self.run_log
                    && !matches!(exit, ExitStatus::Done | ExitStatus::Pending)
                    && (self.has_changed || *exit != ExitStatus::Interrupted)
                {
                    lines.push(style.dim(format!("  log: {}", path.display())));
                }
            }
            _ => {}
        }
        if let (Event::Probed { .. }, Some(play)) = (event, &mut self.play) {
            play.probe = std::mem::take(&mut lines);
        }
        let mut told = if lines.is_empty() { Vec::new() } else { self.take_gathered_lines(columns) };
        told.extend(lines.iter().flat_map(|line| hanging(line, columns)));
        told
    }

    fn has_warned(&self, message: &str) -> bool {
        self.warned.iter().any(|(_, known)| known == message)
    }

    /// Notes a warning, and returns its line if that is new and cannot wait for other hosts.
    fn note_warning(&mut self, at: OffsetDateTime, host: Option<&String>, message: &str) -> Option<String> {
        let said = (host.cloned(), message.to_owned());
        if self.warned.contains(&said) {
            return None;
        }
        let was_told_of_other_host = self.has_warned(message);
        self.warned.push(said);
        let warning = Failure { hosts: Vec::from_iter(host.cloned()), error: message.to_owned(), hint: None };
        if host.is_none() {
            return Some(self.warning(&warning));
        }
        let is_verbose = self.detail >= Detail::Tasks;
        match &mut self.play {
            Some(play) if !play.rolling => add(&mut play.warnings, warning),
            _ if is_verbose => return Some(self.warning(&warning)),
            // A rolling play takes long, so the first host's warning cannot wait for its end. The other hosts share a line then.
            Some(play) if was_told_of_other_host => {
                let shorten = |text: &str| cut(&one_line(text), 50, "...");
                let is_ambiguous =
                    self.warned.iter().any(|(_, other)| other != message && shorten(other) == shorten(message));
                let beginning = if is_ambiguous { one_line(message) } else { shorten(message) };
                add(&mut play.warnings, Failure { error: format!("as above: {beginning}"), ..warning });
            }
            Some(_) => return Some(self.warning(&warning)),
            None => add(&mut self.gather(at).warnings, warning),
        }
        None
    }

    fn gather(&mut self, at: OffsetDateTime) -> &mut Gathered {
        self.gathered.get_or_insert_with(|| Gathered { since: at, silent_hosts: Vec::new(), warnings: Vec::new() })
    }

    /// The lines that have waited long enough for other hosts.
    pub(super) fn take_overdue_lines(&mut self, now: OffsetDateTime, columns: usize) -> Vec<String> {
        let is_overdue = self.gathered.as_ref().is_some_and(|gathered| now - gathered.since >= MAX_GATHERING_TIME);
        if is_overdue { self.take_gathered_lines(columns) } else { Vec::new() }
    }

    /// Removes and returns all lines that are held back, also the warnings of a play that goes on.
    pub(super) fn take_lines_before_question(&mut self, columns: usize) -> Vec<String> {
        let mut lines = self.take_gathered_lines(columns);
        let warnings = self.play.as_mut().map(|play| std::mem::take(&mut play.warnings)).unwrap_or_default();
        for warning in &warnings {
            lines.extend(hanging(&self.warning(warning), columns));
        }
        lines
    }

    /// Removes and returns the lines that are held back for other hosts to share. Print them before any other line.
    fn take_gathered_lines(&mut self, columns: usize) -> Vec<String> {
        let Some(Gathered { silent_hosts, warnings, .. }) = self.gathered.take() else { return Vec::new() };
        let mut lines = Vec::new();
        match &silent_hosts[..] {
            [] => {}
            [(host, address)] => lines.push(self.style.dim(format!("  {}", describe_wait(host, address)))),
            hosts => {
                let hosts: Vec<String> = hosts.iter().map(|(host, address)| format!("{host} ({address})")).collect();
                lines.push(self.style.dim(format!("  waiting for {} to answer", some_of(&hosts))));
            }
        }
        for mut warning in warnings {
            // Hosts answer in any order.
            warning.hosts.sort();
            lines.push(self.warning(&warning));
        }
        lines.iter().flat_map(|line| hanging(line, columns)).collect()
    }

    /// Notes the result of a task, and returns the lines that cannot wait for the end of the play.
    fn task(&mut self, host: &str, outcome: &Outcome) -> Vec<String> {
        self.has_changed |= matches!(outcome, Outcome::Changed { .. });
        let rolling = self.play.as_ref().is_none_or(|play| play.rolling);
        match (outcome, &mut self.play) {
            (Outcome::Changed { .. }, Some(play)) => {
                if !play.changed.iter().any(|known| known == host) {
                    play.changed.push(host.to_owned());
                }
                Vec::new()
            }
            (Outcome::Failed { error, hint, .. }, play) => {
                let failure =
                    Failure { hosts: vec![host.to_owned()], error: without_host(host, error), hint: hint.clone() };
                match play {
                    // Other hosts may fail for the same reason.
                    Some(play) if !rolling => {
                        add(&mut play.failures, failure);
                        Vec::new()
                    }
                    _ => self.failures(&[failure]),
                }
            }
            _ => Vec::new(),
        }
    }

    fn end_play(&mut self, at: OffsetDateTime, is_complete: bool) -> Vec<String> {
        let Some(mut play) = self.play.take() else { return Vec::new() };
        let probe = std::mem::take(&mut play.probe);
        [self.lines_of(play, at, is_complete), probe].concat()
    }

    /// The lines for a play that has ended: its failures or, if it is complete, what it changed.
    fn lines_of(&self, play: Play, at: OffsetDateTime, is_complete: bool) -> Vec<String> {
        let mut lines: Vec<String> = play.warnings.iter().map(|warning| self.warning(warning)).collect();
        if !play.failures.is_empty() {
            lines.extend(self.failures(&play.failures));
            return lines;
        }
        if !is_complete || play.changed.is_empty() || play.rolling || self.is_quiet() {
            return lines;
        }
        let hosts = match &play.changed[..] {
            [only] if only == "controller" => String::new(),
            changed if changed.len() == play.hosts.len() => some_of(&play.hosts),
            changed => some_of(changed),
        };
        let text = if hosts.is_empty() { play.name } else { format!("{}  {hosts}", pad(&play.name, 36)) };
        lines.push(self.done(&text, (at - play.began).as_seconds_f64()));
        lines
    }

    fn warning(&self, warning: &Failure) -> String {
        format!("{} {}{}", self.style.warn(self.symbols.attention), warning.prefix(), visible(&warning.error))
    }

    fn done(&self, text: &str, seconds: f64) -> String {
        format!("{} {text}  {}", self.style.good(self.symbols.done), self.style.dim(human_seconds(seconds)))
    }

    /// The failures, and each hint once.
    fn failures(&self, failures: &[Failure]) -> Vec<String> {
        let mut lines = Vec::new();
        for (index, failure) in failures.iter().enumerate() {
            let (sign, hosts) = (self.style.bad(self.symbols.failed), failure.prefix());
            lines.push(format!("{sign} {hosts}{}", shortened(&failure.error)));
            if let Some(hint) = &failure.hint
                && failures[index + 1..].iter().all(|later| later.hint.as_ref() != Some(hint))
            {
                lines.push(format!("  {} {}", self.style.bold("hint:"), visible(hint)));
            }
        }
        lines
    }

    /// The last line: `✓ prod is healthy: 3 of 3 members (4.2 s)`.
    fn result(&self, exit: ExitStatus, message: &str, seconds: f64) -> String {
        let Self { style, symbols, .. } = self;
        let sign = match exit {
            ExitStatus::Done | ExitStatus::Command(0) => style.good(symbols.done),
            ExitStatus::Pending | ExitStatus::Interrupted => style.warn(symbols.attention),
            _ => style.bad(symbols.failed),
        };
        format!("{sign} {} {}", one_line(message), style.dim(format!("({})", human_seconds(seconds))))
    }
}

/// Adds a failure. Hosts that failed for the same reason share one.
fn add(failures: &mut Vec<Failure>, new: Failure) {
    match failures.iter_mut().find(|old| (&old.error, &old.hint) == (&new.error, &new.hint)) {
        Some(same) => same.hosts.extend(new.hosts),
        None => failures.push(new),
    }
}

/// Wraps a line, and indents all lines but the first a little further.
fn hanging(line: &str, columns: usize) -> Vec<String> {
    let indent = line.len() - line.trim_start().len() + 2;
    let mut lines = line.lines().map(str::trim_end);
    let first = lines.next().map(str::to_owned);
    let lines = first.into_iter().chain(lines.map(|line| format!("{}{}", " ".repeat(indent), line.trim_start())));
    if columns == usize::MAX {
        return lines.collect();
    }
    fold(&lines.collect::<Vec<_>>().join("\n"), columns).lines().map(str::to_owned).collect()
}

/// The first line of a long error, such as the output of a command, and the last lines.
fn shortened(error: &str) -> String {
    let lines: Vec<&str> = error.lines().collect();
    // Replacing one line by another one saves nothing.
    let Some(left_out) = lines.len().checked_sub(LAST_LINES + 1).filter(|left_out| *left_out > 1) else {
        return error.to_owned();
    };
    let mut shown = vec![lines[0].to_owned(), format!("({left_out} lines left out)")];
    shown.extend(lines[1 + left_out..].iter().map(ToString::to_string));
    shown.join("\n")
}

#[cfg(test)]
mod tests;
