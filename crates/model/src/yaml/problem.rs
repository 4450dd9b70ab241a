//! A problem in a text, and its place.

use common::words::ValueProblem;
use std::ops::Range;

/// The maximum number of problems that are shown.
pub(super) const MAX_SHOWN: usize = 50;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Problem {
    /// The problem: lower case, no full stop.
    pub message: String,
    /// What to do about it, or the reason for the rule.
    pub help: Option<String>,
    /// Places as byte ranges, each with a short text. The first one is where the problem is.
    pub labels: Vec<(Range<usize>, String)>,
}

impl Problem {
    /// A problem at a place.
    #[must_use]
    pub fn new(message: impl Into<String>, span: Range<usize>) -> Self {
        Self { message: message.into(), help: None, labels: vec![(span, "here".to_owned())] }
    }

    /// A finding at a place.
    #[must_use]
    pub fn from_finding(finding: ValueProblem, span: Range<usize>) -> Self {
        Self { help: finding.help, ..Self::new(finding.message, span) }
    }

    /// Replaces the text at the place.
    #[must_use]
    pub fn label(mut self, text: impl Into<String>) -> Self {
        if let Some(first) = self.labels.first_mut() {
            first.1 = text.into();
        }
        self
    }

    /// Adds a second place.
    #[must_use]
    pub fn and(mut self, span: Range<usize>, text: impl Into<String>) -> Self {
        self.labels.push((span, text.into()));
        self
    }

    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// The first byte of the place.
    #[must_use]
    pub fn start(&self) -> usize {
        self.labels.first().map_or(0, |(span, _)| span.start)
    }

    /// Line and column of the place, counted from 1. The column counts characters.
    #[must_use]
    pub fn position(&self, text: &str) -> (usize, usize) {
        let before = text.get(..self.start()).unwrap_or(text);
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        (before.matches('\n').count() + 1, before[line_start..].chars().count() + 1)
    }
}
