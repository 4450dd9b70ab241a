//! Files: how they are loaded, and how their problems are shown.

use super::problem::{MAX_SHOWN, Problem};
use super::tree::{At, Node};
use super::{invisible, reader, tree};
use common::error::{ExitStatus, Explain};
use common::files::without_byte_order_mark;
use common::url_login::mask_passwords;
use common::words::ValueProblem;
use miette::{GraphicalReportHandler, GraphicalTheme, LabeledSpan, MietteDiagnostic, NamedSource, Report};
use serde::de::DeserializeOwned;
use std::collections::HashSet;
use std::fmt::{self, Write as _};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The maximum size of a file: 1 MiB.
pub const MAX_SIZE: u64 = 1 << 20;

/// A kind of file.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    /// Its name in messages.
    pub name: &'static str,
    /// How to get a first one.
    pub starter: &'static str,
    /// Replaces short forms and other spellings with the one that the reader expects.
    pub respell: fn(&mut At<Node>),
}

/// A file in messages.
#[derive(Debug)]
pub struct File {
    format: Format,
    path: PathBuf,
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.format.name, self.path.display())
    }
}

/// Why an inventory or a playbook cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DocumentError {
    #[error("cannot read {file}")]
    Unreadable { file: File, source: io::Error },
    #[error("cannot use {file}: {}", finding.message)]
    Unusable { file: File, finding: ValueProblem },
    /// The problems are in the order of the text.
    #[error("{}: {}", heading(file, problems), in_one_line(text, problems))]
    Invalid { file: File, text: String, problems: Vec<Problem> },
}

fn heading(file: &File, problems: &[Problem]) -> String {
    format!("{file} has {} problem{}", problems.len(), if problems.len() == 1 { "" } else { "s" })
}

/// The problems for places that cannot show an excerpt, such as advice and the events of a run.
fn in_one_line(text: &str, problems: &[Problem]) -> String {
    let with_line = |problem: &Problem| format!("line {}: {}", problem.position(text).0, problem.message);
    problems.iter().take(MAX_SHOWN).map(with_line).collect::<Vec<_>>().join("; ")
}

impl Format {
    pub fn file(self, path: &Path) -> File {
        File { format: self, path: path.to_owned() }
    }

    /// The error for a file of which no line is shown.
    pub fn unusable(self, path: &Path, finding: ValueProblem) -> DocumentError {
        DocumentError::Unusable { file: self.file(path), finding }
    }

    /// Reads `W` from a text. `convert` checks it, turns it into `T`, and adds the problems that it finds. It gets the
    /// place of the whole document too.
    pub fn parse<W: DeserializeOwned, T>(
        self,
        path: &Path,
        text: &str,
        convert: impl FnOnce(W, Range<usize>, &mut Vec<Problem>) -> T,
    ) -> Result<T, DocumentError> {
        let text = without_byte_order_mark(text);
        let mut problems = Vec::new();
        let written = match tree::parse(text) {
            Ok(root) if root.value == Node::Null => {
                problems.push(Problem::new(format!("the {} is empty", self.name), 0..0).help(self.starter));
                None
            }
            Ok(mut root) => {
                (self.respell)(&mut root);
                reader::read(&root, &mut problems).map(|written| (written, root.span))
            }
            Err(problem) => {
                problems.push(problem);
                None
            }
        };
        if let Some(value) = written.map(|(written, span)| convert(written, span, &mut problems))
            && problems.is_empty()
        {
            return Ok(value);
        }
        // They cause the others, as a rule.
        problems = Some(invisible::problems(text)).filter(|causes| !causes.is_empty()).unwrap_or(problems);
        // A default that is wrong for every host is one problem.
        let mut known = HashSet::new();
        problems.retain(|problem| known.insert(problem.clone()));
        problems.sort_by_key(Problem::start);
        // The error also shows the lines around each problem.
        for problem in &mut problems {
            problem.message = mask_passwords(&problem.message);
        }
        Err(DocumentError::Invalid { file: self.file(path), text: mask_passwords(text), problems })
    }
}

