//! The report of a check as JSON lines.

use diagnosis::check::{CheckResult, Report, Verdict};
use serde_json::{Map, Value, json};

/// Renders one line per finding, and a summary.
pub(super) fn lines(report: &Report) -> String {
    let summary = json!({
        "v": 1,
        "check": report.verdict().name(),
        "hosts": report.hosts(),
        "ok": report.count(Verdict::Ok),
        "warnings": report.count(Verdict::Warning),
        "failed": report.count(Verdict::Failed),
    });
    let lines = report.findings.iter().map(finding).chain([summary]);
    lines.map(|line| report::json(&line)).collect()
}

fn finding(finding: &CheckResult) -> Value {
    let numbers: Map<String, Value> =
        finding.numbers.iter().map(|(name, number)| ((*name).to_owned(), rounded(*number))).collect();
    json!({
        "v": 1,
        "host": finding.host,
        "subject": finding.subject,
        "verdict": finding.verdict.name(),
        "measured": finding.measured,
        "numbers": numbers,
        "threshold": finding.threshold,
        "source": finding.source.name,
        "url": finding.source.url,
        "hint": finding.hint,
    })
}

/// A number with at most three decimal places.
fn rounded(number: f64) -> Value {
    let number = (number * 1e3).round() / 1e3;
    if number.fract() == 0.0 && number.abs() < 9e15 {
        // Floats represent integers of this size exactly.
        #[allow(clippy::cast_possible_truncation)]
        let whole = number as i64;
        return json!(whole);
    }
    json!(number)
}
