//! The findings of `explain`, as text and as JSON.

use super::cause::Cause;
use super::clues::Clues;
use super::finding::{Finding, Severity};
use super::manual_step::ManualStep;
use super::observation::{Observation, Quorum};
use super::remedy::Remedy;
use super::unexamined::list_unexamined;
use crate::slow;
use crate::slow::{Evidence, Timeline};
use common::error::Explain as _;
use common::text::{Style, one_line, wrap};
use model::cluster::health::Verdict;
use serde_json::json;
use std::collections::BTreeMap;

/// Below a time line, only so many notices have more than their headlines, so that all fits on a screen.
const FULL_NOTICES: usize = 4;

/// A line of a finding's remedies.
enum Step {
    Text(String),
    Manual(ManualStep, String),
    Command(String),
    /// A command line that the user has to complete.
    Template(String),
}

/// Why a cluster is not healthy.
#[derive(Debug, Clone, PartialEq)]
pub struct Explanation {
    /// The state of the cluster in one line.
    pub summary: String,
    /// The findings, the most important first.
    pub findings: Vec<Finding>,
    /// The inventory's path, quoted for a shell.
    file: String,
    /// What is known about the period that the user has asked for.
    pub past: Option<Evidence>,
    /// The evidence for the first fault of each member that does not serve, by the index of that finding.
    clues: BTreeMap<usize, Clues>,
    /// What the findings say nothing about.
    unexamined: Vec<String>,
}

/// Collects the evidence for the first finding of each host that has some.
fn collect_clues(observation: &Observation<'_>, findings: &[Finding]) -> BTreeMap<usize, Clues> {
    let mut clues_by_index = BTreeMap::new();
    let mut hosts_with_clues = Vec::new();
    for (index, finding) in findings.iter().enumerate() {
        if !hosts_with_clues.contains(&finding.host())
            && let Some(clues) = Clues::of(observation, finding)
        {
            clues_by_index.insert(index, clues);
            hosts_with_clues.push(finding.host());
        }
    }
    clues_by_index
}

/// The state of the cluster in one line.
fn summary(observation: &Observation<'_>, findings: &[Finding]) -> String {
    let name = &observation.cluster.inventory.cluster;
    if findings.iter().any(|finding| finding.cause == Cause::NotDeployed) {
        return format!("cluster {name} is not deployed yet");
    }
    let Some(health) = observation.health.as_deref() else {
        return format!("cluster {name}: the members were not asked");
    };
    let voters = format!("{} of {} voters", health.serving(), health.voters());
    let verdict = match (health.verdict, observation.quorum()) {
        (Verdict::Healthy, _) if findings.is_empty() => {
            return format!("cluster {name} is healthy: {voters}; nothing to explain");
        }
        (Verdict::Healthy, _) if findings.iter().any(Finding::is_fault) => {
            return format!("cluster {name} is healthy: {voters}, but has a fault");
        }
        (Verdict::Healthy, _) => "healthy",
        (Verdict::Degraded, _) => "degraded",
        (Verdict::Unhealthy, Quorum::Present) => "unhealthy",
        (Verdict::Unhealthy, Quorum::Lost) => return format!("cluster {name} is down: it has no quorum"),
        (Verdict::Unhealthy, Quorum::Unknown) => {
            return format!("cluster {name} does not serve this machine; its quorum is unknown");
        }
    };
    format!("cluster {name} is {verdict}: {voters}")
}

impl Explanation {
    #[must_use]
    pub fn of(observation: &Observation<'_>, mut findings: Vec<Finding>) -> Self {
        // A broken member differs from the inventory as a matter of course, and no deploy is due then.
        let has_fault = findings.iter().any(Finding::is_fault);
        findings.retain(|finding| {
            finding.severity != Severity::Effect && !(has_fault && matches!(finding.cause, Cause::Drift(_)))
        });
        Self {
            summary: summary(observation, &findings),
            clues: collect_clues(observation, &findings),
            unexamined: list_unexamined(observation, &findings),
            findings,
            file: observation.cluster.inventory.shell_path(),
            past: None,
        }
    }

    /// Adds the time line of a period. The causes of slowness come right after the faults.
    #[must_use]
    pub fn with_past(mut self, observation: &Observation<'_>, evidence: Evidence) -> Self {
        let at = self.findings.iter().rposition(Finding::is_fault).map_or(0, |last| last + 1);
        self.findings.splice(at..at, slow::findings(&evidence, &self.file));
        Self { past: Some(evidence), ..Self::of(observation, self.findings) }
    }

    /// Adds a slowness that is going on, and recent crashes.
    #[must_use]
    pub fn with_present(mut self, observation: &Observation<'_>, evidence: &Evidence) -> Self {
        let faulty_hosts: Vec<&str> =
            self.findings.iter().filter(|finding| finding.is_fault()).filter_map(Finding::host).collect();
        let mut notices = slow::ongoing(evidence, &self.file, !self.is_healthy());
        notices.extend(slow::list_past_crashes(evidence, &self.file, &faulty_hosts));
        self.findings.extend(notices);
        Self::of(observation, self.findings)
    }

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

