//! Collects problems and warnings, and resolves local paths.

use crate::yaml::{At, Field, Problem, Texts};
use common::words::{ValueProblem, quoted};
use std::ops::{Range, RangeInclusive};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::inventory::values::Time;
use common::units::show_duration;

pub(super) const HOUR: Duration = Duration::from_secs(3600);

/// The state of a check. A check does not stop at a problem, so its result is only valid if there are no problems.
pub(super) struct Checker<'a> {
    /// The folder of the inventory, where relative local paths start.
    pub(super) folder: PathBuf,
    pub(super) home: Option<&'a Path>,
    pub(super) problems: &'a mut Vec<Problem>,
    pub(super) warnings: Vec<String>,
    pub(super) advice: Vec<String>,
}

impl Checker<'_> {
    pub(super) fn add(&mut self, problem: Problem) {
        self.problems.push(problem);
    }

    /// Adds a problem with its help.
    pub(super) fn refuse(&mut self, span: &Range<usize>, message: impl Into<String>, help: &str) {
        self.add(Problem::new(message, span.clone()).help(help));
    }

    /// Adds a warning, if it is new.
    pub(super) fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Adds advice, if it is new.
    pub(super) fn advise(&mut self, advice: String) {
        if !self.advice.contains(&advice) {
            self.advice.push(advice);
        }
    }

    /// Applies a rule to a text. An empty text has a problem already.
    pub(super) fn check(&mut self, text: &At<String>, rule: impl Fn(&str) -> Result<(), ValueProblem>) {
        if !text.value.is_empty()
            && let Err(finding) = rule(&text.value)
        {
            self.add(Problem::from_finding(finding, text.span.clone()));
        }
    }

    /// Checks the range of a length of time. `help` names the range.
    pub(super) fn check_time(
        &mut self,
        key: &str,
        time: Option<&At<Time>>,
        range: &RangeInclusive<Duration>,
        help: &str,
    ) {
        if let Some(time) = time.filter(|time| !range.contains(&time.value.0)) {
            let message = format!("`{key}` of {} is out of range", show_duration(time.value.0));
            self.refuse(&time.span, message, help);
        }
    }

    /// Resolves a path on the controller. `~` is the user's home.
    pub(super) fn local_path(&mut self, path: &At<String>) -> PathBuf {
        let text = path.value.as_str();
        if text.chars().any(char::is_control) {
            self.add(Problem::new(format!("path {} has a control character", quoted(text)), path.span.clone()));
        }
        let Some(rest) = text.strip_prefix('~') else { return self.folder.join(text) };
        if !rest.is_empty() && !rest.starts_with('/') {
            let message = format!("path {} is in another user's home", quoted(text));
            self.refuse(&path.span, message, "only `~/` is supported; write the full path");
        }
        let Some(home) = self.home else {
            self.refuse(&path.span, "`~` needs the environment variable HOME, which is not set", "write the full path");
            return PathBuf::new();
        };
        home.join(rest.trim_start_matches('/'))
    }

    pub(super) fn local_paths(&mut self, paths: Option<&At<Texts>>) -> Vec<PathBuf> {
        paths.into_iter().flat_map(|paths| &paths.value.0).map(|path| self.local_path(path)).collect()
    }

    pub(super) fn optional_path(&mut self, path: &Field<String>) -> Option<PathBuf> {
        path.at.as_ref().map(|path| self.local_path(path))
    }
}
