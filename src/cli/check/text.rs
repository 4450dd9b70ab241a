//! The report of a check as text.

use diagnosis::check::{CheckResult, Report, Verdict};
use report::{Style, count, host_names, one_line, pad, width, without_host, wrap};

/// The width of the longest verdict.
const VERDICT: usize = 7;
/// The minimum width for wrapped text. Narrower terminals wrap the lines themselves.
const NARROWEST: usize = 24;

/// Renders the warnings and failures, each once for all hosts that have it. Wraps lines at `columns`, if given.
pub(super) fn problems(report: &Report, style: Style, columns: Option<usize>) -> String {
    let mut problems: Vec<(&CheckResult, Vec<&str>)> = Vec::new();
    for finding in report.findings.iter().filter(|finding| finding.verdict > Verdict::Ok) {
        let same = |(other, _): &&mut (&CheckResult, _)| {
            (other.subject, other.verdict, &other.hint) == (finding.subject, finding.verdict, &finding.hint)
        };
        match problems.iter_mut().find(same) {
            Some((_, hosts)) => hosts.push(&finding.host),
            None => problems.push((finding, vec![&finding.host])),
        }
    }
    let subjects = problems.iter().map(|(finding, _)| width(finding.subject)).max().unwrap_or_default();
    let mut text = String::new();
    for (finding, hosts) in problems {
        let names = host_names(&hosts, report.hosts());
        // Values differ a little from host to host, such as the latency of a disk.
        let example = if hosts.len() > 1 { format!(", such as {}", finding.host) } else { String::new() };
        let own = without_host(&finding.host, &finding.measured);
        let measured = format!("{names}{example}: {own}");
        text += &lines(&CheckResult { measured, ..finding.clone() }, subjects, style, columns);
    }
    text + &summary(report, style) + "\n"
}

/// Renders the whole report. Wraps lines at `columns`, if given.
pub(super) fn page(report: &Report, style: Style, columns: Option<usize>) -> String {
    let mut text = String::new();
    for findings in report.findings.chunk_by(|one, next| one.host == next.host) {
        let host = findings.first().map_or("", |finding| &finding.host);
        text += &format!("{}\n", style.bold(host));
        let subjects = findings.iter().map(|finding| width(finding.subject)).max().unwrap_or_default();
        text.extend(findings.iter().map(|finding| lines(finding, subjects, style, columns)));
        text.push('\n');
    }
    text + &summary(report, style) + "\n"
}

fn painted(verdict: Verdict, text: &str, style: Style) -> String {
    match verdict {
        Verdict::Ok => style.good(text),
        Verdict::Warning => style.warn(text),
        Verdict::Failed => style.bad(text),
    }
}

/// Renders a finding. `subjects` is the width of the column with the subjects.
fn lines(finding: &CheckResult, subjects: usize, style: Style, columns: Option<usize>) -> String {
    let verdict = painted(finding.verdict, &pad(finding.verdict.name(), VERDICT), style);
    let head = format!("  {verdict}  {}  ", pad(finding.subject, subjects));
    let indent = VERDICT + subjects + 6;
    let mut result = one_line(&finding.measured);
    if !finding.threshold.is_empty() {
        result += &format!(" (expected: {})", finding.threshold);
    }
    let room = columns.map(|columns| columns.saturating_sub(indent)).filter(|room| *room >= NARROWEST);
    let wrapped = |text: &str| room.map_or_else(|| vec![text.to_owned()], |room| wrap(text, room));
    let mut rows = wrapped(&result);
    rows.extend(finding.hint.iter().flat_map(|hint| wrapped(&format!("hint: {}", one_line(hint)))));
    format!("{head}{}\n", rows.join(&format!("\n{}", " ".repeat(indent))))
}

fn summary(report: &Report, style: Style) -> String {
    let (warnings, failed) = (report.count(Verdict::Warning), report.count(Verdict::Failed));
    let paint = |verdict, number, text: String| if number > 0 { painted(verdict, &text, style) } else { text };
    format!(
        "check: {}, {} ok, {}, {}",
        count(report.hosts(), "host"),
        report.count(Verdict::Ok),
        paint(Verdict::Warning, warnings, count(warnings, "warning")),
        paint(Verdict::Failed, failed, format!("{failed} failed")),
    )
}