impl Explain for DocumentError {
    fn hint(&self) -> Option<String> {
        let (file, source) = match self {
            Self::Unreadable { file, source } => (file, source),
            Self::Unusable { finding, .. } => return finding.help.clone(),
            Self::Invalid { .. } => return None,
        };
        match source.kind() {
            io::ErrorKind::NotFound => Some(file.format.starter.to_owned()),
            io::ErrorKind::InvalidData => Some("save the file as UTF-8, for example with `iconv -t UTF-8`".to_owned()),
            _ => None,
        }
    }

    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }

    fn excerpt(&self) -> Option<String> {
        let Self::Invalid { file, text, problems } = self else { return None };
        let mut excerpt = format!("error: {}\n", heading(file, problems));
        let name = printable(&file.path.display().to_string());
        let text = printable(text);
        for problem in problems.iter().take(MAX_SHOWN) {
            excerpt.push('\n');
            render(&mut excerpt, problem, &name, &text);
        }
        if let Some(more @ 1..) = problems.len().checked_sub(MAX_SHOWN) {
            let _ = writeln!(excerpt, "\n… and {more} more");
        }
        Some(excerpt)
    }
}

/// Longer lines are shown in part. In bytes.
const MAX_LINE: usize = 400;

/// Adds a problem and the lines around it, without colours.
fn render(excerpt: &mut String, problem: &Problem, name: &str, text: &str) {
    let (line, column) = problem.position(text);
    let nearby = text.lines().skip(line.saturating_sub(2)).take(3);
    if nearby.map(str::len).max() > Some(MAX_LINE) {
        let part = around(text.lines().nth(line - 1).unwrap_or_default(), column);
        let _ = writeln!(excerpt, "  × {}\n  {name}:{line}:{column}: {part}", problem.message);
        if let Some(help) = &problem.help {
            let _ = writeln!(excerpt, "  help: {help}");
        }
        return;
    }
    let mut diagnostic = MietteDiagnostic::new(&problem.message);
    diagnostic.help.clone_from(&problem.help);
    diagnostic.labels = Some(
        problem
            .labels
            .iter()
            .enumerate()
            .map(|(index, (span, text))| match index {
                // The header shows the line of the primary label.
                0 => LabeledSpan::new_primary_with_span(Some(text.clone()), span.clone()),
                _ => LabeledSpan::new_with_span(Some(text.clone()), span.clone()),
            })
            .collect(),
    );
    let report = Report::new(diagnostic).with_source_code(NamedSource::new(name, text.to_owned()));
    let handler = GraphicalReportHandler::new_themed(GraphicalTheme::unicode_nocolor())
        .with_context_lines(1)
        .with_width(100)
        .with_links(false);
    let mut shown = String::new();
    if handler.render_report(&mut shown, report.as_ref()).is_err() {
        shown = format!("{name}:{line}:{column}: {}\n", problem.message);
    }
    for line in shown.lines() {
        let _ = writeln!(excerpt, "{}", line.trim_end());
    }
}

/// Replaces control characters except line feeds and tabs, so that a file cannot control the terminal. The text keeps its
/// length in bytes.
fn printable(text: &str) -> String {
    text.chars()
        .map(|c| match c {
            '\n' | '\t' => c.to_string(),
            '\r' => " ".to_owned(),
            c if c.is_control() => "?".repeat(c.len_utf8()),
            c => c.to_string(),
        })
        .collect()
}

/// The part of a long line around a column, counted from 1.
fn around(line: &str, column: usize) -> String {
    const WIDTH: usize = 160;
    let skipped = column.saturating_sub(1 + WIDTH / 2);
    let before = if skipped == 0 { "" } else { "…" };
    let after = if line.chars().nth(skipped + WIDTH).is_some() { "…" } else { "" };
    let part: String = line.chars().skip(skipped).take(WIDTH).collect();
    format!("{before}{part}{after}")
}

#[cfg(test)]
mod tests {
    use super::around;

    #[test]
    fn long_lines_are_cut_around_the_column() {
        assert_eq!(around("short", 3), "short");
        let long: String = ('a'..='z').cycle().take(10_000).collect();
        for column in [1, 81, 82, 5_000, 9_999, 10_000, 10_001] {
            let shown = around(&long, column);
            assert!(shown.chars().count() <= 162, "{shown}");
            let near: String = long.chars().skip(column.saturating_sub(5)).take(5).collect();
            assert!(shown.contains(&near), "{column}: {shown}");
        }
    }
}
