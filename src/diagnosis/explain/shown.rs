//! The findings of `explain`, as text and as JSON.

use crate::diagnosis::finding::{Finding, Remedy, Severity};
use crate::diagnosis::slow::{Evidence, Timeline};
use crate::report::{self, Style, one_line, wrap};
use serde_json::json;

/// Below a time line, only so many notices have more than their headlines, so that all fits on a screen.
const FULL_NOTICES: usize = 4;

/// Why a cluster is not healthy.
#[derive(Debug, Clone, PartialEq)]
pub struct Explanation {
    /// The state of the cluster in one line.
    pub summary: String,
    /// The findings, the most important first.
    pub findings: Vec<Finding>,
    /// The inventory's path, quoted for a shell.
    pub(super) file: String,
    /// What is known about the period that the user has asked for.
    pub past: Option<Evidence>,
}

impl Explanation {
    /// Whether there is no fault.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.findings.iter().all(|finding| finding.severity == Severity::Notice)
    }

    /// Renders text that is wrapped at `columns`. Commands are not wrapped, so that they can be copied.
    #[must_use]
    pub fn text(&self, columns: usize, style: Style) -> String {
        self.text_with(if self.past.is_some() { FULL_NOTICES } else { usize::MAX }, columns, style)
    }

    /// The same with the details of so many notices.
    #[must_use]
    pub fn text_with(&self, mut notices: usize, columns: usize, style: Style) -> String {
        let summary = if self.is_healthy() { style.good(&self.summary) } else { style.bad(&self.summary) };
        let (mut text, mut brief) = (summary + "\n", String::new());
        text.extend(self.past.iter().map(|past| format!("\n{}", Timeline::of(past).text(columns, style))));
        for (number, finding) in (1..).zip(&self.findings) {
            let is_notice = finding.severity == Severity::Notice;
            if is_notice && notices == 0 {
                let headline = Finding { evidence: Vec::new(), remedies: Vec::new(), ..finding.clone() };
                brief += &self.render(&headline, number, columns, style);
                continue;
            }
            notices -= usize::from(is_notice);
            text.push('\n');
            text += &self.render(finding, number, columns, style);
        }
        if brief.is_empty() { text } else { format!("{text}\n{brief}`-v` shows the evidence of all findings\n") }
    }

    /// The report and its evidence as one JSON document.
    #[must_use]
    pub fn saved(&self) -> String {
        let report = self.text_with(usize::MAX, 100, Style::default());
        let document = json!({
            "v": 1,
            "report": report.lines().collect::<Vec<_>>(),
            "findings": self.values().collect::<Vec<_>>(),
            "timeline": self.past.as_ref().map(|past| Timeline::of(past).json()),
            "evidence": self.past,
        });
        format!("{document:#}\n")
    }

    /// The findings as JSON.
    pub fn values(&self) -> impl Iterator<Item = serde_json::Value> {
        self.findings.iter().map(|finding| {
            let next =
                self.steps(finding).map(|(is_command, text)| json!({ (if is_command { "type" } else { "do" }): text }));
            json!({
                "v": 1,
                "host": finding.host(),
                "kind": finding.kind,
                "fault": finding.severity == Severity::Fault,
                "cause": one_line(&finding.cause),
                "because": finding.evidence.iter().map(|evidence| one_line(evidence)).collect::<Vec<_>>(),
                "next": next.collect::<Vec<_>>(),
            })
        })
    }

    /// Renders one JSON line per finding, then one for the cluster.
    #[must_use]
    pub fn json(&self) -> String {
        let mut cluster =
            json!({ "v": 1, "cluster": self.summary, "well": self.is_healthy(), "findings": self.findings.len() });
        if let Some(past) = &self.past {
            cluster["timeline"] = Timeline::of(past).json();
        }
        self.values().chain([cluster]).map(|line| report::json(&line)).collect()
    }

    /// The instructions and the command lines of a finding. The flag marks a command line.
    fn steps<'a>(&'a self, finding: &'a Finding) -> impl Iterator<Item = (bool, String)> + 'a {
        finding.remedies.iter().flat_map(|remedy| {
            let command = remedy.command().map(|command| (true, command.line(&self.file)));
            let lead = match remedy {
                Remedy::Repair(fix) => (false, format!("repair will {}:", fix.describe())),
                Remedy::Choose(_, loss) => (false, format!("a choice that {loss}:")),
                Remedy::Run(_, text) | Remedy::Outside(text) => (false, text.clone()),
                Remedy::Shell(line) => (true, line.clone()),
            };
            [lead].into_iter().filter(|(_, text)| !text.is_empty()).chain(command)
        })
    }

    fn render(&self, finding: &Finding, number: usize, columns: usize, style: Style) -> String {
        let notice = if finding.severity == Severity::Notice { "notice: " } else { "" };
        let headline = indented(&format!("{number}. "), &format!("{notice}{}", one_line(&finding.headline())), columns);
        let mut lines: Vec<String> = headline.into_iter().map(|line| style.bold(line)).collect();
        lines.extend(finding.evidence.iter().flat_map(|text| indented("   because: ", &one_line(text), columns)));
        let mut lead = "   do: ";
        for (is_command, text) in self.steps(finding) {
            if is_command {
                lines.push(format!("{lead}{}", style.bold(text)));
            } else {
                lines.extend(indented(lead, &one_line(&text), columns));
            }
            lead = "       ";
        }
        lines.join("\n") + "\n"
    }
}

/// Wraps `text` after `lead`, and indents the following lines by its width.
fn indented(lead: &str, text: &str, columns: usize) -> Vec<String> {
    let indent = " ".repeat(lead.len());
    let lines = wrap(text, columns.saturating_sub(lead.len()).max(20));
    let place = |(index, line): (usize, String)| format!("{}{line}", if index == 0 { lead } else { &indent });
    lines.into_iter().enumerate().map(place).collect()
}