    /// Renders the text with the details of only so many notices.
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
        if !brief.is_empty() {
            text += &format!("\n{brief}`-v` shows the evidence of all findings\n");
        }
        if !self.unexamined.is_empty() {
            text += &indented("not examined: ", &one_line(&self.unexamined.join("; ")), columns).join("\n");
            text.push('\n');
        }
        text
    }

    /// The report and its evidence as one JSON document.
    #[must_use]
    pub fn saved(&self) -> String {
        let report = self.text_with(usize::MAX, 100, Style::default());
        let document = json!({
            "v": 1,
            "report": report.lines().collect::<Vec<_>>(),
            "findings": self.values().collect::<Vec<_>>(),
            "not_examined": self.unexamined,
            "timeline": self.past.as_ref().map(|past| Timeline::of(past).json()),
            "evidence": self.past,
        });
        format!("{document:#}\n")
    }

    /// The findings as JSON.
    pub fn values(&self) -> impl Iterator<Item = serde_json::Value> {
        self.findings.iter().enumerate().map(|(index, finding)| {
            let clues = self.clues.get(&index);
            let next = self.steps(finding).into_iter().map(|step| match step {
                Step::Command(line) => json!({ "type": line }),
                Step::Manual(step, text) => json!({ "do": text, "manual": step.name() }),
                Step::Text(text) | Step::Template(text) => json!({ "do": text }),
            });
            let mut value = json!({
                "v": 1,
                "host": finding.host(),
                "kind": finding.cause.kind(),
                "fault": finding.severity == Severity::Fault,
                "cause": one_line(&if finding.host().is_some() { finding.cause.to_string() } else { finding.headline() }),
                "because": list_evidence(finding, clues),
                "next": next.collect::<Vec<_>>(),
            });
            if let Some(clues) = clues {
                clues.add_to_json(&mut value);
            }
            value
        })
    }

    /// Renders one JSON line per finding, then one for the cluster.
    #[must_use]
    pub fn json(&self) -> String {
        let mut cluster =
            json!({ "v": 1, "cluster": self.summary, "well": self.is_healthy(), "findings": self.findings.len() });
        cluster["not_examined"] = json!(self.unexamined);
        if let Some(past) = &self.past {
            cluster["timeline"] = Timeline::of(past).json();
        }
        self.values().chain([cluster]).map(|line| common::text::json(&line)).collect()
    }

    fn steps(&self, finding: &Finding) -> Vec<Step> {
        let mut steps = Vec::new();
        for remedy in finding.steps() {
            match remedy {
                Remedy::Repair(fix) => steps.push(Step::Text(format!("repair will {}:", fix.describe()))),
                Remedy::Choose(_, loss) => steps.push(Step::Text(format!("this choice {loss}:"))),
                Remedy::Run(_, lead) if lead.is_empty() => {}
                Remedy::Run(_, text) | Remedy::Outside(text) | Remedy::IfFixFails(text) => {
                    steps.push(Step::Text(text.clone()))
                }
                Remedy::Manual(step, text) => steps.push(Step::Manual(*step, text.clone())),
                Remedy::Hint(refusal) => steps.extend(refusal.hint().map(Step::Text)),
                Remedy::Shell(line) => steps.push(Step::Command(line.clone())),
            }
            if let Some(command) = remedy.command() {
                let line = command.line(&self.file);
                steps.push(if command.has_placeholder() { Step::Template(line) } else { Step::Command(line) });
            }
        }
        steps
    }

    fn render(&self, finding: &Finding, number: usize, columns: usize, style: Style) -> String {
        let notice = if finding.severity == Severity::Notice { "notice: " } else { "" };
        let headline = indented(&format!("{number}. "), &format!("{notice}{}", one_line(&finding.headline())), columns);
        let mut lines: Vec<String> = headline.into_iter().map(|line| style.bold(line)).collect();
        let clues = self.clues.get(&(number - 1));
        lines.extend(list_evidence(finding, clues).iter().flat_map(|text| indented("   because: ", text, columns)));
        if let Some(clues) = clues {
            let mut changes = clues.describe_changes();
            let closing_line = changes.pop();
            lines.extend(changes.iter().flat_map(|text| indented("   changed: ", &one_line(text), columns)));
            lines.extend(closing_line.iter().flat_map(|text| indented("            ", text, columns)));
            let differences = clues.describe_differences();
            lines.extend(differences.iter().flat_map(|text| indented("   differs: ", &one_line(text), columns)));
        }
        let mut lead = "   do: ";
        for step in self.steps(finding) {
            match step {
                Step::Command(line) | Step::Template(line) => {
                    lines.push(format!("{lead}{}", style.bold(common::text::visible(&line))))
                }
                Step::Text(text) | Step::Manual(_, text) => lines.extend(indented(lead, &one_line(&text), columns)),
            }
            lead = "       ";
        }
        lines.join("\n") + "\n"
    }
}

/// The sentences of a finding's evidence. A file that is missing or closed comes first, since it tells more than any message.
fn list_evidence(finding: &Finding, clues: Option<&Clues>) -> Vec<String> {
    let obstacles = clues.into_iter().flat_map(|clues| &clues.obstacles);
    obstacles.chain(&finding.evidence).map(|sentence| one_line(sentence)).collect()
}

/// Wraps `text` after `lead`, and indents the following lines by its width.
fn indented(lead: &str, text: &str, columns: usize) -> Vec<String> {
    let indent = " ".repeat(lead.len());
    let lines = wrap(text, columns.saturating_sub(lead.len()).max(20));
    let place = |(index, line): (usize, String)| format!("{}{line}", if index == 0 { lead } else { &indent });
    lines.into_iter().enumerate().map(place).collect()
}
